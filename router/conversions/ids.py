"""Rewrites ("folds") an id that the target's pattern refuses, and restores it on the way back.

See docs/concepts/conversions.md#ids.

Invariant: folding needs no state, and `unfold(fold(id)) == id`. A reply that quotes a folded id
therefore reaches the original sender with the original id.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from string import ascii_letters, digits
from typing import Any, Final

from router.conversions.context import Context, Element, FieldPath, Rule
from validators.model import Array, Node, Object, Text
from validators.patterns import Matcher, matcher

JOINT: Final = "-_-"
"""The text that replaces each dot beyond the number of dots that v2 allows in an id."""
WRAPPED: Final = f"fr.hub.id{JOINT}."
"""The prefix of an id that had to be escaped as a whole. Every folded id thus contains `JOINT`."""
NARROW: Final = "v2"
"""The model version whose patterns allow the fewest dot-separated words in an id."""
KINDS: Final[Mapping[str, str]] = {
    "caseId": "",
    "owner": "",
    "resourceId": "resource.",
    "requestId": "request.",
    "patientId": "patient.",
    "idPat": "patient.",
    "medicalNoteId": "medicalNote.",
    "idObs": "medicalNote.",
}
"""The fields that hold an id, each with the word that its pattern requires ("" for none)."""
_JOINT_BYTES: Final = JOINT.encode()
_SAFE: Final = frozenset(f"{ascii_letters}{digits}-")
_ESCAPED: Final = re.compile(r"_([0-9a-f]{1,5}|10[0-9a-f]{4})_")


def may_hold_folded(text: bytes) -> bool:
    """Return whether a JSON text holds `JOINT`, as each folded id does."""
    # One byte is found far faster than three, and the last underscore is often near the start.
    return text.find(_JOINT_BYTES, 0, text.rfind(b"_") + len(JOINT)) >= 0


def fold(identifier: str, field: str, fits: Matcher | None, narrow: bool) -> str:
    """Return the id in a form that the target accepts.

    `fits` is the field's pattern, and `narrow` says whether the target is v2. A field without a
    pattern is folded like the fields that have one, so that references still match.
    """
    candidate = identifier
    if narrow and JOINT not in identifier:
        candidate = _join(identifier, field)
        if fits is None and KINDS[field] not in identifier:
            return identifier
    elif narrow and unfold(identifier, field, narrow) != identifier:
        # The id only looks folded. Escape it, or `unfold` would change it on the way back.
        return _wrap(identifier, field)
    return candidate if fits is None or fits(candidate) else _wrap(identifier, field)


def unfold(identifier: str, field: str, narrow: bool) -> str:
    """Return the original of a folded id. An id that `fold` did not produce is returned as is."""
    if identifier.startswith(WRAPPED):
        escaped = identifier.rpartition(".")[2].removeprefix("x")
        original = _ESCAPED.sub(lambda found: chr(int(found[1], 16)), escaped)
        is_text = not any("\ud800" <= char <= "\udfff" for char in original)
        return original if is_text and _wrap(original, field) == identifier else identifier
    if (
        narrow
        and JOINT in identifier
        and _join(original := identifier.replace(JOINT, "."), field) == identifier
    ):
        return original
    return identifier


def _join(identifier: str, field: str) -> str:
    """Join the surplus words of an id with `JOINT`, so that v2 accepts the id.

    v2 allows five words in a case id. Other ids may have four words before their kind (such as
    `patient`) and two after it.
    """
    if not (kind := KINDS[field]):
        return _limit_words(identifier, 5 if field == "caseId" else 4)
    head, separator, tail = identifier.rpartition(f".{kind}")
    return f"{_limit_words(head, 4)}{separator}{_limit_words(tail, 2)}" if separator else identifier


def _limit_words(text: str, most: int) -> str:
    if text.count(".") < most:
        return text
    *first, rest = text.split(".", most - 1)
    joined = ".".join((*first, rest.replace(".", JOINT)))
    return joined if joined.replace(JOINT, ".") == text else text


def _wrap(identifier: str, field: str) -> str:
    escapes = {ord(char): f"_{ord(char):x}_" for char in set(identifier) - _SAFE}
    return f"{WRAPPED}{KINDS[field]}x{identifier.translate(escapes)}"


def unfold_all(body: Element, context: Context, narrow: bool, ways: Iterable[FieldPath]) -> None:
    """Restore the original form of the rewritten ids at these paths of a message's content.

    Each field that changes is reported as lost.
    """
    for way in ways:
        holders: Any = body.get(way[0]) if len(way) > 1 else body
        for holder in (holders or ()) if type(holders) is not dict else [holders]:
            if (value := holder.get(way[-1])) is None:
                continue
            is_list = type(value) is list
            originals = [unfold(each, way[-1], narrow) for each in (value if is_list else [value])]
            holder[way[-1]] = originals if is_list else originals[0]
            if holder[way[-1]] != value:
                context.lost[".".join(way)] = None


def list_ids(model: Object) -> tuple[FieldPath, ...]:
    """Return the paths of a model's ids."""
    return tuple(way for way, _ in _find_ids(model, ()))


def compile_folding(model: Object, narrow: bool) -> tuple[Rule, ...]:
    """Return the rules that rewrite a model's id fields into the form that the model accepts.

    `narrow` says whether the model is of v2. The rules report each rewritten field as lost.
    """
    found = (
        (way, matcher(node.pattern) if node.pattern else None) for way, node in _find_ids(model, ())
    )
    return tuple(_compile_field(way, fits, narrow) for way, fits in found if fits or narrow)


def _find_ids(node: Node, way: FieldPath) -> Iterator[tuple[FieldPath, Text]]:
    node = node.items if isinstance(node, Array) else node
    if isinstance(node, Text) and way[-1] in KINDS:
        yield way, node
    elif isinstance(node, Object) and len(way) < 2:  # no model has an id below the second level
        for name, inner in node.fields.items():
            yield from _find_ids(inner, (*way, name))


def _compile_field(way: FieldPath, fits: Matcher | None, narrow: bool) -> Rule:
    parent = way[0] if len(way) > 1 else None
    field = way[-1]
    name = ".".join(way)

    def rule(body: Element, context: Context) -> None:
        holders: Any = body.get(parent) if parent else body
        if not holders:
            return
        for holder in (holders,) if type(holders) is dict else holders:
            if field not in holder:
                continue
            value = holder[field]
            if type(value) is str:
                if fits is not None and JOINT not in value and fits(value):
                    continue
                folded: Any = fold(value, field, fits, narrow)
            elif type(value) is list:
                folded = [fold(each, field, fits, narrow) for each in value]
            else:
                continue
            if folded != value:
                holder[field] = folded
                context.lost[name] = None

    return rule
