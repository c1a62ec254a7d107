"""Tests of the AMQP properties parser and encoder, with pamqp as the reference."""

import struct
from datetime import UTC, datetime
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pamqp.commands import Basic
from pamqp.header import ContentHeader

from router.amqp.headers import (
    CACHED,
    CACHED_BYTES,
    MAX_HEADER_BYTES,
    MAX_TEXT_BYTES,
    Table,
    entry,
    sorted_once,
)
from router.amqp.properties import (
    Properties,
    _read_once,
    encode_halves,
    own,
    pack_number,
    parse,
    publish_number,
    with_content_type,
)
from router.errors import MalformedProperties
from tests.support.amqp import EVERY_TYPE

NUMBER = 2**33 + 5
FIELDS = (
    "content_type",
    "content_encoding",
    "headers",
    "delivery_mode",
    "priority",
    "correlation_id",
    "reply_to",
    "expiration",
    "message_id",
    "timestamp",
    "message_type",
    "user_id",
    "app_id",
    "cluster_id",
)


def encoded(values: Basic.Properties) -> bytes:
    """Encode properties as in a content header: the flags, then the values."""
    return ContentHeader(0, 0, values).marshal()[12:]


def decoded(raw: bytes) -> dict[str, object]:
    """Decode properties with pamqp, which does not distinguish empty from absent text."""
    read = ContentHeader()
    read.unmarshal(b"\x00\x3c\x00\x00" + bytes(8) + raw)
    found = {name: getattr(read.properties, name) for name in FIELDS}
    return {name: value for name, value in found.items() if value not in (None, "")}


def forwarded(raw: bytes, hub_headers: bytes = b"", expiration_ms: int | None = None) -> bytes:
    """Publish these properties again, as for a retry."""
    first, last = encode_halves(
        parse(raw), parse(raw).all_client_headers() + hub_headers, expiration_ms
    )
    return first + pack_number(NUMBER) + last


def table(*entries: bytes) -> bytes:
    """Return encoded properties that consist only of a header table."""
    inside = b"".join(entries)
    return b"\x20\x00" + struct.pack(">I", len(inside)) + inside


def header(name: bytes, value: bytes) -> bytes:
    return bytes((len(name),)) + name + value


# ---- strategies ----------------------------------------------------------------------------------

moments = st.datetimes(datetime(1971, 1, 1), datetime(2100, 1, 1)).map(
    lambda at: at.replace(microsecond=0, tzinfo=UTC)
)
scalars = st.one_of(
    st.booleans(),
    st.integers(-(2**63), 2**63 - 1),
    st.text(max_size=20),
    st.floats(allow_nan=False, width=32),
    st.binary(max_size=20).map(bytearray),
    st.none(),
    moments,
    st.integers(0, 2**31 - 1).map(lambda mantissa: Decimal(mantissa) / 100),
)
values = st.recursive(
    scalars,
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3)
    ),
    max_leaves=8,
)
STRIPPED = (
    "x-hub-key",
    "x-hub-possible-duplicate",
    "x-hub-attempt",
    "x-hub-publish",
    "x-hub-anything-later",
    "x-hub-",
    "CC",
    "BCC",
    "x-death",
    "x-death-of-my-own",
    "x-first-death-exchange",
    "x-first-death-queue",
    "x-first-death-reason",
    "x-last-death-exchange",
    "x-last-death-queue",
    "x-last-death-reason",
    "x-delivery-count",
)
ALMOST = (
    "x-hub",
    "X-Hub-key",
    "x-deat",
    "cc",
    "Bcc",
    "CCC",
    "x-delivery-counts",
    "x-acquired",
    "x-last",
)
names = st.text(max_size=12) | st.sampled_from(STRIPPED) | st.sampled_from(ALMOST)
headers = st.dictionaries(names, values, max_size=6)
short = st.text(max_size=30)
properties = st.builds(
    Basic.Properties,
    content_type=st.none() | short,
    content_encoding=st.none() | short,
    headers=st.none() | headers,
    delivery_mode=st.sampled_from((None, 1, 2)),
    priority=st.none() | st.integers(0, 255),
    correlation_id=st.none() | short,
    reply_to=st.none() | short,
    expiration=st.none() | st.integers(0, 10**9).map(str),
    message_id=st.none() | short,
    timestamp=st.none() | moments,
    message_type=st.none() | short,
    user_id=st.none() | short,
    app_id=st.none() | short,
    cluster_id=st.just(""),  # pamqp lets it be nothing else; a test below writes one by hand
)


