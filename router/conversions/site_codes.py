"""Apply a vhost's code maps to the cases that leave and enter it
(docs/how-to/map-a-sites-codes.md).

Law: a code that changes is named as lost, and its label says what the sender wrote. A code that
comes back with that label gets its first form again. A code that a map drops becomes text.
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


class _Place(Struct, frozen=True):
    """The path of the objects that hold codes; the field for the text about a dropped one, and how
    it says where."""

    path: str
    into: str | None
    where: str = ""


_PATIENT: Final = _Place("patient", _MEDICAL_NOTE)
_PLACES: Final[Mapping[str, tuple[_Place, ...]]] = {
    "createCase": (
        _Place("qualification", _FREETEXT),
        _Place("initialAlert.qualification", _FREETEXT, " au premier appel"),
        _Place("newAlert.qualification", _FREETEXT, " d'un nouvel appel"),
    ),
    "createCaseHealth": (_Place("qualification", _MEDICAL_NOTE), _PATIENT),
    "createCaseHealthUpdate": (_Place("qualification", _MEDICAL_NOTE), _PATIENT),
    "rpis": (_Place("regulation", None),),
}
_PLACES_TO_FIRE: Final = {
    **_PLACES,
    "createCaseHealth": (_Place("qualification", _FREETEXT), _PATIENT),
}
"""No medical note reaches the fire service. The case's qualification does, so its text goes where
an RC-EDA has one."""


def compile_maps(
    source: Pack, target: Pack, meanings: Meanings, to_fire: bool
) -> tuple[RulesByRoot, RulesByRoot]:
    """Return the rules for what leaves the source's vhost, and for what enters the target's. A
    field for which both have the same maps gets none. `to_fire`: an RS-EDA becomes an RC-EDA on
    this way.
    """
    fields = [field for field in FIELDS if _find_maps(source, field) != _find_maps(target, field)]
    leaving = {field: _find_leaving_maps(source, target, field) for field in fields}
    entering = {field: _find_maps(target, field)[::-1] for field in fields}
    return _compile(leaving, _PLACES_TO_FIRE if to_fire else _PLACES, meanings), _compile(
        entering, _PLACES, meanings
    )


def _find_maps(pack: Pack, field: str) -> tuple[Rows, Rows]:
    """Return a field's rows for the way out of the vhost, and for the way in."""
    return pack.code_maps.get(LEAVING[field], {}), pack.code_maps.get(ENTERING[field], {})


def _find_leaving_maps(source: Pack, target: Pack, field: str) -> tuple[Rows, Rows]:
    """Return the source's maps, without each row that turns a code of the target's list into one
    that it lacks."""
    rows, back = _find_maps(source, field)
    node = find_node(target.classes()[2].get("createCase"), f"qualification.{field}.code")
    if isinstance(node, Text) and node.codes and not any(_find_maps(target, field)):
        known = {"", *node.codes}  # a row without a new code drops the old one for everybody
        rows = {code: row for code, row in rows.items() if code not in known or row[0] in known}
    return rows, back


def _compile(
    maps: Mapping[str, tuple[Rows, Rows]],
    places_by_root: Mapping[str, tuple[_Place, ...]],
    meanings: Meanings,
) -> RulesByRoot:
    """Compile a rule for each use case and each field that has rows for this way or for the way
    back."""
    used = {field: both for field, both in maps.items() if any(both)}
    return {
        root: tuple(_map_field(field, places, *both, meanings) for field, both in used.items())
        for root, places in places_by_root.items()
        if used
    }


def _map_field(
    field: str, places: tuple[_Place, ...], rows: Rows, back: Rows, meanings: Meanings
) -> Rule:
    ways = [(place, place.path.split(".")) for place in places]

    def rule(body: Element, context: Context) -> None:
        told = set()  # the calls often repeat the case's qualification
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
                        (text := render("", item)) not in told or place is _PATIENT
                    ):
                        note = f"{label_of((field,))}{place.where} : {text}"
                        if call_id:
                            note = about_call(note, call_id)
                        else:  # two later calls with the same code each get their text
                            told.add(text)
                        context.write_note(holder, place.into, note)
                if kept:
                    holder[field] = kept if type(holder[field]) is list else kept[0]
                elif holder.get(field):
                    del holder[field]

    return rule


def _find_holders(body: Element, way: list[str]) -> Iterator[tuple[str, Element]]:
    """Yield the objects at a path, each with the id of the later call that it belongs to, or with
    ""."""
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
    """Return the item with its new code; the item itself if its code stays; None if the map drops
    it."""
    code = item.get("code", "")
    own = item.get("label", "")
    if code not in rows:
        return item
    new, label = rows[code]
    # If the way back changes it, it means something else over there.
    if new == code == back.get(code, (code,))[0]:
        return item
    if not new:
        return None
    origin = f"{code} : {own}" if label and label != own else code
    return {**item, "code": new, "label": f"{label or own}{_ORIGIN}{origin})"}


def _restore(
    item: Element, rows: Rows, back: Rows, field: str, meanings: Meanings
) -> Element | None:
    """Return the item as it was before `_translate` made it with the rows `back`; None if they did
    not make it. Fitting may since have given it a more general code, or the one for "other".
    """
    label, _, origin = item.get("label", "").partition(_ORIGIN)
    code, has_label, own = origin.removesuffix(")").partition(" : ")
    first = {**item, "code": code, "label": own if has_label else label}
    if (
        not origin
        or (made := _translate(first, back, rows)) is None
        or made["label"] != item["label"]
    ):
        return None
    other = meanings.find_fill((field, "code"))
    codes = (made["code"], *meanings.generalise("code", made["code"]), other and other.value)
    return first if item.get("code") in codes else None
