"""The API of the page "Errors": the errors of a guest's own clients, and nothing of others."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import date, timedelta
from typing import NamedTuple

from msgspec.structs import asdict, replace
from starlette.requests import Request
from starlette.responses import Response

from admin.report.asking import error_rows, heading_of, moment
from admin.report.figures import ErrorsReport
from admin.report.period import Period
from admin.report.tables import missing_table
from watch.history.api import ErrorCount, HistoryClient, HistoryQuery, VendorChange, vendor_at
from watch.history.vocabulary import vendor_of
from web.shared.reports import asked_table, download, from_history, rule_words, worded_errors
from web.shared.requests import ApiError, answer, guest_of, hub_of


class _Own(NamedTuple):
    """A guest's client, and when its entry in the directory was last removed and changed."""

    id: str
    vendor: str
    removed_at: float | None
    changed_at: float


class _Found(NamedTuple):
    """A guest's errors, and the clients of which some are not shown.

    `later` has the first day that is shown of a client whose id was once removed. `other_vendor`
    has the clients whose errors of today may be another vendor's.
    """

    errors: ErrorsReport
    later: dict[str, date]
    other_vendor: list[str]


async def errors(request: Request) -> Response:
    """Return the errors of the clients that the guest is invited for, the most frequent first.

    With the parameter `table`, return the `errors` or the `missing` periods as CSV.

    Raises ApiError (400, 401, 404, 502), or ClientError if the directory was never read: only the
    directory says whether a client has changed hands since the invitation.
    """
    guest_of(request)
    name = asked_table(request, ("errors", "missing"))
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

    def respond(watch: HistoryClient, period: Period) -> Response:
        found = _read(watch, period, own, guest.invited_at)
        if name == "errors":
            return download(name, period, worded_errors(request, found.errors))
        if name == "missing":
            return download(name, period, missing_table(found.errors))
        hidden = {"later": found.later, "other_vendor": found.other_vendor}
        return answer({**asdict(found.errors), **hidden, "rules": rule_words(found.errors)})

    return await from_history(request, respond)


def _read(watch: HistoryClient, period: Period, own: Sequence[_Own], invited_at: float) -> _Found:
    """Read the errors that some clients made under the vendors which they had at `invited_at`.

    An id that was once removed may have been another organisation's. Its errors are shown from the
    next day on, because the history cannot split a day.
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
    left_out = whole.error_count - len(whole.errors)
    return _Found(
        ErrorsReport(*heading_of(query, whole), error_rows(rows), left_out),
        later,
        other_vendor=[client.id for client in own if vendors[client.id] != client.vendor],
    )


def _vendor_of(at: float, client: _Own, changes: Sequence[VendorChange]) -> str | None:
    """Return the vendor that a client had at a time, or None if nobody knows."""
    if client.changed_at <= at:
        return client.vendor
    return vendor_at((each for each in changes if each.client == client.id), at)
