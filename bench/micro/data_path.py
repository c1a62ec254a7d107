"""A worker's whole data path without a broker.

AMQP frames go in. Out come the frames of the publishes and, after their confirms, those of the
acknowledgements, with the log, the event stream and the metrics. The clocks are counters, so the
work is the same in every run, however busy the machine is.
"""

import os
import struct
from collections import Counter
from functools import cache
from itertools import count
from types import SimpleNamespace
from typing import Final, NamedTuple, cast

import msgspec
from aiormq.abc import AbstractChannel

from bench.messages.bodies import HEADLINE, JSON_TYPE, XML_TYPE, LoadMessage, make_templates, spoil
from router.amqp.reader import BODY, HEADER, METHOD, OFFERED_FRAME_BYTES, Event, Inbound
from router.broker.connection import Link
from router.conversions.convert import Conversion, Side
from router.conversions.rules import load_rules
from router.core.directory.clients import Client, Format
from router.core.directory.routes import Routes
from router.core.directory.sharing import OPEN
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import SHIPPED_PERIMETERS, Vhost
from router.core.limits.quota import Quotas
from router.core.message.trial import Trial
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.ledger import UnconfirmedOutputs
from router.core.publishing.outcomes import CircuitBreaker, Outcome
from router.core.publishing.outputs import Output
from router.core.routing.crash_markers import CrashMarkers
from router.core.routing.decisions import OtherVhost, Rules
from router.core.routing.delivery import Role
from router.core.routing.waits import TIMES, TOKEN_BYTES, StampReader
from router.observe.events import Action, MessageEvent, decode_events
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from router.observe.stream import EventStream
from router.session.flow import Flow
from router.session.pipeline import Pipeline
from router.session.shared import SessionState, SourceQueue
from router.settings.pack_folders import shipped_packs
from validators import Pack, load_pack

BATCH_MESSAGES: Final = 64
"""How many deliveries one read of the socket brings."""
CONVERTED: Final = "converted"
"""The outcome of a message that was forwarded after a conversion."""

_SENT_AT: Final = 1_791_000_000
_PREFETCH: Final = 256
_TOKEN: Final = b"t" * TOKEN_BYTES
_MAX_MESSAGE_BYTES: Final = 1 << 20
_MAX_BUFFER_BYTES: Final = 1 << 28
_INBOX_TTL_MS: Final = 86_400_000
_HEALTH, _FIRE = SHIPPED_PERIMETERS[:2]
_VHOSTS: Final = {"v3": ("v3", _HEALTH), "v2": ("v2", _HEALTH), "fire": ("v3", _FIRE)}
"""The model pack and the perimeter of each vhost."""


def _make_clients(prefix: str, vhost: str, form: Format) -> tuple[Client, ...]:
    return tuple(Client(f"{prefix}{n:03}", format=form, vhosts=(vhost,)) for n in range(8))


_JSON_CLIENTS: Final = _make_clients("fr.health.samu", "v3", Format.JSON)
_XML_CLIENTS: Final = _make_clients("fr.health.xml", "v3", Format.XML)
_V2_CLIENTS: Final = _make_clients("fr.health.old", "v2", Format.JSON)
_FIRE_CLIENTS: Final = _make_clients("fr.fire.sdis", "fire", Format.XML)
_CLIENTS: Final = _JSON_CLIENTS + _XML_CLIENTS + _V2_CLIENTS + _FIRE_CLIENTS


class Scenario(NamedTuple):
    """One kind of message to measure.

    It has samples in `examples/messages/load/`, senders, recipients and an expected outcome.
    """

    samples: tuple[str, ...]
    senders: tuple[Client, ...]
    recipients: tuple[Client, ...]
    outcome: str
    has_trial: bool = False
    """Whether the senders' vhost has a pack on trial, which accepts their messages."""


_CASES: Final = tuple(HEADLINE)
SCENARIOS: Final = {
    "json": Scenario(_CASES, _JSON_CLIENTS, _JSON_CLIENTS, Action.FORWARDED),
    "trial": Scenario(_CASES, _JSON_CLIENTS, _JSON_CLIENTS, Action.FORWARDED, has_trial=True),
    "ack": Scenario(("rc-ref",), _JSON_CLIENTS, _JSON_CLIENTS, Action.FORWARDED),
    "xml": Scenario(_CASES, _XML_CLIENTS, _XML_CLIENTS, Action.FORWARDED),
    "v3-to-v2": Scenario(("rs-eda",), _JSON_CLIENTS, _V2_CLIENTS, CONVERTED),
    "health-to-fire": Scenario(("rs-eda",), _JSON_CLIENTS, _FIRE_CLIENTS, CONVERTED),
    "fire-to-health": Scenario(_CASES, _FIRE_CLIENTS, _JSON_CLIENTS, CONVERTED),
    "refused": Scenario(_CASES, _JSON_CLIENTS, _JSON_CLIENTS, Action.REFUSED),
}


