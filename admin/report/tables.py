"""The tables of the reports, as `hubex report --csv` prints them and the pages download them.

No table is cut, and a figure is a plain number whose column names its unit. Scripts may read a
column by its place, so a new one comes last.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from decimal import Decimal
from itertools import batched
from typing import Final, Literal

from msgspec.structs import astuple

from admin.report.figures import (
    COUNTS,
    BaseReport,
    Contact,
    ErrorRow,
    ErrorsReport,
    OpenSpan,
    Row,
    ServiceReport,
    Span,
    rounded_share,
)
from admin.report.rule_words import words_of
from watch.history.api import Times

Table = list[Sequence[object]]
"""A heading, and the rows below it."""

DAY_COLUMNS: Final = ("day", *COUNTS[:-1], "missing_minutes", COUNTS[-1])
_CONTACT_COLUMNS: Final = Contact.__struct_fields__


def table_of(columns: Sequence[str], rows: Iterable[Row]) -> Table:
    return [columns, *([row[column] for column in columns] for row in rows)]


def errors_table(report: ErrorsReport, language: Literal["fr", "en"]) -> Table:
    """Return the errors, each with the words of its rule."""
    rows = ((*astuple(row), getattr(words_of(row.rule), language)) for row in report.rows)
    return [(*ErrorRow.__struct_fields__, "meaning"), *rows]


def missing_table(report: BaseReport) -> Table:
    return _periods(report.missing)


def cell(value: object) -> str:
    """Return a value as text. What is not known stays empty."""
    if isinstance(value, datetime):
        return f"{value:%Y-%m-%d %H:%M:%S}"
    if isinstance(value, Decimal):
        return f"{value:f}"
    if isinstance(value, tuple):
        return " ".join(value)
    return "" if value is None else str(value)


def csv_of(table: Table) -> bytes:
    """Return a table for a French spreadsheet, in which no text is a formula."""
    from validators.spreadsheets import write_csv  # its package is slow to import

    def french(value: object) -> str:
        return cell(value).replace(".", ",") if isinstance(value, Decimal) else cell(value)

    return write_csv([*map(french, row)] for row in table)


def _totals(report: ServiceReport) -> Table:
    seconds = "hub_outage_seconds", "not_observed_seconds", "missing_seconds"
    others = _percent(report.refused_share), *(getattr(report, name) for name in seconds)
    rows = ((*(counts[name] for name in COUNTS), *others) for counts in report.rows)
    return [(*COUNTS, "refused_percent", *seconds), *rows]


def _times(report: ServiceReport) -> Table:
    def figures(times: Times) -> tuple[object, ...]:
        return times.count, _seconds(times.p50), _seconds(times.p95), _seconds(times.p99)

    return [
        ("to", "messages", "median_seconds", "p95_seconds", "p99_seconds"),
        ("inbox", *figures(report.to_inbox)),
        ("acknowledgement", *figures(report.to_acknowledgement)),
    ]


def _clients(report: ServiceReport) -> Table:
    figure_columns = "connected_percent", "inbox_p95_seconds", "acknowledgement_p95_seconds"
    table: Table = [("client", "vendor", "sent", "received", *figure_columns)]
    for each in report.clients:
        times = _seconds(each.to_inbox.p95), _seconds(each.to_acknowledgement.p95)
        connected = _percent(each.connected_share)
        table.append((each.client, each.vendor, each.sent, each.received, connected, *times))
    return table


def _outage_totals(report: ServiceReport) -> Table:
    table: Table = [("client", "kind", "count", "seconds", "longest_since", "longest_until")]
    for each in report.outage_totals:
        longest = each.longest.since, each.longest.until
        table.append((each.client, each.kind, each.count, each.seconds, *longest))
    return table


def _silent(report: ServiceReport) -> Table:
    return [_CONTACT_COLUMNS, *map(_contact, report.silent)]


def _certificates(report: ServiceReport) -> Table:
    rows = ((*_contact(each), each.ends_at) for each in report.certificates)
    return [(*_CONTACT_COLUMNS, "ends_at"), *rows]


def _contact(contact: Contact) -> tuple[str, str, str, str]:
    phone = contact.phone
    if re.fullmatch(r"0[0-9]+", phone):  # a spreadsheet would read a number, and drop the zero
        phone = " ".join(map("".join, batched(phone, 2, strict=False)))
    return contact.client, contact.vendor, phone, contact.email


def _periods(spans: Iterable[Span | OpenSpan]) -> Table:
    return _fields(spans, "since", "until", "seconds")


def _fields(rows: Iterable[object], *names: str) -> Table:
    return [names, *([getattr(row, name) for name in names] for row in rows)]


def _percent(share: float | None) -> Decimal | None:
    return None if share is None else Decimal(f"{100 * rounded_share(share):.2f}")


def _seconds(percentile: float | None) -> Decimal | None:
    """Keep three digits of a percentile, which is only right within 10 %."""
    return None if percentile is None else Decimal(f"{percentile:.3g}")


SERVICE_TABLES: Final[dict[str, Callable[[ServiceReport], Table]]] = {
    "totals": _totals,
    "days": lambda report: table_of(DAY_COLUMNS, report.days),
    "times": _times,
    "models": lambda report: table_of(("model", *COUNTS), report.models),
    "clients": _clients,
    "hub_outages": lambda report: _periods(report.hub_outages),
    "not_observed": lambda report: _periods(report.not_observed),
    "missing": missing_table,
    "outage_totals": _outage_totals,
    "outages": lambda report: _fields(
        report.outages, "client", "kind", "since", "until", "seconds"
    ),
    "silent": _silent,
    "certificates": _certificates,
    "version_totals": lambda report: _fields(
        report.version_totals, "version", "senders", "readers", "last_used_at", "last_client"
    ),
    "versions": lambda report: _fields(
        report.versions, "version", "client", "last_sent_at", "last_received_at"
    ),
    "lost_fields": lambda report: _fields(
        report.lost_fields, "model", "version", "recipient_version", "field", "count"
    ),
}
"""The tables of the service report, by the name that `--table` and the page ask for."""
