"""Decides for which outages the on-call operator is paged. No I/O.

A real message that has not got through after `STUCK_SECONDS` belongs to an outage. An outage is one
kind of fault of one client, or of one party behind a partner hub. Each is an alert of its own, so
an open page hides no other (docs/delivery/watch.md#outages). Times are event time, except those
named `monotonic`.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from math import inf
from typing import Final, NamedTuple

from msgspec import Struct

from router.core.directory.clients import Client
from router.core.protocol.overdue import Reason
from router.core.protocol.party_ids import is_well_formed
from router.observe.metrics import OTHER
from watch.status.failures import WHOLE_HUB_PARTIES, FailureStreak

STUCK_SECONDS: Final = 130.0
"""Two minutes in which a backlog may go, and the time that the broker needs to count that."""
SETTLING_SECONDS: Final = 30.0
"""The time for an answer to follow a message out of its inbox, and for counts to show reading."""
EXPIRING_SECONDS: Final = 60.0
"""Expiries within a shorter time are their senders' choice, and not the recipient's failure."""
FAILING_SECONDS: Final = 3600.0
"""Rejected or expired cases count as an outage until this long after the last of them."""
PARTIES_MAX: Final = 120
"""The most parties that are named for one inbox. France has about a hundred fire services."""
RECIPIENTS_SHOWN: Final = 5
_ABSENT: Final = (Reason.NOT_CONNECTED, Reason.LINK_DOWN, Reason.NOT_READING)


class OutageFault(StrEnum):
    """What has happened to the messages of an outage."""

    UNREAD = "unread"
    """They lie in the inbox, or have expired there."""
    UNACKNOWLEDGED = "unacknowledged"
    SKIPPED = "skipped"
    """They are not acknowledged, although the client has acknowledged others since."""
    REJECTED = "rejected"


class OutageKey(NamedTuple):
    """What tells the outages of one inbox apart. `party` is "" for the client as a whole."""

    fault: OutageFault
    party: str = ""


class Pending(Struct, frozen=True, gc=False):
    """A real message that is not known to have got through."""

    rowid: int
    recipient: str
    age_seconds: float
    is_unread: bool
    is_late: bool
    is_skipped: bool
    has_evidence: bool
    """False if no acknowledgement is expected, and the broker has not counted the inbox."""
    is_given_back: bool
    """Whether it may be the message that the reader keeps giving back."""
    is_excusable: bool
    """Whether such a reader takes other cases, and the sender hears what becomes of this one."""


class InboxFacts(Struct, frozen=True):
    """What one round has found out about an inbox. `pending` has the oldest message first."""

    client: Client
    vhost: str
    reason: Reason
    pending: Sequence[Pending]
    failures: Sequence[FailureStreak]
    untracked: int
    """How many messages in a stalled inbox are no positions, and are unknown to the watch."""
    has_broken_link: bool

    @property
    def key(self) -> tuple[str, str]:
        return self.vhost, self.client.id


class ClientOutage(Struct, frozen=True):
    """One page. `recipients` has the first few parties concerned, if a whole partner hub fails."""

    client: Client
    vhost: str
    blame: OutageKey
    reason: Reason
    messages: int
    recipients: tuple[str, ...]


class Trouble(Struct, frozen=True, gc=False):
    """A sign that a room was not served: a message of this age has not got through.

    `ended_seconds_ago` is when it expired or was rejected, or else 0.
    """

    client: str
    fault: OutageFault
    age_seconds: float
    ended_seconds_ago: float = 0.0


class _EarlierRounds(Struct, gc=False):
    """What earlier rounds have seen of a pending message."""

    first_seen_monotonic: float = inf
    unread_at: float = -inf
    has_left: bool = False
    is_given_back: bool = False
    blame: OutageKey | None = None

    @property
    def names_party(self) -> bool:
        return self.blame is not None and bool(self.blame.party)


class OutageFinder:
    """Finds the outages of each round.

    It remembers which messages have left their inbox, and whom it has blamed for them. Otherwise
    each reconnection of a client would turn an old unacknowledged case into a new page.

    A page outlasts its cause. So for the history, each round also leaves its new `troubles`, and
    the clients that are still `unserved`, each with a fault.
    """

    def __init__(self) -> None:
        self._histories: dict[int, _EarlierRounds] = {}
        self._untracked_since: dict[tuple[str, str], float] = {}
        self._hub_silent_at: dict[tuple[str, str], float] = {}
        self._rounds: deque[tuple[float, float]] = deque()
        """The monotonic time and the event time of each round of the last `STUCK_SECONDS`."""
        self._unread_too_long_before = -inf
        self._first_round_at: float | None = None
        self._runs: dict[tuple[str, str, OutageKey], float] = {}
        """When each run of failures that was an outage in the last round last failed."""
        self.troubles: list[Trouble] = []
        self.unserved: set[tuple[str, OutageFault]] = set()

    def find(
        self, inboxes: Sequence[InboxFacts], now: float, monotonic: float
    ) -> list[ClientOutage]:
        """Return the outages of all clients, except test clients and blocked ones."""
        # Event time runs slow on an overloaded hub. That excuses a late acknowledgement, but not an
        # unread message, because a client needs no worker to read its inbox.
        self._rounds.append((monotonic, now))
        while monotonic - self._rounds[0][0] >= STUCK_SECONDS:
            _, self._unread_too_long_before = self._rounds.popleft()

        inboxes = [each for each in inboxes if not (each.client.test or each.client.blocked)]
        self._histories = {
            message.rowid: self._history_of(message, now, monotonic)
            for inbox in inboxes
            for message in inbox.pending
        }
        untracked = [each.key for each in inboxes if each.untracked]
        self._untracked_since = {key: self._untracked_since.get(key, now) for key in untracked}
        self.troubles = []
        self.unserved = set()
        runs_before, self._runs = self._runs, {}
        for inbox in inboxes:
            self._note_absence(inbox)
            self._note_runs(inbox, runs_before, now)
        outages = [outage for inbox in inboxes for outage in self._outages_of(inbox, now)]
        if self._first_round_at is None:
            self._first_round_at = now
        return outages

    def _note_absence(self, inbox: InboxFacts) -> None:
        """Note a room that cannot be served, also if no message waits for it any more."""
        is_unread = any(
            each.age_seconds >= STUCK_SECONDS
            and not (self._histories[each.rowid].has_left or each.is_excusable)
            for each in inbox.pending
        )
        if is_unread or inbox.reason in _ABSENT:
            self.unserved.add((inbox.client.id, OutageFault.UNREAD))

    def _note_runs(
        self, inbox: InboxFacts, before: Mapping[tuple[str, str, OutageKey], float], now: float
    ) -> None:
        """Note the runs of failures that are new, or have grown since the round before."""
        for blame, run in _stuck_runs(inbox.failures, now):
            key = *inbox.key, blame
            failed_at = self._runs[key] = max(each.failed_at for each in run)
            if blame.fault is OutageFault.REJECTED:
                self.unserved.add((inbox.client.id, blame.fault))
            if self._first_round_at is None or failed_at == before.get(key):
                continue
            if key in before:
                came_at = max(each.last_stamp for each in run)
            else:
                came_at = min(each.first_stamp for each in run)
            ended_seconds_ago = max(0.0, now - failed_at)
            self.troubles.append(
                Trouble(inbox.client.id, blame.fault, now - came_at, ended_seconds_ago)
            )

    def _note_lasting(self, inbox: InboxFacts, fault: OutageFault, age_seconds: float) -> None:
        """Note a message that is stuck now. Only the first, which is the oldest, is a trouble."""
        key = inbox.client.id, fault
        if not self.troubles or (self.troubles[-1].client, self.troubles[-1].fault) != key:
            self.troubles.append(Trouble(*key, age_seconds))
        self.unserved.add(key)

    def _history_of(self, message: Pending, now: float, monotonic: float) -> _EarlierRounds:
        history = self._histories.get(message.rowid) or _EarlierRounds()
        # A message that was seen unread stays so while the broker does not answer.
        if message.has_evidence:
            history.first_seen_monotonic = min(history.first_seen_monotonic, monotonic)
        history.is_given_back |= message.is_given_back and history.blame is None
        history.has_left |= not message.is_unread
        if not history.has_left and monotonic - history.first_seen_monotonic >= SETTLING_SECONDS:
            history.unread_at = now
        return history

    def _outages_of(self, inbox: InboxFacts, now: float) -> Iterator[ClientOutage]:
        client = inbox.client
        counts = defaultdict[OutageKey, Counter[str]](Counter)
        for blame, recipient, messages in self._stuck(inbox, now):
            if blame.party == client.id or not client.speaks_for:
                blame = OutageKey(blame.fault)
            elif blame.party and blame not in counts and len(counts) >= PARTIES_MAX:
                blame = OutageKey(blame.fault, OTHER)
            elif blame.party:
                blame = OutageKey(blame.fault, _label_of(blame.party, client))
            counts[blame][_label_of(recipient, client)] += messages
        for blame, of_recipient in counts.items():
            others = [each for each in of_recipient if each not in (client.id, blame.party)]
            shown = tuple(others[:RECIPIENTS_SHOWN])
            yield ClientOutage(
                client, inbox.vhost, blame, inbox.reason, of_recipient.total(), shown
            )

    def _stuck(self, inbox: InboxFacts, now: float) -> Iterator[tuple[OutageKey, str, int]]:
        """Yield the blame, the recipient and the number of messages that have not got through."""
        silent = {
            each.recipient for each in inbox.pending if not (each.is_skipped or each.is_unread)
        }
        is_hub_silent = inbox.has_broken_link or len(silent) >= WHOLE_HUB_PARTIES
        excused = self._single_bad_case(inbox)
        for message in inbox.pending:
            history = self._histories[message.rowid]
            came_at = now - message.age_seconds
            is_long_unread = came_at < self._unread_too_long_before and not history.has_left
            if message is excused or not (is_long_unread or message.age_seconds >= STUCK_SECONDS):
                continue
            if now - history.unread_at < SETTLING_SECONDS:
                if not history.has_left:
                    self._note_lasting(inbox, OutageFault.UNREAD, message.age_seconds)
                yield OutageKey(OutageFault.UNREAD), message.recipient, 1
            elif history.has_left and message.is_late:
                # A silent partner hub also answers for the cases that were young when it recovered.
                if is_hub_silent and not (message.is_skipped or history.names_party):
                    self._hub_silent_at[inbox.key] = now
                is_new = history.blame is None and self._was_young_at_start(came_at)
                history.blame = history.blame or self._blame_for_silence(inbox, message, now)
                if not message.is_skipped:
                    self._note_lasting(inbox, OutageFault.UNACKNOWLEDGED, message.age_seconds)
                elif is_new:
                    self.troubles.append(
                        Trouble(inbox.client.id, history.blame.fault, message.age_seconds)
                    )
                yield history.blame, message.recipient, 1

        for blame, run in _stuck_runs(inbox.failures, now):
            yield from ((blame, each.recipient, each.messages) for each in run)

        untracked_seconds = now - self._untracked_since.get(inbox.key, now)
        if untracked_seconds >= STUCK_SECONDS:
            self._note_lasting(inbox, OutageFault.UNREAD, untracked_seconds)
            yield OutageKey(OutageFault.UNREAD), inbox.client.id, inbox.untracked

    def _was_young_at_start(self, came_at: float) -> bool:
        """Return whether no earlier process can have found a message stuck."""
        return self._first_round_at is not None and came_at + STUCK_SECONDS > self._first_round_at

    def _single_bad_case(self, inbox: InboxFacts) -> Pending | None:
        """Return the one message that a reader keeps giving back while it takes the others."""
        given_back = [each for each in inbox.pending if self._histories[each.rowid].is_given_back]
        if len(given_back) != 1 or not given_back[0].is_excusable:
            return None
        (case,) = given_back
        late = (each for each in inbox.pending if each.is_late and each is not case)
        return None if any(each.recipient == case.recipient for each in late) else case

    def _blame_for_silence(self, inbox: InboxFacts, message: Pending, now: float) -> OutageKey:
        came_at = now - message.age_seconds
        if came_at <= self._hub_silent_at.get(inbox.key, -inf):
            return OutageKey(OutageFault.UNACKNOWLEDGED)
        fault = OutageFault.SKIPPED if message.is_skipped else OutageFault.UNACKNOWLEDGED
        return OutageKey(fault, message.recipient)


def _label_of(recipient: str, client: Client) -> str:
    """Return a recipient as a metric may name it. Behind a partner hub, senders choose the text."""
    return recipient if recipient == client.id or is_well_formed(recipient) else OTHER


def failing_runs(
    failures: Sequence[FailureStreak], now: float
) -> dict[OutageKey, list[FailureStreak]]:
    """Return those failures of one inbox that are more than a single bad case, by their blame."""
    rejecting = {each.recipient for each in failures if not (each.has_expired or each.is_isolated)}
    runs = defaultdict[OutageKey, list[FailureStreak]](list)
    for failure in failures:
        if failure.has_expired:
            blame = OutageKey(OutageFault.UNREAD)
        elif len(rejecting) >= WHOLE_HUB_PARTIES and not failure.is_isolated:
            blame = OutageKey(OutageFault.REJECTED)
        else:
            blame = OutageKey(OutageFault.REJECTED, failure.recipient)
        runs[blame].append(failure)
    return {blame: run for blame, run in runs.items() if _is_failing(run, now)}


def _stuck_runs(
    failures: Sequence[FailureStreak], now: float
) -> Iterator[tuple[OutageKey, list[FailureStreak]]]:
    """Yield those failing runs that have lasted long enough for an outage."""
    for blame, run in failing_runs(failures, now).items() if failures else ():
        if now - min(each.first_stamp for each in run) >= STUCK_SECONDS:
            yield blame, run


def _is_failing(run: Sequence[FailureStreak], now: float) -> bool:
    began_at = min(each.first_stamp for each in run)
    failed_at = max(each.failed_at for each in run)
    if run[0].has_expired and failed_at - began_at < EXPIRING_SECONDS:
        return False
    return sum(each.messages for each in run) > 1 and now - failed_at < FAILING_SECONDS