class WrongOutcome(Exception):
    """The messages did not take the path that was to be measured."""


@cache
def _load_pack(name: str) -> Pack:
    return load_pack(shipped_packs() / name)


@cache
def _build_rules(home: str) -> Rules:
    """Return the rules of the vhost `home`, with the conversions to the other vhosts."""
    vhosts = [Vhost(name, pack, perimeter.name) for name, (pack, perimeter) in _VHOSTS.items()]
    routes = Routes(_CLIENTS, vhosts, "fr.health.")
    directories = {}
    packs = {}
    sides = {}
    for name, (pack, perimeter) in _VHOSTS.items():
        directories[name] = Directory(_CLIENTS, name, perimeter=perimeter, routes=routes, pack=pack)
        packs[name] = _load_pack(pack)
        sides[name] = Side(pack, perimeter.name)

    mappings = load_rules(shipped_packs())
    others = {}
    for name in _VHOSTS:
        if name != home:
            convert = Conversion(mappings, sides[home], sides[name], packs[name], packs[home])
            others[name] = OtherVhost(name, directories[name], packs[name], convert)
    directory = directories[home]
    return Rules(home, directory, packs[home], _MAX_MESSAGE_BYTES, _INBOX_TTL_MS, OPEN, others)


def make_batches(scenario: Scenario, batches: int) -> list[bytes]:
    """Return the bytes of `batches` socket reads, each with `BATCH_MESSAGES` deliveries."""
    mix = dict.fromkeys(scenario.samples, 1.0)
    templates = make_templates(1, _SENT_AT, mix, batches * BATCH_MESSAGES)
    deliveries = []
    for number, template in enumerate(templates):
        earlier, index = divmod(number, len(scenario.senders))
        sender = scenario.senders[index]
        recipient = scenario.recipients[index - 1]
        body = template.filled(sender.id, recipient.id, number)
        message = LoadMessage(body, template.kind, JSON_TYPE, 2, 0)
        if sender.format is Format.XML:
            body = _load_pack("v3").xml.write_message(body)
            message = LoadMessage(body, template.kind, XML_TYPE, 2, 0)
        if scenario.outcome == Action.REFUSED:
            message = spoil(message, "unknown_field")
        deliveries.append(_encode_delivery(message, sender, channel=index + 1, tag=earlier + 1))
    starts = range(0, len(deliveries), BATCH_MESSAGES)
    return [b"".join(deliveries[start : start + BATCH_MESSAGES]) for start in starts]


