"""Fit a use case to the schema of its target (docs/concepts/conversions.md#fitting).

Law: the schema decides. A value that it refuses becomes more general or text, and is named as lost.
A field is filled only where the schema requires it. What cannot be fitted stays as it is, and the
check at the target refuses it.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache, partial
from math import inf
from typing import Any, Final

from msgspec import Struct

from router.conversions.context import ALERT_NOTES, LATER_CALLS, Context, Element, Way, get
from router.conversions.crossing import may_become_text, stays_in_case
from router.conversions.ids import KINDS
from router.conversions.notes import UNREADABLE, Names, label_of, name_code, render
from router.conversions.refusals import refusal
from validators.explain import is_valid_text
from validators.model import Array, Node, Object, Text
from validators.patterns import matcher

_TEXT_FIELDS: Final = ("freetext", "FREETEXT")
_MEDICAL_NOTES: Final = "medicalNote"
_MEDICAL_OWNERS: Final = ("patient", "decision")
"""Text about these never goes to the general free text of a case, where nobody could tell whom it
concerns."""
_Check = Callable[[Any], object]
_IS_TEXT: Final = str.__instancecheck__
_Holder = tuple[Element, Object]
"""An object of the message, and its class in the target's models."""


class Fill(Struct, frozen=True, forbid_unknown_fields=True):
    """The value of a required field that the sender did not give. `fit.toml` explains the
    options."""

    value: str = ""
    label: str = ""
    like: str = ""
    unless: tuple[str, ...] = ()
    assumed: str = ""


_NO_FILL: Final = Fill()


class Meanings(Struct, frozen=True, forbid_unknown_fields=True):
    """The tables of `schemas/conversions/fit.toml`."""

    unknown: tuple[str, ...]
    fill: Mapping[str, Fill]
    general: Mapping[str, Mapping[str, str]]
    vital: Mapping[str, tuple[str | bool, ...]]
    flags: Mapping[str, str]

    def find_fill(self, way: Way) -> Fill | None:
        """Return the row that names the longest end of a path."""
        for start in range(len(way)):
            end = ".".join(way[start:])
            if end in self.fill:
                return self.fill[end]
        return None

    def is_vital(self, field: str, value: Any) -> bool:
        """Return whether a value, or one inside it, says refused, urgent, exercise or cancelled."""
        pending = [(field, value)]  # no recursion: free content may be nested deeply
        for name, each in pending:
            if type(each) is dict:
                pending += each.items()
            elif type(each) is list:
                pending += ((name, item) for item in each)
            elif each in self.vital.get(name, ()):
                return True
        return False

    def generalise(self, field: str, code: str) -> Iterator[str]:
        """Yield the codes that say less than this one, the most exact first."""
        parent, _, last = code.rpartition(".")
        # The lists of facts and motives were renumbered, so only the nearest parent is certain.
        if last.isdigit():
            yield f"{parent}.00"
            return
        while parent:
            yield (code := parent)
            parent = code.rpartition(".")[0]
        if general := self.general.get(field, {}).get(code):
            yield general


