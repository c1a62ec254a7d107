"""Reads the watch's history for a page, in the period that the request names."""

from collections.abc import Callable
from datetime import UTC, datetime

from starlette.requests import Request

from admin.report.period import Period, ReportError, period_of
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
