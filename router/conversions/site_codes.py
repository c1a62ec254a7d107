"""Translates a vhost's local codes in the cases that leave and enter the vhost.

See docs/how-to/map-a-sites-codes.md.

Invariant: a changed code is reported as lost, and its new label quotes what the sender wrote. A
code that comes back with that label is restored. A code that a map drops is kept as free text,
except in an intervention report (RS-RPIS).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct

from router.conversions.context import LATER_CALLS, Context, Element, Rule, about_call
from router.conversions.fit import Meanings
from router.conversions.notes import label_of, render
from validators import Pack
from validators.code_maps import ENTERING, FIELDS, LEAVING, Rows
from validators.model import Text, find_node

RulesByRoot = Mapping[str, tuple[Rule, ...]]
_ORIGIN: Final = " (code d'origine "
_FREETEXT: Final = "/freetext[]"
_MEDICAL_NOTE: Final = ""


class _CodeLocation(Struct, frozen=True):
    """A place in a message's content where codes are translated.

    `path` leads to the objects that hold the codes. `into` is the field that receives a dropped
    code as text: "" means a medical note, and None that no text is kept. `where` is the French
    phrase that says where the code stood.
    """

    path: str
    into: str | None
    where: str = ""


_PATIENT: Final = _CodeLocation("patient", _MEDICAL_NOTE)
_PLACES: Final[Mapping[str, tuple[_CodeLocation, ...]]] = {
    "createCase": (
        _CodeLocation("qualification", _FREETEXT),
        _CodeLocation("initialAlert.qualification", _FREETEXT, " au premier appel"),
        _CodeLocation("newAlert.qualification", _FREETEXT, " d'un nouvel appel"),
    ),
    "createCaseHealth": (_CodeLocation("qualification", _MEDICAL_NOTE), _PATIENT),
    "createCaseHealthUpdate": (_CodeLocation("qualification", _MEDICAL_NOTE), _PATIENT),
    "rpis": (_CodeLocation("regulation", None),),
}
_PLACES_TO_FIRE: Final = {
    **_PLACES,
    "createCaseHealth": (_CodeLocation("qualification", _FREETEXT), _PATIENT),
}
"""Where codes are translated in a case for the fire service, which gets no medical notes.

A dropped qualification code is written to the RC-EDA's free text instead.
"""


def compile_maps(
    source: Pack, target: Pack, meanings: Meanings, to_fire: bool
) -> tuple[RulesByRoot, RulesByRoot]:
    """Return the rules for messages that leave the source vhost, and for those entering the target.

    A field gets no rule if both vhosts have the same maps for it. `to_fire` is set when a health
    case (RS-EDA) is converted to a fire case (RC-EDA).
    """
    fields = [field for field in FIELDS if _find_maps(source, field) != _find_maps(target, field)]
    leaving = {field: _find_leaving_maps(source, target, field) for field in fields}
    entering = {field: _find_maps(target, field)[::-1] for field in fields}
    leaving_places = _PLACES_TO_FIRE if to_fire else _PLACES
    return _compile(leaving, leaving_places, meanings), _compile(entering, _PLACES, meanings)


def _find_maps(pack: Pack, field: str) -> tuple[Rows, Rows]:
    """Return a field's two translation tables: for messages leaving and entering the vhost."""
    return pack.code_maps.get(LEAVING[field], {}), pack.code_maps.get(ENTERING[field], {})


def _find_leaving_maps(source: Pack, target: Pack, field: str) -> tuple[Rows, Rows]:
    """Return the source's translation tables, without rows whose result the target refuses.

    Rows are removed only from the table for leaving messages, and only if the target has no table
    of its own for the field.
    """
    rows, back = _find_maps(source, field)
    node = find_node(target.classes()[2].get("createCase"), f"qualification.{field}.code")
    if isinstance(node, Text) and node.codes and not any(_find_maps(target, field)):
        known = {"", *node.codes}  # a row without a new code drops the old one for everybody
        rows = {code: row for code, row in rows.items() if code not in known or row[0] in known}
    return rows, back


