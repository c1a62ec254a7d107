"""Tests that generated bodies are varied, have the requested size and can be identified."""

import json
import re
from collections import Counter
from random import Random
from statistics import mean
from typing import Any

import pytest
from msgspec.structs import replace

from bench.messages.bodies import (
    BODIES_MIN,
    HEADLINE,
    INVALID,
    MIXES,
    NOBODY,
    PACK,
    XML_TYPE,
    Bodies,
    LoadMessage,
    parse_mix,
    spoil,
)
from bench.messages.templates import NUMBERS, POOLS, fill, load_samples
from validators import load_pack
from validators.dates import parse_date_time

STARTED = 1_791_000_000.0
A, B = "fr.health.bench.c01", "fr.health.bench.c02"


@pytest.fixture(scope="module")
def headline() -> Bodies:
    return Bodies(1, STARTED)


def content(body: bytes) -> dict[str, Any]:
    message: dict[str, Any] = json.loads(body)["content"][0]["jsonContent"]["embeddedJsonContent"][
        "message"
    ]
    return message


# ---- distinct, seeded, sized ---------------------------------------------------------------------


def test_the_load_generator_makes_at_least_five_thousand_distinct_bodies(headline: Bodies) -> None:
    bodies = {re.sub(rb"_\d+", b"", headline.message(1, A, B, n).body) for n in range(BODIES_MIN)}
    assert len(bodies) == BODIES_MIN >= 5_000


def test_the_default_benchmark_message_is_an_emergency_case_of_about_three_kilobytes(
    headline: Bodies,
) -> None:
    bodies = [headline.message(0, A, B, n).body for n in range(1000)]
    assert 3200 < mean(map(len, bodies)) < 3400
    assert all("createCase" in content(body) for body in bodies[:50])


@pytest.mark.parametrize("xml", [False, True])
def test_a_bench_message_carries_its_send_time_in_any_time_zone_and_format(xml: bool) -> None:
    bodies = Bodies(1, STARTED, count=20, xml=xml)
    sent = [
        bodies.message(0, A, B, number, xml=xml, sent_at=STARTED + 40.5).body.decode()
        for number in range(20)
    ]
    dates = {
        date
        for body in sent
        for date in re.findall(r'(?:dateTimeSent|sentAt)(?:>|": ?")(2[^<"]+)', body)
    }
    assert len(dates) == 3 and {parse_date_time(date) for date in dates} == {STARTED + 40}


def test_a_bench_message_is_determined_by_seed_client_and_number() -> None:
    headline, again, other = (Bodies(seed, STARTED, count=100) for seed in (1, 1, 2))
    assert again.message(3, A, B, 17) == headline.message(3, A, B, 17)
    assert other.message(3, A, B, 17) != headline.message(3, A, B, 17)
    assert headline.message(3, A, B, 18) != headline.message(3, A, B, 17)
    assert headline.message(4, A, B, 17) != headline.message(3, A, B, 17)


@pytest.mark.parametrize("name", sorted(MIXES))
def test_a_bench_message_mix_contains_all_its_message_types(name: str) -> None:
    bodies = Bodies(5, STARTED, MIXES[name], count=1000)
    samples = load_samples()
    wanted = {samples[shape].model for shape in MIXES[name] or samples}
    assert {template.model for template in bodies.templates} == wanted


def test_the_full_bench_message_mix_reaches_every_kind_of_inbox() -> None:
    bodies = Bodies(5, STARTED, MIXES["all"], count=1000)
    kinds = Counter(bodies.message(0, A, B, n).kind for n in range(1000))
    assert set(kinds) == {"message", "ack", "info"}


def test_a_bench_message_envelope_has_its_sender_recipient_and_numbered_id(
    headline: Bodies,
) -> None:
    envelope = json.loads(headline.message(0, A, B, 42).body)
    assert next(iter(envelope)) == "distributionID"
    assert envelope["distributionID"] == f"{A}_42" and envelope["senderID"] == A
    assert envelope["descriptor"]["explicitAddress"]["explicitAddressValue"] == B
    assert content(headline.message(0, A, B, 42).body)["messageId"] == f"{A}_42"
    assert b"@" not in re.sub(rb"[a-z]@exemple", b"", headline.message(0, A, B, 42).body)


