"""Tests of the frame reader: it accepts any split of the stream, and raises only FrameError."""

from struct import pack

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pamqp import frame, header
from pamqp.body import ContentBody
from pamqp.commands import Basic, Channel, Connection

from router.amqp.reader import (
    _RAW_ENTRY,
    HEARTBEAT_FRAME,
    RAW_HEADER,
    SLACK_BYTES,
    Blocked,
    Closed,
    Event,
    Inbound,
    ReceivedMessage,
)
from router.errors import FrameError
from tests.unit.router.amqp import wire
from tests.unit.router.amqp.wire import BODY_MAX_BYTES, COLD, CONSUMING, FRAME_MAX_BYTES, PUBLISHING

WRAPPING_BYTES = 6 + len(_RAW_ENTRY) + 4
"""The number of bytes that `wrap_properties` adds to a content header."""

STEPS = wire.conversation()
STREAM = b"".join(data for data, _, _ in STEPS)
EVENTS = [event for _, event, _ in STEPS if event is not None]
PASSED = b"".join(data for data, _, passed in STEPS if passed)

SHORTEST_HEADER_BYTES = 8 + 12
"""A content header frame without any property."""
HELD_MAX_BYTES = FRAME_MAX_BYTES + SLACK_BYTES + 8 + 2 * BODY_MAX_BYTES
"""One frame in the making, and one content in the making on each of two channels."""


def fed(*pieces: bytes, parser: Inbound | None = None) -> tuple[list[Event], bytes]:
    parser = parser or wire.inbound()
    events: list[Event] = []
    return events, b"".join([parser.feed(piece, events) for piece in pieces])


def made_frame(kind: int, channel: int, payload: bytes, end: int = 0xCE) -> bytes:
    return pack(">BHI", kind, channel, len(payload)) + payload + bytes((end,))


# ---- cuts ----------------------------------------------------------------------------------------


def test_the_frame_reader_emits_events_and_passes_the_other_frames_to_aiormq() -> None:
    assert fed(STREAM) == (EVENTS, PASSED)


def test_a_frame_stream_split_in_two_at_any_byte_gives_the_same_events() -> None:
    for at in range(len(STREAM) + 1):
        assert fed(STREAM[:at], STREAM[at:]) == (EVENTS, PASSED), at


def test_a_frame_stream_fed_byte_by_byte_gives_the_same_events() -> None:
    assert fed(*(STREAM[at : at + 1] for at in range(len(STREAM)))) == (EVENTS, PASSED)


@given(st.lists(st.integers(0, len(STREAM)), max_size=40))
def test_a_frame_stream_split_at_random_positions_gives_the_same_events(cuts: list[int]) -> None:
    edges = [0, *sorted(cuts), len(STREAM)]
    assert fed(*(STREAM[a:b] for a, b in zip(edges, edges[1:], strict=False))) == (EVENTS, PASSED)


def test_the_frame_reader_emits_each_event_on_the_last_byte_of_its_frame() -> None:
    parser, events, passed = wire.inbound(), [], b""
    for data, event, _ in STEPS:
        before = len(events)
        passed += parser.feed(data[:-1], events)
        assert len(events) == before
        passed += parser.feed(data[-1:], events)
        assert events[before:] == ([] if event is None else [event])
    assert passed == PASSED
    assert wire.held_bytes(parser) == 0


def test_concatenated_frame_streams_give_their_events_in_order() -> None:
    assert fed(STREAM * 3) == (EVENTS * 3, PASSED * 3)


# ---- what is ours and what is aiormq's -----------------------------------------------------------


def test_frames_of_a_channel_that_the_reader_has_not_claimed_all_go_to_aiormq() -> None:
    parser = Inbound(FRAME_MAX_BYTES, BODY_MAX_BYTES)
    events, passed = fed(STREAM, parser=parser)
    assert wire.unwrapped(passed) == STREAM
    assert events == [Blocked(True), Blocked(False)]


def test_claiming_or_releasing_a_channel_takes_effect_from_the_next_frame() -> None:
    parser = Inbound(FRAME_MAX_BYTES, BODY_MAX_BYTES)
    data, event = wire.deliver(1, b"abc")
    events, passed = fed(data, parser=parser)
    assert (events, wire.unwrapped(passed)) == ([], data)
    parser.take_channel(CONSUMING)
    assert fed(data, parser=parser) == ([event], b"")
    parser.leave_channel(CONSUMING)
    assert fed(data, parser=parser) == ([], passed)


