"""Tests the baseline forwarder's acknowledgements and the FastStream forwarder's validation."""

import pytest
from fastjsonschema import JsonSchemaValueException

from bench.messages.bodies import INVALID, MIXES, Bodies
from bench.private_hub.forwarders import MODULES, PACK
from bench.reports.benchmark_result import FORWARDERS, RIVALS
from bench.rivals.faststream_checking import Checks
from bench.rivals.null import Settled


def test_the_baseline_forwarder_acks_only_contiguous_settled_delivery_tags() -> None:
    settled = Settled()
    seen = []
    for tag in (2, 3, 1, 6, 4, 5):
        settled.settle(tag)
        seen.append(settled.through)
    assert seen == [0, 0, 3, 3, 4, 6]


def test_the_faststream_forwarder_accepts_valid_messages_and_refuses_one_with_a_missing_field() -> (
    None
):
    checks = Checks(PACK)
    for number in range(20):
        checks.check(
            Bodies(1, 1.791e9, MIXES["first"], count=20)
            .message(0, "fr.health.a", "fr.health.b", number)
            .body
        )
    spoiled = Bodies(1, 1.791e9, MIXES["first"], invalid_share=1.0, count=20)
    refused = 0
    for number in range(60):
        message = spoiled.message(0, "fr.health.a", "fr.health.b", number)
        if message.refusal == INVALID["missing_field"] and b"dateTimeSent" not in message.body:
            with pytest.raises(JsonSchemaValueException):
                checks.check(message.body)
            refused += 1
    assert refused > 2


def test_every_comparison_forwarder_has_a_module() -> None:
    assert set(MODULES) == set(RIVALS) <= set(FORWARDERS)
