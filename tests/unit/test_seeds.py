"""Tests which examples a property test gets, in runs of pytest with the suite's configuration."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
PROPERTY_TEST = """
from hypothesis import given, settings, strategies
from tests.support import seeds

@settings(max_examples=200, database=None)
@given(strategies.integers(), strategies.binary())
def test_drawn(number, data):
    print("\\ndrawn", number, data)

def test_chance():
    print("\\nchance", seeds.chance(1).random())
"""
OTHER_MODULE = f"NUMBERS = {list(range(7001, 7100))}\nDATA = b'a literal'"


def examples(folder: Path, *arguments: str, seed: str = "0") -> tuple[list[str], list[str]]:
    """Run the property test, and return the values from Hypothesis and those from `chance`."""
    (folder / "test_property.py").write_text(PROPERTY_TEST)
    (folder / "other.py").write_text(OTHER_MODULE)
    plugins = ("-p", "tests.conftest", "-p", "_hypothesis_pytestplugin")
    output = subprocess.check_output(
        [sys.executable, "-m", "pytest", "-s", *plugins, "test_property.py", *arguments],
        cwd=folder,
        env=os.environ
        | {"PYTHONPATH": str(ROOT), "PYTHONHASHSEED": seed, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        text=True,
        timeout=PATIENCE_SECONDS,
    )
    drawn = [line for line in output.splitlines() if line.startswith("drawn")]
    by_chance = [line for line in output.splitlines() if line.startswith("chance")]
    assert len(drawn) == 200 and by_chance
    return drawn, by_chance


def test_a_property_test_gets_the_same_examples_alone_and_beside_other_modules(
    tmp_path: Path,
) -> None:
    assert examples(tmp_path) == examples(tmp_path, "-p", "other")


def test_a_nightly_run_gets_new_examples_and_its_seed_repeats_them(tmp_path: Path) -> None:
    first, again, other = (examples(tmp_path, "--nightly", seed=seed) for seed in ("1", "1", "2"))
    assert first == again
    assert first[0] != other[0] and first[1] != other[1]
