"""Writes the reports as text for a terminal."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from decimal import Decimal
from typing import Final, Literal

from msgspec.structs import astuple

from admin.report.figures import (
    CERTIFICATE_DAYS,
    COUNTS,
    BaseReport,
    ErrorsReport,
    OpenSpan,
    ServiceReport,
    Span,
    TrialReport,
    rounded_share,
)
from admin.report.tables import SERVICE_TABLES, Table, cell
from admin.report.trial import TRIAL_TABLES
from clientlib.display import printable
from watch.history.api import Times

MOST_MISSING: Final = 10
MOST_PERIODS: Final = 50
MOST_LOST_FIELDS: Final = 20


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
        has_numbers = any(isinstance(value, int | Decimal) for value in values)
        justify = str.rjust if has_numbers else str.ljust
        columns.append([justify(text, width) for text in texts])
    return "\n".join("  ".join(row).rstrip() for row in zip(*columns, strict=True))


def coverage(report: BaseReport) -> list[str]:
    """Return the lines that say which period a report covers, and what is missing from it."""
    lines = [f"from {report.since} to {report.until} inclusive, in the time of Paris"]
    lines += [
        f"missing, because no watch counted it in full: {cell(each.since)} to {cell(each.until)}"
        for each in report.missing[:MOST_MISSING]
    ]
    if len(report.missing) > MOST_MISSING:
        more = len(report.missing) - MOST_MISSING
        lines.append(f"{more} more periods are missing: see --json")
    if older := report.older_rules:
        lines.append(
            f"counted by the rules of release 5 from {cell(older[0].since)} to "
            f"{cell(older[-1].until)}: outages of the hub and time without a watch are not listed, "
            "`parked` counts attempts, and the time to the inbox leaves out the wait for a router"
        )
    if isinstance(report, ErrorsReport | TrialReport) and report.left_out:
        lines.append(f"{report.left_out} rarer errors are left out: choose a --client or --vendor")
    if isinstance(report, TrialReport):
        lines += _trial_summaries(report)
    return lines


def _trial_summaries(report: TrialReport) -> Iterator[str]:
    """Yield a line for each trial of the period, which may have ended since."""
    if not report.checked:
        yield "no pack was on trial, so nothing was checked: see docs/how-to/install-models.md"
    for trial in sorted({(each.vhost, each.version) for each in report.checked}):
        counts = [each for each in report.checked if (each.vhost, each.version) == trial]
        yield (
            f"trial of {trial[1]} on {printable(trial[0])}: "
            f"{sum(each.checked for each in counts)} message(s) checked, "
            f"{sum(each.refused for each in counts)} would be refused, "
            f"{sum(each.unchecked for each in counts)} could not be checked; "
            f"{sum(not each.model for each in counts)} client(s) sent nothing"
        )


def trial_text(report: TrialReport, language: Literal["fr", "en"]) -> str:
    titles = {"trial_errors": "Would be refused", "trial_checked": "Checked"}
    return "\n\n".join(
        f"{titles[name]}\n{aligned(table(report, language))}"
        for name, table in TRIAL_TABLES.items()
    )


def table_text(report: BaseReport, table: Table) -> str:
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
    lines = [f"Messages: {counts}"]
    if report.refused_share is not None:
        lines.append(f"Share refused, of the messages sent: {_percent(report.refused_share)}")
    totals = {
        "Outages of the hub": report.hub_outage_seconds,
        "Not observed, so the rooms' outages are not known": report.not_observed_seconds,
        "Not counted in full": report.missing_seconds,
    }
    none = "none recorded" if report.older_rules else "none"
    lines += (f"{name}: {_duration(each) if each else none}" for name, each in totals.items())
    return "\n".join(lines)


def _percent(share: float) -> str:
    return f"{rounded_share(share):.2%}"


def _period_sections(report: ServiceReport) -> dict[str, Table]:
    lost_title = "Fields that conversions lost"
    if len(report.lost_fields) > MOST_LOST_FIELDS:
        count = len(report.lost_fields)
        lost_title += f" (the first {MOST_LOST_FIELDS} of {count}: see --table lost_fields)"
    return {
        "Times": [
            ("to the", "messages", "median", "p95", "p99"),
            ("inbox", *_percentiles(report.to_inbox)),
            ("acknowledgement", *_percentiles(report.to_acknowledgement)),
        ],
        "By day": SERVICE_TABLES["days"](report),
        "By model": SERVICE_TABLES["models"](report),
        "By client, without acknowledgements and error reports": _clients(report),
        "Outages of the rooms": _outages(report),
        **_periods("Outages of the hub", "hub_outages", report.hub_outages),
        **_periods("Not observed", "not_observed", report.not_observed),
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
        connected = None if share is None else _percent(share)
        times = _duration(each.to_inbox.p95), _duration(each.to_acknowledgement.p95)
        table.append((each.client, each.sent, each.received, connected, *times))
    return table


def _outages(report: ServiceReport) -> Table:
    table: Table = [("client", "kind", "outages", "in all", "the longest from", "to")]
    for each in report.outage_totals:
        longest = _ends(each.longest)
        table.append((each.client, each.kind, each.count, _duration(each.seconds), *longest))
    return table


def _periods(title: str, table_name: str, spans: Sequence[Span | OpenSpan]) -> dict[str, Table]:
    if len(spans) > MOST_PERIODS:
        title += f" (the last {MOST_PERIODS} of {len(spans)}: see --table {table_name})"
    return {title: [("from", "to"), *map(_ends, spans[-MOST_PERIODS:])]}


def _ends(span: Span | OpenSpan) -> tuple[datetime, datetime | str]:
    return span.since, span.until or "still lasts"


def _percentiles(times: Times) -> tuple[object, ...]:
    return times.count, _duration(times.p50), _duration(times.p95), _duration(times.p99)


def _duration(seconds: float | None) -> str:
    if seconds is None:
        return ""
    if seconds < 1:
        return f"{max(1, round(1000 * seconds))} ms"
    if seconds < 120:
        return f"{seconds:.3g} s"
    hours, minutes = divmod(int(seconds / 60 + 0.5), 60)
    return f"{hours} h {minutes:02}" if hours else f"{minutes} min"
