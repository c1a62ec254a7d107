"""The fuzzer that looks at what its inputs reach."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.needs import FUZZER, need
from tests.support.scale import Scale

pytestmark = pytest.mark.long

MAX_BYTES = 20_000
"""Longer than the longest input that it begins with: what is large is `test_cost`'s."""
BEGUN = 5_000
"""It tries 3 000 to 4 000 a second; fewer than this in all, and it was not the hub that was
tried."""


def test_coverage_guided_fuzzing_finds_no_crash(scale: Scale, tmp_path: Path) -> None:
    seconds = scale(60, 300)
    need(FUZZER)
    done = subprocess.run(
        [
            *(sys.executable, "-m", "tests.unit.fuzz.guided", str(tmp_path / "corpus")),
            *(
                f"-max_total_time={seconds}",
                f"-max_len={MAX_BYTES}",
                f"-artifact_prefix={tmp_path}/",
            ),
            "-print_final_stats=1",
        ],
        cwd=Path(__file__).parents[3],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=seconds + 600,
    )
    assert done.returncode == 0, (done.stdout + done.stderr)[-8000:]
    figures = dict(re.findall(r"^stat::(\w+): +(\d+)$", done.stderr, re.MULTILINE))
    reached = re.findall(r"DONE +cov: (\d+)", done.stderr)
    print(f"{figures['number_of_executed_units']} inputs, {reached[-1]} places reached")
    assert int(figures["number_of_executed_units"]) > BEGUN
