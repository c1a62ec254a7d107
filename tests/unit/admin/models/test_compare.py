"""Tests that the diff of two packs explains each message that one accepts and the other refuses."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any

import pytest

from admin.models.compare import ALL_XML, FieldChange, compare
from admin.models.fields import Models
from admin.models.pattern_inclusion import takes_more
from tests.unit.admin.models.changed_packs import PackCopy, change_manifest, change_schema
from tests.unit.validators.generate import value_of
from tests.unit.validators.support import PACKS, dumped, envelope_of, pack
from tests.unit.validators.xml.support import all_faults
from validators import ContentFaults, Fault, Pack, PackError, Unwritable

CHANGES_PER_SEED = 40
MESSAGES = 8
TO_MESSAGE = "content.jsonContent.embeddedJsonContent.message"


def faults_of(judging: Pack, message: bytes) -> tuple[Fault, ...]:
    if message.startswith(b"{"):
        return judging.validate_message(message).faults
    try:
        return all_faults(judging.xml.read_message(message), judging)
    except ContentFaults as refused:
        return refused.faults


def valid_messages(taking: Pack, rnd: Random) -> Iterator[bytes]:
    """Yield random messages that a pack accepts, in JSON and in XML, also under an alias."""
    envelope, header, models = taking.classes()
    manifest = taking.manifest
    (case,) = manifest.use_cases
    for _ in range(MESSAGES):
        with suppress(ValueError, Unwritable):  # no value fits, or XML cannot hold this one
            message = value_of(header, rnd) if case.header else {}
            whole = envelope_of(message | {case.root: value_of(models[case.root], rnd)})
            if rnd.random() < 0.5:
                whole = value_of(envelope, rnd) | {"content": whole["content"]}
            if faults_of(taking, text := dumped(whole)):
                continue
            yield text
            xml = taking.xml.write_message(text)
            own = f'"{case.namespace}"'.encode()
            aliased = (
                xml.replace(own, f'"{each}"'.encode()) for each in manifest.namespace_aliases
            )
            yield from (each for each in (xml, *aliased) if not faults_of(taking, each))


def explains(change: FieldChange, fault: Fault, refusing: Pack) -> bool:
    """Return whether a change is at the place of a fault, or above it."""
    manifest = refusing.manifest
    path = re.sub(r"\[\d+\]", "", fault.path).removeprefix("$").removeprefix(".")
    if change.what in ("root", "header_added", "header_removed", "model_added", "model_removed"):
        return True
    if fault.rule == "namespace":
        return change.what in ("namespace", "aliases_added", "aliases_removed")
    start = {
        manifest.envelope.model: "",
        manifest.header.model: TO_MESSAGE,
    }.get(change.model, f"{TO_MESSAGE}.{manifest.use_cases[0].root}")
    place = ".".join(filter(None, (start, change.field)))
    if change.what in ("order", "fields_opened", "fields_closed"):
        return path.rpartition(".")[0] == place or path == place
    return bool(change.field) and f"{path}.".startswith(f"{place}.")


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in range(1, 8))]
)
def test_each_fault_that_a_random_change_of_a_pack_causes_is_explained_by_the_diff(
    seed: int, tmp_path: Path
) -> None:
    rnd = Random(seed)
    refusals = 0
    for _ in range(CHANGES_PER_SEED):
        name = rnd.choice(PACKS)
        roots = [root for root in pack(name).classes()[2] if root != "distributionElement"]
        copy = PackCopy(name, rnd.choice(roots))
        old = Models(copy.write(tmp_path / "old"))
        for _ in range(rnd.randint(1, 3)):
            (change_manifest if rnd.random() < 0.15 else change_schema)(copy, rnd)
        new = Models(copy.write(tmp_path / "new"))
        try:
            changes = compare(old, new)
        except PackError:
            continue
        for taking, refusing, side in (old, new, "senders"), (new, old, "recipients"):
            breaking = [each for each in changes if getattr(each, f"breaks_{side}")]
            for message in valid_messages(taking.pack, rnd):
                for fault in faults_of(refusing.pack, message):
                    refusals += 1
                    is_explained = any(explains(each, fault, refusing.pack) for each in breaking)
                    assert is_explained, (name, copy.case, side, fault, changes)
    assert refusals > CHANGES_PER_SEED


def rows(
    folder: Path, change: Callable[[PackCopy], object], root: str = "resourcesInfoCisu"
) -> set[tuple[str, str, str, bool, bool]]:
    copy = PackCopy("v3", root)
    old = Models(copy.write(folder / "old"))
    change(copy)
    changes = compare(old, Models(copy.write(folder / "new")))
    assert all(each.sentence("fr") != each.sentence("en") for each in changes)
    return {
        (each.model, each.field, each.what, each.breaks_senders, each.breaks_recipients)
        for each in changes
    }


def one_vehicle_with_a_short_id(copy: PackCopy) -> None:
    fields = copy.model["properties"]
    fields["resource"] = fields["resource"]["items"]
    copy.model["definitions"]["resource"]["properties"]["resourceId"]["maxLength"] = 9


def pattern_beside_codes(copy: PackCopy) -> None:
    copy.model["definitions"]["resource"]["properties"]["vehicleType"]["pattern"] = "^SMUR"


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda it: it.case.update(namespace="urn:a"), [("RC-RI", "", "namespace", True, True)]),
        (lambda it: it.case.update(root="other"), [("RC-RI", "", "root", True, True)]),
        (lambda it: it.case.update(header=False), [("RC-RI", "", "header_removed", True, True)]),
        (
            lambda it: it.case.update(model="RC-VE"),
            [("RC-VE", "", "renamed", False, False), ("RC-VE", "", "kept_in_health", True, False)],
        ),
        (
            lambda it: it.manifest.update(namespace_aliases=[]),
            [(ALL_XML, "", "aliases_removed", True, False)],
        ),
        (lambda it: it.manifest["header"].update(root="other"), []),
        (
            lambda it: it.header["properties"].update(via={"type": "string"}),
            [("RC-DE", "via", "added", True, True)],
        ),
        (
            lambda it: it.model["properties"].update(via={"type": "string"}),
            [("RC-RI", "via", "added", False, True)],
        ),
        (
            lambda it: it.model.update(properties=dict(reversed(it.model["properties"].items()))),
            [("RC-RI", "", "order", True, True)],
        ),
        (
            lambda it: it.envelope.update(
                properties=dict(reversed(it.envelope["properties"].items()))
            ),
            [],
        ),
        (
            one_vehicle_with_a_short_id,
            [
                ("RC-RI", "resource", "type", True, True),
                ("RC-RI", "resource.resourceId", "limits", True, False),
            ],
        ),
        (pattern_beside_codes, [("RC-RI", "resource.vehicleType", "codes_removed", True, False)]),
    ],
)
def test_a_change_gives_exactly_its_rows(
    change: Callable[[PackCopy], object], expected: list[Any], tmp_path: Path
) -> None:
    assert rows(tmp_path, change) == set(expected)


def test_a_date_that_becomes_a_text_with_its_pattern_breaks_senders_of_xml(tmp_path: Path) -> None:
    """The XML reader turns `Z` into `+00:00` only in a date."""
    found = rows(tmp_path, lambda it: it.header["properties"]["sentAt"].pop("format"))
    assert found == {("RC-DE", "sentAt", "type", True, True)}


@pytest.mark.parametrize(
    ("pattern", "other", "is_date", "expected"),
    [
        ("^a|b$", "^(a|b)$", False, True),
        ("^a$|^b$", "^(a|b)$", False, False),
        (r"^a\$", r"^a\$$", False, True),
        (r"^[^\n]$", "^.$", False, True),
        ("", r"^\d{4}-\d{2}-([0-2]\d|30)", True, True),
        ("", r"^\d{4}-", True, False),
        ("(a|^b)", "a", False, True),
    ],
)
def test_patterns_are_compared_as_validation_reads_them(
    pattern: str, other: str, is_date: bool, expected: bool
) -> None:
    assert takes_more(pattern, other, is_date) is expected
