"""Converts generated messages to another side and back (docs/concepts/conversions.md).

A value may be lost if that is reported, but it must never come back as another definite value. A
message must keep its meaning of refused, urgent, exercise or cancelled.

The checks do not read the rules. The tables below define "the same" and "more general".
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from itertools import permutations
from random import Random
from typing import Any, NamedTuple

import orjson
import pytest

from docs.tables.conversions.messages import FIRE, address, read_use_case
from docs.tables.conversions.pack_building import like_release
from docs.tables.conversions.paths import as_path, extend_path, find_leaves, find_node, is_text
from router.conversions.convert import FIRE_PERIMETER, Conversion, Side
from router.conversions.refusals import NotConvertible
from router.conversions.vehicles import Fleet
from tests.support import seeds
from tests.support.scale import Scale
from tests.unit.router.conversions.altering import alter_by_chance, without_field
from tests.unit.router.conversions.generating import generate, is_documented, name_refusal
from tests.unit.router.conversions.making import SAMU_A, pack, rules
from validators import Pack
from validators.model import Object, Text

SAME = {
    "caller.language.": ({"GB", "US", "AU"},),  # v1 names a language by a country: English
    # v1's names for a family and for its vehicles.
    "resource.resourceType.": ({"TSU ", "TSU"}, {"FDO", "FSI"}),
    "resource.vehicleType.": ({"TSU ", "TSU"}, {"FDO", "FSI"}),
}
"""The groups of equivalent codes, by the suffix of the field's path."""
MORE_GENERAL = {
    "MSS": "EMAIL",  # secure health mail is mail
    "ORIENTAT": "BILAN",  # a vehicle is told its destination after its report
    "SMUR": "VECTEUR_SANTE",
    "LIB": "VECTEUR_SANTE",
    "TSU": "VECTEUR_SANTE",
}
"""The more general codes that do not follow from a code's prefix.

By prefix, `SMUR` is more general than `SMUR.VLM`, and `M08.00` than `M08.02`.
"""
UNKNOWN_OR_OTHER = {
    "INCONNU",
    "INCONNUE",
    "UN",
    "AUTRE",
    "AUTREVEC",
    "C11.06.00",
    "L07.01.00",
    "M06.04",
    "R37",
}
MADE_UP_IDS = ("location.locID.", "initialAlert.id.", "medicalNote.medicalNoteId.")
"""The ids that the hub generates for a place, a call and a note. They carry no information."""
CARRIED_BY_LINES = (
    "location.country.",
    "initialAlert.location.",
    "initialAlert.qualification.",
    "initialAlert.reporting.",
    "owner.",
)
"""The required fields that cross a perimeter as a line of text. If the line does not come back, the
hub fills them in as `schemas/conversions/fit.toml` says."""
HOLDERS_OF_LINES = ("freetext", "notes", "initialAlert")
"""Without one of these fields, a pack may have no place for such a line."""
READINGS = {
    "refused": {"refused.": {True}, "step.": {"ERREUR"}, "response.answer.": {"REFUSEE"}},
    "urgent": {
        "priority.": {"P0", "P1"},
        "initialAlert.reporting.": {"ATTENTION"},
        "URGENCY.": {"URGENT"},
    },
    "exercise": {
        "distributionStatus.": {"Exercise"},
        "message.status.": {"Exercise"},
        "MODE.": {"EXERCS"},
    },
    "cancelled": {
        "distributionKind.": {"Cancel"},
        "message.kind.": {"Cancel"},
        "resourcesRequest.status.": {"ANNULEE"},
        "MSGTYPE.": {"CANCEL"},
    },
}
"""The values that mean refused, urgent, exercise or cancelled, by the suffix of their path."""
REPEATED_BY_CALL = ("location", "qualification")
KEYS = (
    "patient.patientId.",
    "medicalNote.medicalNoteId.",
    "resource.resourceId.",
    "position.resourceId.",
)
"""The fields that tell the elements of a list apart."""
Values = dict[tuple[str, str], list[Any]]
"""The values of a message, by path and by the id of the list element that holds them."""