def test_claiming_a_channel_again_discards_its_partly_read_delivery() -> None:
    parser = wire.inbound()
    data, event = wire.deliver(1, b"x" * 600)
    fed(data[: 8 + int.from_bytes(data[3:7], "big")], parser=parser)
    parser.leave_channel(CONSUMING)
    parser.take_channel(CONSUMING)
    assert fed(data, parser=parser) == ([event], b"")


def test_releasing_a_channel_during_a_delivery_frees_the_buffered_body() -> None:
    parser = wire.inbound()
    data, _ = wire.deliver(1, b"x" * 1000)
    fed(data[:-1], parser=parser)
    before = wire.held_bytes(parser)
    parser.leave_channel(CONSUMING)
    assert wire.held_bytes(parser) < before - 700
    other = frame.marshal(Channel.CloseOk(), CONSUMING)
    assert fed(data[-1:] + other, parser=parser)[1].endswith(other)


@pytest.mark.parametrize(
    "method",
    (
        Basic.ConsumeOk("t"),
        Basic.CancelOk("t"),
        Basic.Cancel("t"),
        Basic.QosOk(),
        Basic.RecoverOk(),
        Channel.Flow(False),
        Channel.CloseOk(),
        Connection.Close(320, "CONNECTION_FORCED", 0, 0),
    ),
)
def test_methods_that_the_frame_reader_does_not_handle_go_to_aiormq_on_a_claimed_channel(
    method: Basic.ConsumeOk,
) -> None:
    data = frame.marshal(method, CONSUMING)
    assert fed(data) == ([], data)


def test_connection_blocked_emits_an_event_and_is_also_passed_to_aiormq() -> None:
    data = frame.marshal(Connection.Blocked("disk"), 0) + frame.marshal(Connection.Unblocked(), 0)
    assert fed(data) == ([Blocked(True), Blocked(False)], data)


def test_a_channel_close_by_the_broker_emits_an_event_and_is_also_passed_to_aiormq() -> None:
    data = frame.marshal(Channel.Close(406, "held too long", 0, 0), CONSUMING)
    assert fed(data) == ([Closed(CONSUMING)], data)


def test_connection_blocked_emits_no_event_outside_channel_zero() -> None:
    data = frame.marshal(Connection.Blocked("disk"), COLD)
    assert fed(data) == ([], data)


def test_pamqp_decodes_our_heartbeat_frame_as_a_heartbeat() -> None:
    assert frame.unmarshal(HEARTBEAT_FRAME)[2].name == "Heartbeat"


def test_a_routing_key_that_is_not_utf8_comes_back_as_the_same_bytes() -> None:
    key = b"fr.\xff\xfe.out.message"
    payload = b"\x00\x3c\x00\x3c\x01t" + pack(">QB", 5, 0) + b"\x00" + bytes((len(key),)) + key
    data = made_frame(1, CONSUMING, payload) + wire.content(wire.properties(), b"", CONSUMING)
    (event,), passed = fed(data)
    assert isinstance(event, ReceivedMessage) and passed == b""
    assert event.routing_key.encode("utf-8", "surrogateescape") == key


# ---- frames that cannot be -----------------------------------------------------------------------

DELIVER = frame.marshal(Basic.Deliver("tag", 7, False, "hubsante", "key"), CONSUMING)[7:-1]
RETURN = frame.marshal(Basic.Return(312, "NO_ROUTE", "hub.inbox", "key"), PUBLISHING)[7:-1]
ACK = frame.marshal(Basic.Ack(7, True), PUBLISHING)[7:-1]
NACK = frame.marshal(Basic.Nack(7, True, True), PUBLISHING)[7:-1]


