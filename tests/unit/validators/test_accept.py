import copy
from collections.abc import Iterator
from itertools import product
from typing import Any

import msgspec
import pytest

from tests.support.waiting import no_stall
from tests.unit.validators.support import dumped, own_bodies, own_message, pack, slow_pack, wrapped
from validators.accept import (
    MODEL_DATE_TIME,
    Accepted,
    Acceptor,
    StructMaker,
    generate_check,
)
from validators.model import Array, Boolean, Node, Number, Object, Text


def decodes(node: Node, text: bytes) -> bool:
    """Return whether the fast path (the decoder and the generated check) accepts the text."""
    maker, holder = StructMaker(), Object("holder", {"held": node}, frozenset(("held",)))
    made = maker.type_of(holder)
    if made is None:
        return False
    try:
        value = msgspec.json.decode(b'{"held":%s}' % text, type=made)
    except msgspec.DecodeError, ValueError:
        return False
    return generate_check([], maker.fields[id(holder)], maker)(value, [])


def test_the_fast_validator_allows_absent_optional_fields_but_never_null() -> None:
    node = Object("a", {"must": Number(), "may": Text()}, frozenset(("must",)))
    assert decodes(node, b'{"must": 1}')
    assert decodes(node, b'{"must": 1, "may": ""}')
    for refused in (
        b'{"may": ""}',
        b'{"must": null}',
        b'{"must": 1, "may": null}',
        b'{"must": 1, "other": 1}',
        b"[]",
    ):
        assert not decodes(node, refused)


def test_the_fast_validator_handles_field_names_that_are_not_python_identifiers() -> None:
    node = Object(
        "class", {"class": Text(), "a-b": Text(), "1": Text(), "é": Text(), "__init__": Text()}
    )
    assert decodes(node, '{"class": "", "a-b": "", "1": "", "é": "", "__init__": ""}'.encode())


def test_the_fast_validator_accepts_only_integers_within_64_bits() -> None:
    for accepted in (b"0", b"-9223372036854775808", b"9223372036854775807"):
        assert decodes(Number(integer=True), accepted)
    for left in (b"1.0", b"9223372036854775808", b"9" * 400, b"true", b'"1"'):
        assert not decodes(Number(integer=True), left)


def test_the_fast_validator_enforces_list_lengths_and_enum_values() -> None:
    node = Array(Text(codes=("A", "B")), 1, 2)
    assert decodes(node, b'["A"]') and decodes(node, b'["B", "A"]')
    for refused in (b"[]", b'["A", "A", "A"]', b'["C"]', b'"A"', b"[null]"):
        assert not decodes(node, refused)


def test_the_fast_validator_checks_date_times_and_defers_those_with_a_custom_pattern() -> None:
    assert decodes(Text(date_time=True), b'"2024-01-31T00:00:00.5Z"')
    assert not decodes(Text(date_time=True), b'"2024-01-32T00:00:00Z"')
    # Left to the slow path.
    assert not decodes(Text(pattern="^2024", date_time=True), b'"2024-01-31T00:00:00Z"')
    assert not decodes(Text(pattern="", date_time=True), b'"no date"')


def test_the_fast_validator_finds_an_invalid_date_time_in_any_position() -> None:
    one = "2024-01-31T12:00:00+01:00"
    stamp = Text(pattern=MODEL_DATE_TIME, date_time=True)
    for wrong in ("", f"{one}\n", f"\n{one}", one[:-1], f"{one}0", one.replace("31", "32")):
        assert not decodes(stamp, dumped(wrong)), wrong
    holder = Object(
        "times", {"must": stamp, "may": stamp, "many": Array(stamp)}, frozenset(("must",))
    )
    good, bad = f'"{one}"', f'"{one[:-1]}x"'
    for must, may, first, second in product((good, bad), repeat=4):
        text = f'{{"must":{must},"may":{may},"many":[{first},{second}]}}'.encode()
        assert decodes(holder, text) is (bad not in (must, may, first, second)), text


