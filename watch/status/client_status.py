"""Decides which messages are late, and whether each client is served. No I/O.

The overdue notices, the operators' web page, `hubex trace --late`, the metric and the on-call
alerts all use the result of `judge`, so they always agree. Its rules are in
docs/delivery/watch.md#client-status.
"""

from collections import defaultdict, deque
from collections.abc import Container, Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import chain
from math import inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.protocol.overdue import Overdue, Reason, deadline_seconds
from router.core.protocol.traffic import TRAFFIC_OF_USE_CASE, Traffic
from watch.api import ClientStatus
from watch.status.failures import FailureStreak
from watch.status.outages import (
    RECIPIENTS_SHOWN,
    SETTLING_SECONDS,
    InboxFacts,
    OutageFault,
    Pending,
    failing_runs,
)
from watch.status.waiting import WaitingMessage

UNREAD_SECONDS: Final = 10.0
"""A message is late after this time if its inbox has no consumer or its link is down.

The delay gives a client time to reconnect.
"""
STILL_SECONDS: Final = 6.0
"""An inbox is stalled if no message has left it for this long. The broker counts every 5 s."""
HUNG_SECONDS: Final = 60.0
"""After a stall of this length the client is "not reading", even if no message has a deadline."""
COUNTED_SECONDS: Final = 10.0
"""The broker's queue length includes a message at most this long after its arrival."""
READING_SECONDS: Final = 15.0
"""A client counts as reading for this long after it has taken a message."""
RETURNING_SECONDS: Final = 45.0
"""A client counts as giving messages back for this long after a redelivery.

It is longer than the broker delays a nacked message.
"""
BACKLOG_MESSAGES: Final = 10
"""A client that reads is busy if its inbox holds so many messages."""
PARTNER_SECONDS: Final = 5.0
"""Extra time for a message to a partner hub, so that the partner's own notice arrives first.

The partner hub knows better why the message is late.
"""
EXPIRY_SECONDS: Final = 0.5
"""Time for the hub to report a message that expired at the head of its inbox.

That error report is final, so the message needs no overdue notice.
"""
LOST_SECONDS: Final = 5.0
"""The delay before messages are reported as lost, after the broker has lost its data.

The workers may still hold the events of acknowledgements, and send them within this time.
"""
RECOVERED_SECONDS: Final = 900.0
"""A late message stops counting against a client that acknowledges anything this much later."""
DUE_MAX: Final = 5000
"""The most reports that one round requests for each sender and vhost; the oldest come first.

The limit keeps a flood of late messages from exhausting the watch's memory.
"""

ClientKey = tuple[str, str]
"""A vhost's name and a client's id."""


