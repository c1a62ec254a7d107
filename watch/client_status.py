"""Which messages are late, and the verdict on each client (docs/delivery.md#the-verdict). Pure.

The notices, the operator's page, `hubex trace --late`, the metric and the pager all come from
`judge`.
"""

from collections import defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import chain
from math import inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.protocol.overdue import Overdue, Reason, deadline_seconds
from watch.api import ClientStatus
from watch.waiting import WaitingMessage

UNREAD_SECONDS: Final = 10.0
"""The time for a message whose inbox nobody reads, or whose link is down. A client may reconnect
within it."""
STILL_SECONDS: Final = 6.0
"""An inbox stands still when nothing has left it for so long: the broker counts every 5 s."""
HUNG_SECONDS: Final = 60.0
"""After so long that is a fault even if no message in it has a deadline."""
COUNTED_SECONDS: Final = 10.0
"""The broker's figures have a message so long after its arrival."""
PARTNER_SECONDS: Final = 5.0
"""A partner hub knows better why a message is late. Its own notice gets so long to come first."""
EXPIRY_SECONDS: Final = 0.5
"""A message that expires at the head of its inbox is reported for good within this time, and needs
no notice."""
LOST_SECONDS: Final = 5.0
"""After the loss of the broker's data, for the acknowledgements whose events the workers still
hold."""
RECOVERED_SECONDS: Final = 900.0
"""A late message no longer counts against a client that acknowledges another one so long after
it."""
DUE_MAX: Final = 5000
"""A round holds only the oldest due messages of each sender and vhost, so that no flood takes the
watch's memory."""

ClientKey = tuple[str, str]
"""A vhost and a client."""


class ClientObservation(Struct, frozen=True):
    """What the broker says of a client and its inbox for messages in one vhost, and for how long
    that has been so.

    `messages` is None if the broker has not counted them. `settled` changes when the client settles
    a delivery. A link that sends counts as connection and consumer.
    """

    is_connected: bool
    has_consumer: bool
    messages: int | None
    settled: int = 0
    absent_seconds: float = 0.0
    unread_seconds: float = 0.0
    still_seconds: float = 0.0

    def after(self, before: "ClientObservation", seconds: float) -> "ClientObservation":
        """Return this reading with the durations that go on from the one so many seconds before
        it."""
        is_still = (
            0 < (before.messages or 0) <= (self.messages or 0) and self.settled == before.settled
        )
        return replace(
            self,
            absent_seconds=(before.absent_seconds + seconds)
            * (not (self.is_connected or before.is_connected)),
            unread_seconds=(before.unread_seconds + seconds)
            * (not (self.has_consumer or before.has_consumer)),
            still_seconds=(before.still_seconds + seconds) * is_still,
        )


class Judgement(Struct):
    """`requests` are the reports that are due, oldest first. `late` and `gone` are row numbers of
    waiting messages; those that are gone expect no acknowledgement and are in no inbox.
    """

    verdicts: list[ClientStatus] = []
    late: list[int] = []
    requests: list[tuple[WaitingMessage, Overdue]] = []
    gone: list[int] = []