def test_the_fast_validator_checks_string_patterns_in_nested_objects_and_lists() -> None:
    code = Text(pattern="^[A-Z]{2}$")
    inner = Object("inner", {"code": code, "free": Text()})
    outer = Object(
        "outer",
        {"one": inner, "many": Array(inner), "lists": Array(Array(code))},
        frozenset(("one",)),
    )
    places = (
        '{"one":{"code":%s}}',
        '{"one":{},"many":[{},{"code":%s}]}',
        '{"one":{},"lists":[[],["AB",%s]]}',
    )
    for place in places:
        assert decodes(outer, (place % '"XY"').encode()) and not decodes(
            outer, (place % '"xy"').encode()
        )
    assert decodes(outer, b'{"one":{"free":"xy"}}')


@pytest.mark.parametrize("width, depth", ((2, 20), (1, 40), (1, 120)))
def test_the_fast_validator_defers_very_deep_schemas_to_the_full_validator(
    width: int, depth: int
) -> None:
    node: Node = Text(pattern="^a$")
    for _ in range(depth):
        node = Object("level", {f"x{at}": Array(node) for at in range(width)})
    with no_stall():
        assert not decodes(node, b"{}")


@pytest.mark.parametrize("required", [True, False])
def test_the_fast_validator_defers_open_objects_to_the_full_validator(required: bool) -> None:
    anything = Object("anything", closed=False)
    names = frozenset(("any",) if required else ())
    holder = Object("holder", {"any": anything, "b": Boolean()}, names)
    made = StructMaker().type_of(holder)
    if required:
        assert made is None  # a Struct without the field would take a message that lacks it
    else:
        assert decodes(holder, b'{"b": true}') and not decodes(holder, b'{"any": {}}')


def test_the_fast_validator_does_not_accept_an_invalid_child_in_a_recursive_schema() -> None:
    node = Object("tree", {"name": Text()})
    node.fields["child"] = node
    assert decodes(node, b'{"name": ""}')
    assert not decodes(node, b'{"child": {"name": 1}}')


def accepting(header, use_cases):
    """Return a function that gives the models that the fast path finds in a content, or None."""
    acceptor = Acceptor(header, use_cases)
    return lambda content: (accepted := acceptor.accept(content)) and accepted.models


def content(message: bytes) -> bytes:
    return b'[{"jsonContent":{"embeddedJsonContent":{"message":%s}}}]' % message


def test_the_fast_validator_returns_the_message_types_of_valid_content_and_none_otherwise() -> None:
    header = Object("header", {"may": Text(), "id": Text()}, frozenset(("id",)), closed=False)
    leaf = Object("leaf", {"x": Number()})
    anything = Object("any", closed=False)
    accept = accepting(
        header, {"a": ("A", True, leaf), "b": ("B", False, leaf), "c": ("C", False, anything)}
    )
    assert accept(content(b'{"id":"1","a":{}}')) == ("A",)
    assert accept(content(b'{"b":{"x":1}}')) == ("B",)
    assert accept(content(b'{"b":{}}')[:-1] + b"," + content(b'{"id":"","a":{}}')[1:]) == ("B", "A")
    for left in (
        b'{"a":{}}',
        b'{"may":"","a":{}}',
        b'{"id":"1"}',
        b"{}",
        b'{"id":"1","a":{},"b":{}}',
        b'{"c":{}}',
        b'{"id":"1","a":{},"c":{}}',
        b'{"id":"1","a":{},"x":1}',
        b'{"id":1,"a":{}}',
        b'{"id":"1","a":null}',
    ):
        assert accept(content(left)) is None, left
    # Two elements with two use cases between them, but not one each.
    none, both = content(b"{}"), content(b'{"id":"1","a":{},"b":{}}')
    for first, second in ((none, both), (both, none)):
        assert accept(first[:-1] + b"," + second[1:]) is None
    for left in (b"", b"[]", b"{}", b"[null]", b'[{"jsonContent":{}}]', b"[" * 100_000):
        assert accept(left) is None


