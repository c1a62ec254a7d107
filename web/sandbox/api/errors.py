"""The API of the page "Errors": the errors of a guest's own clients, and nothing of others."""

from collections import defaultdict
from collections.abc import Mapping
from datetime import date, timedelta
from functools import partial

from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from admin.report.asking import missing_of, moment
from admin.report.period import Period
from watch.history.api import ErrorCount, HistoryClient, HistoryQuery
from web.shared.reports import from_history
from web.shared.requests import ApiError, answer, guest_of, hub_of


async def errors(request: Request) -> Response:
    """Return the errors of the clients that the guest is invited for, the most frequent first.

    Raises ApiError (400, 401, 404, 502), or ClientError if the directory was never read: only the
    directory says whether a client has changed hands since the invitation.
    """
    guest_of(request)
    parties = hub_of(request).parties
    await parties.directories()
    # Look the guest up again: a new version of the directory may have ended the invitation.
    own = {each.id for each in parties.content.clients} & {*guest_of(request).clients}
    if not own:
        raise ApiError(404, "Vous n'êtes invité pour aucun client.", "You have no client.")
    removed_at = {client: parties.removed_at.get(client) for client in sorted(own)}
    return answer(await from_history(request, partial(_read, removed_at=removed_at)))


def _read(
    watch: HistoryClient, period: Period, removed_at: Mapping[str, float | None]
) -> dict[str, object]:
    """Read the errors of the clients that are the keys of `removed_at`.

    An id that was once removed may have been another organisation's. Its errors are shown from the
    next day on, because the history cannot split a day. `later` has those first days.
    """
    clients_from = defaultdict[date, list[str]](list)
    later = {}
    for client, at in removed_at.items():
        if at is not None and moment(at).date() >= period.since:
            later[client] = moment(at).date() + timedelta(days=1)
        clients_from[later.get(client, period.since)].append(client)

    query = HistoryQuery(*period, topics=("errors",), clients=tuple(removed_at))
    whole = watch.history(query)
    rows: list[ErrorCount] = []
    for since, clients in clients_from.items():
        if since <= period.until:
            found = whole if since == period.since else watch.history(replace(query, since=since))
            rows += [each for each in found.errors if each.client in clients]
    return {
        "since": period.since,
        "until": period.until,
        "missing": missing_of(whole),
        "later": later,
        "rows": sorted(rows, key=lambda row: -row.count),
    }