def test_a_bench_message_padded_to_a_given_size_stays_valid() -> None:
    pack = load_pack(PACK)
    large = Bodies(5, STARTED, count=60, size_bytes=20_000)
    for number in range(60):
        body = large.message(0, A, B, number).body
        assert 20_000 <= len(body) < 24_000, "some escape what is not ASCII"
        assert pack.validate_message(body).faults == ()
    assert mean(len(large.message(0, A, B, n).body) for n in range(60)) < 21_000
    small, same = (
        Bodies(5, STARTED, {"geo-pos": 1}, count=5, size_bytes=size) for size in (0, 20_000)
    )
    assert same.templates == small.templates, "no free text, nothing to grow"


def test_the_load_generator_writes_valid_messages_as_equivalent_xml_and_invalid_ones_as_json() -> (
    None
):
    pack = load_pack(PACK)
    bodies = Bodies(5, STARTED, MIXES["all"], invalid_share=0.2, count=60, xml=True)
    types = Counter()
    for number in range(60):
        as_json, as_xml = (bodies.message(0, A, B, number, xml=xml) for xml in (False, True))
        types[as_xml.content_type == XML_TYPE] += 1
        if as_xml.refusal:
            assert as_xml == as_json
        else:
            assert json.loads(pack.xml.read_message(as_xml.body).json) == json.loads(as_json.body)
            assert as_xml == replace(as_json, body=as_xml.body, content_type=XML_TYPE)
    assert min(types[True], types[False]) > 5


# ---- samples -------------------------------------------------------------------------------------


def test_filled_bench_templates_contain_no_leftover_placeholder() -> None:
    for name, sample in load_samples().items():
        for seed in range(50):
            text = json.dumps(fill(sample.message, Random(seed)))
            assert not re.search(r"\{[#\w|]+\}", text), name
            assert not re.search(r'[?*]":', text), name


def test_bench_templates_expand_optional_fields_lists_choices_and_numbers() -> None:
    seen: set[str] = set()
    for seed in range(200):
        made = fill(
            {"a?": 1, "b*": ["x", "y"], "c": "{p|q}-{digits4}", "d": "{#lat}", "e": True},
            Random(seed),
        )
        assert set(made) - {"a"} == {"b", "c", "d", "e"}
        assert 1 <= len(made["b"]) <= 3 and set(made["b"]) <= {"x", "y"}
        assert (
            re.fullmatch(r"[pq]-\d{4}", made["c"])
            and isinstance(made["d"], float)
            and made["e"] is True
        )
        seen.add(f"{'a' in made} {len(made['b'])} {made['c'][0]}")
    assert len(seen) == 12


def test_bench_value_generators_return_the_named_digit_count_a_non_empty_value_or_a_number() -> (
    None
):
    chance = Random(1)
    for count in (2, 4, 5, 8, 9, 14):
        assert re.fullmatch(rf"\d{{{count}}}", POOLS[f"digits{count}"](chance))
    for name, pool in POOLS.items():
        assert pool(chance), name
    for name, number in NUMBERS.items():
        assert isinstance(number(chance), int | float), name


@pytest.mark.parametrize("name", sorted(load_samples()))
def test_every_generated_benchmark_message_is_valid_against_schema_version_three(name: str) -> None:
    pack = load_pack(PACK)
    bodies = Bodies(7, STARTED, {name: 1}, count=60)
    for number in range(60):
        assert pack.validate_message(bodies.message(0, A, B, number).body).faults == ()


@pytest.mark.parametrize("way", [way for way, code in INVALID.items() if code in (102, 300)])
def test_bench_messages_spoiled_to_be_unreadable_or_schema_invalid_fail_validation(
    way: str,
) -> None:
    pack = load_pack(PACK)
    for shape in ("rc-eda-fire", "rc-ref", "rs-error"):
        bodies = Bodies(7, STARTED, {shape: 1}, count=20)
        for number in range(20):
            assert pack.validate_message(spoil(bodies.message(0, A, B, number), way).body).faults, (
                shape
            )


