"""Bodies made to cost get their verdict, and none stalls the worker. `-rP` shows the costliest
ones."""

import gc
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import schemas
from router.core.directory.clients import Client
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse
from router.process.machine import YOUNG_OBJECTS
from tests.support.bombs import TAKEN, Bomb, Room, bombs
from tests.support.waiting import STALL_CPU_SECONDS, no_stall
from tests.unit.router.core.making import SAMU, SAMU2, XML, delivery, pack, report_for, rules
from validators import load_pack
from validators.model import Array, Node, Object, Text
from validators.patterns import matcher
from validators.reading import MAX_VALUES, is_crowded_json, is_crowded_xml

pytestmark = pytest.mark.ci

MAX_BYTES = 1024 * 1024
PACKS = Path(schemas.__path__[0])
RULES = rules(max_message_bytes=MAX_BYTES)


@pytest.fixture(autouse=True)
def _as_in_a_worker() -> Iterator[None]:
    """What is loaded is out of the collector's sight, as `router.process.worker` has it."""
    RULES.pack.compile()
    gc.collect()
    gc.freeze()
    usual = gc.get_threshold()
    gc.set_threshold(YOUNG_OBJECTS)
    yield
    gc.set_threshold(*usual)
    gc.unfreeze()


def decided(bomb: Bomb, sender: Client) -> tuple[Decision, float]:
    """Return the decision and its CPU seconds, outputs included."""
    given = delivery(bomb.body, sender.publish_keys[0], content_type=f"application/{bomb.form}")
    now, begun = time.time(), time.process_time()
    decision = decide(given, RULES, now)
    if isinstance(decision, Refuse):
        report_for(given, decision, RULES, now)
    elif isinstance(decision, Forward):
        outputs.forward(given, decision, RULES, now)
    return decision, time.process_time() - begun


@pytest.mark.parametrize(
    ("values", "recipient"),
    ((0, SAMU2), (MAX_VALUES, XML)),
    ids=("dense", "as many values as may be, to XML"),
)
def test_no_json_or_xml_bomb_stalls_the_worker(values: int, recipient: Client) -> None:
    costs: list[tuple[float, str]] = []
    wrong: list[str] = []
    for bomb in bombs(SAMU.id, recipient.id, pack(), Room(MAX_BYTES, values)):
        crowded = (is_crowded_json if bomb.form == "json" else is_crowded_xml)(bomb.body)
        assert not (crowded and values and bomb.code == TAKEN), bomb.name
        decision, cost = decided(bomb, SAMU)
        costs.append((cost, f"{bomb.form}: {bomb.name}"))
        assert isinstance(decision, Forward | Refuse)
        code = int(decision.code) if isinstance(decision, Refuse) else TAKEN
        wanted = {300} if crowded else {bomb.code}
        # What XML cannot carry, or makes too large.
        converted = (
            {600} if bomb.code == TAKEN and recipient is XML or "carriage" in bomb.name else set()
        )
        if code not in wanted | converted or (
            crowded and isinstance(decision, Refuse) and str(MAX_VALUES) not in decision.cause
        ):
            wrong.append(f"{bomb.form}: {bomb.name}: {code}")
    costs.sort(reverse=True)
    print("\n".join(f"{cost * 1000:6.0f} ms  {name}" for cost, name in costs[:5]))
    assert wrong == []
    assert costs[0][0] < STALL_CPU_SECONDS, costs[:5]


def test_a_refusal_with_many_errors_lists_the_first_ones_and_stays_short() -> None:
    named = {
        "alerts without anything",
        "numbers for texts",
        "right classes, each with an attribute",
        "unknown fields",
    }
    for bomb in bombs(SAMU.id, SAMU2.id, pack(), Room(MAX_BYTES // 8, MAX_VALUES)):
        if bomb.name in named:
            named.remove(bomb.name)
            decision, _ = decided(bomb, SAMU)
            assert isinstance(decision, Refuse)
            place = "/content/contentObject[1]/" if bomb.body.startswith(b"<") else "$.content[0]"
            assert place in decision.cause and "Further faults not listed: " in decision.cause
            assert len(decision.cause) < 10_000
    assert not named


def _patterns(node: Node, found: set[str], seen: set[int]) -> None:
    if isinstance(node, Text) and node.pattern is not None:
        found.add(node.pattern)
    elif isinstance(node, Array):
        _patterns(node.items, found, seen)
    elif isinstance(node, Object) and id(node) not in seen:
        seen.add(id(node))
        for inner in node.fields.values():
            _patterns(inner, found, seen)


PIECES = ("a", "a.", "0", "fr.a", "2024-01-01T", "a@a.", "a.a.a.a.patient.", "+33")
TEXT_CHARACTERS = 64 * 1024
"""A sixteenth of the longest text there is. It takes 4 to 8 ms in linear time; with backtracking,
minutes."""


def test_no_schema_pattern_backtracks_catastrophically() -> None:
    found = set[str]()
    for name in ("v1", "v2", "v3"):
        envelope, header, cases = load_pack(PACKS / name).classes()
        for root in (envelope, header, *cases.values()):
            _patterns(root, found, set())
    assert len(found) > 30
    texts = [(piece * (TEXT_CHARACTERS // len(piece)))[:-1] + "!" for piece in PIECES]
    # Three bytes each.
    texts.append("".join(chr(0x4E00 + at % 20_000) for at in range(TEXT_CHARACTERS // 3)))
    for pattern in found:
        match = matcher(pattern)
        for text in texts:
            with no_stall((pattern, text[:9])):
                match(text)


def test_the_date_cache_does_not_store_very_long_dates() -> None:
    """A fraction without end may not stay in the worker's memory."""
    from validators.dates import _parsed_once, parse_date_time

    _parsed_once.cache_clear()
    for length in (100_000, 100_001):
        assert (
            parse_date_time("2024-03-12T08:11:02." + "5" * length + "+01:00") == 1710227462.555555
        )
    assert _parsed_once.cache_info().currsize == 0
    assert parse_date_time("2024-03-12T08:11:02+01:00") == 1710227462.0
    assert _parsed_once.cache_info().currsize == 1