def _encode_frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def _encode_text(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()


def _encode_delivery(message: LoadMessage, sender: Client, channel: int, tag: int) -> bytes:
    """Encode `basic.deliver`, with content_type, delivery_mode, timestamp and a wait's stamp."""
    method = struct.pack(">HH", 60, 60) + _encode_text("t") + struct.pack(">Q?", tag, False)
    method += _encode_text("hubsante") + _encode_text(f"{sender.id}.out.{message.kind}")
    header = struct.pack(">HHQH", 60, 0, len(message.body), 0x9044)
    header += _encode_text(message.content_type)
    header += struct.pack(">BQ", message.delivery_mode, _SENT_AT)
    stamp = TIMES.pack(2 + tag % 5, tag) + _TOKEN
    header += bytes([len(stamp)]) + stamp
    frames = (METHOD, method), (HEADER, header), (BODY, message.body)
    return b"".join(_encode_frame(kind, channel, payload) for kind, payload in frames)


def _encode_confirm(channel: int, number: int) -> bytes:
    """Encode `basic.ack` for all publishes up to `number`."""
    return _encode_frame(METHOD, channel, struct.pack(">HHQ?", 60, 80, number, True))


class DataPath:
    """One worker with a pipeline for each sender of a scenario. Call `close` at the end."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._event_batches: list[bytes] = []
        self._stream = EventStream()
        self._stream.opened(lambda _, body: self._event_batches.append(body))
        # The log's thread writes only when `process` waits for it, never at a moment of its own.
        self._log = EventLog(os.devnull, worker=0, tee=self._stream.offer, gather_seconds=3600)
        self._counts = Counts()
        self._socket = cast(Link, SimpleNamespace(write=len))
        self._relayed = UnconfirmedOutputs(1)
        self._deliveries = Inbound(OFFERED_FRAME_BYTES, _MAX_MESSAGE_BYTES)
        self._confirms = Inbound(OFFERED_FRAME_BYTES, _MAX_MESSAGE_BYTES)

        rules = _build_rules(scenario.senders[0].vhosts[0])
        if scenario.has_trial:
            rules = msgspec.structs.replace(
                rules, trial=Trial("next", load_pack(shipped_packs() / "v3"))
            )
        self._shared = SessionState(
            rules,
            CircuitBreaker(),
            Quotas(),
            Recorder(self._log, self._counts, 0, rules.vhost, _CLIENTS),
            CrashMarkers(),
            _MAX_BUFFER_BYTES,
            clock=count(1000.0, 20e-6).__next__,
            wall=count(_SENT_AT + 1.0, 60e-6).__next__,
            processor=lambda: 0.0,
            relay=self._relay,
        )
        self._flow = Flow(self._shared, _MAX_BUFFER_BYTES)
        for number, sender in enumerate(scenario.senders, 1):
            self._open_pipeline(sender, number)

    def _open_pipeline(self, sender: Client, number: int) -> None:
        source = SourceQueue(sender.dispatch_queue, Role.DISPATCH)
        pipeline = Pipeline(source, self._shared, _PREFETCH, DuplicateWindow(_SENT_AT), alone=False)
        channel = cast(AbstractChannel, SimpleNamespace(number=number))
        pipeline.publish_on(channel)
        pipeline.consume_on(channel)
        pipeline.stamps = StampReader(_TOKEN)
        self._flow.pipelines[source.queue] = pipeline
        self._flow.by_consume[number] = pipeline
        self._flow.by_publish[number] = pipeline
        self._deliveries.take_channel(number)
        self._confirms.take_channel(number)

    def process(self, batches: list[bytes]) -> None:
        """Route the next batches of `make_batches`, then write the log, events and metrics."""
        for batch in batches:
            events: list[Event] = []
            self._deliveries.feed(batch, events)
            self._flow.consumed(events)
            self._take_turns()
            while self._confirm_publishes():
                self._take_turns()
        self._log.write_now()
        while self._stream.is_sending:
            self._stream.answered(stored=True)
        for changes in self._counts.changes():
            msgspec.json.encode(changes)

    def _take_turns(self) -> None:
        outbox = self._shared.outbox
        while True:
            for _ in self._flow.turn():
                outbox.write(self._socket, self._socket)
            outbox.write(self._socket, self._socket)
            if not self._flow.must_read:
                return

    def _relay(self, outputs: list[Output]) -> None:
        frames: list[bytes] = []
        for output in outputs:
            self._relayed.publish(output, self._shared.clock(), OFFERED_FRAME_BYTES, frames)
        self._socket.write(b"".join(frames))

    def _confirm_publishes(self) -> bool:
        """Confirm every publish. Return whether there was one."""
        frames = [
            _encode_confirm(channel, pipeline.outputs.last_number)
            for channel, pipeline in self._flow.by_publish.items()
            if len(pipeline.outputs)
        ]
        events: list[Event] = []
        self._confirms.feed(b"".join(frames), events)
        self._flow.published(events)
        if not len(self._relayed):
            return bool(frames)
        now = self._shared.clock()
        for output in self._relayed.take(self._relayed.last_number, True):
            self._flow.answered(output, Outcome.CONFIRMED, now)
        return True

    def events(self) -> list[MessageEvent]:
        """Return the events that the worker has sent to the watch so far."""
        return decode_events(b"".join(self._event_batches))

    def check_outcomes(self, expected_messages: int) -> None:
        """Raise WrongOutcome unless exactly `expected_messages` had the scenario's outcome."""
        ends = [event for event in self.events() if event.action != Action.RECEIVED]
        outcomes = Counter(CONVERTED if event.converted else event.action for event in ends)
        if outcomes != {self._scenario.outcome: expected_messages}:
            expected = f"{expected_messages} {self._scenario.outcome}"
            raise WrongOutcome(f"expected {expected}, but the log has {dict(outcomes)}")

    def close(self) -> None:
        self._log.close()
