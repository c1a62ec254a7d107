"""The laws that hold for any input, shared by the random and the guided fuzzer."""

import struct
from random import Random

from pamqp import commands, frame

from router import names
from router.amqp import writer
from router.amqp.headers import MAX_HEADER_BYTES
from router.amqp.properties import parse
from router.amqp.reader import Event, Inbound, ReceivedMessage
from router.core.message.envelope import fast_read
from router.core.publishing import outputs
from router.core.publishing.outputs import Output
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Park, Refuse, Wait
from router.core.routing.delivery import Delivery
from router.core.routing.parking import park
from tests.support.hostile import Hostile
from tests.support.repeated import judged_by
from tests.unit.router.core.making import pack, report_for, rules
from validators import Verdict

FRAME_BYTES = 4096
CHANNEL = 1
RULES = rules()
HUBS_OWN = {
    names.HEADER_CLIENT,
    names.HEADER_FIRST_SEEN,
    names.HEADER_PUBLISH,
    names.HEADER_CONVERSION,
}
"""What a recipient sees of the hub, besides the mark of what may come twice."""


def delivered(given: Hostile, key: str, exchange: str, redelivered: bool) -> bytes:
    """The frames of a broker that hands it over."""
    method = commands.Basic.Deliver("tag", 1, redelivered, exchange, key)
    head = struct.pack(">HHQ", 60, 0, len(given.body)) + given.properties
    frames = [frame.marshal(method, CHANNEL), _frame(2, head)]
    room = FRAME_BYTES - 8
    frames += [_frame(3, given.body[at : at + room]) for at in range(0, len(given.body), room)]
    return b"".join(frames)


def _frame(kind: int, payload: bytes) -> bytes:
    return struct.pack(">BHI", kind, CHANNEL, len(payload)) + payload + b"\xce"


def read_back(data: bytes, rnd: Random) -> ReceivedMessage:
    """The one content that the frame reader makes of these bytes, cut anywhere."""
    parser = Inbound(FRAME_BYTES + MAX_HEADER_BYTES, 1 << 20)
    parser.take_channel(CHANNEL)
    events: list[Event] = []
    cut = rnd.randrange(len(data))
    assert parser.feed(data[:cut], events) == b"" and parser.feed(data[cut:], events) == b""
    (event,) = events
    assert isinstance(event, ReceivedMessage)
    return event


def judged(one: Delivery, now: float) -> tuple[Decision, tuple[Output, ...]]:
    """What becomes of it, with its outputs."""
    decision = decide(one, RULES, now)
    made: Output | None = None
    match decision:
        case Forward():
            made = outputs.forward(one, decision, RULES, now)
        case Park():
            made = outputs.build_parked_copy(one, decision, RULES, now)
        case Wait():  # in vain
            made = outputs.build_parked_copy(
                one, park(one, RULES, names.REASON_UNKNOWN_KEY), RULES, now
            )
    return decision, tuple(
        output for output in (made, report_for(one, decision, RULES, now)) if output is not None
    )


def holds(one: Delivery, decision: Decision, made: tuple[Output, ...], rnd: Random) -> None:
    """A broker would take the outputs, a recipient can read them, and nothing forged is in them."""
    for output in made:
        _publishable(output, rnd)
    if isinstance(decision, Forward):
        _nothing_forged(one, made[0])
        assert decision.converted_to is not None or decision.body == one.body
        # Whichever of two fields its reader takes, it is what the hub judged.
        if decision.body[:1] == b"{":
            assert judged_by(decision.body, first=True) == judged_by(decision.body, first=False)
    if isinstance(decision, Refuse) and made:
        _is_a_report(made[0].body)


def _publishable(output: Output, rnd: Random) -> None:
    """It goes out in frames that are read back as they were; a key is a short string."""
    out: list[bytes] = [writer.publish_method(CHANNEL, output.exchange, output.queue)]
    writer.content(CHANNEL, output.properties(7), output.body, FRAME_BYTES, out)
    head = frame.marshal(commands.Basic.Deliver("tag", 1, False, output.exchange, "k"), CHANNEL)
    event = read_back(head + b"".join(out[1:]), rnd)
    assert event.body == output.body
    assert parse(event.raw_properties).number(names.HEADER_PUBLISH) == 7


def _nothing_forged(one: Delivery, output: Output) -> None:
    written = parse(output.properties(7))
    headers = set(written.headers.reserved)
    assert (names.HEADER_POSSIBLE_DUPLICATE in headers) is one.possible_duplicate
    headers.discard(names.HEADER_POSSIBLE_DUPLICATE)
    assert headers <= HUBS_OWN, headers - HUBS_OWN
    assert written.headers.texts.keys() <= set(RULES.forwarded_headers)
    assert not int.from_bytes(output.first[:2], "big") & 0x4A7C, (
        "encoding, priority, reply_to, timestamp … cluster_id"
    )
    assert written.persistent
    if not one.has_trusted_headers:
        assert written.text(names.HEADER_CLIENT) == names.sender_of(one.routing_key)[0]


def _is_a_report(body: bytes) -> None:
    text = body if body[:1] == b"{" else pack().xml.read_message(body).json
    read = fast_read(text)
    assert read is not None and read[0].distributionKind == "Error"
    assert pack().validate_content(read[0].content) == Verdict(("RS-ERROR",))