class Fitting:
    """Fits one use case, once. With `fills` it also adds the required fields; a later step may not
    require them."""

    def __init__(
        self, meanings: Meanings, names: Names, root: str, context: Context, fills: bool
    ) -> None:
        self._meanings = meanings
        self._names = names
        self._root = root
        self._context = context
        self._fills = fills
        self._holders: list[_Holder] = []
        """From the use case down to the object that is being fitted."""
        self._texts: dict[tuple[int, str], tuple[Element, list[str]]] = {}
        """The texts for each element and field. They wait, since no object may grow while it is
        walked."""
        self._others: dict[Way, str | None] = {}
        """What `_find_other` has found: a list may have thousands of codes that the target
        lacks."""

    def fit(self, model: Object) -> None:
        """Change `context.root` in place. Raises NotConvertible."""
        try:
            self._fit_object(self._context.root, model, ())
        except RecursionError:
            raise refusal("too_deep") from None
        for (_, into), (element, texts) in self._texts.items():
            # One by one, each line would copy all before it.
            for text in ["\n".join(texts)] if into in _TEXT_FIELDS else texts:
                self._context.write_note(element, into, text)

    def _fit_object(self, element: Element, model: Object, way: Way) -> None:
        self._holders.append((element, model))
        checks = _compile_field_checks(model)
        for name, value in tuple(element.items()):
            if name in checks:
                if checks[name](value):
                    continue
                node = model.fields[name]
                fitted = self._fit_value(value, node, (*way, name), name in model.required)
            elif model.closed:
                fitted = self._lose(value, (*way, name))
                self._forget_filled((*way, name))
            else:
                continue
            if fitted is value:
                continue
            if fitted is None:
                del element[name]
            else:
                element[name] = fitted
        if self._fills and not model.required <= element.keys():
            self._fill_object(element, model, way)
        self._holders.pop()

    def _fit_value(self, value: Any, node: Node, way: Way, is_required: bool) -> Any:
        """Return what the target takes for a value that failed its check, or None to drop it."""
        if type(node) is Text and type(value) is str:
            return self._fit_code(value, node, way, is_required)
        if type(node) is Array and type(value) is list:
            return self._fit_list(value, node, way, is_required)
        if type(node) is Object and type(value) is dict:
            if not self._can_fit(value, node, way):
                return (
                    value
                    if is_required or self._find_place(way) is None
                    else self._lose(value, way)
                )
            was_empty = not value
            self._fit_object(value, node, way)
            return value if value or was_empty or is_required or _find_text_field(node) else None
        # A list for a single value, or the like.
        return value if is_required else self._lose(value, way)

    def _fit_list(
        self, items: list[Any], node: Array, way: Way, is_required: bool
    ) -> list[Any] | None:
        fits = _compile_check(node.items, way[-1])
        kept = []
        for item in items[: node.max_items]:
            fitted = item if fits(item) else self._fit_value(item, node.items, way, False)
            if fitted is not None:
                kept.append(fitted)
        if node.max_items is not None and (surplus := items[node.max_items :]):
            if self._find_place(way) is None:  # a vehicle or a position may not vanish
                return [*kept, *surplus]
            self._lose(surplus, way)
        return kept if kept or not items else items if is_required else None

    def _can_fit(self, element: Element, model: Object, way: Way) -> bool:
        """Return whether each required code of an object has a form in the target's models."""
        checks = _compile_field_checks(model)
        for name in model.required:
            node = model.fields.get(name)
            value = element.get(name)
            if type(node) is Text and type(value) is str and not checks[name](value):
                if not self._find_general(value, node, name) and not self._find_other(
                    node, (*way, name)
                ):
                    return False
        return True

    def _fit_code(self, code: str, node: Text, way: Way, is_required: bool) -> str | None:
        element = self._holders[-1][0]
        becomes = self._find_general(code, node, way[-1])
        if not becomes and is_required:
            if not (becomes := self._find_other(node, way)):
                return code
            self._context.filled[".".join(way)] = None
        if way[-1] == "code" and "label" in element:  # the two are one value, and the label stays
            self._lose(dict(element), way[:-1])
        else:
            self._lose(code, way)
        return becomes

    def _find_general(self, code: str, node: Text, field: str) -> str | None:
        return next(
            (each for each in self._meanings.generalise(field, code) if each in (node.codes or ())),
            None,
        )

    def _find_other(self, node: Text, way: Way) -> str | None:
        """Return the least committal code of a closed list, if it has one."""
        if way not in self._others:
            fill = self._meanings.find_fill((self._root, *way))
            choices = (*self._meanings.unknown, *((fill.value,) if fill else ()))
            self._others[way] = _find_first_listed(node, choices)
        return self._others[way]

    # ---- what the target lacks -------------------------------------------------------------------

    def _lose(self, value: Any, way: Way) -> Any:
        """Name a value as lost, write it as text, and return None. Raises NotConvertible if a vital
        one has no form."""
        if value is None:
            return None
        name = way[-1]
        place = self._find_place(way)
        self._context.lost[".".join(way)] = None
        is_vital = self._meanings.is_vital(name, value)
        if is_vital and self._set_flag(way):
            return None
        if place is not None and name not in UNREADABLE and may_become_text(self._root, way, value):
            if value not in ("", [], {}):
                element, into = place
                if not into and len(way) == 1 and type(value) is dict:
                    # A whole patient or decision becomes the note, which must name its patient.
                    element = value
                _, texts = self._texts.setdefault((id(element), into), (element, []))
                texts.append(render(label_of(way), name_code(self._names, name, value)))
        elif is_vital:
            raise refusal("meaning_lost", field=".".join(way))
        return None

    def _forget_filled(self, way: Way) -> None:
        """Take back what an earlier rule has told as filled in a field that the target lacks."""
        gone = ".".join((*way, ""))
        self._context.filled = {
            name: None for name in self._context.filled if not f"{name}.".startswith(gone)
        }

    def _set_flag(self, way: Way) -> bool:
        """Set the flag that says the same as a vital value; return whether the target has one."""
        (element, model) = self._holders[-1]
        flag = self._meanings.flags.get(way[-1], "")
        if flag not in model.fields:
            return False
        if element.get(flag) is False:
            self._context.lost[".".join((*way[:-1], flag))] = None
        element[flag] = True
        return True

    def _find_place(self, way: Way) -> tuple[Element, str] | None:
        """Return the element and the field for a text: the nearest free text, else a medical note,
        else the free text of the use case's main part. Return None if the model has none of these.
        """
        for element, model in reversed(self._holders[1:]):
            if into := _find_text_field(model):
                return element, into
        body, model = self._holders[0]
        into = _find_text_field(model)
        if into.endswith("[]") and way[0] == LATER_CALLS and len(self._holders) > 1:
            return self._holders[1][0], f"/{into}"
        if into and way[0] not in _MEDICAL_OWNERS:
            return body, into
        # The note names the patient of the outermost part, if that has one.
        if _MEDICAL_NOTES in model.fields:
            return self._holders[:2][-1][0], ""
        # The place's free text leaves with the case. What the fire service wrote (`note_owner`) is
        # no secret to it.
        if stays_in_case(self._root, way[0]) and not self._context.note_owner:
            return None
        for name, node in model.fields.items():
            if (
                type(node) is Object
                and type(body.get(name)) is dict
                and (into := _find_text_field(node))
            ):
                return body[name], into
        return None

    # ---- what the target requires ----------------------------------------------------------------

    def _fill_object(self, element: Element, model: Object, way: Way) -> None:
        for name, node in model.fields.items():
            if name in model.required and name not in element:
                if (value := self._make(node, (*way, name))) is not None:
                    element[name] = value
                    self._context.filled[".".join((*way, name))] = None

    def _make(self, node: Node, way: Way) -> Any:
        """Return the least committal value of a required field, or None if each value would be a
        fact."""
        fill = self._meanings.find_fill((self._root, *way)) or _NO_FILL
        body = self._context.root
        if (
            fill.like
            and not _mentions(body, fill.unless)
            and (same := get(body, _split(fill.like))) is not None
        ):
            if type(node) is not Text or _compile_check(node, way[-1])(same):
                return same
        if type(node) is Object:
            made = {
                name: self._make(node.fields[name], (*way, name))
                for name in node.fields
                if name in node.required
            }
            if (
                "label" in made
                and (code := self._meanings.find_fill((*way, "code")))
                and code.label
            ):
                made["label"] = code.label
            return None if None in made.values() else made
        if type(node) is not Text:
            return None
        if node.codes is not None:
            return self._find_other(node, way) or (
                fill.assumed if fill.assumed in node.codes else None
            )
        if fill.value or fill.assumed:
            return self._context.expand(fill.value or fill.assumed)
        unknown = self._meanings.unknown[0]
        # Two unknown ids would be the same one.
        is_id = way[-1] in KINDS or way[-1].lower().endswith("id")
        return unknown if not is_id and is_valid_text(unknown, node) else None