def is_stripped(name: str) -> bool:
    beginnings = ("x-hub-", "x-death", "x-first-death", "x-last-death")
    return name.startswith(beginnings) or name in ("CC", "BCC", "x-delivery-count")


# ---- what travels on -----------------------------------------------------------------------------


@given(properties)
def test_forwarding_keeps_only_the_content_type_the_ids_and_the_text_headers(
    sent: Basic.Properties,
) -> None:
    raw = encoded(sent)
    came = decoded(raw)
    texts = {
        name: value
        for name, value in (came.get("headers") or {}).items()
        if name.isascii()
        and not is_stripped(name)
        and isinstance(value, str)
        and value.isprintable()
    }
    kept = {
        name: came[name]
        for name in ("correlation_id", "message_id")
        if came.get(name, "\0").isprintable()
    }
    kept |= {"content_type": came["content_type"]} if "content_type" in came else {}
    assert decoded(forwarded(raw)) == {
        **kept,
        "delivery_mode": 2,
        "headers": {**texts, "x-hub-publish": NUMBER},
    }


@given(properties, st.none() | st.integers(1, 86_400_000))
def test_forwarding_replaces_the_clients_expiration_with_that_of_the_hub(
    sent: Basic.Properties, expiration_ms: int | None
) -> None:
    out = decoded(forwarded(encoded(sent), expiration_ms=expiration_ms))
    assert out.get("expiration") == (None if expiration_ms is None else str(expiration_ms))


@given(properties)
def test_forwarding_twice_gives_the_same_properties_as_forwarding_once(
    sent: Basic.Properties,
) -> None:
    once = forwarded(encoded(sent))
    assert decoded(forwarded(once)) == decoded(once)
    assert parse(forwarded(once)).persistent


@pytest.mark.parametrize("name", STRIPPED)
def test_forwarding_strips_headers_reserved_for_the_hub_or_the_broker(name: str) -> None:
    for value in ("forged", True, 7, ["a", "b"], {"deep": ["x"]}, None):
        raw = encoded(Basic.Properties(headers={"before": "1", name: value, "behind": "2"}))
        found = parse(raw)
        assert decoded(forwarded(raw))["headers"] == {
            "before": "1",
            "behind": "2",
            "x-hub-publish": NUMBER,
        }
        assert found.value(name) == value


def test_the_first_of_two_headers_with_the_same_name_is_used() -> None:
    """The broker overwrites the first delivery count, and leaves a forged second one."""
    assert (
        parse(table(entry("x-delivery-count", 1), entry("x-delivery-count", 8))).number(
            "x-delivery-count"
        )
        == 1
    )


@pytest.mark.parametrize("name", ALMOST)
def test_a_header_that_only_resembles_a_reserved_one_is_forwarded(name: str) -> None:
    raw = encoded(Basic.Properties(headers={name: "mine"}))
    assert decoded(forwarded(raw))["headers"] == {name: "mine", "x-hub-publish": NUMBER}


def test_forwarding_replaces_forged_hub_headers_and_keeps_client_headers() -> None:
    raw = encoded(
        Basic.Properties(
            headers={"a": "1", "x-hub-key": "forged", "x-hub-possible-duplicate": True}
        )
    )
    written = entry("x-hub-key", "fr.x.out.message") + entry("x-hub-first-seen", 1_700_000_000_123)
    assert decoded(forwarded(raw, written))["headers"] == {
        "a": "1",
        "x-hub-key": "fr.x.out.message",
        "x-hub-first-seen": 1_700_000_000_123,
        "x-hub-publish": NUMBER,
    }


@pytest.mark.parametrize(
    "mode, expected", ((None, False), (0, False), (1, False), (2, True), (3, False))
)
def test_only_delivery_mode_2_is_read_as_persistent_and_forwarding_always_sets_it(
    mode: int | None, expected: bool
) -> None:
    for priority in (None, 9):
        flags = (0x1000 if mode is not None else 0) | (0x0800 if priority is not None else 0)
        raw = struct.pack(">H", flags) + bytes(
            octet for octet in (mode, priority) if octet is not None
        )
        assert parse(raw).persistent is expected
        assert decoded(forwarded(raw)) == {"delivery_mode": 2, "headers": {"x-hub-publish": NUMBER}}


def test_a_message_without_properties_is_parsed_and_forwarded_as_persistent() -> None:
    found = parse(b"\x00\x00")
    assert (found.content_type, found.persistent, found.headers) == (None, False, ({}, {}))
    assert decoded(forwarded(b"\x00\x00")) == {
        "delivery_mode": 2,
        "headers": {"x-hub-publish": NUMBER},
    }


