"""The samples of a kit, judged by the router's own decision."""

import re
from datetime import UTC, datetime
from itertools import product
from pathlib import Path

import pytest

from admin.route import decision_about
from ihm.specs.asyncapi import sendable
from ihm.specs.fields import Models
from ihm.specs.kit import kit
from router.core.clients import Client, Format
from router.core.decisions import Forward, Relay, Rules
from router.core.version import Content, next_version
from router.core.vhosts import HEALTH, IN_ALL_PERIMETERS, SHIPPED_PERIMETERS, Vhost
from router.process.rules import rules_of
from router.settings.config import Config, load_config
from tests.unit.validators.support import PACK_FOLDER, PACKS, pack

ROBOT = Client("fr.health.robot", vhosts=("there",), test=True, declines=("EMSI",))
SAMU = Client("fr.health.samu", vhosts=("here",), test=True)


@pytest.fixture
def config(tmp_path: Path) -> Config:
    (tmp_path / "hubex.toml").write_text(f'[ihm]\nvhosts = ["there"]\nrobots = ["{ROBOT.id}"]\n')
    return load_config(tmp_path / "hubex.toml", {})


def rules_in(config: Config, here: Vhost, *clients: Client) -> Rules:
    content = Content(clients, vhosts=(here, Vhost("there", "v3", HEALTH)))
    version = next_version(None, content, by="a test", at=datetime.now(UTC))
    return rules_of(config, version, {"here": pack(here.pack), "there": pack()})["here"]


@pytest.mark.slow
@pytest.mark.parametrize("name", PACKS)
def test_the_client_kit_has_a_routable_sample_for_each_use_case_of_its_vhost(config: Config, name: str) -> None:
    models = Models(PACK_FOLDER.with_name(name))
    for perimeter, force, form in product(SHIPPED_PERIMETERS, ("health", "fire"), Format):
        client = Client(f"fr.{force}.kit", vhosts=("here",), format=form, test=True)
        rules = rules_in(config, Vhost("here", name, perimeter.name), client, ROBOT, SAMU)
        files = kit(config, rules, client, models, b"")
        samples = {Path(file).stem: body for file, body in files.items() if file.startswith("exemples/")}
        assert set(samples) == set(filter(perimeter.carries, (case.model for case in sendable(models, client))))
        for body in samples.values():
            assert isinstance(decision_about(rules, client, body, datetime.now(UTC)), Forward | Relay)
        first = re.findall('SAMPLE = "(.*)"', files["client.py"].decode())[0]
        assert Path(first).stem in (samples.keys() - IN_ALL_PERIMETERS or {"mon-message"})


def test_the_kit_of_a_client_without_possible_recipients_has_no_samples(config: Config) -> None:
    real = Client("fr.fire.kit", vhosts=("here",))
    files = kit(config, rules_in(config, Vhost("here", "v3", HEALTH), real, SAMU), real, Models(PACK_FOLDER), b"")
    assert "client.py" in files and not any(file.startswith("exemples/") for file in files)