class ClientObservation(Struct, frozen=True):
    """What the broker reports about a client and its `message` inbox in one vhost.

    `messages` is the inbox's length, or None if the broker has not counted it. It includes messages
    that a consumer holds or has nacked. The counter `settled` rises when the client takes a
    message, and `redelivered` when it gets one again. A sending link to a partner hub counts as
    both a connection and a consumer.

    Of the `messages`, the broker knows that `ready_positions` are positions and `ready_others` are
    not. It does not know the priority of a message that a consumer has had, and RabbitMQ 4.2 does
    not count by priority at all: `ready_others` is then None. The broker takes these counts and
    `messages` at different moments, so their difference proves nothing.

    The three durations say for how long the client has been disconnected (`absent_seconds`), the
    inbox has had no consumer (`unread_seconds`), and no message has left it (`still_seconds`).
    """

    is_connected: bool
    has_consumer: bool
    messages: int | None
    settled: int = 0
    absent_seconds: float = 0.0
    unread_seconds: float = 0.0
    still_seconds: float = 0.0
    ready_positions: int = 0
    ready_others: int | None = None
    has_broken_link: bool = False
    """Whether a link is broken in either direction, so that no answer can come."""
    redelivered: int = 0
    since_settled_seconds: float = inf
    since_redelivered_seconds: float = inf
    returning_seconds: float = 0.0
    """For how long the client has been giving messages back."""

    @property
    def is_reading(self) -> bool:
        return self.since_settled_seconds < READING_SECONDS

    @property
    def is_returning(self) -> bool:
        return self.since_redelivered_seconds < RETURNING_SECONDS

    def after(self, before: ClientObservation, seconds: float) -> ClientObservation:
        """Return this observation, with durations continued from one taken `seconds` earlier."""
        # A shorter inbox is no proof of reading, because messages also expire.
        is_comparable = before.messages is not None
        has_settled = is_comparable and self.settled > before.settled
        has_returned = is_comparable and self.redelivered > before.redelivered
        is_still = bool(before.messages and self.messages) and not has_settled
        is_absent = not (self.is_connected or before.is_connected)
        is_unread = not (self.has_consumer or before.has_consumer)
        return replace(
            self,
            absent_seconds=before.absent_seconds + seconds if is_absent else 0.0,
            unread_seconds=before.unread_seconds + seconds if is_unread else 0.0,
            still_seconds=before.still_seconds + seconds if is_still else 0.0,
            since_settled_seconds=0.0 if has_settled else before.since_settled_seconds + seconds,
            since_redelivered_seconds=(
                0.0 if has_returned else before.since_redelivered_seconds + seconds
            ),
            returning_seconds=before.returning_seconds + seconds if before.is_returning else 0.0,
        )


class Judgement(Struct):
    """The result of one call of `judge`.

    `statuses` has the status of each client, the most urgent first. `requests` has the reports that
    senders should get now, oldest first. `late`, `awaited` and `gone` are row numbers in the table
    of waiting messages. `awaited` are those that the statuses count: they are in an inbox, or lack
    an acknowledgement. A message is gone if it has left its inbox and needs no acknowledgement.
    """

    statuses: list[ClientStatus] = []
    late: list[int] = []
    requests: list[tuple[WaitingMessage, Overdue]] = []
    gone: list[int] = []
    awaited: list[int] = []
    inboxes: list[InboxFacts] = []
    """The facts from which `watch.status.outages` decides on pages."""
    returning_cases: set[ClientKey] = set()
    """The inboxes whose reader has been giving messages back ever since a case came."""


