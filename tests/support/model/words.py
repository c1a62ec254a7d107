"""Judges what the hub says: its notices, its verdicts and `hubex trace`
(docs/delivery/watch.md#overdue).

Invariant: a word is true if it held at some time in which the hub may have looked. The broker's
figures are some seconds old, so that time begins `LAG_SECONDS` earlier. A sentence that is not
listed here is false. Nothing of the hub is imported.
"""

import re
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from math import inf
from typing import Any, NamedTuple

from tests.support.model.ledger import UNDELIVERED, Sent, Violation
from tests.support.model.oracle import DEADLINE_SECONDS, PARKING, SPOKEN_FOR, Inbox

LAG_SECONDS = 15.0
STANDING_SECONDS = 60.0
"""How long the watch may repeat a verdict that was true. On a busy machine its rounds are slow."""
SLOW_SECONDS = 2.0
"""A client that left a message so long in its inbox may be said not to read."""
NOTICE, LOSS, VERDICT, TRACE = (
    f"{what} is true" for what in ("a notice", "a report of a loss", "a verdict", "a trace")
)
IN_TIME = "no notice comes before the deadline, or about a message that was acknowledged by then"

Place = tuple[str, str]
"""A client and a vhost."""


class Presence(NamedTuple):
    """What the clients do, from `at` until the next one."""

    at: float
    connected: frozenset[Place]
    logged_in: frozenset[Place]
    """Those too whose login is connected for another client: the hub cannot tell them apart."""
    reading: frozenset[Place]
    blocked: frozenset[str]


@dataclass
class Life:
    """When things happened to a message, in seconds since 1970."""

    sent: Sent
    published_at: float
    waited_at: float
    """The last time at which it was neither read nor reported."""
    is_acknowledged: bool = False
    """Its recipient has published an acknowledgement."""
    answered_at: float = inf
    """When its sender read that."""
    is_doubted: bool = False
    """Events about it may be lost."""
    is_lost: bool = False
    """The broker has lost its data since."""

    @property
    def places(self) -> set[Place]:
        return {
            (inbox.client, inbox.vhost) for inbox in self.sent.inboxes if inbox.kind == "message"
        }

    @property
    def may_have_left(self) -> bool:
        """Whether it may be out of its inbox: it was read, or it died there."""
        sent = self.sent
        return bool(sent.parts) or sent.is_resent or sent.is_excused or UNDELIVERED in sent.codes

    def is_answered_by(self, at: float) -> bool:
        """Return whether the hub must have a record of its acknowledgement from then on."""
        return self.answered_at < at and not (
            self.is_doubted or self.sent.is_resent or self.sent.message.rejected
        )