class Vhost(NamedTuple):
    side: Side
    pack: Pack
    may_refuse: dict[str, str] | None = None
    """For each root element, an altered required field for which the hub may have no value."""
    removed: dict[str, str] | None = None
    """For each root element, a field that was removed from the shipped pack."""


VHOSTS = {
    "v1": lambda: Vhost(Side("v1"), pack("v1")),
    "v2": lambda: Vhost(Side("v2"), pack("v2")),
    "v3": lambda: Vhost(Side("v3"), pack("v3")),
    "fire": lambda: Vhost(FIRE, pack("v3")),
    "fire_v1": lambda: Vhost(Side("v1", FIRE_PERIMETER), pack("v1")),
    "fire_v2": lambda: Vhost(Side("v2", FIRE_PERIMETER), pack("v2")),
    "fire_3.3.2": lambda: Vhost(FIRE, like_release("3.3.2")),
    "fire_3.4.1": lambda: Vhost(FIRE, like_release("3.4.1")),
}


@cache
def vhost(name: str) -> Vhost:
    return VHOSTS[name]()


def is_same(path: str, one: Any, other: Any) -> bool:
    groups = (group for end, groups in SAME.items() if path.endswith(end) for group in groups)
    return bool(one == other) or any({one, other} <= group for group in groups)


def list_more_general(path: str, code: Any) -> Iterator[str]:
    """Yield more general codes. v1 has only the last word of a v3 code: `VLM` for `SMUR.VLM`."""
    if not isinstance(code, str):
        return
    nodes = (find_node(model, path) for model in pack("v3").classes()[2].values())
    text_nodes = [node for node in nodes if isinstance(node, Text)]
    all_codes = (each for node in text_nodes for each in node.codes or ())
    whole = (each for each in all_codes if each.endswith(f".{code}"))
    words = next(whole, code).split(".")
    for length in range(1, len(words)):
        yield from (".".join(words[:length] + ["00"] * zeros) for zeros in (0, 1, 2))
        yield from (words[length - 1], "".join(words[:length]))  # as v1 spells them
    if words[0] in MORE_GENERAL:
        yield MORE_GENERAL[words[0]]


def is_required(model: Object, path: str) -> bool:
    before = path[: path.rfind(".", 0, -1) + 1]
    holder = find_node(model, before)
    return isinstance(holder, Object) and path in {
        extend_path(before, name) for name in holder.required
    }


def collect_values(value: Any, found: Values, path: str = "", key: str = "") -> Values:
    if isinstance(value, dict):
        key = next((inner for name, inner in value.items() if extend_path(path, name) in KEYS), key)
        for name, inner in value.items():
            collect_values(inner, found, extend_path(path, name), key)
    elif isinstance(value, list):
        for inner in value:
            collect_values(inner, found, path, key)
    else:
        found[path, key].append(value)
    return found


def read(messages: list[bytes]) -> tuple[set[str], set[str]]:
    """Return the meanings (urgent, cancelled…) in the messages' fields, and in their texts."""
    leaves = [leaf for message in messages for leaf in find_leaves(orjson.loads(message))]
    words = {
        word for path, value in leaves if is_text(path) for word in re.findall(r"\w+", str(value))
    }
    in_fields, in_texts = set(), set()
    for reading, signs in READINGS.items():
        for end, codes in signs.items():
            if any(
                path.endswith(f".{end}") or path == end for path, value in leaves if value in codes
            ):
                in_fields.add(reading)
            if words & codes:
                in_texts.add(reading)
    return in_fields, in_texts


class Refused(Exception):
    """The hub delivered nothing. The argument is the kind of refusal, or the invalid field."""