@pytest.mark.parametrize("own", (b'{"a":{"x":"wrong"}}', b'{"b":{"x":"1"}}', b"{}"))
def test_the_fast_validator_never_gives_a_content_the_verdict_of_another_threads(
    own: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The web server's threads share a pack, and may take turns just after a decoding."""
    leaf = Object("leaf", {"x": Text(pattern="^1$")})
    acceptor = Acceptor(Object("header"), {"a": ("A", False, leaf), "b": ("B", False, leaf)})
    decode = acceptor._decode

    def decode_then_switch(text: bytes) -> Any:
        elements = decode(text)
        acceptor._made.clear()  # a second thread ends its call
        decode(content(b'{"a":{"x":"1"}}'))  # and a third begins one
        return elements

    monkeypatch.setattr(acceptor, "_decode", decode_then_switch)
    assert acceptor.accept(content(own)) is None


def test_the_fast_validator_does_not_accept_a_message_type_whose_header_it_cannot_check() -> None:
    leaf = Object("leaf", {"x": Number()})
    header = Object("header", {"id": Object("any", closed=False)}, frozenset(("id",)), closed=False)
    accept = accepting(header, {"a": ("A", True, leaf), "b": ("B", False, leaf)})
    assert accept(content(b'{"a":{}}')) is None
    assert accept(content(b'{"b":{}}')) == ("B",)


@pytest.mark.parametrize("spoiled", (b"\xff", b"\xc3", b"\xed\xa0\x80"))
def test_the_fast_validator_rejects_invalid_utf8_at_any_position(spoiled: bytes) -> None:
    """The decoder checks every byte, as long as it skips no field."""
    content = dumped(own_message()["content"])
    for at in range(len(content)):
        changed = content[:at] + spoiled + content[at + 1 :]
        try:
            changed.decode()
        except UnicodeDecodeError:
            assert pack()._acceptor.accept(changed) is None, at


# ---- nomenclatures -------------------------------------------------------------------------------


def _texts(value: Any, place: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yield the path of each string in a value."""
    if isinstance(value, str):
        yield place
    children: list[tuple[Any, Any]] = []
    if isinstance(value, dict):
        children = list(value.items())
    elif isinstance(value, list):
        children = list(enumerate(value))
    for key, inner in children:
        yield from _texts(inner, (*place, key))


UNLISTED = ("no code of any list", "C99.99.99", "L99.99.99", "R99", "M99.99")
"""Texts that some field accepts but no nomenclature lists."""


def test_fast_and_full_validation_give_the_same_errors_and_warnings() -> None:
    """Replace each string of each sample in turn: the fast path must change no verdict."""
    warned = clean = 0
    for whole in (own_message(), *(wrapped(root, body) for root, body in own_bodies().items())):
        for place in _texts(whole["content"]):
            for text in UNLISTED:
                raw = dumped(_replaced(whole["content"], place, text))
                verdict = pack().validate_content(raw)
                assert verdict == slow_pack().validate_content(raw), place
                if verdict.faults:
                    continue
                warnings = verdict.warnings
                warned, clean = warned + bool(warnings), clean + (not warnings)
    assert warned >= 5 and clean >= 100, (warned, clean)


def _replaced(value: Any, place: tuple[Any, ...], text: str) -> Any:
    changed = at = copy.deepcopy(value)
    for key in place[:-1]:
        at = at[key]
    at[place[-1]] = text
    return changed


def test_the_sample_case_passes_the_fast_validator_including_its_code_lists() -> None:
    """Otherwise every message would be parsed again, and then walked."""
    raw = dumped(own_message()["content"])
    assert pack()._acceptor.accept(raw) == Accepted(("RC-EDA",), has_unlisted_codes=False)