def test_forwarding_keeps_content_type_correlation_id_and_message_id_out_of_all_properties() -> (
    None
):
    """The bytes are written by hand, because pamqp cannot write some of these values."""

    def text(value: bytes) -> bytes:
        return bytes((len(value),)) + value

    kind, correlation, identifier = text(b"application/json"), text(b"corr"), text("é".encode())
    raw = b"".join(
        (
            *(
                b"\xff\xfc",
                kind,
                text(b"gzip"),
                bytes(4),
                b"\x02\x09",
                correlation,
                text(b"amq.rabbitmq.reply-to"),
            ),
            *(
                text(b"60000"),
                identifier,
                b"\xff" * 8,
                text(b"type"),
                text(b"guest"),
                text(b"app"),
                text(b"cluster"),
            ),
        )
    )
    number = header(b"x-hub-publish", b"l" + pack_number(NUMBER))
    before = kind + struct.pack(">I", len(number)) + number + b"\x02" + correlation
    assert forwarded(raw) == b"\xb4\x80" + before + identifier
    assert forwarded(raw, expiration_ms=7) == b"\xb5\x80" + before + text(b"7") + identifier
    assert parse(raw).expiration == b"60000"


@pytest.mark.parametrize(
    "value", (b"\xe9", b"a\x00b", b"a\nb", b"\xed\xa0\x80", b"x" * (MAX_TEXT_BYTES + 1))
)
def test_forwarding_drops_headers_and_ids_that_are_not_short_text(value: bytes) -> None:
    raws = [table(header(b"a", b"S" + struct.pack(">I", len(value)) + value))]
    raws += [
        flags + bytes((len(value),)) + value
        for flags in (b"\x04\x00", b"\x00\x80")
        if len(value) < 256
    ]
    for raw in raws:
        assert decoded(forwarded(raw)) == {"delivery_mode": 2, "headers": {"x-hub-publish": NUMBER}}


@given(st.text(min_size=1, max_size=60))
def test_the_content_type_is_parsed_byte_for_byte(text: str) -> None:
    raw = encoded(Basic.Properties(content_type=text))
    found = parse(raw)
    assert found.content_type is not None
    assert found.content_type.encode("latin-1") == text.encode("utf-8")


def test_changing_the_content_type_does_not_modify_the_cached_properties() -> None:
    raw = encoded(Basic.Properties(content_type="text/xml", message_id="m"))
    first, last = encode_halves(with_content_type(parse(raw), "application/xml"), b"", None)
    read = decoded(first + pack_number(1) + last)
    assert (read["content_type"], read["message_id"], parse(raw).content_type) == (
        "application/xml",
        "m",
        "text/xml",
    )


def test_properties_of_the_hubs_own_messages_are_json_and_persistent() -> None:
    first, last = encode_halves(
        own("application/json"), entry("x-hub-possible-duplicate", True), None
    )
    assert decoded(first + pack_number(3) + last) == {
        "content_type": "application/json",
        "delivery_mode": 2,
        "headers": {"x-hub-possible-duplicate": True, "x-hub-publish": 3},
    }


# ---- numbers and texts read back -----------------------------------------------------------------


@given(st.integers(-(2**63), 2**63 - 1))
def test_an_integer_header_survives_encoding_and_parsing(value: int) -> None:
    assert parse(table(entry("x-hub-attempt", value))).number("x-hub-attempt") == value


@given(st.text())
def test_a_text_header_survives_encoding_and_parsing(text: str) -> None:
    assert parse(table(entry("x-hub-key", text))).text("x-hub-key") == text


@given(st.binary(max_size=255))
def test_a_non_utf8_routing_key_keeps_its_bytes_in_the_hub_header(key: bytes) -> None:
    written = entry("x-hub-key", key.decode("utf-8", "surrogateescape"))
    assert written.endswith(struct.pack(">I", len(key)) + key)
    assert parse(table(written)).text("x-hub-key") == key.decode("utf-8", "replace")


@pytest.mark.parametrize("value", (True, False))
def test_the_possible_duplicate_header_survives_encoding_and_parsing(value: bool) -> None:
    assert (
        parse(table(entry("x-hub-possible-duplicate", value))).value("x-hub-possible-duplicate")
        is value
    )


@pytest.mark.parametrize("value", ("7", True, None, 1.0, [7], {"a": 7}, bytearray(b"7")))
def test_a_numeric_header_of_another_type_is_read_as_zero(value: object) -> None:
    raw = encoded(Basic.Properties(headers={"x-hub-attempt": value}))  # type: ignore[dict-item]
    assert parse(raw).number("x-hub-attempt") == 0
    assert parse(raw).number("x-hub-first-seen") == 0