def judge(
    content: Content,
    waiting: Iterable[WaitingMessage],
    seen: Mapping[ClientKey, ClientObservation],
    acknowledged_at: Mapping[ClientKey, float],
    now: float,
    wall: float,
    failures: Iterable[FailureStreak] = (),
    *,
    returning_cases: Container[ClientKey] = (),
) -> Judgement:
    """Find the late messages, the reports that are due, and the status of every client.

    `waiting` must list the newest message first. `seen` has no entry for a client about which the
    broker has reported nothing. `now`, and the time of each client's last acknowledgement in
    `acknowledged_at`, are event time (see `watch.stream.event_time`). `wall` is the epoch time, and
    is only used for the dates in the result. `returning_cases` is from the previous result.
    """
    judgement = Judgement()
    clients = {client.id: client for client in content.clients}
    linked = {(link.vhost, link.client) for link in content.links if link.sends}
    deadline_of = cache(partial(deadline_seconds, content.deadlines))
    listening = {client.id for client in content.clients if client.notices and client.reports}
    vhosts = {vhost.name for vhost in content.vhosts}

    @cache
    def inbox_of(vhost: str, reader: str) -> _Inbox:
        client = clients.get(reader) or Client(reader)
        key = (vhost, reader)
        is_linked = key in linked or bool(client.speaks_for)
        inbox = _Inbox(client, seen.get(key), is_linked, acknowledged_at.get(key, -inf), now, wall)
        inbox.returns_cases = key in returning_cases and (key not in seen or inbox.is_returning)
        return inbox

    for failure in failures:
        inbox_of(failure.vhost, failure.reader).failures.append(failure)

    due = defaultdict[tuple[str, ...], deque[WaitingMessage]](partial(deque, maxlen=DUE_MAX))
    for message in waiting:
        if message.reader:
            # A sender that was removed from the directory can get no acknowledgement, so its
            # messages have no deadline.
            seconds = deadline_of(message.use_case) if message.client in clients else 0
            inbox = inbox_of(message.inbox_vhost, message.reader)
            is_due = inbox.add(message, seconds, message.client in listening, judgement)
        else:
            is_due = message.is_lost and now >= message.stamp + LOST_SECONDS
        if is_due and message.vhost in vhosts and _is_wanted(message, clients):
            due[message.vhost, message.client, message.sender].append(message)

    for message in sorted(chain(*due.values()), key=lambda each: each.rowid):
        inbox = inbox_of(message.inbox_vhost, message.reader)
        request = _request(message, Reason.LOST) if message.is_lost else inbox.request(message)
        judgement.requests.append((message, request))

    for client in content.clients:
        judgement.inboxes += [inbox_of(vhost, client.id).facts(vhost) for vhost in client.vhosts]
        keys = ((vhost, client.id) for vhost in client.vhosts)
        judgement.returning_cases.update(key for key in keys if inbox_of(*key).returns_cases)
        vhost_statuses = (inbox_of(vhost, client.id).status(vhost) for vhost in client.vhosts)
        # After a client has moved, messages may still wait in a vhost where it no longer receives.
        judgement.statuses += _merge(
            [each for each in vhost_statuses if client.receives_on(each.vhosts[0]) or each.waiting]
        )
    return replace(judgement, statuses=sorted(judgement.statuses, key=_urgency))


def _is_wanted(message: WaitingMessage, clients: Mapping[str, Client]) -> bool:
    """Return whether to ask a worker to send a report about an overdue or lost message.

    After a restore, the sender may not be in the directory yet. The report then waits.

    If the recipient is blocked, or if the hub refused its acknowledgement, the recipient's status
    raises no alert. In these two cases the report is requested even for a sender that has opted out
    of such reports. The worker then logs the report as undeliverable, which does alert the on-call
    operator (docs/delivery/watch.md#overdue). The opt-out does not apply to a lost message either.
    """
    sender = clients.get(message.client)
    reader = clients.get(message.reader)
    if sender is None or message.is_told:
        return False
    pages_nobody = (reader is not None and reader.blocked) or bool(message.ack_refusal_code)
    return message.is_lost or pages_nobody or (sender.notices and sender.reports)


