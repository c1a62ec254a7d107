"""Which command runs a test (docs/how-to/contributors/run-the-tests.md).

Each test outside tests/deployed belongs to exactly one tier. So the three commands together run
every test, and they run none twice.
"""

from enum import StrEnum
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling

ROOT = Path(__file__).parents[2]
UNIT = ROOT / "tests" / "unit"
STORED = ROOT / "tests" / "stored"
DEPLOYED = ROOT / "tests" / "deployed"
SLOWEST_FIRST = ("deployed", "cluster", "browser", "broker", "unit", "stored")


class Tier(StrEnum):
    """The tests of one command. The value is also the name of the marker that asks for the tier."""

    QUICK = "quick"
    CI = "ci"
    LONG = "long"


def tier_of(item: pytest.Item) -> Tier:
    """Return the slowest tier whose marker the test has, or else the tier of its folder.

    A test outside tests/unit and tests/stored is long unless it says otherwise, so that CI does not
    grow unnoticed. A test that needs a tool is never quick: quick tests install nothing as root.
    """
    markers = {marker.name for marker in item.iter_markers()}
    if Tier.LONG in markers:
        return Tier.LONG
    if Tier.CI in markers:
        return Tier.CI
    if Tier.QUICK in markers or not {UNIT, STORED}.isdisjoint(item.path.parents):
        return Tier.CI if "needs" in markers else Tier.QUICK
    return Tier.LONG


def chosen_tier(config: pytest.Config) -> Tier | None:
    """Return the tier that the command line asks for.

    The result is None if the run takes every test in its paths, or the deployed tests.
    """
    option = config.option
    if option.tier:
        return Tier(option.tier)
    if option.file_or_dir or option.deployed:
        return None
    return Tier.QUICK


def starting_order(item: pytest.Item) -> int:
    """Return a key that puts the slowest folders first, so that all processes end together."""
    folders = [parent.name for parent in item.path.parents if parent.parent == UNIT.parent]
    return SLOWEST_FIRST.index(folders[0]) if folders else 0


class OneClusterAtATime(LoadFileScheduling):
    """Gives all of tests/cluster to one worker, and distributes the other tests by file.

    Three clusters under load starve two cores so much that a node cannot boot in time.
    """

    def _split_scope(self, nodeid: str) -> str:
        file = nodeid.partition("::")[0]
        return "tests/cluster" if file.startswith("tests/cluster/") else file