# ---- invalid ones --------------------------------------------------------------------------------


def test_the_load_generator_has_ten_kinds_of_invalid_message() -> None:
    assert len(INVALID) == 10


@pytest.mark.parametrize("way", INVALID)
@pytest.mark.parametrize("shape", ["rc-eda-road", "rc-ref", "rs-error"])
def test_an_invalid_bench_message_still_contains_its_distribution_id(way: str, shape: str) -> None:
    for message in (
        Bodies(9, STARTED, {shape: 1}, count=20).message(0, A, B, n) for n in range(20)
    ):
        spoiled = spoil(message, way)
        assert spoiled.refusal == INVALID[way] and spoiled.kind == message.kind
        if way != "no_inbox":  # that one is made by its recipient, before rendering
            assert spoiled != LoadMessage(**{**_fields(message), "refusal": spoiled.refusal})
        assert re.search(rb'"distributionID": ?"' + A.encode() + rb'_\d+"', spoiled.body)


def _fields(message: LoadMessage) -> dict[str, Any]:
    return {name: getattr(message, name) for name in message.__struct_fields__}


def test_each_kind_of_invalid_bench_message_has_its_intended_defect() -> None:
    message = Bodies(9, STARTED, HEADLINE, count=1).message(0, A, B, 7)
    good = json.loads(message.body)
    assert spoil(message, "content_type").content_type == "application/octet-stream"
    assert spoil(message, "not_persistent").delivery_mode == 1
    for way in ("truncated", "not_utf8"):
        with pytest.raises(ValueError):
            json.loads(spoil(message, way).body)
    assert set(good) - set(json.loads(spoil(message, "missing_field").body)) == {"dateTimeSent"}
    assert content(spoil(message, "unknown_field").body)["createCase"]["surplus"] == 1
    assert json.loads(spoil(message, "wrong_type").body)["descriptor"]["language"] == 33
    assert json.loads(spoil(message, "wrong_sender").body)["senderID"] != A
    assert json.loads(spoil(message, "expired").body)["dateTimeExpires"] < "2021"


def test_invalid_bench_messages_are_spread_evenly_over_clients_and_defects() -> None:
    bodies = Bodies(1, STARTED, HEADLINE, invalid_share=0.1, count=200)
    ways: Counter[int] = Counter()
    nobody = 0
    for client in range(20):
        of_client = [bodies.message(client, A, B, n) for n in range(500)]
        assert 20 < sum(bool(message.refusal) for message in of_client) < 90
        ways.update(message.refusal for message in of_client)
        nobody += sum(NOBODY.encode() in m.body and m.refusal == 501 for m in of_client)
    assert 0.08 < 1 - ways[0] / 10_000 < 0.12
    assert set(ways) == {0, *INVALID.values()}
    assert nobody == ways[501] > 50


def test_the_load_generator_makes_no_invalid_message_by_default(headline: Bodies) -> None:
    assert not any(headline.message(0, A, B, n).refusal for n in range(500))


# ---- mixes by name -------------------------------------------------------------------------------


def test_the_bench_mix_option_accepts_a_name_or_a_list_of_weights() -> None:
    assert parse_mix("rc-eda") == HEADLINE
    assert parse_mix("rc-ref=2.5, rs-error") == {"rc-ref": 2.5, "rs-error": 1.0}


@pytest.mark.parametrize("text", ["rc-ref=-1", "rc-ref=x", "rc-ref=0"])
def test_an_invalid_bench_mix_is_refused_with_the_allowed_values(text: str) -> None:
    with pytest.raises(ValueError, match="rc-eda, first, all"):
        parse_mix(text)


def test_an_unknown_bench_sample_is_refused_with_the_list_of_samples() -> None:
    with pytest.raises(ValueError, match="no sample called rc-nothing; there are .*rc-ref"):
        Bodies(1, STARTED, {"rc-nothing": 1}, count=1)
