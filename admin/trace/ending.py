"""Decides from the hub's events whether a message that was just sent has ended, and how. No I/O.

The states are those of `hubex trace`. This module adds what a waiting sender needs: which events
are about the body that it sent, and whether an answer is still to come.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from functools import cache
from hashlib import sha256
from typing import Final

from msgspec import Struct

from admin.trace.story import TracedMessage, describe, logged_forms
from clientlib.messages import summary
from router import names
from router.conversions.context import own_id
from router.core.directory.version import Content
from router.core.protocol.overdue import ANSWERS, deadline_seconds
from router.core.protocol.traffic import TRAFFIC_OF_USE_CASE, Traffic
from router.observe.events import Action, MessageEvent
from watch.state import State, Status, is_answer, statuses

_UNDER_WAY: Final = (State.SENT, State.RETRIED, State.DELIVERED, State.ACKNOWLEDGED, State.UNKNOWN)
"""The states that need not be the end. An acknowledgement may be that of one part only."""
_STOPPED_BY_HUB: Final = (State.REFUSED, State.DISCARDED, State.EXPIRED)


class Undecided(Exception):
    """Nobody can say how the message has ended. The error text is one line."""


class Ending(Struct, frozen=True):
    """How a message has ended: `word` is a `State`, or "overdue"."""

    word: str
    message: TracedMessage

    @property
    def is_success(self) -> bool:
        """Whether the message was acknowledged, or was delivered and needs no acknowledgement."""
        return self.word in (State.ACKNOWLEDGED, State.DELIVERED)


class SentMessage:
    """Collects the events about one body that a client publishes, and about its answers.

    `ids` are the forms that its id may have in an event. `count_parts` returns into how many
    messages a conversion splits the body, which no event says.
    """

    def __init__(
        self, client_id: str, body: bytes, content: Content, count_parts: Callable[[], int]
    ) -> None:
        self._client_id = client_id
        self._digest = sha256(body).hexdigest()
        self._content = content
        self._count_parts = cache(count_parts)
        self._own: list[MessageEvent] = []
        self._answers: list[MessageEvent] = []
        self.ids = logged_forms(summary(body).distribution_id) - {""}

    def can_be_confused(self, earlier: Iterable[MessageEvent]) -> bool:
        """Return whether an earlier message of the client with this id may get an answer."""
        return any(
            each.delivered_at is not None or each.state not in _STOPPED_BY_HUB
            for each in statuses(filter(self._is_own, earlier))
        )

    def take(self, event: MessageEvent) -> None:
        """Note a new event. Raises Undecided if it is of another body with the same id."""
        if event.body_sha256 == self._digest and event.client == self._client_id:
            # The hub may read another id from a broken body than `summary` does, or none.
            self.ids.add(event.distribution_id)
        if self._is_own(event):
            if self._is_of_other_body(event):
                raise Undecided("another message with this id was sent at the same time")
            self._own.append(event)
        elif is_answer(event):
            self._answers += [each for each in event.per_reference() if each.references in self.ids]

    def status(self) -> Status | None:
        """Return the message's status, or None before its first event."""
        whole = [event for event in self._own if event.distribution_id in self.ids]
        found = statuses([*whole, *self._answers])
        return next((each for each in found if each.subject in whole), None)

    def ending(self) -> Ending | None:
        """Return how the message has ended, or None if more must be waited for.

        Raises Undecided after a partner hub's own error report. No event says whether that is a
        refusal or an overdue notice, and this hub sends no notice after it.
        """
        status = self.status()
        if status is None:
            return None
        if status.state not in _UNDER_WAY:
            return _ending_of(status)
        delivery = self._delivery()
        if delivery is None:
            return None
        if status.state is State.ACKNOWLEDGED and not self.parts_unacknowledged():
            return _ending_of(status)
        # Without the answers, since that of one part would count for a part that has come back.
        for part in statuses(self._own):
            if part.last.dead_in:
                return _ending_of(part)
        if report := self._report_of_partner_hub(delivery):
            raise Undecided(
                f"the partner hub {report.client} has sent an error report, which is a refusal or "
                f"an overdue notice: read {report.distribution_id} in the sender's info inbox"
            )
        return None if self._needs_acknowledgement(delivery) else _ending_of(status)

    def parts_unacknowledged(self) -> int:
        """Return how many acknowledgements a message still lacks that a conversion has split.

        An answer does not say which part it is about (docs/concepts/conversions.md#ids), so the
        answers are counted. One part may be acknowledged once for each step.
        """
        delivery = self._delivery()
        if delivery is None or not delivery.delivered_as:
            return 0
        answers = {
            (each.distribution_id, each.ack_step)
            for each in self._answers
            if delivery.recipient in (each.sender, each.client)
        }
        by_step = Counter(step for _, step in answers)
        return max(0, self._count_parts() - max(by_step.values(), default=0))

    def deadline_seconds(self) -> int:
        """Return how long the recipient may take; 0 without a deadline, or before the delivery."""
        delivery = self._delivery()
        return deadline_seconds(self._content.deadlines, delivery.use_case) if delivery else 0

    def _delivery(self) -> MessageEvent | None:
        return next((event for event in self._own if event.action == Action.FORWARDED), None)

    def _report_of_partner_hub(self, delivery: MessageEvent) -> MessageEvent | None:
        """Return an error report that the hub of the message's recipient wrote in its own name."""
        reader = names.reader_of(delivery.queue)
        for each in self._answers:
            is_from_hub = each.sender == each.client == reader != delivery.recipient
            is_to_sender = each.recipient in (delivery.sender, delivery.client)
            if each.kind == "Error" and is_from_hub and is_to_sender:
                return each
        return None

    def _is_own(self, event: MessageEvent) -> bool:
        has_id = not self.ids.isdisjoint((event.distribution_id, own_id(event.distribution_id)))
        return has_id and event.client == self._client_id

    def _is_of_other_body(self, event: MessageEvent) -> bool:
        # A retry or a dead letter may carry the body as the hub has converted it.
        is_as_published = not event.attempt and (
            event.action == Action.FORWARDED or event.queue == names.dispatch_queue(event.client)
        )
        return is_as_published and event.body_sha256 not in ("", self._digest)

    def _needs_acknowledgement(self, delivery: MessageEvent) -> bool:
        is_answer_itself = delivery.kind in names.ABOUT_ANOTHER or delivery.use_case in ANSWERS
        is_position = TRAFFIC_OF_USE_CASE.get(delivery.use_case) is Traffic.POSITION
        reader = names.reader_of(delivery.queue)
        is_mute = any(each.id == reader and not each.acknowledges for each in self._content.clients)
        return not (is_answer_itself or is_position or is_mute)


def _ending_of(status: Status) -> Ending:
    message = describe(status)
    # For a sender that waits, the recipient's refusal is a refusal too. The trace says whose it is.
    return Ending(State.REFUSED if message.outcome is State.FAILED else message.outcome, message)