class Way:
    """One direction of a route. It checks what must hold after each single conversion."""

    def __init__(self, source: Vhost, target: Vhost) -> None:
        self.conversion = Conversion(rules(), source.side, target.side, target.pack, source.pack)
        self._target, self.models = target, target.pack.classes()[2]
        self.removed = target.removed or {}
        self.fleet: Fleet | None = None

    def convert(self, text: bytes, lost: set[str], filled: set[str]) -> list[bytes]:
        """Return the delivered messages, and add the reported paths to the sets. Raises Refused."""
        try:
            made = self.conversion.convert(text, self.fleet)
        except NotConvertible as refused:
            raise Refused(name_refusal(refused.cause)) from None
        self.fleet = made.fleet or self.fleet
        if not made.messages:
            raise Refused(name_refusal(made.left_out))
        results = list(map(read_use_case, made.messages))
        for root, body in results:
            self._check_validity(root, body)
        for name in made.filled:
            is_due = any(is_required(self.models[root], as_path(name)) for root, _ in results)
            assert is_due, f"{name} is filled, but the target does not require it"
        in_fields, in_texts = read([text])
        after_in_fields, after_in_texts = read(list(made.messages))
        assert after_in_fields <= in_fields | in_texts, (
            f"the message is now read as {after_in_fields - in_fields}"
        )
        assert in_fields <= after_in_fields | after_in_texts, (
            f"the message is no longer read as {in_fields}"
        )
        lost.update(map(as_path, made.lost))
        filled.update(map(as_path, made.filled))
        return list(made.messages)

    def _check_validity(self, root: str, body: Any) -> None:
        altered = (self._target.may_refuse or {}).get(root)
        paths = [
            re.sub(r"\[\d+\]", "", fault.path)
            for fault in self._target.pack.use_cases[root].validate(body, root).faults
        ]
        if paths:
            is_due = any(altered in path.split(".") for path in paths) or all(
                is_documented(path) or self._lacks_a_note_for(root, path) for path in paths
            )
            assert is_due, f"{paths} is not valid, and no document says why"
            raise Refused(paths[0])

    def _lacks_a_note_for(self, root: str, path: str) -> bool:
        """Return whether the path is invalid because the pack cannot take the hub's medical note.

        Text about a patient goes only to such a note, and the note must name its patient.
        """
        removed = self.removed.get(root)
        if removed == "medicalNote":
            return path.startswith(f"{root}.patient.")
        return path == f"{root}.medicalNote.{removed}"


