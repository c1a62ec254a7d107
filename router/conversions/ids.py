"""Fold an id that the target's pattern refuses, and unfold it on its way back
(docs/concepts/conversions.md#ids).

Law: folding needs no state, and `unfold(fold(id)) == id`. So an answer about a folded id finds its
case.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from string import ascii_letters, digits
from typing import Any, Final

from router.conversions.context import Context, Element, Rule, Way
from validators.model import Array, Node, Object, Text
from validators.patterns import Matcher, matcher

JOINT: Final = "-_-"
"""Replaces each dot that is too many for v2."""
WRAPPED: Final = f"fr.hub.id{JOINT}."
"""Begins an id that had to be escaped as a whole. So each folded id has the joint."""
NARROW: Final = "v2"
"""The generation that allows the fewest words in an id."""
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
"""The fields that hold an id, each with the word that its pattern requires."""
_SAFE: Final = frozenset(f"{ascii_letters}{digits}-")
_ESCAPED: Final = re.compile(r"_([0-9a-f]{1,5}|10[0-9a-f]{4})_")


def fold(identifier: str, field: str, fits: Matcher | None, narrow: bool) -> str:
    """Return the id as the target can carry it. A field without a pattern follows the fields that
    have one."""
    candidate = identifier
    if narrow and JOINT not in identifier:
        candidate = _join(identifier, field)
        if fits is None and KINDS[field] not in identifier:
            return identifier
    elif narrow and unfold(identifier, field, narrow) != identifier:
        # It would be taken for a folded one.
        return _wrap(identifier, field)
    return candidate if fits is None or fits(candidate) else _wrap(identifier, field)


def unfold(identifier: str, field: str, narrow: bool) -> str:
    """Return the id that `fold` made this one of. Any other id stays as it is."""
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
    """Join the words that v2 has no room for: it allows five in a case, else four before the kind
    and two behind."""
    if not (kind := KINDS[field]):
        return _limit_words(identifier, 5 if field == "caseId" else 4)
    head, mark, tail = identifier.rpartition(f".{kind}")
    return f"{_limit_words(head, 4)}{mark}{_limit_words(tail, 2)}" if mark else identifier


def _limit_words(text: str, most: int) -> str:
    if text.count(".") < most:
        return text
    *first, rest = text.split(".", most - 1)
    joined = ".".join((*first, rest.replace(".", JOINT)))
    return joined if joined.replace(JOINT, ".") == text else text


def _wrap(identifier: str, field: str) -> str:
    escapes = {ord(char): f"_{ord(char):x}_" for char in set(identifier) - _SAFE}
    return f"{WRAPPED}{KINDS[field]}x{identifier.translate(escapes)}"


def unfold_all(body: Element, context: Context, narrow: bool, ways: Iterable[Way]) -> None:
    """Unfold the ids at these paths of a use case."""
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


def list_ids(model: Object) -> tuple[Way, ...]:
    """Return the paths of a model's ids."""
    return tuple(way for way, _ in _find_ids(model, ()))


def compile_folding(model: Object, narrow: bool) -> tuple[Rule, ...]:
    """Return a rule for each id of a target's model."""
    found = (
        (way, matcher(node.pattern) if node.pattern else None) for way, node in _find_ids(model, ())
    )
    return tuple(_compile_field(way, fits, narrow) for way, fits in found if fits or narrow)


def _find_ids(node: Node, way: Way) -> Iterator[tuple[Way, Text]]:
    node = node.items if isinstance(node, Array) else node
    if isinstance(node, Text) and way[-1] in KINDS:
        yield way, node
    elif isinstance(node, Object) and len(way) < 2:  # no model has an id below the second level
        for name, inner in node.fields.items():
            yield from _find_ids(inner, (*way, name))


def _compile_field(way: Way, fits: Matcher | None, narrow: bool) -> Rule:
    parent = way[0] if len(way) > 1 else None
    field = way[-1]
    name = ".".join(way)

    def rule(body: Element, context: Context) -> None:
        holders: Any = body.get(parent) if parent else body
        for holder in (holders or ()) if type(holders) is not dict else [holders]:
            value = holder.get(field)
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
