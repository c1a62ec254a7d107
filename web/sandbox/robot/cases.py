"""Decides what a robot does about a message of a case, beyond acknowledging it. No I/O.

Invariant: a cancellation calls off the vehicles that it concerns, and only a later opening or a
later request sends others. A message means what it means in the state of a case, which the pages
show (docs/how-to/editors/test-with-the-robot.md).
"""

import math
from dataclasses import dataclass, field
from typing import Any, Final

from clientlib.messages import Summary, use_case_of
from validators import Pack
from validators.case import fold_case
from validators.case.fields import JsonField

MOST_REQUESTS: Final = 50
"""The most requests that are remembered of one case. The oldest is forgotten first."""
_ID_CHARACTERS: Final = 512


@dataclass(frozen=True)
class News:
    """What one message says about the life of its case. `request_id` is None outside requests."""

    case_id: str
    sent_seconds: float
    request_id: str | None = None
    opens: bool = False
    cancels: bool = False
    is_closed: bool | None = None
    """Whether the case's status says that it is over. None if the message gives no status."""


def news_in(envelope: dict[str, Any], read: Summary, pack: Pack) -> News | None:
    """Return what a message says about the life of its case, or None if it says nothing."""
    fields = JsonField(envelope)
    sent_seconds = fields.seconds("dateTimeSent") or 0
    if read.use_case == "EMSI":
        # Between services, EMSI asks for help. The robot heeds only the end of such a request.
        emsi = JsonField(use_case_of(envelope)).get("emsi")
        if read.distribution_kind != "Cancel" and emsi.text("CONTEXT.MSGTYPE") != "CANCEL":
            return None
        case_id = emsi.text("EVENT.MAIN_EVENT_ID", "EVENT.ID")
        return News(case_id, sent_seconds, request_id="", cancels=True) if case_id else None
    if read.use_case not in ("RC-EDA", "RS-EDA", "RS-EDA-MAJ", "RS-DR"):
        return None
    told = fold_case([envelope], math.inf, [pack])
    if told.requests:
        request = told.requests[0]
        return News(told.id, sent_seconds, request.id, cancels=request.is_cancelled)
    return News(
        told.id,
        sent_seconds,
        opens=told.is_opened and read.distribution_kind == "Report",
        cancels=told.is_cancelled,
        is_closed=told.is_closed if told.status else None,
    )


@dataclass(eq=False)
class Rescue:
    """One sending of vehicles, for a request or, if `request_id` is "", for the case itself."""

    request_id: str
    is_over: bool = False


@dataclass(frozen=True)
class Reaction:
    """What a robot owes the sender after its acknowledgement."""

    is_granted: bool | None = None
    """The answer to a request, or None if no answer is due."""
    rescue: Rescue | None = None


@dataclass
class RobotCase:
    """What one robot remembers of one case of one guest."""

    _cancelled_seconds: float | None = None
    _is_closed: bool = False
    _requests: dict[str, float | None] = field(default_factory=dict)
    """For each request's id, the time of its cancellation, or None while the request stands."""
    _rescues: list[Rescue] = field(default_factory=list)

    @property
    def has_ended(self) -> bool:
        return self._is_closed or self._cancelled_seconds is not None

    def recall(self, news: News) -> None:
        """Note a message from before a restart. Only the end of the case outlasts a restart."""
        if news.request_id is None:
            self.heed_ending(news)
            if rescue := self.react(news).rescue:
                rescue.is_over = True

    def heed_ending(self, news: News) -> None:
        """Note a cancellation or a closure, and call off the vehicles that it concerns."""
        if news.request_id is not None:
            if news.cancels:
                self._note_request(news.request_id, news.sent_seconds)
                self._call_off(news.request_id, "")
        elif news.cancels or news.is_closed:
            if news.cancels:
                self._cancelled_seconds = news.sent_seconds
            else:
                self._is_closed = True
            self._requests.clear()
            self._call_off(*(each.request_id for each in self._rescues))

    def react(self, news: News) -> Reaction:
        """Note an opening, an update or a request, and return what it calls for."""
        if news.cancels or news.is_closed:
            return Reaction()
        if news.request_id is not None:
            return self._answer(news.request_id, news)
        if _is_overtaken(news, self._cancelled_seconds):
            return Reaction()
        if news.opens or news.is_closed is False:
            self._is_closed = False
        if not news.opens:
            return Reaction()
        # Each start of a kit's client opens the same case again, and should get vehicles again.
        self._cancelled_seconds = None
        return Reaction(rescue=self._start(""))

    def _answer(self, request_id: str, news: News) -> Reaction:
        key = request_id[:_ID_CHARACTERS]
        if _is_overtaken(news, self._requests.get(key)):
            return Reaction()
        if self.has_ended:
            return Reaction(is_granted=False)
        if key in self._requests and self._requests[key] is None:
            return Reaction(is_granted=True)  # Its vehicles were sent already.
        self._note_request(request_id, None)
        self._call_off("")  # The same vehicles now leave for the request.
        return Reaction(is_granted=True, rescue=self._start(request_id))

    def _note_request(self, request_id: str, cancelled_seconds: float | None) -> None:
        self._requests[request_id[:_ID_CHARACTERS]] = cancelled_seconds
        if len(self._requests) > MOST_REQUESTS:
            del self._requests[next(iter(self._requests))]

    def _start(self, request_id: str) -> Rescue:
        rescue = Rescue(request_id[:_ID_CHARACTERS])
        self._rescues = [*(each for each in self._rescues if not each.is_over), rescue]
        return rescue

    def _call_off(self, *request_ids: str) -> None:
        keys = {each[:_ID_CHARACTERS] for each in request_ids}
        for rescue in self._rescues:
            if rescue.request_id in keys:
                rescue.is_over = True


def _is_overtaken(news: News, cancelled_seconds: float | None) -> bool:
    """Return whether a message was sent before a cancellation that has arrived ahead of it."""
    return cancelled_seconds is not None and news.sent_seconds < cancelled_seconds
