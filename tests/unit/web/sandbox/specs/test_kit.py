"""The files of a kit. Its samples are judged by the router's own decision."""

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import product
from pathlib import Path, PurePosixPath
from typing import Any

import pytest

from admin.models.fields import Models
from admin.route import decision_about
from clientlib.messages import use_case_of
from router.core.directory.clients import Client, Format
from router.core.directory.version import Content, next_version
from router.core.directory.vhosts import HEALTH, IN_ALL_PERIMETERS, SHIPPED_PERIMETERS, Vhost
from router.core.routing.decisions import Forward, Relay, Rules
from router.directory.rules import rules_of
from router.settings.config import Config, load_config
from tests.unit.validators.support import PACK_FOLDER, PACKS, pack
from validators.documents import judge
from web.sandbox.specs.asyncapi import sendable
from web.sandbox.specs.kit import kit
from web.sandbox.specs.samples import is_sample

ROBOT = Client("fr.health.robot", vhosts=("there",), test=True, declines=("EMSI",))
SAMU = Client("fr.health.samu", vhosts=("here",), test=True)


@pytest.fixture
def config(tmp_path: Path) -> Config:
    (tmp_path / "hubex.toml").write_text(f'[ihm]\nvhosts = ["there"]\nrobots = ["{ROBOT.id}"]\n')
    return load_config(tmp_path / "hubex.toml", {})


def rules_in(config: Config, here: Vhost, *clients: Client) -> dict[str, Rules]:
    content = Content(clients, vhosts=(here, Vhost("there", "v3", HEALTH)))
    version = next_version(None, content, by="a test", at=datetime.now(UTC))
    return rules_of(config, version, {"here": pack(here.pack), "there": pack()})


@pytest.mark.ci
@pytest.mark.parametrize("name", PACKS)
def test_the_starter_kit_has_a_routable_sample_for_each_message_type_of_its_vhost(
    config: Config, name: str
) -> None:
    models = Models(PACK_FOLDER.with_name(name))
    for perimeter, force, form in product(SHIPPED_PERIMETERS, ("health", "fire"), Format):
        client = Client(f"fr.{force}.kit", vhosts=("here",), format=form, test=True)
        rules = rules_in(config, Vhost("here", name, perimeter.name), client, ROBOT, SAMU)
        files = kit(config, rules, "here", client, b"")
        samples = {
            Path(file).stem: body for file, body in files.items() if file.startswith("exemples/")
        }
        assert set(samples) == set(
            filter(perimeter.carries, (case.model for case in sendable(models, client)))
        )
        for body in samples.values():
            assert isinstance(
                decision_about(rules["here"], client, body, datetime.now(UTC)), Forward | Relay
            )
        first = re.findall('SAMPLE = "(.*)"', files["client.py"].decode())[0]
        assert Path(first).stem in (samples.keys() - IN_ALL_PERIMETERS or {"mon-message"})
        if first in files:
            greeting = use_case_of(json.loads(judge(pack(name), files[first]).json or b""))
            assert is_sample(greeting, client.id, models), first


def test_the_starter_kit_of_a_client_without_possible_recipients_has_no_sample_messages(
    config: Config,
) -> None:
    real = Client("fr.fire.kit", vhosts=("here",))
    files = kit(
        config, rules_in(config, Vhost("here", "v3", HEALTH), real, SAMU), "here", real, b""
    )
    assert "client.py" in files and not any(file.startswith("exemples/") for file in files)


def texts_in(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from texts_in(inner)
    elif isinstance(value, str):
        yield value


@pytest.mark.parametrize("name", PACKS)
def test_no_sample_message_of_the_starter_kit_has_the_label_of_a_field_as_a_value(
    config: Config, name: str
) -> None:
    models = Models(PACK_FOLDER.with_name(name))
    files = kit(
        config, rules_in(config, Vhost("here", name, HEALTH), SAMU, ROBOT), "here", SAMU, b""
    )
    for case in models.manifest.use_cases:
        labels = {field.french for field in models.by_name[case.model].values()}
        assert not labels & set(texts_in(json.loads(files[f"exemples/{case.model}.json"]))), (
            case.model
        )


def test_the_starter_kit_names_a_second_vhost_only_if_the_client_receives_messages_there(
    config: Config,
) -> None:
    for receives in ("here",), ("here", "there"):
        client = Client("fr.health.kit", vhosts=("here", "there"), receives=receives, test=True)
        files = kit(
            config, rules_in(config, Vhost("here", "v2", HEALTH), client), "here", client, b""
        )
        assert (b"`there`" in files["LISEZMOI.md"]) == ("there" in receives)
        assert f'VHOSTS = "{", ".join(receives)}"' in files["client.py"].decode()


def test_each_link_in_the_starter_kit_leads_to_one_of_its_french_pages(config: Config) -> None:
    files = kit(config, rules_in(config, Vhost("here", "v3", HEALTH), SAMU), "here", SAMU, b"")
    linked = {
        str(PurePosixPath(name).parent / target)
        for name, content in files.items()
        if name.endswith(".md")
        for target in re.findall(r"]\(([^)#]+)", content.decode())
    }
    assert linked == {name for name in files if name.startswith("documentation/")}
    assert "Publiez avec delivery_mode 2." in files["documentation/codes-d-erreur.md"].decode()