@pytest.mark.parametrize(
    "payload", (DELIVER, RETURN, ACK, NACK), ids=("deliver", "return", "ack", "nack")
)
@pytest.mark.parametrize("behind", (b"", HEARTBEAT_FRAME * 64), ids=("alone", "with more behind"))
def test_the_frame_reader_rejects_a_method_frame_of_the_wrong_length(
    payload: bytes, behind: bytes
) -> None:
    for length in range(4, len(payload)):
        with pytest.raises(FrameError):
            fed(made_frame(1, CONSUMING, payload[:length]) + behind)
    for more in (b"\x00", b"\xce", b"x" * 50):
        with pytest.raises(FrameError):
            fed(made_frame(1, CONSUMING, payload + more) + behind)


def test_the_frame_reader_rejects_a_deliver_frame_with_a_wrong_string_length() -> None:
    # The length octets of consumer tag, exchange, routing key.
    for at in (4, 4 + 4 + 8 + 1, len(DELIVER) - 4):
        longer = DELIVER[:at] + bytes((DELIVER[at] + 1,)) + DELIVER[at + 1 :]
        shorter = DELIVER[:at] + bytes((DELIVER[at] - 1,)) + DELIVER[at + 1 :]
        for payload in (longer, shorter):
            with pytest.raises(FrameError):
                fed(made_frame(1, CONSUMING, payload) + HEARTBEAT_FRAME * 64)


def test_a_frame_without_its_end_octet_is_refused() -> None:
    for channel in (CONSUMING, COLD, 0):
        with pytest.raises(FrameError):
            fed(made_frame(1, channel, ACK, end=0))


def test_the_frame_reader_rejects_an_oversized_frame_from_its_header_alone() -> None:
    for channel in (CONSUMING, COLD, 0):
        with pytest.raises(FrameError):
            fed(pack(">BHI", 1, channel, FRAME_MAX_BYTES + SLACK_BYTES + BODY_MAX_BYTES + 1) + b"x")
        with pytest.raises(FrameError):
            fed(pack(">BHI", 3, channel, 2**32 - 1) + b"x")


def test_the_frame_size_limit_follows_the_negotiated_frame_max() -> None:
    """A broker with a larger frame_max sends larger frames; the frame reader would end every
    connection to it."""
    method = made_frame(1, CONSUMING, DELIVER)
    size = FRAME_MAX_BYTES + SLACK_BYTES + 1
    parser = Inbound(FRAME_MAX_BYTES, 2 * size)
    parser.take_channel(CONSUMING)
    parser.max_frame_bytes = size
    head = frame.marshal(header.ContentHeader(0, size, wire.properties()), CONSUMING)
    events, _ = fed(method, head, frame.marshal(ContentBody(b"x" * size), CONSUMING), parser=parser)
    assert len(events) == 1


def test_a_header_frame_that_the_broker_made_a_little_larger_than_frame_max_is_read() -> None:
    """RabbitMQ adds x-delivery-count or x-death to a client's headers without looking at frame_max;
    refusing the frame would let one client end the connection again and again.
    """
    values = wire.properties(headers={"big": "h" * (FRAME_MAX_BYTES - 30), "x-delivery-count": 1})
    data, event = wire.deliver(1, b"body", values=values)
    assert fed(data) == ([event], b"")


def test_a_deliver_frame_not_followed_by_its_header_and_body_is_a_frame_error() -> None:
    method = made_frame(1, CONSUMING, DELIVER)
    head = frame.marshal(header.ContentHeader(0, 5, wire.properties()), CONSUMING)
    piece = frame.marshal(ContentBody(b"abc"), CONSUMING)
    rest = frame.marshal(ContentBody(b"de"), CONSUMING)
    assert len(fed(method + head + piece + rest)[0]) == 1
    for wrong in (
        method + method,
        method + piece,
        method + made_frame(8, CONSUMING, b""),
        method + head + head,
        method + head + method,
        method + head + piece + piece,  # one byte too many
        method + head + made_frame(3, CONSUMING, b""),  # an empty body frame never ends
        method + head + piece + frame.marshal(Channel.CloseOk(), CONSUMING),
    ):
        with pytest.raises(FrameError):
            fed(wrong)


def test_a_content_header_shorter_than_its_fields_is_refused() -> None:
    method = made_frame(1, CONSUMING, DELIVER)
    payload = header.ContentHeader(0, 5, wire.properties()).marshal()
    for length in range(12):
        with pytest.raises(FrameError):
            fed(method + made_frame(2, CONSUMING, payload[:length]) + HEARTBEAT_FRAME * 4)


