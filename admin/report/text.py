"""Writes the reports for people: as text for a terminal, or as the cells of a spreadsheet."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from math import floor
from typing import Final

from msgspec.structs import astuple

from admin.report.figures import (
    CERTIFICATE_DAYS,
    COUNTS,
    ErrorRow,
    ErrorsReport,
    Report,
    Row,
    ServiceReport,
)
from clientlib.display import printable
from watch.history.api import Times

MOST_MISSING: Final = 10
MOST_LOST_FIELDS: Final = 20
ERROR_COLUMNS: Final = ErrorRow.__struct_fields__
DAY_COLUMNS: Final = ("day", *COUNTS, "missing_minutes")

Table = list[Sequence[object]]
"""A heading, and the rows below it."""


def table_of(columns: Sequence[str], rows: Iterable[Row]) -> Table:
    return [columns, *([row[column] for column in columns] for row in rows)]


def errors_table(report: ErrorsReport) -> Table:
    return [ERROR_COLUMNS, *map(astuple, report.rows)]


def cell(value: object) -> str:
    """Return a value as text that a spreadsheet understands. What is not known stays empty."""
    if isinstance(value, datetime):
        return f"{value:%Y-%m-%d %H:%M:%S}"
    return "" if value is None else str(value)


def aligned(table: Table) -> str:
    """Return a table in columns, with numbers on the right, or "none" if it has no rows.

    rich would take longer for a year's table than all the rest of the command.
    """
    if len(table) == 1:
        return "none"
    columns = []
    for values in zip(*table, strict=True):
        texts = [printable(cell(value)) or "-" for value in values]
        width = max(map(len, texts))
        justify = str.rjust if any(isinstance(value, int) for value in values) else str.ljust
        columns.append([justify(text, width) for text in texts])
    return "\n".join("  ".join(row).rstrip() for row in zip(*columns, strict=True))


def coverage(report: Report) -> list[str]:
    """Return the lines that say which period a report covers, and what is missing from it."""
    lines = [f"from {report.since} to {report.until} inclusive, in the time of Paris"]
    lines += [
        f"missing, because no watch counted it in full: {cell(each.since)} to {cell(each.until)}"
        for each in report.missing[:MOST_MISSING]
    ]
    if len(report.missing) > MOST_MISSING:
        lines.append(f"{len(report.missing) - MOST_MISSING} more periods are missing: see --json")
    return lines


def table_text(report: Report, table: Table) -> str:
    """Return a report's one table. An empty one is no good news if hours are missing."""
    if len(table) == 1 and report.missing:
        return "Nothing was counted, and nothing is known of the missing hours."
    return aligned(table)


def service_text(report: ServiceReport) -> str:
    sections = _period_sections(report) if report.rows else {}
    sections[f"Certificates that end within {CERTIFICATE_DAYS} days from now"] = [
        ("client", "vendor", "phone", "email", "ends"),
        *map(astuple, report.certificates),
    ]
    parts = (f"{title}\n{aligned(table)}" for title, table in sections.items())
    return "\n\n".join([_summary(report), *parts])


def _summary(report: ServiceReport) -> str:
    if not report.rows:
        return "Nothing is known of this period."
    counts = ", ".join(f"{report.rows[0][name]} {name}" for name in COUNTS)
    share = "" if report.refused_share is None else f"\nShare refused: {report.refused_share:.2%}"
    return f"Messages: {counts}{share}"


def _period_sections(report: ServiceReport) -> dict[str, Table]:
    lost_title = "Fields that conversions lost"
    if len(report.lost_fields) > MOST_LOST_FIELDS:
        lost_title += f" (the first {MOST_LOST_FIELDS} of {len(report.lost_fields)}: see --json)"
    return {
        "Times": [
            ("to the", "messages", "median", "p95", "p99"),
            ("inbox", *_percentiles(report.to_inbox)),
            ("acknowledgement", *_percentiles(report.to_acknowledgement)),
        ],
        "By day": table_of(DAY_COLUMNS, report.days),
        "By model": table_of(("model", *COUNTS), report.models),
        "By client, without acknowledgements and error reports": _clients(report),
        "Outages": _outages(report),
        "Silent rooms, of which no message was delivered, apart from acknowledgements": [
            ("client", "vendor", "phone", "email"),
            *map(astuple, report.silent),
        ],
        "Last use of each version": [
            ("version", "client", "last sent", "last received"),
            *map(astuple, report.versions),
        ],
        lost_title: [
            ("model", "from", "to", "field", "messages"),
            *map(astuple, report.lost_fields[:MOST_LOST_FIELDS]),
        ],
    }


def _clients(report: ServiceReport) -> Table:
    table: Table = [("client", "sent", "received", "connected", "inbox p95", "acknowledgement p95")]
    for each in report.clients:
        share = each.connected_share
        # Rounded down, so that 100 % means always.
        connected = None if share is None else f"{floor(1000 * share) / 1000:.1%}"
        times = _duration(each.to_inbox.p95), _duration(each.to_acknowledgement.p95)
        table.append((each.client, each.sent, each.received, connected, *times))
    return table


def _outages(report: ServiceReport) -> Table:
    table: Table = [("client", "kind", "outages", "in all", "the longest from", "to")]
    for each in report.outage_totals:
        longest = astuple(each.longest)
        table.append((each.client, each.kind, each.count, _duration(each.seconds), *longest))
    return table


def _percentiles(times: Times) -> tuple[object, ...]:
    return times.count, _duration(times.p50), _duration(times.p95), _duration(times.p99)


def _duration(seconds: float | None) -> str:
    if seconds is None:
        return ""
    if seconds < 1:
        return f"{max(1, round(1000 * seconds))} ms"
    if seconds < 120:
        return f"{seconds:.3g} s"
    hours, minutes = divmod(round(seconds / 60), 60)
    return f"{hours} h {minutes:02}" if hours else f"{minutes} min"