@pytest.mark.parametrize("value", (7, True, None, ["a"], {"a": "b"}))
def test_a_text_header_of_another_type_is_read_as_empty(value: object) -> None:
    raw = encoded(Basic.Properties(headers={"x-hub-key": value}))  # type: ignore[dict-item]
    assert parse(raw).text("x-hub-key") == ""
    assert parse(b"\x00\x00").text("x-hub-key") == ""


@given(st.integers(1, 2**63 - 1), properties)
def test_the_publish_sequence_number_is_read_back_from_the_published_properties(
    number: int, sent: Basic.Properties
) -> None:
    first, last = encode_halves(parse(encoded(sent)), b"", 5)
    assert publish_number(first + pack_number(number) + last) == number


@pytest.mark.parametrize("value", (0, -1, "1", None, True))
def test_a_basic_return_with_a_missing_or_invalid_publish_sequence_header_is_malformed(
    value: object,
) -> None:
    with pytest.raises(MalformedProperties):
        publish_number(encoded(Basic.Properties(headers={"x-hub-publish": value})))  # type: ignore[dict-item]
    with pytest.raises(MalformedProperties):
        publish_number(b"\x00\x00")


# ---- all types of a field table ------------------------------------------------------------------


@pytest.mark.parametrize("kind", EVERY_TYPE)
def test_the_parser_keeps_text_headers_skips_other_amqp_types_and_rejects_truncated_values(
    kind: str,
) -> None:
    value = kind.encode() + EVERY_TYPE[kind]
    raw = table(header(b"a", value), header(b"x-hub-key", value), header(b"z", value))
    assert parse(raw).all_client_headers() == (
        header(b"a", value) + header(b"z", value) if kind == "S" else b""
    )
    # A value cut short is never read past the end of its table.
    for missing in range(1, len(value) + 1):
        with pytest.raises(MalformedProperties):
            parse(table(header(b"a", value[:-missing])))


@pytest.mark.parametrize("kind", sorted(set(map(chr, range(256))) - set(EVERY_TYPE)))
def test_a_header_of_an_unknown_amqp_type_is_malformed(kind: str) -> None:
    with pytest.raises(MalformedProperties):
        parse(table(header(b"a", kind.encode("latin-1") + bytes(16))))


def deep(kind: bytes, levels: int) -> bytes:
    """Return a header value of tables or arrays that are nested to the given depth."""
    value = b"t\x01"
    between = b"\x00" if kind == b"F" else b""
    for _ in range(levels):
        inside = between + value
        value = kind + struct.pack(">I", len(inside)) + inside
    return value


