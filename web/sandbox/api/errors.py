"""The API of the page "Errors": the errors of a guest's own clients, and nothing of others."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from datetime import date, timedelta
from typing import NamedTuple

from msgspec.structs import asdict, replace
from starlette.requests import Request
from starlette.responses import Response

from admin.report.asking import ask, error_rows, heading_of, moment
from admin.report.figures import ErrorsReport, TrialReport
from admin.report.period import Period
from admin.report.tables import errors_table, missing_table
from admin.report.trial import TRIAL_TABLES, trial_report_of
from watch.history.api import (
    ErrorCount,
    HistoryAnswer,
    HistoryClient,
    HistoryQuery,
    TrialCount,
    TrialError,
    VendorChange,
    vendor_at,
)
from watch.history.vocabulary import vendor_of
from web.shared.reports import asked_language, asked_table, download, from_history, rule_words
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
    trial: TrialReport
    later: dict[str, date]
    other_vendor: list[str]


async def errors(request: Request) -> Response:
    """Return the errors of the clients that the guest is invited for, the most frequent first.

    With the parameter `table`, return the `errors`, the `missing` periods or a trial's table
    as CSV.

    Raises ApiError (400, 401, 404, 502), or ClientError if the directory was never read: only the
    directory says whether a client has changed hands since the invitation.
    """
    guest_of(request)
    name = asked_table(request, ("errors", "missing", *TRIAL_TABLES))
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
        language = asked_language(request)
        if name == "errors":
            return download(name, period, errors_table(found.errors, language))
        if name in TRIAL_TABLES:
            return download(name, period, TRIAL_TABLES[name](found.trial, language))
        if name == "missing":
            return download(name, period, missing_table(found.errors))
        hidden = {"later": found.later, "other_vendor": found.other_vendor}
        rules = rule_words(found.errors, found.trial)
        return answer({**asdict(found.errors), "trial": found.trial, **hidden, "rules": rules})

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
    query = HistoryQuery(*period, topics=("errors", "trial", "vendors"), clients=ids)
    whole = ask(watch, query)
    vendors = {client.id: _vendor_of(invited_at, client, whole.vendors) for client in own}
    answers = [
        (clients, whole if since == period.since else ask(watch, replace(query, since=since)))
        for since, clients in clients_from.items()
        if since <= period.until
    ]

    def shown[T: (ErrorCount, TrialCount, TrialError)](
        rows_of: Callable[[HistoryAnswer], list[T]],
    ) -> list[T]:
        return [
            row
            for clients, found in answers
            for row in rows_of(found)
            if row.client in clients and row.vendor == vendors[row.client]
        ]

    rows = error_rows(shown(lambda found: found.errors))
    counts = shown(lambda found: found.trial)
    return _Found(
        ErrorsReport(*heading_of(query, whole), rows, whole.error_count - len(whole.errors)),
        trial_report_of(query, whole, counts, shown(lambda found: found.trial_errors)),
        later,
        other_vendor=[client.id for client in own if vendors[client.id] != client.vendor],
    )


def _vendor_of(at: float, client: _Own, changes: Sequence[VendorChange]) -> str | None:
    """Return the vendor that a client had at a time, or None if nobody knows."""
    if client.changed_at <= at:
        return client.vendor
    return vendor_at((each for each in changes if each.client == client.id), at)
