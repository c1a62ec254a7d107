"""Tests the message templates: each model has one, the hub accepts it, a group is one case."""

import re
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import orjson
import pytest

from router.core.directory.clients import Client, Format
from router.core.protocol.message_ids import CASE_ID, first_id
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward
from tests.unit.router.core.making import SAMU, SDIS, delivery, rules
from tests.unit.validators.support import PACK_FOLDER, PACKS, pack
from validators.case import fold_case
from validators.documents import judge
from web.sandbox import stories

XML_SDIS, XML_SAMU = (
    Client("fr.fire.xml", format=Format.XML),
    Client("fr.health.xml", format=Format.XML),
)
GROUPS = stories.groups()
CARDS = {card["name"]: card for group in GROUPS for card in group["stories"]}
DRAWN_ON = ("fait", "lieu", "motif", "risque")
MADE_ELSEWHERE = {"RC-REF", "RS-ERROR", "RC-DE"}
"""The models that need no template: acknowledgements, error reports and the header."""


def message(
    name: str,
    pack_name: str = "v3",
    sender: Client = SAMU,
    recipient: Client = SDIS,
    case: str = "",
) -> bytes:
    made = stories.message(name, pack(pack_name), sender.id, recipient.id, case)
    assert made is not None
    return made


def forwarded(name: str, sender: Client, recipient: Client) -> bool:
    """Return whether the hub would forward this template to a recipient that reads XML."""
    sent = delivery(message(name, sender=sender, recipient=recipient), sender.publish_keys[0])
    return isinstance(decide(sent, rules(clients=(sender, recipient)), time.time()), Forward)


def test_each_message_type_has_a_message_template() -> None:
    models = {case.model for case in pack("v3").manifest.use_cases}
    assert {card["model"] for card in CARDS.values()} == models - MADE_ELSEWHERE


@pytest.mark.parametrize("name", CARDS)
def test_each_message_template_is_valid_in_exactly_the_schema_versions_it_lists(name: str) -> None:
    judged = {pack_name: judge(pack(pack_name), message(name, pack_name)) for pack_name in PACKS}
    assert [pack_name for pack_name, document in judged.items() if not document.faults] == CARDS[
        name
    ]["packs"]
    assert judged["v3"].models == (CARDS[name]["model"],)
    assert [document.warnings for document in judged.values() if document.warnings] == []


@pytest.mark.parametrize("name", CARDS)
def test_the_hub_forwards_each_template_to_health_clients_and_unless_health_only_to_fire_clients(
    name: str,
) -> None:
    assert forwarded(name, SAMU, XML_SAMU)
    assert forwarded(name, SAMU, XML_SDIS) is not CARDS[name]["health_only"]


@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group["name"])
def test_message_templates_of_one_group_continue_the_same_case_for_any_sender(
    group: dict[str, Any],
) -> None:
    first, *others = (card["name"] for card in group["stories"])
    begun = first_id(message(first), CASE_ID)
    assert begun != first_id(message(first), CASE_ID) or not begun
    for name in others:
        assert first_id(message(name, sender=SDIS, case=begun), CASE_ID) in (begun, ""), name


@pytest.mark.parametrize("name", CARDS)
def test_each_use_of_a_message_template_gets_fresh_ids_and_dates(name: str) -> None:
    one, other = message(name).decode(), message(name).decode()
    assert re.search(r"fr\.exemple|\bEX0\b|0000-4000", one) is None
    assert orjson.loads(one)["distributionID"] != orjson.loads(other)["distributionID"]
    for moment in re.findall(r"\d{4}-\d\d-\d\dT[^\"]+", one):
        assert abs(datetime.fromisoformat(moment) - datetime.now().astimezone()) <= timedelta(
            days=1, minutes=1
        )


@pytest.mark.parametrize("pause_seconds", [0, 3, 600])
@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group["name"])
def test_a_group_of_templates_sent_twice_in_one_case_does_not_contradict_itself(
    group: dict[str, Any], pause_seconds: int
) -> None:
    sent_at = datetime(2026, 3, 1, tzinfo=UTC)
    contents = []
    for card in group["stories"] * 2:
        sent_at += timedelta(seconds=pause_seconds)
        contents.append(stories.content(card["name"], SAMU.id, f"{SAMU.id}.1", sent_at=sent_at))
    assert fold_case(contents, sent_at.timestamp(), [pack()]).contradictions == []


def labelled(value: Any) -> Iterator[tuple[str, str]]:
    """Yield each code in a value, with the label beside it."""
    if isinstance(value, dict):
        if {"code", "label"} <= value.keys():
            yield value["code"], value["label"]
        value = list(value.values())
    if isinstance(value, list):
        for inner in value:
            yield from labelled(inner)


def test_code_labels_in_message_templates_match_the_code_lists() -> None:
    lists = [
        orjson.loads((PACK_FOLDER / f"nomenclatures/HubSante.{name}.json").read_bytes())
        for name in DRAWN_ON
    ]
    labels = {each["code"]: each["label"] for found in lists for each in found["codes"]}
    given = {pair for name in CARDS for pair in labelled(orjson.loads(message(name)))}
    diagnoses = {code for code, _ in given} - labels.keys()
    assert diagnoses == {"R07.4", "I21.1"}  # ICD-10, which the packs do not list
    assert {pair for pair in given if pair[0] not in diagnoses} <= labels.items()