def _compile(
    maps: Mapping[str, tuple[Rows, Rows]],
    places_by_root: Mapping[str, tuple[_CodeLocation, ...]],
    meanings: Meanings,
) -> RulesByRoot:
    """Compile a rule for each message type and field that has a translation table either way."""
    used = {field: both for field, both in maps.items() if any(both)}
    return {
        root: tuple(_map_field(field, places, *both, meanings) for field, both in used.items())
        for root, places in places_by_root.items()
        if used
    }


def _map_field(
    field: str, places: tuple[_CodeLocation, ...], rows: Rows, back: Rows, meanings: Meanings
) -> Rule:
    ways = [(place, place.path.split(".")) for place in places]

    def rule(body: Element, context: Context) -> None:
        written_texts = set()  # the calls often repeat the case's qualification
        for place, way in ways:
            for call_id, holder in _find_holders(body, way):
                kept = []
                for item in _find_objects(holder, [field]):
                    new = _restore(item, rows, back, field, meanings) or _translate(
                        item, rows, back
                    )
                    if new is not item:
                        context.lost[f"{place.path}.{field}"] = None
                    if new is not None:
                        kept.append(new)
                    elif place.into is not None and (
                        (text := render("", item)) not in written_texts or place is _PATIENT
                    ):
                        note = f"{label_of((field,))}{place.where} : {text}"
                        if call_id:
                            note = about_call(note, call_id)
                        else:  # two later calls with the same code each get their text
                            written_texts.add(text)
                        context.write_note(holder, place.into, note)
                if kept:
                    holder[field] = kept if type(holder[field]) is list else kept[0]
                elif holder.get(field):
                    del holder[field]

    return rule


def _find_holders(body: Element, way: list[str]) -> Iterator[tuple[str, Element]]:
    """Yield each object at a path with the id of its follow-up call, or "" if it is in no call."""
    for outer in _find_objects(body, way[:1]):
        call_id = outer.get("id", "") if way[0] == LATER_CALLS else ""
        for holder in _find_objects(outer, way[1:]) if way[1:] else (outer,):
            yield call_id, holder


def _find_objects(element: Element, way: list[str]) -> Iterator[Element]:
    """Yield the objects at a path that may lead through lists."""
    found = element.get(way[0])
    for item in found if type(found) is list else (found,):
        if type(item) is dict:
            yield from _find_objects(item, way[1:]) if way[1:] else (item,)


def _translate(item: Element, rows: Rows, back: Rows) -> Element | None:
    """Return a copy of the item with its code translated by `rows`.

    Return the item itself if its code does not change, and None if the map drops the code.
    """
    code = item.get("code", "")
    own = item.get("label", "")
    if code not in rows:
        return item
    new, label = rows[code]
    # Keep an unchanged code only if the reverse map keeps it too. Otherwise the code means
    # something else at the other end, and the label must name the original.
    if new == code == back.get(code, (code,))[0]:
        return item
    if not new:
        return None
    origin = f"{code} : {own}" if label and label != own else code
    return {**item, "code": new, "label": f"{label or own}{_ORIGIN}{origin})"}


def _restore(
    item: Element, rows: Rows, back: Rows, field: str, meanings: Meanings
) -> Element | None:
    """Undo an earlier translation by the map `back`; return None if the item is not such a result.

    The adjustment to a schema (`fit.py`) may since have replaced the code by a more general code,
    or by the code for "other".
    """
    label, _, origin = item.get("label", "").partition(_ORIGIN)
    code, has_label, original_label = origin.removesuffix(")").partition(" : ")
    original = {**item, "code": code, "label": original_label if has_label else label}
    if (
        not origin
        or (translated := _translate(original, back, rows)) is None
        or translated["label"] != item["label"]
    ):
        return None
    other = meanings.find_fill((field, "code"))
    codes = (
        translated["code"],
        *meanings.generalise("code", translated["code"]),
        other and other.value,
    )
    return original if item.get("code") in codes else None
