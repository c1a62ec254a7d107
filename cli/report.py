"""`hubex report`: the service report, counts by any key, and each client's errors."""

from datetime import UTC, datetime
from enum import StrEnum
from typing import Annotated

import typer
from msgspec.structs import replace

from admin.report import text
from admin.report.asking import KEYS, counts_report, errors_report, keys_of, query_of
from admin.report.figures import COUNTS, Report, ServiceReport
from admin.report.period import ReportError, period_of
from admin.report.service import service_report
from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import echo, print_json
from watch.asking import EventsError
from watch.history.api import HistoryClient


class Kind(StrEnum):
    SERVICE = "service"
    ERRORS = "errors"


def register(app: typer.Typer) -> None:
    app.command(name="report")(report)


def report(
    kind: Annotated[
        Kind,
        typer.Argument(
            metavar="[errors]",
            show_default=False,
            help="With `errors`: list each client's errors, the most frequent first.",
        ),
    ] = Kind.SERVICE,
    month: Annotated[
        str | None, typer.Option(metavar="YYYY-MM", help="The period is this month.")
    ] = None,
    since: Annotated[
        str | None,
        typer.Option(
            metavar="DAY",
            help="The first day, such as 2026-12-01 or 7d; by default 30 days before the last.",
        ),
    ] = None,
    until: Annotated[
        str | None,
        typer.Option(metavar="DAY", help="The last day, which is included; by default today."),
    ] = None,
    by: Annotated[
        list[str] | None,
        typer.Option(metavar="KEYS", help=f"Only count the messages, by: {', '.join(KEYS)}."),
    ] = None,
    client: Annotated[
        list[str] | None, typer.Option(metavar="ID", help="Only this client. May be repeated.")
    ] = None,
    vendor: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Only the clients of this vendor.")
    ] = None,
    json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
    csv: Annotated[bool, typer.Option("--csv", help="Print CSV for a French Excel.")] = False,
    config: ConfigFile = None,
) -> None:
    """The command asks `hubex watch`. Days are those of Paris. Hours that no watch has seen are
    listed as missing.
    """
    if json and csv:
        fail("give either --json or --csv")
    if by and kind is Kind.ERRORS:
        fail("`errors` takes no --by: its rows are by client, model, code, field and rule")
    if vendor and len(vendor) > 1:
        fail("give one --vendor, or compare them all with --by vendor")
    if "" in (month, since, until):
        fail("--month, --since or --until is empty: give it a value, or leave it out")
    now = datetime.now(UTC)
    made: Report
    with failing(EventsError, ReportError):
        period = period_of(month or "", since or "", until or "", now)
        keys = keys_of(by) if by else ()
        watch = HistoryClient(settings_of(config).watch)
        query = query_of(watch, period, client or (), vendor[0] if vendor else None)
        if kind is Kind.ERRORS:
            made = errors_report(watch, query)
            table = text.errors_table(made)
        elif keys:
            made = counts_report(watch, replace(query, by=keys))
            table = text.table_of((*keys, *COUNTS), made.rows)
        else:
            made = service_report(watch, query, now)
            table = text.table_of(text.DAY_COLUMNS, made.days)
    if json:
        print_json(made)
    elif csv:
        _print_csv(made, table)
    else:
        body = (
            text.service_text(made)
            if isinstance(made, ServiceReport)
            else text.table_text(made, table)
        )
        echo("\n".join([*text.coverage(made), "", body]))


def _print_csv(made: Report, table: text.Table) -> None:
    from validators.spreadsheets import write_csv  # its package is slow to import

    echo(write_csv([*map(text.cell, row)] for row in table), nl=False)
    for line in text.coverage(made):
        tell(line)
