"""Where a client of another vhost is looked for first."""

from pathlib import Path

import pytest

from router.core.clients import Client
from router.core.decisions import Rules
from router.core.directory import Directory
from router.process.all_rules import ATTEMPTS, AllRules
from router.settings.config import load_config
from tests.unit.router.core.making import rules
from tests.unit.validators.support import pack

VHOSTS = {"old": ("v1", "15-15"), "fire": ("v3", "15-18"), "newer": ("v2", "15-15"), "new": ("v3", "15-15")}


@pytest.fixture
def all_rules(tmp_path: Path) -> AllRules:
    lines = (f'[[vhosts]]\nname = "{name}"\npack = "{of}"\nperimeter = "{by}"\n' for name, (of, by) in VHOSTS.items())
    (tmp_path / "hubex.toml").write_text("".join(lines))
    return AllRules(load_config(tmp_path / "hubex.toml", {}))


def own(vhost: str) -> Rules:
    everywhere = Client("fr.health.everywhere")
    return rules(pack(VHOSTS[vhost][0]), vhost=vhost, directory=Directory((everywhere,), vhost))


def test_ones_own_perimeter_comes_first_and_there_the_newest_models(all_rules: AllRules) -> None:
    for vhost in VHOSTS:
        assert all_rules.ready() == {}, "a client of a vhost that is not read yet would seem to be on none"
        all_rules.put(vhost, own(vhost))
    ways = {vhost: [other.name for other in found.other_vhosts] for vhost, found in all_rules.ready().items()}
    assert ways == {
        "old": ["new", "newer", "fire"],
        "newer": ["new", "old", "fire"],
        "new": ["newer", "old", "fire"],
        "fire": ["new", "newer", "old"],
    }


def test_a_directory_that_cannot_be_read_does_not_stop_the_others(all_rules: AllRules) -> None:
    for vhost in ("old", "newer", "new"):
        all_rules.put(vhost, own(vhost))
    for _ in range(ATTEMPTS):
        assert all_rules.ready() == {}
        all_rules.failed("fire")
    assert all_rules.ready().keys() == {"old", "newer", "new"}