@lru_cache(maxsize=4096)
def _compile_field_checks(model: Object) -> Mapping[str, _Check]:
    """Build the check of each field of a class, by the field's name."""
    return {name: _compile_check(node, name) for name, node in model.fields.items()}


def _compile_object_check(model: Object) -> _Check:
    """Build the check that an object has each required field, and only fields that fit."""
    checks: dict[str, _Check] = {}  # filled at first use: a class may contain itself
    required = tuple(model.required)
    # Most fields take any text. Testing their type here saves a call for each.
    plain_texts = {name for name, node in model.fields.items() if _takes_any_text(node, name)}

    def check_object(element: Any) -> bool:
        if type(element) is not dict:
            return False
        for name in required:
            if name not in element:
                return False
        if not checks:
            checks.update(_compile_field_checks(model))
        for name, value in element.items():
            if name in plain_texts:
                if type(value) is not str:
                    return False
            elif name not in checks or not checks[name](value):
                return False
        return True

    return check_object


def _takes_any_text(node: Node, name: str) -> bool:
    """Return whether fitting leaves every text in this field as it is."""
    if not isinstance(node, Text):
        return False
    # No other time can stand for a wrong one, and ids are folded later.
    if node.date_time or name in KINDS:
        return True
    return node.codes is None and node.pattern is None and not node.limits


@lru_cache(maxsize=16384)
def _compile_check(node: Node, name: str) -> _Check:
    """Build the check of a field. Most of a message passes it, and is not walked."""
    if isinstance(node, Object):
        return _compile_object_check(node)
    if isinstance(node, Array):
        check = _compile_check(node.items, name)
        most = inf if node.max_items is None else node.max_items
        return lambda value: type(value) is list and len(value) <= most and all(map(check, value))
    if not isinstance(node, Text):
        return lambda value: isinstance(value, (int, float))
    if _takes_any_text(node, name):
        return _IS_TEXT
    if node.limits:
        return partial(is_valid_text, node=node)
    if node.codes is not None:
        codes = frozenset(node.codes)
        return lambda value: type(value) is str and value in codes
    matches = matcher(node.pattern or "")
    # Most codes are published ones, and a lookup is much cheaper than a match.
    published = frozenset(filter(matches, node.nomenclature_codes or ()))
    return lambda value: type(value) is str and (value in published or matches(value))


@lru_cache(maxsize=4096)
def _find_first_listed(node: Text, choices: tuple[str, ...]) -> str | None:
    """Return the first of the choices that is in the field's closed list, or None."""
    return next((choice for choice in choices if choice in (node.codes or ())), None)


@lru_cache(maxsize=4096)
def _find_text_field(model: Object) -> str:
    """Return a class's field for free text, as `Context.write_note` names it; "" if it has none."""
    for name in _TEXT_FIELDS:
        node = model.fields.get(name)
        text = node.items if type(node) is Array else node
        if type(text) is Text and text.codes is None and text.pattern is None and not text.limits:
            return name if text is node else f"{name}[]"
    return ""


def _mentions(body: Element, labels: tuple[str, ...]) -> bool:
    notes = get(body, _split(ALERT_NOTES)) or ()
    return any(label in note.get("freetext", "") for label in labels for note in notes)


def _split(path: str) -> Way:
    return tuple(path.split("."))
