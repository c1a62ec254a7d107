"""Reads the watch's history for a page, and answers with a report or with one of its tables."""

from collections.abc import Callable, Collection
from datetime import UTC, datetime
from typing import Literal

from starlette.requests import Request
from starlette.responses import Response

from admin.report.figures import ErrorsReport, TrialReport
from admin.report.period import Period, ReportError, period_of
from admin.report.rule_words import words_of
from admin.report.tables import Table, csv_of
from watch.api import EventsError
from watch.history.api import HistoryClient
from web.shared.requests import ApiError, hub_of, off_loop


async def from_history[T](request: Request, read: Callable[[HistoryClient, Period], T]) -> T:
    """Run `read` in a thread, for the parameters `month`, `since` and `until`.

    Raises ApiError (400, 502).
    """
    month, since, until = (request.query_params.get(key, "") for key in ("month", "since", "until"))
    watch = HistoryClient(hub_of(request).parties.config.watch)
    try:
        period = period_of(month, since, until, datetime.now(UTC))
        return await off_loop(request, lambda: read(watch, period))
    except ReportError as error:
        raise ApiError(400, error.french, str(error)) from None
    except EventsError:
        # The error's text has the watch's address, which is no guest's business.
        raise ApiError(
            502,
            "La veille, qui tient l'historique, ne répond pas.",
            "The watch, which keeps the history, does not answer.",
        ) from None


def asked_table(request: Request, names: Collection[str]) -> str | None:
    """Return the parameter `table`, by which a request asks for CSV. Raises ApiError (404)."""
    name = request.query_params.get("table")
    if name is not None and name not in names:
        raise ApiError(404, "Ce tableau n'existe pas.", "There is no such table.")
    return name


def download(name: str, period: Period, table: Table) -> Response:
    """Answer with a table as `hubex report --csv` prints it."""
    disposition = f'attachment; filename="hubex-{name}-{period.since}-{period.until}.csv"'
    headers = {"Content-Disposition": disposition}
    return Response(csv_of(table), media_type="text/csv", headers=headers)


def asked_language(request: Request) -> Literal["fr", "en"]:
    """Return the parameter `lang`, the language in which a table words its rules."""
    return "en" if request.query_params.get("lang") == "en" else "fr"


def rule_words(errors: ErrorsReport, trial: TrialReport) -> dict[str, dict[str, str]]:
    """Return the words of each rule that these reports have, in both languages."""
    rules = {row.rule for row in errors.rows} | {row.rule for row in trial.rows}
    return {rule: words_of(rule)._asdict() for rule in rules}