def test_the_frame_reader_rejects_an_oversized_body_from_its_content_header_alone() -> None:
    method = made_frame(1, CONSUMING, DELIVER)
    at_most = frame.marshal(header.ContentHeader(0, BODY_MAX_BYTES, wire.properties()), CONSUMING)
    too_large = frame.marshal(
        header.ContentHeader(0, BODY_MAX_BYTES + 1, wire.properties()), CONSUMING
    )
    assert fed(method + at_most) == ([], b"")
    with pytest.raises(FrameError):
        fed(method + too_large)


def test_a_delivery_with_tag_zero_is_a_frame_error() -> None:
    """Acknowledging tag 0 would acknowledge every delivery, so no broker uses that tag."""
    data, _ = wire.deliver(0, b"")
    with pytest.raises(FrameError):
        fed(data)


# ---- garbage -------------------------------------------------------------------------------------


def survive(pieces: list[bytes]) -> None:
    """Feed bytes to the reader, and check that it raises only FrameError and bounds its memory."""
    parser, events = wire.inbound(), []
    given_bytes = 0
    passed_bytes = 0
    for piece in pieces:
        given_bytes += len(piece)
        try:
            passed_bytes += len(parser.feed(piece, events))
        except FrameError:
            return
        assert wire.held_bytes(parser) <= HELD_MAX_BYTES
        bodies = sum(len(event.body) for event in events if isinstance(event, ReceivedMessage))
        headers = given_bytes // SHORTEST_HEADER_BYTES
        assert (
            passed_bytes + wire.held_bytes(parser) + bodies
            <= given_bytes + headers * WRAPPING_BYTES
        )


@given(st.lists(st.binary(max_size=600), max_size=8))
def test_the_frame_reader_raises_only_frame_errors_on_random_bytes(pieces: list[bytes]) -> None:
    survive(pieces)


@st.composite
def almost_frames(draw: st.DrawFn) -> bytes:
    """Generate frames with valid framing, so that the reader gets to their fields."""
    methods = (DELIVER, RETURN, ACK, NACK)
    start = draw(
        st.sampled_from((b"", *methods, *(method[:4] for method in methods), b"\x00\x3c\x00\x00"))
    )
    size = draw(
        st.sampled_from((b"", pack(">Q", 0), pack(">Q", 20), pack(">Q", BODY_MAX_BYTES + 1)))
    )
    kind = draw(st.sampled_from((1, 1, 2, 3, 8, 0, 255)))
    return made_frame(kind, draw(st.integers(0, 3)), start + size + draw(st.binary(max_size=60)))


@given(st.lists(almost_frames(), max_size=12))
def test_the_frame_reader_raises_only_frame_errors_on_random_frame_payloads(
    frames: list[bytes],
) -> None:
    survive(frames)


@given(
    st.lists(st.tuples(st.integers(0, len(STREAM) - 1), st.integers(0, 7)), min_size=1, max_size=4)
)
def test_the_frame_reader_raises_only_frame_errors_on_randomly_flipped_bits(
    flips: list[tuple[int, int]],
) -> None:
    spoilt = bytearray(STREAM)
    for at, bit in flips:
        spoilt[at] ^= 1 << bit
    survive([bytes(spoilt[at : at + 97]) for at in range(0, len(spoilt), 97)])


def test_the_frame_reader_raises_only_frame_errors_on_a_single_flipped_bit() -> None:
    for at in range(len(STREAM)):
        for bit in (0, 3, 7):
            spoilt = bytearray(STREAM)
            spoilt[at] ^= 1 << bit
            survive([bytes(spoilt)])


@given(
    st.lists(
        st.one_of(almost_frames(), st.sampled_from([data for data, _, _ in STEPS])), max_size=12
    ),
    st.data(),
)
def test_corrupt_frames_give_the_same_result_wherever_the_stream_is_split(
    frames: list[bytes], data: st.DataObject
) -> None:
    stream = b"".join(frames)
    at = data.draw(st.integers(0, len(stream)))

    def judged(*pieces: bytes) -> tuple[list[Event], bytes | None]:
        parser, events, passed = wire.inbound(), [], b""
        try:
            for piece in pieces:
                passed += parser.feed(piece, events)
        except FrameError:
            return events, None
        return events, passed

    assert judged(stream) == judged(stream[:at], stream[at:])