class Words:
    """Remembers all stories that one watch has seen, as that watch does."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._clock = clock
        self._lives: dict[str, Life] = {}
        self._presences = [Presence(-inf, frozenset(), frozenset(), frozenset(), frozenset())]

    # ---- what happens ----------------------------------------------------------------------------

    def published(self, sent: Sent, at: float) -> None:
        self._lives[sent.id] = Life(sent, at, at)

    def acknowledged(self, sent: Sent) -> None:
        self._lives[sent.id].is_acknowledged = sent.may_lack_notice = True

    def answered(self, identifier: str, reader: str) -> None:
        """Note that a client has read an acknowledgement of this message."""
        life = self._lives[identifier]
        if life.is_acknowledged and reader == life.sent.message.client:
            life.answered_at = min(life.answered_at, self._clock())

    def waiting(self, messages: Iterable[Sent]) -> None:
        now = self._clock()
        for sent in messages:
            self._lives[sent.id].waited_at = now

    def present(
        self, connected: set[Place], logged_in: set[Place], reading: set[Inbox], blocked: set[str]
    ) -> None:
        read = frozenset(
            (inbox.client, inbox.vhost) for inbox in reading if inbox.kind == "message"
        )
        now = Presence(
            self._clock(), frozenset(connected), frozenset(logged_in), read, frozenset(blocked)
        )
        self._presences.append(now)

    def worker_died(self) -> None:
        for life in self._lives.values():
            life.is_doubted = True

    def restored(self) -> None:
        for life in self._lives.values():
            life.is_doubted |= not life.is_answered_by(self._clock() - LAG_SECONDS)
            life.is_lost = True

    # ---- what was so -----------------------------------------------------------------------------

    def _held(self, holds: Callable[[Presence], bool], since: float, until: float = inf) -> bool:
        """Return whether something held at some time between these two, as far as the hub can
        tell."""
        for presence in reversed(self._presences):
            if presence.at <= until and holds(presence):
                return True
            if presence.at < since - LAG_SECONDS:
                break
        return False

    def _was_absent(self, places: set[Place], since: float, until: float = inf) -> bool:
        return self._held(lambda presence: not places <= presence.connected, since, until)

    def _was_connected(self, places: set[Place], since: float) -> bool:
        return self._held(lambda presence: not places.isdisjoint(presence.logged_in), since)

    def _was_not_reading(self, places: set[Place], since: float) -> bool:
        return self._held(
            lambda presence: bool(places & presence.logged_in - presence.reading), since
        ) or any(
            life.waited_at > max(since - LAG_SECONDS, life.published_at + SLOW_SECONDS)
            and life.places & places
            for life in self._lives.values()
        )

    def _was_cut_off(self, places: set[Place], since: float) -> bool:
        """Return whether they are a partner hub's, which took nothing. The hub calls that a link
        that is down."""
        is_partner = any(client in SPOKEN_FOR for client, _ in places)
        return is_partner and (
            self._was_absent(places, since) or self._was_not_reading(places, since)
        )

    def _count_overdue_max(self, places: set[Place], since: float) -> int:
        """Return how many messages may be late there: those that lack an acknowledgement, and those
        in the inbox."""
        earliest = since - LAG_SECONDS
        return sum(
            not life.is_answered_by(earliest)
            if life.sent.is_timed
            else (life.waited_at > earliest or life.is_doubted)
            * max(map(len, life.sent.inboxes.values()))
            for life in self._lives.values()
            if life.places & places
        )

    # ---- reports ---------------------------------------------------------------------------------

    def check_notice(self, sent: Sent, cause: str) -> None:
        """Judge each English sentence of an overdue notice. Raises Violation."""
        life = self._lives[sent.id]
        places, since, to = life.places, life.published_at, re.escape(sent.message.to)

        def is_absent_since(text: str) -> bool:
            at = datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp()
            return self._was_absent(places, since) and self._was_absent(
                places, at, at + LAG_SECONDS
            )

        sentences: dict[str, Callable[..., bool]] = {
            f"{to} is not connected, at least since (.*) UTC": is_absent_since,
            f"The link to {to} is down or blocked, at least since .*": lambda: self._was_cut_off(
                places, since
            ),
            f"{to} is connected": lambda: self._was_connected(places, since),
            f"{to} is connected and does not read its messages": lambda: self._was_not_reading(
                places, since
            ),
            f"The hub has no record of an acknowledgement(?: by {to})?": lambda: True,
            f"{to} has answered this message, but the hub refused its .*": lambda: (
                life.is_acknowledged
            ),
            "The message may still arrive": lambda: True,
            "The message may still arrive, but only if .*: it has expired": lambda: (
                sent.message.short_lived
            ),
            "The message is no longer in the inbox, and only an acknowledgement .*": lambda: (
                life.may_have_left
            ),
        }
        if self._clock() < since + DEADLINE_SECONDS or life.is_answered_by(
            since + DEADLINE_SECONDS
        ):
            raise Violation(IN_TIME, cause, sent)
        for sentence in cause.partition(" / ")[2].removesuffix(".").split(". "):
            matches = (
                (re.fullmatch(pattern, sentence), holds) for pattern, holds in sentences.items()
            )
            if not any(found and holds(*found.groups()) for found, holds in matches):
                raise Violation(NOTICE, f'"{sentence}"', sent)

    def check_loss(self, sent: Sent, cause: str) -> None:
        """Judge a report that the broker has lost its data. Raises Violation."""
        life = self._lives[sent.id]
        if not life.is_lost or life.is_answered_by(self._clock()):
            raise Violation(LOSS, cause, sent)

    # ---- verdicts --------------------------------------------------------------------------------

    def check_verdict(
        self, client: str, vhosts: Iterable[str], reason: str, overdue: int, new_after: float = inf
    ) -> None:
        """Judge a verdict that the watch has just given. Raises Violation.

        `new_after` is the last time at which the watch was seen to say something else.
        """
        now = self._clock()
        since = min(now, max(new_after, now - STANDING_SECONDS))
        if falsehood := self._find_falsehood(client, vhosts, reason, overdue, since):
            raise Violation(VERDICT, falsehood)

    def is_up_to_date(
        self, client: str, vhosts: Iterable[str], reason: str, overdue: int, at: float
    ) -> bool:
        """Return whether a verdict has held since this time, with no allowance for old figures."""
        return not self._find_falsehood(client, vhosts, reason, overdue, at + LAG_SECONDS)

    def _find_falsehood(
        self, client: str, vhosts: Iterable[str], reason: str, overdue: int, since: float
    ) -> str:
        """Describe a verdict that the watch cannot have reached since this time, or return ""."""
        places = {(client, vhost) for vhost in vhosts}
        reasons: dict[str, Callable[[], bool]] = {
            "served": lambda: self._was_connected(places, since),
            "blocked": lambda: self._held(lambda presence: client in presence.blocked, since),
            "not_connected": lambda: all(self._was_absent({place}, since) for place in places),
            "not_reading": lambda: (
                self._was_connected(places, since) and self._was_not_reading(places, since)
            ),
            "not_acknowledging": lambda: self._was_connected(places, since) and overdue > 0,
            "busy": lambda: self._was_connected(places, since) and overdue > 0,
            "rejecting": lambda: self._was_connected(places, since),
            "link_down": lambda: self._was_cut_off(places, since),
            "unknown": lambda: True,
        }
        said = f"{client} is {reason} on {sorted(vhost for _, vhost in places)}, {overdue} overdue"
        if not reasons.get(reason, bool)():
            return said
        if overdue and overdue > (most := self._count_overdue_max(places, since)):
            return f"{said}, of at most {most}"
        return ""

    def list_overdue(self, client: str, messages: Iterable[Sent]) -> list[Sent]:
        """Return those messages that a client has read, and that must be overdue for ever."""
        lives = (self._lives[sent.id] for sent in messages if sent.needs_notice and sent.parts)
        return [
            life.sent
            for life in lives
            if not life.is_doubted and {each for each, _ in life.places} == {client}
        ]

    # ---- trace -----------------------------------------------------------------------------------

    def check_trace(self, traced: dict[str, Any]) -> None:
        """Judge what `hubex trace --json` says of one message. Raises Violation."""
        life = self._lives.get(traced["distribution_id"])
        if life is None:
            return
        sent, state = life.sent, traced["state"]
        may_die = sent.may_fail or sent.is_held_up or sent.is_excused
        outcomes = {
            "sent": True,
            "delivered": bool(sent.inboxes),
            "acknowledged": life.is_acknowledged,
            "retried": sent.is_held_up or sent.is_excused or sent.may_fail,
            "parked": may_die or sent.message.poison or PARKING in sent.places,
            "refused": may_die,
            "expired": may_die,
            "discarded": sent.message.kind == "Error" or may_die,
            "lost": life.is_lost and not life.is_answered_by(self._clock()),
        }
        says_received = re.search(
            r"(?<!not )\b(delivered|received|taken|read|acknowledged)\b", state
        )
        is_false = says_received and not life.is_acknowledged
        if is_false or not outcomes.get(traced["outcome"]):
            raise Violation(TRACE, f'{traced["outcome"]}: "{state}"', sent)

    def list_answered(self, messages: Iterable[Sent]) -> list[Sent]:
        """Return those messages that a trace must show as acknowledged."""
        return [sent for sent in messages if self._lives[sent.id].is_answered_by(self._clock())]