class Comparison:
    """Compares what comes back with what was sent.

    `lost` and `filled` are the paths that were reported in either direction.
    """

    def __init__(
        self, body: Any, lost: set[str], filled: set[str], has_vehicle_text: bool, has_lines: bool
    ) -> None:
        self._has_vehicle_text = has_vehicle_text
        self._has_lines = has_lines
        self._sent = collect_values(body, defaultdict(list))
        self._all = "\n".join(str(value) for values in self._sent.values() for value in values)
        # What the first call only repeats is told under the case's own field.
        alert = body.get("initialAlert", {})
        self._repeated = tuple(
            f"initialAlert.{part}."
            for part in REPEATED_BY_CALL
            if alert.get(part, 0) == body.get(part)
        )
        self._lost, self._filled = tuple(lost), tuple(filled)

    def _is_told(self, path: str, told: tuple[str, ...]) -> bool:
        """Return whether a path was reported, allowing for the shorter paths of an RS-SR."""
        if path.startswith(self._repeated) and path.removeprefix("initialAlert.").startswith(told):
            return True
        own = path.removeprefix("resource.").removeprefix("state.")
        others = (
            f"{before}{own}"
            for before in ("", "state.", "resource.state.")
            if "state." in path or path == own
        )
        return any(each.startswith(told) for each in (path, f"resource.{path}", *others))

    def check_nothing_is_dropped_untold(self, body: Any) -> None:
        back = collect_values(body, defaultdict(list))
        texts = "\n".join(
            str(value) for (path, _), values in back.items() if is_text(path) for value in values
        )
        for (path, key), values in self._sent.items():
            for value in values:
                is_kept = any(is_same(path, value, other) for other in back.get((path, key), ()))
                is_kept = (
                    is_kept or (is_text(path) and value in texts) or path.startswith(self._repeated)
                )
                assert is_kept or self._is_told(path, self._lost), (
                    f"{path} {value!r} is gone, and not told as lost"
                )

    def check_nothing_is_another_value(self, body: Any) -> None:
        back = collect_values(body, defaultdict(list))
        for (path, key), values in back.items():
            sent = self._sent.get((path, key), [])
            for value in values:
                if not any(is_same(path, value, own) for own in sent):
                    assert self._may_replace(path, key, value, sent, back), (
                        f"{path} {sent} comes back as {value!r}"
                    )

    def _may_replace(self, path: str, key: str, value: Any, sent: list[Any], back: Values) -> bool:
        is_lost, is_filled = self._is_told(path, self._lost), self._is_told(path, self._filled)
        if is_text(path):  # the hub's text has only values of the sender
            return all(each in self._all for each in re.findall(r"t\d{4}x|\b\d{4}\.5\b", value))
        if value in UNKNOWN_OR_OTHER:
            return is_lost or is_filled
        if path.endswith("label.") and UNKNOWN_OR_OTHER.intersection(
            back.get((f"{path[:-6]}code.", key), ())
        ):
            return is_filled
        if path.endswith(MADE_UP_IDS):
            return is_filled
        if not self._has_lines and path.startswith(CARRIED_BY_LINES) and is_filled:
            return is_lost or not sent
        if any(value in list_more_general(path, own) for own in sent):
            return is_lost
        if path == "resource.resourceType." and not self._has_vehicle_text:
            # Only text carries v1's family of a vehicle. Without it, the family follows from the
            # sender's own type.
            types = self._sent.get(("resource.vehicleType.", key), ())
            families = (
                each
                for own in types
                for each in (own, *list_more_general("resource.vehicleType.", own))
            )
            return (
                is_lost and is_filled and any(is_same(path, value, family) for family in families)
            )
        # That step is a refusal.
        if path == "refused." and self._sent.get(("step.", "")) == ["ERREUR"]:
            return value is True
        return not sent and self._is_implied(path, key, value)

    def _is_implied(self, path: str, key: str, value: Any) -> bool:
        """Return whether a value that the hub added only repeats what the sender wrote."""
        if path == "medicalNote.patientId.":  # the hub's note names its patient
            return any(
                value in values
                for (own, _), values in self._sent.items()
                if own.endswith("patientId.")
            )
        if path == "resource.vehicleType.":  # v1 has the family beside the type
            return any(
                is_same(path, value, own)
                for own in self._sent.get(("resource.resourceType.", key), ())
            )
        # Its RC-EDA named no owner, and comes back as an RS-EDA.
        return path == "owner." and value == SAMU_A