class _Inbox:
    """Computes one client's status in one vhost, from the messages that wait for the client.

    Call `add` for each message, newest first, and then `status` or `request`. `is_linked` says that
    the client is a partner hub.
    """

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
        self._length = inf if seen is None or seen.messages is None else seen.messages
        self._counted_positions = 0
        self._counted_others = 0
        self._tracked_others = 0
        self._acknowledged_at = acknowledged_at
        # Only the oldest of each sort are kept, so a flood takes little memory and hides nothing.
        self._pending = defaultdict[tuple[object, ...], deque[Pending]](
            partial(deque, maxlen=DUE_MAX)
        )
        self._is_busy = False
        self.is_returning = seen is not None and seen.is_returning
        self.returns_cases = False
        self._late_recipients: set[str] = set()
        self.failures: list[FailureStreak] = []
        self._others_in_inbox = 0
        self._case_hashes: set[int] = set()
        self._earlier_until = acknowledged_at - RECOVERED_SECONDS
        self._overdue = 0
        self._earlier = 0
        self._late_seconds = 0.0
        self._late_at = inf

    def add(
        self,
        message: WaitingMessage,
        deadline_seconds: int,
        sender_listens: bool,
        judgement: Judgement,
    ) -> bool:
        """Count a message, and return whether it is late. List it in `judgement` as what it is.

        `deadline_seconds` is 0 for a message without a deadline. A position is never late.
        """
        age_seconds = self._now - message.stamp
        # The broker reports how many messages an inbox holds, but not which. Messages of one
        # priority keep their order, so those that are still in it are the newest.
        is_counted = age_seconds >= COUNTED_SECONDS
        if TRAFFIC_OF_USE_CASE.get(message.use_case) is Traffic.POSITION:
            self._counted_positions += is_counted
            if self._counted_positions > self._length:
                judgement.gone.append(message.rowid)
            elif self._length > 0:
                judgement.awaited.append(message.rowid)
            return False
        self._counted_others += is_counted
        self._tracked_others += 1
        began_returns = self._may_have_begun_returns(age_seconds)
        if began_returns and is_counted and deadline_seconds and message.is_real:
            self.returns_cases = True
        has_left_inbox = self._has_left_inbox(age_seconds, bool(deadline_seconds))
        may_be_in_inbox = not has_left_inbox and self._length > 0
        self._others_in_inbox += may_be_in_inbox
        expects_ack = (
            bool(deadline_seconds) and self._client.acknowledges and not message.is_doubtful
        )

        if message.ack_refusal_code and expects_ack:
            # The recipient has answered, but the hub refused the answer. The sender still waits,
            # yet the message does not count for the recipient's status.
            is_late = age_seconds >= deadline_seconds
            if is_late:
                judgement.late.append(message.rowid)
            return is_late
        if has_left_inbox and not expects_ack:
            judgement.gone.append(message.rowid)
            return False
        if expects_ack or may_be_in_inbox:
            judgement.awaited.append(message.rowid)

        is_skipped = expects_ack and self._acknowledged_at > message.stamp + COUNTED_SECONDS
        is_in_backlog = self._is_in_backlog(is_skipped)
        if message.is_real and age_seconds >= SETTLING_SECONDS:
            is_passed_over = is_skipped and self.is_returning
            # Without acknowledgements, the newest case stands in for the one that comes back.
            stands_in = self.returns_cases and not (expects_ack or began_returns)
            takes_others = stands_in or self._acknowledged_at >= message.stamp
            pending = Pending(
                message.rowid,
                message.recipient,
                age_seconds,
                is_unread=is_in_backlog or (may_be_in_inbox and not is_passed_over),
                is_late=age_seconds >= deadline_seconds and message.stamp > self._earlier_until,
                is_skipped=is_skipped,
                has_evidence=expects_ack or self._length < inf,
                is_given_back=began_returns or stands_in,
                is_excusable=self.is_returning and takes_others and sender_listens,
            )
            sort = pending.recipient, pending.is_unread, pending.is_late, is_skipped
            self._pending[sort].append(pending)
        if not deadline_seconds or not (expects_ack or may_be_in_inbox):
            return False

        self._case_hashes.add(hash(message.case_id or message.id))
        if not (expects_ack or self._is_stopped or self.is_returning):
            return False
        allowed_seconds = self._allowed_seconds(deadline_seconds, may_be_in_inbox)
        expired_seconds = (message.life_seconds or inf) + EXPIRY_SECONDS
        if age_seconds < min(allowed_seconds, expired_seconds):
            return False

        self._overdue += 1
        if message.stamp <= self._earlier_until:
            self._earlier += 1
        elif age_seconds >= allowed_seconds:
            # An expiry before the deadline is the sender's choice, not the recipient's failure.
            self._late_seconds = age_seconds
            self._late_at = message.at
            self._is_busy |= is_in_backlog
            self._late_recipients.add(message.recipient)
        judgement.late.append(message.rowid)
        return True

    def _may_have_begun_returns(self, age_seconds: float) -> bool:
        """Return whether the client gives messages back, and did not before one of this age."""
        seen = self._seen
        if seen is None or not seen.is_returning:
            return False
        return seen.returning_seconds < age_seconds + STILL_SECONDS

    def _has_left_inbox(self, age_seconds: float, has_deadline: bool) -> bool:
        """Return whether the client has taken the message that was counted last."""
        seen = self._seen
        if self._counted_others > self._length:
            return True
        if seen is None or age_seconds < SETTLING_SECONDS:
            return False
        # The broker does not say which messages come back, so those with which it began are
        # suspected. Otherwise a client that fails only on positions would be paged for.
        if self._may_have_begun_returns(age_seconds) or (has_deadline and self.returns_cases):
            return False
        has_taken_any_since = seen.since_settled_seconds < age_seconds + STILL_SECONDS
        if not (seen.is_reading or (seen.is_returning and has_taken_any_since)):
            return False
        if seen.ready_others is None:  # this broker keeps positions in line with the others
            return self._counted_others + self._counted_positions > self._length
        return self._counted_others > seen.ready_others

    def _is_in_backlog(self, is_skipped: bool) -> bool:
        """Return whether the client may be working its way to the message that was counted last."""
        seen = self._seen
        if seen is None or not seen.is_reading or seen.is_returning:
            return False
        if is_skipped and seen.ready_positions and not seen.ready_others:
            return False  # cases overtake a backlog of positions
        return self._length >= max(BACKLOG_MESSAGES, self._counted_others)

    def _rejections(self) -> list[FailureStreak]:
        runs = failing_runs(self.failures, self._now)
        return [
            each for blame in runs if blame.fault is OutageFault.REJECTED for each in runs[blame]
        ]

    def facts(self, vhost: str) -> InboxFacts:
        """Return what decides on pages, given the messages that were added."""
        seen = self._seen
        untracked = 0
        if seen is not None and seen.still_seconds:
            untracked = max(0, (seen.ready_others or 0) - self._tracked_others)
        reason, _ = self._cause()
        return InboxFacts(
            self._client,
            vhost,
            reason,
            pending=sorted(chain(*self._pending.values()), key=lambda each: each.rowid),
            failures=self.failures,
            untracked=untracked,
            has_broken_link=seen is not None and (seen.has_broken_link or not seen.is_connected),
        )

    def _allowed_seconds(self, deadline_seconds: int, may_be_in_inbox: bool) -> float:
        """Return the age at which a message with this deadline is late for this client."""
        seconds: float = deadline_seconds
        if self._is_linked and not self._is_stopped:
            seconds += PARTNER_SECONDS
        if self._is_unread and may_be_in_inbox:
            seconds = min(seconds, UNREAD_SECONDS)
        return seconds

    def _cause(self) -> tuple[Reason, float]:
        """Return whether the client gets its messages or why not, and for at least how long.

        The duration is in seconds.
        """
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
        rejections = self._rejections()
        if rejections and not late_seconds:
            return Reason.REJECTING, self._now - min(each.first_stamp for each in rejections)
        if self._is_busy:
            return Reason.BUSY, late_seconds
        is_awaited = self._overdue > self._earlier or self._is_unread
        if seen.still_seconds >= (STILL_SECONDS if is_awaited else HUNG_SECONDS):
            return Reason.LINK_DOWN if self._is_linked else Reason.NOT_READING, seen.still_seconds
        return Reason.NOT_ACKNOWLEDGING if late_seconds else Reason.SERVED, late_seconds

    def status(self, vhost: str) -> ClientStatus:
        """Return the client's status, given the messages that were added."""
        (reason, seconds) = self._cause()
        client = self._client
        since = self._wall - seconds
        if reason in (Reason.NOT_ACKNOWLEDGING, Reason.BUSY):
            since = min(since, self._late_at)  # a message's age leaves out the hub's outages
        rejections = self._rejections()
        recipients = self._late_recipients | {each.recipient for each in rejections}
        return ClientStatus(
            client=client.id,
            reason=reason,
            vhosts=(vhost,),
            since=None if reason is Reason.SERVED else since,
            messages=self._seen.messages if self._seen else None,
            cases=len(self._case_hashes),
            overdue=self._overdue,
            phone=client.phone,
            is_test=client.test,
            earlier=self._earlier,
            positions=self._positions(),
            rejected=sum(each.messages for each in rejections),
            parties=_first_few(recipients - {client.id}) if client.speaks_for else (),
        )

    def _positions(self) -> int:
        """Return how many of the inbox's messages are taken for positions.

        These are all messages that neither the broker nor the watch knows to be something else. The
        result is 0 if the broker has not counted the inbox by priority.
        """
        seen = self._seen
        if seen is None or seen.messages is None or seen.ready_others is None:
            return 0
        others = min(seen.messages, max(seen.ready_others, self._others_in_inbox))
        return seen.messages - others

    def request(self, message: WaitingMessage) -> Overdue:
        """Return the request for an overdue notice about a late message."""
        if message.ack_refusal_code:
            return replace(
                _request(message, Reason.ACK_REFUSED), ack_refusal_code=message.ack_refusal_code
            )
        (reason, seconds) = self._cause()
        if reason in (Reason.SERVED, Reason.REJECTING):
            reason = Reason.NOT_ACKNOWLEDGING
        elif reason is Reason.BUSY:
            reason = Reason.UNKNOWN  # that notice blames nobody
        age_seconds = self._now - message.stamp
        return replace(
            _request(message, reason),
            since=int(self._wall - seconds),
            has_expired=0 < message.life_seconds <= age_seconds,
            has_left=self._seen is not None
            and self._seen.messages == 0
            and age_seconds >= COUNTED_SECONDS,
        )