def test_the_frame_reader_buffers_a_bounded_amount_of_a_stream_without_frame_ends() -> None:
    parser, events = wire.inbound(), []
    with pytest.raises(FrameError):
        for _ in range(10_000):
            parser.feed(b"\x01\x00\x01\x00\x00\x00\xff" * 7, events)
            assert wire.held_bytes(parser) <= HELD_MAX_BYTES


def test_bodies_sent_in_one_byte_frames_buffer_no_more_than_their_size() -> None:
    channels = tuple(range(1, 9))
    parser, events = wire.inbound(*channels), []
    for channel in channels:
        head = header.ContentHeader(0, BODY_MAX_BYTES, wire.properties())
        parser.feed(made_frame(1, channel, DELIVER) + frame.marshal(head, channel), events)
    for _ in range(BODY_MAX_BYTES - 1):
        parser.feed(b"".join(made_frame(3, channel, b"x") for channel in channels), events)
    assert events == []
    assert wire.held_bytes(parser) == len(channels) * (BODY_MAX_BYTES - 1)
    parser.feed(b"".join(made_frame(3, channel, b"x") for channel in channels), events)
    assert [len(event.body) for event in events if isinstance(event, ReceivedMessage)] == [
        BODY_MAX_BYTES
    ] * len(channels)
    assert wire.held_bytes(parser) == 0


def test_the_frame_reader_distinguishes_a_basic_return_from_a_delivery() -> None:
    data, event = wire.returned(b"body")
    (seen,), _ = fed(data)
    assert seen == event and isinstance(seen, ReceivedMessage)
    assert (seen.tag, seen.reply_code, seen.channel) == (0, 312, PUBLISHING)


# ---- what aiormq reads ---------------------------------------------------------------------------

ODD = {
    "microseconds": b"\x00\x40" + (1_766_048_400_000_000).to_bytes(8, "big"),
    ".NET ticks": b"\x00\x40" + (639_016_452_000_000_000).to_bytes(8, "big"),
    "negative": b"\x00\x40" + (-62_135_596_800).to_bytes(8, "big", signed=True),
    "a timestamp in a header": b"\x20\x00\x00\x00\x00\x0b\x01tT" + b"\xff" * 8,
    "a header of no known type": b"\x20\x00\x00\x00\x00\x03\x01t?",
    "a text that is not UTF-8": b"\x80\x00\x02\xe9\xff",
    "no property at all": b"\x00\x00",
}


@pytest.mark.parametrize("raw", ODD.values(), ids=ODD)
@pytest.mark.parametrize(
    "method",
    [Basic.Deliver("c", 1, False, "", "k"), Basic.GetOk(1, False, "", "k", 0)],
    ids=["deliver", "get"],
)
def test_properties_are_passed_to_aiormq_as_raw_bytes_that_it_does_not_decode(
    raw: bytes, method: Basic.Deliver | Basic.GetOk
) -> None:
    header_frame = made_frame(2, COLD, b"\x00\x3c\x00\x00" + pack(">Q", 4) + raw)
    body_frame = frame.marshal(ContentBody(b"body"), COLD)
    data = frame.marshal(method, COLD) + header_frame + body_frame
    for cut in range(len(data)):
        events, passed = fed(data[:cut], data[cut:])
        used, _, _ = frame.unmarshal(passed)
        used_by_header, channel, read = frame.unmarshal(passed[used:])
        assert (events, channel, passed[used + used_by_header :]) == ([], COLD, body_frame)
        assert isinstance(read, header.ContentHeader) and read.body_size == 4
        assert read.properties.headers == {RAW_HEADER: raw}


def test_a_basic_return_on_an_aiormq_channel_is_passed_on_unchanged() -> None:
    back, _ = wire.returned(b"own", channel=COLD, values=wire.properties(message_id="its own"))
    delivered, _ = wire.deliver(1, b"x", channel=COLD)
    assert fed(back) == ([], back)
    assert (
        fed(back, delivered, back)[1].startswith(back) and delivered not in fed(back, delivered)[1]
    )