def vary_envelope(text: bytes, chance: Random) -> bytes:
    """Make some messages an exercise, an Update or a Cancel."""
    envelope = orjson.loads(text)
    message = envelope["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
    envelope["distributionKind"] = message["kind"] = chance.choice(
        ("Report", "Report", "Update", "Cancel")
    )
    envelope["distributionStatus"] = message["status"] = chance.choice(("Actual", "Exercise"))
    return orjson.dumps(envelope)


def answer(text: bytes) -> bytes:
    """Return the message as its recipient would send it back."""
    envelope = orjson.loads(text)
    recipient = envelope["descriptor"]["explicitAddress"]
    envelope["senderID"], recipient["explicitAddressValue"] = (
        recipient["explicitAddressValue"],
        envelope["senderID"],
    )
    envelope["distributionID"] = f"{envelope['senderID']}_{envelope['distributionID'][-1]}"
    return orjson.dumps(envelope)


def travel(there: Way, back: Way, root: str, body: Any, chance: Random) -> str:
    """Send a message there and back and check it; return "back", or the kind of refusal."""
    text, there.fleet = address(there.conversion, root, body)
    back.fleet = None
    lost: set[str] = set()
    filled: set[str] = set()
    try:
        delivered = there.convert(vary_envelope(text, chance), lost, filled)
        returned = back.convert(answer(delivered[0]), lost, filled)
    except Refused as refused:
        return str(refused)
    for status in delivered[1:]:
        with suppress(Refused):  # after a Cancel the vehicle is no longer announced
            returned += back.convert(answer(status), lost, filled)
    results = list(map(read_use_case, returned))
    bodies = [result for name, result in results if name == root] or [results[0][1]]
    on_the_way, _ = read_use_case(delivered[0])
    comparison = Comparison(
        body,
        lost,
        filled,
        has_vehicle_text=find_node(there.models[on_the_way], "resource.freetext.") is not None,
        has_lines=there.removed.get(on_the_way) not in HOLDERS_OF_LINES,
    )
    comparison.check_nothing_is_dropped_untold(bodies[0])
    for each in bodies:
        comparison.check_nothing_is_another_value(each)
    return "back"


def try_route(
    source: Vhost, target: Vhost, with_all_fields: int, by_chance: int, seed: int
) -> Counter[str]:
    there, back, chance = Way(source, target), Way(target, source), seeds.chance(seed)
    outcomes: Counter[str] = Counter()
    for root, model in source.pack.classes()[2].items():
        for body in generate(model, with_all_fields, by_chance, seed):
            # As in most real cases.
            if root == "createCase" and "initialAlert" in body and chance.random() < 0.5:
                body["initialAlert"] |= {part: body[part] for part in REPEATED_BY_CALL}
            outcome = travel(there, back, root, body, chance)
            outcomes[outcome] += 1
            if outcome in ("no_conversion", "partial_update"):
                break
    print(
        f"\n{source.pack.name} {source.side} > {target.pack.name} {target.side}: "
        f"{dict(outcomes.most_common())}"
    )
    assert [
        kind for kind in outcomes if kind != "back" and "." not in kind and not is_documented(kind)
    ] == []
    return outcomes


ROUTES = list(permutations(VHOSTS, 2))
USUAL_ROUTES = {
    *permutations(("v1", "v2", "v3", "fire"), 2),
    *(("v3", other) for other in VHOSTS),
    *((other, "v3") for other in VHOSTS),
}
"""These take every step of a conversion in both directions, so the others are left to CI."""


@pytest.mark.parametrize(
    ("source", "target"),
    [pytest.param(*each, marks=() if each in USUAL_ROUTES else pytest.mark.ci) for each in ROUTES],
)
def test_a_round_trip_conversion_never_changes_a_value_into_a_different_one(
    source: str, target: str, scale: Scale
) -> None:
    # So the routes of a short run begin at different codes.
    seed = 7 * ROUTES.index((source, target))
    outcomes = try_route(vhost(source), vhost(target), scale(4, 300), scale(8, 60), seed)
    assert outcomes["back"] > outcomes.total() / 2


@pytest.mark.long
@pytest.mark.parametrize(
    ("source", "target"), [(one, other) for one in list(VHOSTS)[:4] for other in list(VHOSTS)[:4]]
)
def test_conversion_to_a_randomly_altered_schema_gives_valid_messages_of_the_same_meaning(
    source: str, target: str, scale: Scale
) -> None:
    first = 1000 * (4 * list(VHOSTS).index(source) + list(VHOSTS).index(target))
    side = vhost(target).side
    for seed in range(first, first + scale(2, 20)):
        outcomes = try_route(
            vhost(source),
            Vhost(side, *alter_by_chance(side.generation, seed)),
            2,
            scale(3, 10),
            seed,
        )
        assert outcomes["back"] > 0


@pytest.mark.parametrize(
    ("source", "target", "root", "definition", "field"),
    [
        ("fire", "v2", "createCaseHealth", "location", "freetext"),
        ("fire", "v3", "createCaseHealth", "notes", "freetext"),
        ("v2", "fire", "createCase", "", "freetext"),
        ("v1", "v2", "createCaseHealth", "", "medicalNote"),
        ("v2", "v1", "createCaseHealthUpdate", "medicalNote", "idPat"),
    ],
)
def test_conversion_to_a_schema_without_a_field_for_text_reports_the_loss_or_refuses(
    source: str, target: str, root: str, definition: str, field: str
) -> None:
    """Chance seldom removes one of the fields into which the hub writes."""
    side = vhost(target).side
    altered = Vhost(side, *without_field(side.generation, root, definition, field))
    assert try_route(vhost(source), altered, 2, 3, seed=0)["back"] > 0
