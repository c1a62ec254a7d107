"""Says which model an invalid body has, and which of its fields break which rules.

Invariant: the results hold only names of the pack, so they may be logged and counted. A name that
the sender invented could identify a patient (docs/reference/logs.md#events).
"""

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

import msgspec
from msgspec import Raw, Struct
from msgspec.structs import replace

from router.cause import BrokenRule
from validators import LEFT_OUT, NOMENCLATURE_RULE, Fault, Pack, field_of
from validators.model import Node, find_node

OTHER_FIELD: Final = "other"
MOST_RULES: Final = 10
_EXAMINED_FAULTS: Final = 50
"""More than `MOST_RULES`, because the items of a list may all repeat one mistake."""
_MOST_STEPS: Final = 32
"""More levels than any model has."""
_STEP: Final = re.compile(r'\.([\w-]+)|\["(?:[^"\\]|\\.)*"\]')
"""Matches a name in a JSON path. A quoted name is no name of a model, and is not captured."""
_IN_MESSAGE: Final = re.compile(r"\$\.content\[\d+\]\.jsonContent\.embeddedJsonContent\.message\b")


class _Embedded(Struct):
    message: dict[str, Raw] = {}


class _JsonContent(Struct):
    embeddedJsonContent: _Embedded


class _Content(Struct):
    jsonContent: _JsonContent


class _Body(Struct):
    content: list[_Content]


_decode_body = msgspec.json.Decoder(_Body).decode


def use_cases_in(text: bytes, pack: Pack) -> tuple[str, ...]:
    """Return the models whose root elements stand where a JSON body has its use cases."""
    try:
        contents = _decode_body(text).content
    except ValueError, RecursionError:  # msgspec's errors too
        return ()
    roots = {name for each in contents for name in each.jsonContent.embeddedJsonContent.message}
    return tuple(each.model for each in pack.manifest.use_cases if each.root in roots)


def broken_rules(faults: Sequence[Fault], pack: Pack) -> tuple[BrokenRule, ...]:
    """Return the first distinct fields and rules of validation errors that have JSON paths."""
    # The pack may know the name of an unknown field, and still forbid it there.
    return _first_distinct(
        (_field(fault, pack, hides_last=fault.rule == "unknown"), fault.rule)
        for fault in _examined(faults)
    )


def rules_broken_on_trial(
    faults: Sequence[Fault], own: Pack, tried: Pack
) -> tuple[BrokenRule, ...]:
    """Return the `broken_rules` of a message that its `own` pack accepts, and `tried` does not.

    Both packs give names: only the first knows a field that is gone, and only the second a new one.
    """

    def field(fault: Fault) -> str:
        known = _field(fault, own)
        return _field(fault, tried) if known.rpartition(".")[2] == OTHER_FIELD else known

    return _first_distinct((field(fault), fault.rule) for fault in _examined(faults))


def _examined(faults: Sequence[Fault]) -> Iterator[Fault]:
    return (fault for fault in faults[:_EXAMINED_FAULTS] if fault.rule != "more")


def name_repeated_elements(faults: Sequence[Fault]) -> list[Fault]:
    """Give the rule `repeated` to the faults of an XML body that come from a repeated element.

    The XML reader makes a list of such elements, in which the validator finds a wrong type.
    """
    return [
        replace(fault, rule="repeated") if (fault.rule, fault.found) == ("type", "array") else fault
        for fault in faults[:_EXAMINED_FAULTS]
    ]


def warned_rules(warnings: Sequence[Fault]) -> tuple[BrokenRule, ...]:
    """Return the first distinct fields and rules of the warnings about a valid message."""

    def field(warning: Fault) -> str:
        if warning.rule == NOMENCLATURE_RULE:  # only a field of the pack has a code list
            return field_of(warning).partition(".")[2]
        if warning.rule != LEFT_OUT:
            return ""
        return OTHER_FIELD if _IN_MESSAGE.match(warning.path) else f"envelope.{OTHER_FIELD}"

    return _first_distinct((field(each), each.rule) for each in warnings[:_EXAMINED_FAULTS])


def _first_distinct(rules: Iterator[BrokenRule]) -> tuple[BrokenRule, ...]:
    return tuple(islice(dict.fromkeys(rules), MOST_RULES))


def _field(fault: Fault, pack: Pack, *, hides_last: bool = False) -> str:
    """Return a fault's dotted path in its model, or in the `envelope.` or the `header.`.

    The path ends with `OTHER_FIELD` in place of the first name that the model lacks there.
    """
    in_message = _IN_MESSAGE.match(fault.path)
    steps = _STEP.finditer(fault.path, in_message.end() if in_message else 0)
    names = [step[1] for step in islice(steps, _MOST_STEPS)]
    if not names:
        return ""
    if hides_last:
        names[-1] = None

    envelope, header, use_cases = pack.classes()
    if not in_message:
        return ".".join(("envelope", *_known_names(envelope, names)))
    if names[0] in use_cases:
        return ".".join(_known_names(use_cases[names[0]], names[1:]))
    return ".".join(("header", *_known_names(header, names)))


def _known_names(model: Node, names: Sequence[str | None]) -> Iterator[str]:
    """Yield the names of a path while the model has them, and then `OTHER_FIELD`."""
    for name in names:
        inner = find_node(model, name) if name else None
        if name is None or inner is None:
            yield OTHER_FIELD
            return
        yield name
        model = inner