@pytest.mark.parametrize("kind", (b"F", b"A"))
def test_a_deeply_nested_header_is_skipped_or_rejected_as_malformed_if_it_is_too_large(
    kind: bytes,
) -> None:
    within = deep(kind, (MAX_HEADER_BYTES - 100) // 6)
    assert parse(table(header(b"deep", within))).headers == ({}, {})
    hostile = deep(kind, 10_000)
    for name in (b"deep", b"x-hub-key"):
        with pytest.raises(MalformedProperties):
            parse(table(header(name, hostile)))
    found = parse(table(header(b"x-hub-key", within)))
    assert (found.value("x-hub-key"), found.number("x-hub-key"), found.text("x-hub-key")) == (
        None,
        0,
        "",
    )


def test_client_headers_are_limited_in_size_so_that_hub_headers_still_fit_in_the_frame() -> None:
    """A content header that exceeds one frame makes the broker close the connection."""
    room = MAX_HEADER_BYTES - len(header(b"big", b"S\x00\x00\x00\x00"))
    at_most = header(b"big", b"S" + struct.pack(">I", room) + b"h" * room)
    assert parse(table(at_most))
    assert parse(
        table(at_most, entry("x-hub-history", "h" * 512), header(b"x-death", deep(b"A", 50)))
    )
    with pytest.raises(MalformedProperties):
        parse(table(at_most, header(b"", b"V")))


def test_hub_headers_have_a_size_limit_separate_from_that_of_client_headers() -> None:
    full = header(
        b"own", b"S" + struct.pack(">I", MAX_HEADER_BYTES - 9) + b"o" * (MAX_HEADER_BYTES - 9)
    )
    forged = header(
        b"x-hub-x", b"S" + struct.pack(">I", MAX_HEADER_BYTES - 13) + b"f" * (MAX_HEADER_BYTES - 13)
    )
    assert forwarded(table(full, forged))
    with pytest.raises(MalformedProperties):
        parse(table(full, forged, header(b"CC", b"V")))


# ---- garbage -------------------------------------------------------------------------------------


def survive(raw: bytes) -> Properties | None:
    """Check that parsing raises only MalformedProperties, and that its result can be forwarded."""
    try:
        found = parse(raw)
    except MalformedProperties:
        return None
    for name in found.headers.reserved:
        found.value(name), found.number(name), found.text(name)
    first, last = encode_halves(found, found.all_client_headers() + entry("x-hub-key", "k"), 7)
    again = parse(first + pack_number(NUMBER) + last)
    assert (again.headers.texts, again.content_type, again.persistent) == (
        found.headers.texts,
        found.content_type,
        True,
    )
    assert (again.message_id, again.correlation_id) == (found.message_id, found.correlation_id)
    assert publish_number(first + pack_number(NUMBER) + last) == NUMBER
    return found


@given(st.binary(max_size=200))
def test_random_bytes_do_not_crash_the_properties_parser(raw: bytes) -> None:
    survive(raw)


@given(st.integers(0, 0xFFFF), st.binary(max_size=200))
def test_random_flags_and_values_do_not_crash_the_properties_parser(
    flags: int, rest: bytes
) -> None:
    survive(struct.pack(">H", flags) + rest)


@given(
    st.lists(
        st.tuples(names, st.sampled_from(sorted(EVERY_TYPE)), st.binary(max_size=40)), max_size=6
    )
)
def test_random_header_values_do_not_crash_the_properties_parser(
    entries: list[tuple[str, str, bytes]],
) -> None:
    survive(table(*(header(name.encode(), kind.encode() + value) for name, kind, value in entries)))


@given(st.sampled_from(sorted(EVERY_TYPE)), st.binary(max_size=40))
def test_reading_a_corrupt_hub_header_as_number_or_text_does_not_raise(
    kind: str, value: bytes
) -> None:
    found = Properties(headers=Table({}, {"x-hub-key": kind.encode() + value}))
    assert type(found.number("x-hub-key")) is int
    assert type(found.text("x-hub-key")) is str


@given(
    properties,
    st.lists(st.tuples(st.integers(0, 10_000), st.integers(0, 7)), min_size=1, max_size=3),
)
def test_flipped_bits_do_not_crash_the_properties_parser(
    sent: Basic.Properties, flips: list[tuple[int, int]]
) -> None:
    spoilt = bytearray(encoded(sent))
    for at, bit in flips:
        spoilt[at % len(spoilt)] ^= 1 << bit
    survive(bytes(spoilt))


@given(properties, st.integers(0, 10_000), st.binary(min_size=1, max_size=4))
def test_properties_cut_short_or_too_long_are_malformed(
    sent: Basic.Properties, cut: int, more: bytes
) -> None:
    raw = encoded(sent)
    assert survive(raw) is not None
    for wrong in (raw[: cut % len(raw)], raw + more):
        with pytest.raises(MalformedProperties):
            parse(wrong)


@pytest.mark.parametrize("flags", (0x0001, 0x0002, 0x8001, 0xFFFF))
def test_unknown_property_flags_are_rejected_as_malformed(flags: int) -> None:
    with pytest.raises(MalformedProperties):
        parse(struct.pack(">H", flags) + bytes(300))


def test_two_messages_that_share_a_cached_header_table_keep_their_own_properties() -> None:
    """Parsed header tables are shared, so one message's values must not leak into another."""
    first = parse(
        encoded(Basic.Properties(content_type="a", headers={"x-hub-key": "k", "n": 1}, user_id="u"))
    )
    second = parse(
        encoded(
            Basic.Properties(content_type="b", headers={"x-hub-key": "k", "n": 1}, delivery_mode=2)
        )
    )
    assert (first.content_type, second.content_type) == ("a", "b")
    assert (first.persistent, second.persistent) == (False, True)
    assert first.headers is second.headers


def test_the_caches_of_parsed_properties_stay_within_their_size_limit() -> None:
    def kept() -> tuple[int, int]:
        return _read_once.cache_info().currsize, sorted_once.cache_info().currsize

    for at in range(3 * CACHED):
        assert parse(table(entry("n", str(at)))).all_client_headers() == entry("n", str(at))
    assert kept() == (CACHED, CACHED)
    _read_once.cache_clear()
    sorted_once.cache_clear()
    parse(table(entry("long", "x" * CACHED_BYTES)))
    assert kept() == (0, 0)