def _first_few(parties: set[str]) -> tuple[str, ...]:
    return tuple(sorted(parties)[:RECIPIENTS_SHOWN])


def _request(message: WaitingMessage, reason: Reason) -> Overdue:
    parties = message.id, message.sender, message.recipient
    return Overdue(
        *parties,
        reason,
        use_case=message.use_case,
        case_id=message.case_id,
        delivered_at=int(message.at),
        is_exercise=bool(message.is_exercise),
    )


def _merge(vhost_statuses: Sequence[ClientStatus]) -> list[ClientStatus]:
    """Merge the statuses that a client has in its vhosts.

    The result has one status for each reason why messages wait, or a single status if none wait.
    """
    urgent = [status for status in vhost_statuses if status.waiting or status.overdue]
    by_reason = defaultdict[Reason, list[ClientStatus]](list)
    for status in urgent or vhost_statuses:
        by_reason[status.reason].append(status)
    merged = [
        replace(
            group[0],
            vhosts=tuple(status.vhosts[0] for status in group),
            since=min(filter(None, (status.since for status in group)), default=None),
            messages=None
            if group[0].messages is None
            else sum(status.messages or 0 for status in group),
            cases=sum(status.cases for status in group),
            overdue=sum(status.overdue for status in group),
            earlier=sum(status.earlier for status in group),
            rejected=sum(status.rejected for status in group),
            parties=_first_few({party for status in group for party in status.parties}),
            positions=sum(status.positions for status in group),
        )
        for group in by_reason.values()
    ]
    return merged if urgent else sorted(merged, key=_urgency)[:1]


def _urgency(status: ClientStatus) -> tuple[float, ...]:
    """Return a sort key that puts the most urgent status first.

    Served clients come last, and test clients after real ones. Then come first: clients with
    waiting messages, unread before unacknowledged messages, more cases, more messages, and the more
    recent failure.
    """
    waits = (
        not status.waiting,
        status.reason is Reason.NOT_ACKNOWLEDGING,
        -status.cases,
        -status.waiting,
    )
    return status.reason is Reason.SERVED, status.is_test, *waits, -(status.since or 0)