def judge(
    content: Content,
    waiting: Iterable[WaitingMessage],
    seen: Mapping[ClientKey, ClientObservation],
    acknowledged_at: Mapping[ClientKey, float],
    now: float,
    wall: float,
) -> Judgement:
    """Judge all clients at the hub time `now`; `wall` only dates the findings. `waiting` has the
    newest first; `seen` lacks what the broker has not said; `acknowledged_at` has the hub time of
    each client's last acknowledgement.
    """
    found = Judgement()
    clients = {client.id: client for client in content.clients}
    linked = {(link.vhost, link.client) for link in content.links if link.sends}
    deadline_of = cache(partial(deadline_seconds, content.deadlines))
    vhosts = {vhost.name for vhost in content.vhosts}

    @cache
    def inbox_of(vhost: str, reader: str) -> _Inbox:
        client = clients.get(reader) or Client(reader)
        place = (vhost, reader)
        is_linked = place in linked or bool(client.speaks_for)
        return _Inbox(
            client, seen.get(place), is_linked, acknowledged_at.get(place, -inf), now, wall
        )

    due = defaultdict[ClientKey, deque[WaitingMessage]](partial(deque, maxlen=DUE_MAX))
    for message in waiting:
        if message.reader:
            # Removed: no answer can pass.
            seconds = deadline_of(message.use_case) if message.client in clients else 0
            is_due = inbox_of(message.inbox_vhost, message.reader).add(message, seconds, found)
        else:
            is_due = message.is_lost and now >= message.stamp + LOST_SECONDS
        if is_due and message.vhost in vhosts and _is_wanted(message, clients):
            due[message.vhost, message.client].append(message)
    for message in sorted(chain(*due.values()), key=lambda each: each.rowid):
        inbox = inbox_of(message.inbox_vhost, message.reader)
        found.requests.append(
            (message, _request(message, Reason.LOST) if message.is_lost else inbox.request(message))
        )
    for client in content.clients:
        own = (inbox_of(vhost, client.id).verdict(vhost) for vhost in client.vhosts)
        # After a move, messages may still wait where it no longer receives.
        found.verdicts += _merge(
            [each for each in own if client.receives_on(each.vhosts[0]) or each.waiting]
        )
    return replace(found, verdicts=sorted(found.verdicts, key=_urgency))


def _is_wanted(message: WaitingMessage, clients: Mapping[str, Client]) -> bool:
    """Return whether to ask a worker to send a report about an overdue or lost message.

    After a restore, the sender may not be in the directory yet. The report then waits.

    No client status pages the operator if the recipient is blocked, or if its acknowledgement was
    refused. In these cases the report is requested even for a sender that takes no notices: the
    worker logs it as undeliverable, and that pages the operator (docs/delivery.md#overdue).
    """
    sender = clients.get(message.client)
    reader = clients.get(message.reader)
    if sender is None or message.is_told:
        return False
    pages_nobody = (reader is not None and reader.blocked) or bool(message.ack_refusal_code)
    return message.is_lost or pages_nobody or (sender.notices and sender.reports)


