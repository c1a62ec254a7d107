"""Tests the diff between packs, checking each breaking change against real validation."""

from functools import cache

import pytest

from admin.models.compare import FieldChange, compare
from admin.models.fields import Models
from tests.unit.validators.support import (
    PACK_FOLDER,
    dumped,
    needs_reference,
    own_message,
    pack,
)
from tests.unit.web.sandbox.specs.facts import facts
from tests.unit.web.sandbox.specs.proof import bodies, faults

pytestmark = pytest.mark.ci

RULES = {
    "removed": {"unknown", "required"},
    "added": {"unknown", "required"},
    "required": {"required"},
    "optional": {"required"},
    "cardinality": {"max_items", "min_items"},
    "filled": {"min_items"},
    "emptied": {"min_items"},
    "type": {"type"},
    "pattern": {"pattern"},
    "codes_removed": {"enum", "pattern"},
    "codes_added": {"enum", "pattern"},
    "list_opened": {"enum"},
    "list_closed": {"enum"},
    "fields_opened": {"unknown"},
    "fields_closed": {"unknown"},
}
"""The validation rules by which a pack refuses a message that proves each kind of change."""
PAIRS = [("v1", "v2"), ("v2", "v3"), ("v1", "v3")]


@cache
def models(name: str) -> Models:
    return Models(PACK_FOLDER.parent / name)


@cache
def changes(old: str, new: str) -> list[FieldChange]:
    return compare(models(old), models(new))


def root_of(name: str, model: str) -> str | None:
    return next(
        (root for root, entry in models(name).entries.items() if entry.model == model), None
    )


def refusals(taking: str, refusing: str, root: str, field: str) -> set[str]:
    """Return the rules by which pack `refusing` rejects bodies that are valid in pack `taking`."""
    places = (field, f"{field}.unheardOf".removeprefix("."))
    rules = set()
    for body in bodies(pack(taking), root, field):
        if not faults(pack(taking), root, body):
            refused = faults(pack(refusing), root, body)
            rules |= {rule for place, rule in refused if place in places}
    return rules


@pytest.mark.parametrize(("old", "new"), PAIRS[:2])
def test_each_breaking_change_in_a_schema_diff_is_proven_by_a_refused_message(
    old: str, new: str
) -> None:
    of_field: dict[tuple[str, str], list[FieldChange]] = {}
    for change in changes(old, new):
        if change.what in RULES:
            of_field.setdefault((str(root_of(new, change.model)), change.field), []).append(change)
    for (root, field), all_of_it in of_field.items():
        rules = set().union(*(RULES[change.what] for change in all_of_it))
        for taking, refusing, side in (old, new, "breaks_senders"), (new, old, "breaks_recipients"):
            shown = bool(refusals(taking, refusing, root, field) & rules)
            assert shown is any(getattr(change, side) for change in all_of_it), (
                all_of_it,
                taking,
                refusing,
            )
    assert len(of_field) > 80


@pytest.mark.parametrize(("old", "new"), PAIRS)
def test_a_message_type_listed_as_added_or_removed_exists_in_only_one_of_the_two_model_packs(
    old: str, new: str
) -> None:
    for change in changes(old, new):
        if change.what in ("model_added", "model_removed"):
            taking, refusing = (old, new) if change.breaks_senders else (new, old)
            root = root_of(taking, change.model)
            assert root in pack(taking).classes()[2] and root not in pack(refusing).classes()[2]


def test_a_changed_xml_namespace_is_a_breaking_schema_change() -> None:
    change = next(change for change in changes("v2", "v3") if change.what == "namespace")
    assert change.model == "XML"
    assert change.breaks_senders and change.breaks_recipients
    as_xml = pack("v3").xml.write_message(dumped(own_message()))
    assert change.new.encode() in as_xml
    assert {fault.rule for fault in pack("v2").xml.read_message(as_xml).all_faults(())} == {
        "namespace"
    }


@pytest.mark.parametrize(("old", "new"), PAIRS)
def test_reversing_a_schema_diff_swaps_changes_that_break_senders_and_recipients(
    old: str, new: str
) -> None:
    def broken(all_changes: list[FieldChange], side: str) -> set[tuple[str, str]]:
        names = {"RPIS": "RS-RPIS"}  # renamed between v1 and v2
        return {
            (names.get(each.model, each.model), each.field)
            for each in all_changes
            if getattr(each, side)
        }

    there, back = changes(old, new), changes(new, old)
    assert broken(there, "breaks_senders") == broken(back, "breaks_recipients")
    assert broken(there, "breaks_recipients") == broken(back, "breaks_senders")


@pytest.mark.parametrize("name", ["v1", "v2", "v3"])
def test_a_model_pack_has_no_diff_with_itself(name: str) -> None:
    assert compare(models(name), Models(PACK_FOLDER.parent / name)) == []


# ---- against the tables of facts -----------------------------------------------------------------

ASPECTS = {
    "type": "type",
    "required": "required",
    "optional": "required",
    "cardinality": "items",
    "filled": "items",
    "emptied": "items",
    "pattern": "texts",
    "codes_removed": "texts",
    "codes_added": "texts",
    "list_opened": "texts",
    "list_closed": "texts",
    "fields_opened": "open",
    "fields_closed": "open",
    "added": "added",
    "removed": "removed",
}


def differences(old: str, new: str) -> set[tuple[str, str, str]]:
    """Return the root element, path and aspect of each difference between two reference tables."""
    found = set()
    before, after = facts(old), facts(new)
    for root in before.keys() & after.keys():
        was, is_now = before[root], after[root]
        for path in was.keys() | is_now.keys():
            if path in was and path in is_now:
                aspects = [name for name in was[path] if was[path][name] != is_now[path][name]]
                # Of a field of another type, the tables can only tell whether it is required.
                if "type" in aspects:
                    aspects = [name for name in aspects if name in ("type", "required")]
                found |= {(root, path, name) for name in aspects}
            elif path.rpartition(".")[0] in was.keys() & is_now.keys():
                found.add((root, path, "added" if path in is_now else "removed"))
    return found


@needs_reference
@pytest.mark.parametrize(("old", "new"), PAIRS)
def test_the_schema_diff_matches_the_reference_tables(old: str, new: str) -> None:
    found = {
        (str(root_of(new, change.model)), change.field, ASPECTS[change.what])
        for change in changes(old, new)
        if change.what in ASPECTS
    }
    assert found == differences(old, new)
    came = {
        root
        for change in changes(old, new)
        if change.what == "model_added" and (root := root_of(new, change.model))
    }
    gone = {
        root
        for change in changes(old, new)
        if change.what == "model_removed" and (root := root_of(old, change.model))
    }
    # The tables have the header, but do not say whether it is a use case too.
    assert (came - {"distributionElement"}, gone) == (
        facts(new).keys() - facts(old).keys(),
        facts(old).keys() - facts(new).keys(),
    )
