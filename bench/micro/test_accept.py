"""Benchmarks the fast path of validation against general validators, on the same bytes."""

from collections.abc import Callable
from itertools import cycle
from typing import Any

import msgspec
import orjson
import pytest
from fastjsonschema import JsonSchemaValueException
from jsonschema_rs import ValidationError
from pytest_benchmark.fixture import BenchmarkFixture

from bench.messages.bodies import PACK, Bodies
from bench.micro.rivals import Check, rivals
from validators import ContentFaults, load_pack

SAMPLES = {
    "RC-EDA": ("rc-eda-road", "rc-eda-fire", "rc-eda-faint"),
    "RS-EDA": ("rs-eda",),
    "EMSI": ("emsi",),
    "RC-RI": ("rc-ri",),
}
BODIES = 200
"""The number of different bodies of each model, so that no branch predictor learns one body."""
CHECKERS = ("hubex", "orjson + fastjsonschema", "orjson + jsonschema-rs")
"""The validators to compare. That of hubex also finds codes that are not in their code list."""

REFUSALS = (ContentFaults, JsonSchemaValueException, ValidationError)


class _Envelope(msgspec.Struct):
    content: msgspec.Raw


def contents(model: str) -> list[bytes]:
    """Return the raw contents of different valid messages."""
    bodies = Bodies(seed=1, started=1.791e9, mix=dict.fromkeys(SAMPLES[model], 1.0), count=BODIES)
    whole = [
        bodies.message(0, "fr.health.samu050", "fr.fire.nexsis.sdis-50", n).body
        for n in range(BODIES)
    ]
    return [bytes(msgspec.json.decode(body, type=_Envelope).content) for body in whole]


def checkers(model: str) -> dict[str, Callable[[bytes], Any]]:
    pack = load_pack(PACK)
    (case,) = [case for case in pack.manifest.use_cases if case.model == model]
    others: dict[str, Check] = rivals(PACK, pack.manifest, case)

    def validate(content: bytes) -> None:
        if faults := pack.validate_content(content).faults:
            raise ContentFaults(faults)

    return {"hubex": validate, **others}


def spoiled(content: bytes) -> bytes:
    """Return the content with its message emptied, which any working validator must refuse."""
    (element,) = orjson.loads(content)
    message = element["jsonContent"]["embeddedJsonContent"]["message"]
    message[list(message)[-1]] = {}
    return orjson.dumps([element])


@pytest.mark.parametrize("checker", CHECKERS)
@pytest.mark.parametrize("model", SAMPLES)
def test_benchmark_times_each_validator_on_the_same_valid_messages(
    benchmark: BenchmarkFixture, model: str, checker: str
) -> None:
    check = checkers(model)[checker]
    messages = contents(model)
    for message in messages:  # check that all are valid, and warm up the validator
        check(message)
    with pytest.raises(REFUSALS):
        check(spoiled(messages[0]))
    benchmark.group = f"{model}, {sum(map(len, messages)) // len(messages)} bytes"
    benchmark.name = checker
    following = cycle(messages).__next__
    benchmark(lambda: check(following()))