class _Inbox:
    """Judges one client in one vhost. `is_linked`: the client is a partner hub."""

    def __init__(
        self,
        client: Client,
        seen: ClientObservation | None,
        is_linked: bool,
        acknowledged_at: float,
        now: float,
        wall: float,
    ) -> None:
        self._client = client
        self._seen = seen
        self._is_linked = is_linked
        self._now = now
        self._wall = wall
        self._is_stopped = seen is not None and (
            seen.still_seconds >= STILL_SECONDS or not seen.is_connected
        )
        self._is_unread = (
            seen is not None and self._is_stopped and seen.unread_seconds >= UNREAD_SECONDS
        )
        self._room = inf if seen is None or seen.messages is None else seen.messages
        self._case_hashes: set[int] = set()
        self._earlier_until = acknowledged_at - RECOVERED_SECONDS
        self._overdue = 0
        self._earlier = 0
        self._late_seconds = 0.0

    def add(self, message: WaitingMessage, deadline_seconds: int, found: Judgement) -> bool:
        """Judge the next older message, and note in `found` if it is late or gone. Return whether
        it is late."""
        age_seconds = self._now - message.stamp
        # The broker tells how many messages an inbox holds, not which. A queue keeps their order:
        # they are the newest.
        self._room -= age_seconds >= COUNTED_SECONDS
        may_be_there = self._room >= 0 and (self._seen is None or self._seen.messages != 0)
        is_owed = bool(deadline_seconds) and self._client.acknowledges and not message.is_doubtful
        if message.ack_refusal_code and is_owed:
            # Its sender still waits, but its recipient has answered: the message does not count for
            # the verdict.
            is_late = age_seconds >= deadline_seconds
            if is_late:
                found.late.append(message.rowid)
            return is_late
        if self._room < 0 and not is_owed:
            found.gone.append(message.rowid)
        elif deadline_seconds and (is_owed or may_be_there):
            self._case_hashes.add(hash(message.case_id or message.id))
            if is_owed or self._is_stopped:
                allowed_seconds = deadline_seconds + PARTNER_SECONDS * (
                    self._is_linked and not self._is_stopped
                )
                if self._is_unread and may_be_there:
                    allowed_seconds = min(allowed_seconds, UNREAD_SECONDS)
                if age_seconds >= min(
                    allowed_seconds, (message.life_seconds or inf) + EXPIRY_SECONDS
                ):
                    self._overdue += 1
                    if message.stamp <= self._earlier_until:
                        self._earlier += 1
                    elif age_seconds >= allowed_seconds:
                        # A shorter life is the sender's choice, and blames nobody.
                        self._late_seconds = age_seconds
                    found.late.append(message.rowid)
                    return True
        return False

    def _cause(self) -> tuple[Reason, float]:
        """Return why the client is not served, and for how many seconds at least."""
        seen = self._seen
        late_seconds = self._late_seconds
        if self._client.blocked:
            return Reason.BLOCKED, seen.absent_seconds if seen else 0.0
        if seen is None:
            return Reason.UNKNOWN, late_seconds
        if not seen.is_connected:
            return (
                Reason.LINK_DOWN if self._is_linked else Reason.NOT_CONNECTED,
                seen.absent_seconds,
            )
        is_awaited = self._overdue > self._earlier or self._is_unread
        if seen.still_seconds >= (STILL_SECONDS if is_awaited else HUNG_SECONDS):
            return Reason.LINK_DOWN if self._is_linked else Reason.NOT_READING, seen.still_seconds
        return Reason.NOT_ACKNOWLEDGING if late_seconds else Reason.SERVED, late_seconds

    def verdict(self, vhost: str) -> ClientStatus:
        (reason, seconds) = self._cause()
        client = self._client
        since = None if reason is Reason.SERVED else self._wall - seconds
        waits = self._seen.messages if self._seen else None, len(self._case_hashes), self._overdue
        return ClientStatus(
            client.id, reason, (vhost,), since, *waits, client.phone, client.test, self._earlier
        )

    def request(self, message: WaitingMessage) -> Overdue:
        if message.ack_refusal_code:
            return replace(
                _request(message, Reason.ACK_REFUSED), ack_refusal_code=message.ack_refusal_code
            )
        (reason, seconds) = self._cause()
        age_seconds = self._now - message.stamp
        return replace(
            _request(message, Reason.NOT_ACKNOWLEDGING if reason is Reason.SERVED else reason),
            since=int(self._wall - seconds),
            has_expired=0 < message.life_seconds <= age_seconds,
            has_left=self._seen is not None
            and self._seen.messages == 0
            and age_seconds >= COUNTED_SECONDS,
        )


def _request(message: WaitingMessage, reason: Reason) -> Overdue:
    parties = message.id, message.sender, message.recipient
    return Overdue(
        *parties,
        reason,
        use_case=message.use_case,
        case_id=message.case_id,
        delivered_at=int(message.at),
    )


def _merge(own: Sequence[ClientStatus]) -> list[ClientStatus]:
    """Make one verdict of those on a client's vhosts; or one for each reason for which messages
    wait."""
    urgent = [each for each in own if each.waiting or each.overdue]
    by_reason = defaultdict[Reason, list[ClientStatus]](list)
    for each in urgent or own:
        by_reason[each.reason].append(each)
    merged = [
        replace(
            same[0],
            vhosts=tuple(each.vhosts[0] for each in same),
            since=min(filter(None, (each.since for each in same)), default=None),
            messages=None if same[0].messages is None else sum(each.messages or 0 for each in same),
            cases=sum(each.cases for each in same),
            overdue=sum(each.overdue for each in same),
            earlier=sum(each.earlier for each in same),
        )
        for same in by_reason.values()
    ]
    return merged if urgent else sorted(merged, key=_urgency)[:1]


def _urgency(verdict: ClientStatus) -> tuple[float, ...]:
    """Order real clients first, then by what waits (what is unread comes first), then the latest
    first."""
    waits = (
        not verdict.waiting,
        verdict.reason is Reason.NOT_ACKNOWLEDGING,
        -verdict.cases,
        -verdict.waiting,
    )
    return verdict.reason is Reason.SERVED, verdict.is_test, *waits, -(verdict.since or 0)
