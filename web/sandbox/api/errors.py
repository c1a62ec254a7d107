"""The API of the page "Errors": the errors of a guest's own clients, and nothing of others."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import date, timedelta
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from admin.report.asking import moment, spans_of
from admin.report.period import Period
from watch.history.api import ErrorCount, HistoryClient, HistoryQuery, VendorChange, vendor_at
from watch.history.vocabulary import vendor_of
from web.shared.reports import from_history
from web.shared.requests import ApiError, answer, guest_of, hub_of


class _Own(NamedTuple):
    """A guest's client, and when its entry in the directory was last removed and changed."""

    id: str
    vendor: str
    removed_at: float | None
    changed_at: float


async def errors(request: Request) -> Response:
    """Return the errors of the clients that the guest is invited for, the most frequent first.

    Raises ApiError (400, 401, 404, 502), or ClientError if the directory was never read: only the
    directory says whether a client has changed hands since the invitation.
    """
    guest_of(request)
    parties = hub_of(request).parties
    await parties.directories()
    # Look the guest up again: a new version of the directory may have ended the invitation.
    guest = guest_of(request)
    own = [
        _Own(
            each.id,
            vendor_of(each),
            parties.removed_at.get(each.id),
            parties.changed_at.get(each.id, 0.0),
        )
        for each in parties.content.clients
        if each.id in guest.clients
    ]
    if not own:
        raise ApiError(404, "Vous n'êtes invité pour aucun client.", "You have no client.")
    return answer(await from_history(request, partial(_read, own=own, invited_at=guest.invited_at)))


def _read(
    watch: HistoryClient, period: Period, own: Sequence[_Own], invited_at: float
) -> dict[str, object]:
    """Read the errors that some clients made under the vendors which they had at `invited_at`.

    An id that was once removed may have been another organisation's. Its errors are shown from the
    next day on, because the history cannot split a day. `later` has those first days.
    `other_vendor` has the clients whose errors of today may be another vendor's.
    """
    clients_from = defaultdict[date, list[str]](list)
    later = {}
    for client in own:
        if client.removed_at is not None and moment(client.removed_at).date() >= period.since:
            later[client.id] = moment(client.removed_at).date() + timedelta(days=1)
        clients_from[later.get(client.id, period.since)].append(client.id)

    ids = tuple(client.id for client in own)
    query = HistoryQuery(*period, topics=("errors", "vendors"), clients=ids)
    whole = watch.history(query)
    vendors = {client.id: _vendor_of(invited_at, client, whole.vendors) for client in own}
    rows: list[ErrorCount] = []
    for since, clients in clients_from.items():
        if since <= period.until:
            found = whole if since == period.since else watch.history(replace(query, since=since))
            rows += [
                each
                for each in found.errors
                if each.client in clients and each.vendor == vendors[each.client]
            ]
    return {
        "since": period.since,
        "until": period.until,
        "missing": spans_of(whole.missing),
        "later": later,
        "other_vendor": [client.id for client in own if vendors[client.id] != client.vendor],
        "rows": sorted(rows, key=lambda row: -row.count),
    }


def _vendor_of(at: float, client: _Own, changes: Sequence[VendorChange]) -> str | None:
    """Return the vendor that a client had at a time, or None if nobody knows."""
    if client.changed_at <= at:
        return client.vendor
    return vendor_at((each for each in changes if each.client == client.id), at)
