"""Tests the instruction-count benchmark against the current data path, without valgrind."""

from contextlib import closing
from pathlib import Path

import pytest

from bench.micro.data_path import BATCH_MESSAGES, SCENARIOS, DataPath, WrongOutcome, make_batches
from bench.micro.instructions import (
    SCENARIO_NAMES,
    CountError,
    compare_with_last_release,
    count_instructions,
    prepare,
)


@pytest.mark.parametrize("name", SCENARIO_NAMES)
def test_each_instruction_count_scenario_ends_with_its_expected_outcome(name: str) -> None:
    path, batches = prepare(name, 1)
    with closing(path):
        path.process(batches)
        path.check_outcomes(BATCH_MESSAGES)


def test_a_benchmark_scenario_fails_if_its_messages_are_refused_instead_of_forwarded() -> None:
    with closing(DataPath(SCENARIOS["json"])) as path:
        path.process(make_batches(SCENARIOS["refused"], 1))
        with pytest.raises(WrongOutcome, match="refused"):
            path.check_outcomes(BATCH_MESSAGES)


def test_each_scenario_has_an_instruction_count_from_the_last_release() -> None:
    _, *rows = compare_with_last_release(list(SCENARIO_NAMES), [1000.0] * len(SCENARIO_NAMES))
    assert [(row[0], row[-2]) for row in rows] == [(name, "1") for name in SCENARIO_NAMES]


def test_counting_instructions_without_valgrind_says_what_to_install(
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(CountError, match="apt install valgrind"):
        count_instructions(["json"])
