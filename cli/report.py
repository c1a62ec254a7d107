"""`hubex report`: the service report, counts by any key, and each client's errors."""

from datetime import UTC, datetime
from enum import StrEnum
from typing import Annotated

import typer
from msgspec.structs import replace

from admin.report import tables, text
from admin.report.asking import KEYS, counts_report, errors_report, keys_of, query_of
from admin.report.figures import COUNTS, BaseReport, ServiceReport, TrialReport
from admin.report.period import ReportError, period_of
from admin.report.service import service_report
from admin.report.trial import TRIAL_TABLES, trial_report
from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import echo, print_json
from watch.asking import EventsError
from watch.history.api import HistoryClient


class ReportKind(StrEnum):
    SERVICE = "service"
    ERRORS = "errors"


def register(app: typer.Typer) -> None:
    app.command(name="report")(report)


def report(
    kind: Annotated[
        ReportKind,
        typer.Argument(
            metavar="[errors]",
            show_default=False,
            help="With `errors`: list each client's errors, the most frequent first.",
        ),
    ] = ReportKind.SERVICE,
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
    trial: Annotated[
        bool,
        typer.Option(
            "--trial",
            help="With `errors`: list instead what the packs on trial would have refused, and how "
            "many messages of each client they have checked.",
        ),
    ] = False,
    table_name: Annotated[
        str | None,
        typer.Option(
            "--table",
            metavar="NAME",
            help=f"Only this table of the service report: {', '.join(tables.SERVICE_TABLES)}. "
            f"With --trial: {', '.join(TRIAL_TABLES)}.",
        ),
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
    if by and kind is ReportKind.ERRORS:
        fail("`errors` takes no --by: its rows are by client, model, code, field and rule")
    if trial and kind is not ReportKind.ERRORS:
        fail("--trial goes with `errors`: hubex report errors --trial")
    if table_name is not None:
        known = TRIAL_TABLES if trial else tables.SERVICE_TABLES
        if table_name not in known:
            fail(f"--table {table_name!r}: choose among {', '.join(known)}")
        if json or by or (kind is ReportKind.ERRORS and not trial):
            fail("--table takes no --json, --by or `errors`")
    if vendor and len(vendor) > 1:
        fail("give one --vendor, or compare them all with --by vendor")
    if "" in (month, since, until):
        fail("--month, --since or --until is empty: give it a value, or leave it out")
    now = datetime.now(UTC)
    made: BaseReport
    with failing(EventsError, ReportError):
        period = period_of(month or "", since or "", until or "", now)
        keys = keys_of(by) if by else ()
        watch = HistoryClient(settings_of(config).watch)
        query = query_of(watch, period, client or (), vendor[0] if vendor else None)
        if kind is ReportKind.ERRORS:
            from clientlib.language import locale_language  # it imports all validators

            language = locale_language()
            if trial:
                made = trial_report(watch, query)
                table = TRIAL_TABLES[table_name or "trial_errors"](made, language)
            else:
                made = errors_report(watch, query)
                table = tables.errors_table(made, language)
        elif keys:
            made = counts_report(watch, replace(query, by=keys))
            table = tables.table_of((*keys, *COUNTS), made.rows)
        else:
            name = table_name or "days"
            made = service_report(watch, query, now, name if csv else table_name)
            table = tables.SERVICE_TABLES[name](made)
    if json:
        print_json(made)
    elif csv:
        echo(tables.csv_of(table), nl=False)
        for line in text.coverage(made):
            tell(line)
    else:
        if isinstance(made, ServiceReport) and not table_name:
            body = text.service_text(made)
        elif isinstance(made, TrialReport) and not table_name:
            body = text.trial_text(made, language)
        else:
            body = text.table_text(made, table)
        echo("\n".join([*text.coverage(made), "", body]))
