"""The event stream of one vhost in one worker: the log's events about messages, for listeners of `hub.events`. No I/O.

It never delays a message. While nobody listens, events are dropped at once. A limited number of bytes may be
unconfirmed; events beyond that are dropped and counted. While it is not known whether somebody listens, after a start
or a lost connection, a limited number of events is kept: an acknowledgement has only one event, and listeners need it.
"""

from collections.abc import Callable, Sequence
from typing import Final

from msgspec import Struct, json

from router.observe.events import ACTIONS, MessageEvent, constants

CONTENT_TYPE: Final = "application/x-ndjson"
BATCH_EVENTS: Final = 100
"""In one publish, some 35 KB; 0.6 MB with the longest possible ids, and the broker takes 1 MiB."""
BUFFER_MAX_BYTES: Final = 4 * 1024 * 1024
"""Unconfirmed, in each vhost of a worker: half a second at 20 000 messages/s."""
KEPT_MAX_EVENTS: Final = 5_000
"""While it is not known whether somebody listens: half a second at 10 000 messages/s, some 5 MB."""
ASK_SECONDS: Final = 1.0
"""Between two questions whether somebody listens. A new listener misses events for so long at most."""
QUESTION: Final = "listening"
"""Routing key of the question, an empty mandatory message. Listeners bind it too, so it is returned when there are
none."""

Write = Callable[[str, bytes, bool], None]
"""Publishes (routing key, body, mandatory)."""


class _Sent(Struct, gc=False):
    """A publish without its confirm; `events` 0: a question."""

    size_bytes: int
    events: int


class EventStream:
    """Call `opened` and `closed` for its channel, and `confirmed` and `returned` for the broker's answers."""

    def __init__(self, worker: int = 0) -> None:
        self._line_end = constants(worker)
        self.published = 0
        """Events confirmed by the broker."""
        self.dropped = 0
        """Events lost while somebody listened: no room, refused, or a lost connection."""
        self.listened: bool | None = None
        """None before the broker's first answer."""
        self._write: Write | None = None
        self._kept: list[MessageEvent] = []
        self._kept_surplus = 0
        """The number of events that did not fit into `_kept`."""
        self._sent: dict[int, _Sent] = {}
        """By publish number."""
        self._number = 0
        self._buffered_bytes = 0
        self._asking = self._unheard = False
        self._asked_at = float("-inf")

    def opened(self, write: Write) -> None:
        """A fresh channel in confirm mode."""
        self.closed()
        self._write = write
        self._number = 0
        self._asking = False
        self._asked_at = float("-inf")
        if self.listened:
            self._offer_kept()

    def closed(self) -> None:
        """The channel is gone. Its unconfirmed events count as lost."""
        self._write = None
        self.dropped += sum(sent.events for sent in self._sent.values())
        self._sent.clear()
        self._buffered_bytes = 0

    def ask(self, now: float) -> None:
        """Ask whether somebody listens, if it is time. Call it often; `now` is monotonic seconds."""
        if self._write is not None and now - self._asked_at >= ASK_SECONDS and not self._asking:
            self._asked_at = now
            self._asking, self._unheard = True, False
            self._send(QUESTION, b"", 0)

    def offer(self, events: Sequence[MessageEvent]) -> None:
        """Publish events of this vhost, in batches of one stage. Never blocks."""
        if self.listened is False:
            return
        if self.listened is None or self._write is None:
            self._keep(events)
        else:
            self._publish(events)

    def _keep(self, events: Sequence[MessageEvent]) -> None:
        room = KEPT_MAX_EVENTS - len(self._kept)
        self._kept += events[:room]
        surplus = max(0, len(events) - room)
        if self.listened:
            self.dropped += surplus
        else:
            self._kept_surplus += surplus

    def _offer_kept(self) -> None:
        kept, self._kept = self._kept, []
        self.dropped += self._kept_surplus
        self._kept_surplus = 0
        self._publish(kept)

    def _publish(self, events: Sequence[MessageEvent]) -> None:
        # In the order of the stages, so that no listener hears of a message's end before it hears that it was received.
        by_stage: dict[str, list[MessageEvent]] = {action: [] for action in ACTIONS}
        for event in events:
            by_stage[event.action].append(event)
        for kind, batch in by_stage.items():
            for at in range(0, len(batch), BATCH_EVENTS):
                self._offer_batch(kind, batch[at : at + BATCH_EVENTS])

    def _offer_batch(self, stage: str, events: list[MessageEvent]) -> None:
        if self._buffered_bytes >= BUFFER_MAX_BYTES:
            self.dropped += len(events)
            return
        try:
            body = self._line_end.join(json.Encoder().encode_lines(events).split(b"}\n"))
        except ValueError:  # a lone surrogate in an id; the log has all of these events
            self.dropped += len(events)
            return
        self._send(stage, body, len(events))

    def _send(self, key: str, body: bytes, events: int) -> None:
        assert self._write is not None
        self._number += 1
        self._sent[self._number] = _Sent(len(body), events)
        self._buffered_bytes += len(body)
        self._write(key, body, not events)

    # ---- answers of the broker -------------------------------------------------------------------

    def returned(self) -> None:
        """The question came back, so nobody listens. Its confirm follows."""
        self._unheard = True

    def confirmed(self, number: int, multiple: bool, stored: bool) -> None:
        """A confirm (`stored`) or a nack of one publish, or of all up to it. Unknown numbers are ignored."""
        if not multiple:
            closed = [number] if number in self._sent else []
        else:
            closed = [each for each in self._sent if each <= number]
        for each in closed:
            sent = self._sent.pop(each)
            self._buffered_bytes -= sent.size_bytes
            if not sent.events:
                self._asking = False
                self._answered(not self._unheard)
            elif stored:
                self.published += sent.events
            else:
                self.dropped += sent.events

    def _answered(self, listened: bool) -> None:
        was_known, self.listened = self.listened is not None, listened
        if not was_known and listened:
            self._offer_kept()
        elif not listened:
            self._kept.clear()
            self._kept_surplus = 0
