"""Lists the changes between two packs of message models, and whom each change breaks.

A change breaks senders if the new pack refuses a message that the old pack accepts. It breaks
recipients if the new pack accepts a message that the old pack refuses. So a change that breaks
senders from A to B breaks recipients from B to A. The only I/O is reading the packs' files.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from math import inf
from typing import Any, Final

import interegular
from interegular.fsm import Alphabet
from msgspec import Struct, structs

from admin.models import words
from admin.models.fields import Field, Models
from validators import Lang
from validators.pattern_words import rule_of
from validators.patterns import matcher

_SENTENCES: Final[Mapping[str, tuple[str, str]]] = {
    "model_added": ("le modèle est nouveau", "the model is new"),
    "model_removed": ("le modèle n'existe plus", "the model is gone"),
    "renamed": ("s'appelait {old}", "was called {old}"),
    "namespace": (
        "l'espace de noms passe de {old} à {new}",
        "the namespace goes from {old} to {new}",
    ),
    "added": ("est nouveau ({new})", "is new ({new})"),
    "removed": ("n'existe plus", "is gone"),
    "required": ("devient obligatoire", "becomes required"),
    "optional": ("devient facultatif", "becomes optional"),
    "cardinality": ("passe de {old} à {new}", "goes from {old} to {new}"),
    "type": ("change de type : {old} → {new}", "changes its type: {old} → {new}"),
    "pattern": ("change de forme : {old} → {new}", "changes its pattern: {old} → {new}"),
    "pattern_detail": (
        "change un détail de sa forme ({new})",
        "changes a detail of its pattern ({new})",
    ),
    "limits": ("change de limites : {old} → {new}", "changes its limits: {old} → {new}"),
    "filled": ("n'accepte plus de liste vide", "takes no empty list any more"),
    "emptied": ("accepte une liste vide", "takes an empty list"),
    "codes_added": ("accepte de nouveaux codes : {new}", "takes new codes: {new}"),
    "codes_removed": ("n'accepte plus : {old}", "takes no more: {old}"),
    "list_opened": ("accepte des codes hors de sa liste{new}", "takes codes outside its list{new}"),
    "list_closed": ("n'accepte plus que les codes de sa liste", "takes only the codes of its list"),
    "labels": ("a d'autres codes conseillés ({new})", "has other recommended codes ({new})"),
    "fields_opened": ("accepte des champs inconnus", "takes unknown fields"),
    "fields_closed": ("n'accepte plus de champs inconnus", "takes no unknown fields any more"),
}
_MOST_CODES: Final = 8
_DATE: Final = (
    "[0-9]{4}-(0[1-9]|1[0-2])-([0-2][1-9]|[12]0)T([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]"
    r"(\.[0-9]+)?(Z|[+\-]([01][0-9]|2[0-3]):[0-5][0-9])"
)
"""A pattern for date-times, without the days 30 and 31. That suffices to compare two patterns."""
_WIDER: Final = {
    (narrow + many, wide + many)
    for narrow, wide in (("integer", "number"), ("date", "text"), ("day", "text"))
    for many in ("", "[]")
}


class FieldChange(Struct, frozen=True):
    """One change of a field, or of the model if `field` is "". `what` is a key of `_SENTENCES`."""

    model: str
    field: str
    what: str
    breaks_senders: bool
    breaks_recipients: bool
    old: str = ""
    new: str = ""
    codes: tuple[str, ...] = ()
    """All the codes that are added or removed, if `old` or `new` names only the first ones."""

    def sentence(self, lang: Lang) -> str:
        """Describe the change in words, without the field's name."""
        old = self.old
        new = self.new
        if self.what == "type":
            old, new = (words.shape(each, lang) for each in (old, new))
        elif self.what == "pattern":
            anything = "any text" if lang == "en" else "tout texte"
            old, new = (rule_of(each, lang) if each else anything for each in (old, new))
            if old == new:
                return _SENTENCES["pattern_detail"][lang == "en"].format(new=new)
        elif self.what == "limits":
            old, new = (each or ("none" if lang == "en" else "aucune") for each in (old, new))
        elif self.what == "list_opened":
            new = new and f" ({rule_of(new, lang)})"
        return _SENTENCES[self.what][lang == "en"].format(old=old, new=new).strip()


def compare(old: Models, new: Models) -> list[FieldChange]:
    """Return every change between two packs, starting with those that break senders.

    The changes that break only recipients come next.
    """
    changes = list(_models(old, new))
    return sorted(
        changes, key=lambda change: (not change.breaks_senders, not change.breaks_recipients)
    )


def _models(old: Models, new: Models) -> Iterator[FieldChange]:
    """Yield the changes of all models, matching them by root element rather than by name."""
    was = old.manifest.base_namespace
    is_now = new.manifest.base_namespace
    if was != is_now:
        aliases = (old.manifest.namespace_aliases, new.manifest.namespace_aliases)
        yield FieldChange(
            "XML", "", "namespace", was not in aliases[1], is_now not in aliases[0], was, is_now
        )
    for root in dict.fromkeys((*old.entries, *new.entries)):
        before = old.entries.get(root)
        after = new.entries.get(root)
        if before is None and after is not None:
            yield FieldChange(after.model, "", "model_added", False, True)
        elif after is None and before is not None:
            yield FieldChange(before.model, "", "model_removed", True, False)
        elif before is not None and after is not None:
            if before.model != after.model:
                yield FieldChange(after.model, "", "renamed", False, False, before.model)
            yield from _fields(
                after.model, old.by_name[before.model], new.by_name[after.model], old, new
            )


def _fields(
    model: str, before: Mapping[str, Field], after: Mapping[str, Field], old: Models, new: Models
) -> Iterator[FieldChange]:
    for name, field in before.items():
        above = ".".join(field.path[:-1])
        if name not in after and above in after:
            # A removed field breaks senders unless its class is open, and recipients if it was
            # required.
            yield FieldChange(model, name, "removed", not after[above].is_open, field.low > 0)
    for name, field in after.items():
        above = ".".join(field.path[:-1])
        if name in before:
            for change in _field(before[name], field, old, new):
                yield structs.replace(change, model=model, field=name)
        elif above in before:
            yield FieldChange(
                model,
                name,
                "added",
                field.low > 0,
                not before[above].is_open,
                new=field.cardinality,
            )


def _field(before: Field, after: Field, old: Models, new: Models) -> Iterator[FieldChange]:
    """Yield the changes of one field. `_fields` fills in the model and the field's name."""
    if words.shape_of(before) != words.shape_of(after):
        # Every whole number is a number, and every date a text.
        widened = (words.shape_of(before), words.shape_of(after)) in _WIDER
        narrowed = (words.shape_of(after), words.shape_of(before)) in _WIDER
        yield FieldChange(
            "", "", "type", not widened, not narrowed, words.shape_of(before), words.shape_of(after)
        )
        if widened or narrowed:
            yield from _limits(before, after)
        return
    yield from _limits(before, after)
    yield from _times(before, after)
    yield from _texts(before, after, old, new)
    if before.is_open != after.is_open:
        yield FieldChange(
            "",
            "",
            "fields_opened" if after.is_open else "fields_closed",
            before.is_open,
            after.is_open,
        )


def _times(before: Field, after: Field) -> Iterator[FieldChange]:
    """Yield the changes in how often a field may occur."""
    if bool(before.low) != bool(after.low):
        yield FieldChange(
            "", "", "required" if after.low else "optional", after.low > 0, before.low > 0
        )
    most, most_now = (field.high or inf for field in (before, after))
    if most != most_now or max(before.fewest, after.fewest) > 1 and before.fewest != after.fewest:
        fewer = most_now < most or after.fewest > before.fewest
        more = most_now > most or after.fewest < before.fewest
        yield FieldChange("", "", "cardinality", fewer, more, before.cardinality, after.cardinality)
    elif before.fewest != after.fewest:
        yield FieldChange(
            "", "", "filled" if after.fewest else "emptied", after.fewest > 0, before.fewest > 0
        )


def _limits(before: Field, after: Field) -> Iterator[FieldChange]:
    """Yield the change in the limits of a number, or of a text's length."""
    if before.limits != after.limits:
        old, new = (
            ", ".join(f"{each.keyword} {each.number}" for each in field.limits)
            for field in (before, after)
        )
        yield FieldChange(
            "", "", "limits", _is_stricter(after, before), _is_stricter(before, after), old, new
        )


def _is_stricter(field: Field, other: Field) -> bool:
    """Return whether `field` has a limit that `other` lacks, or that is wider in `other`."""
    theirs = {limit.is_lower: limit.strictness() for limit in other.limits}
    return any(
        limit.strictness() > theirs.get(limit.is_lower, (-inf, False)) for limit in field.limits
    )


def _texts(before: Field, after: Field, old: Models, new: Models) -> Iterator[FieldChange]:
    """Yield the changes in a text field's allowed or recommended codes, or in its pattern."""
    if before.codes is None and after.codes is None:
        if before.pattern != after.pattern:
            fewer = _takes_more(before.pattern, after.pattern, before.is_date)
            more = _takes_more(after.pattern, before.pattern, before.is_date)
            yield FieldChange("", "", "pattern", fewer, more, before.pattern, after.pattern)
        elif before.nomenclature and after.nomenclature:
            # Codes outside an open list are warned of, never refused.
            was = old.codes_of(before.nomenclature).keys()
            is_now = new.codes_of(after.nomenclature).keys()
            if was != is_now:
                yield FieldChange(
                    "", "", "labels", False, False, new=f"+{len(is_now - was)} −{len(was - is_now)}"
                )
        return
    if before.codes is None:
        yield FieldChange("", "", "list_closed", True, False)
    elif after.codes is None:
        yield FieldChange("", "", "list_opened", False, True, new=after.pattern)
    if gone := [code for code in before.codes or () if not _takes(after, code)]:
        yield FieldChange(
            "", "", "codes_removed", True, False, old=_listed(gone), codes=_if_cut(gone)
        )
    if come := [code for code in after.codes or () if not _takes(before, code)]:
        yield FieldChange(
            "", "", "codes_added", False, True, new=_listed(come), codes=_if_cut(come)
        )


def _takes(field: Field, code: str) -> bool:
    return (
        code in field.codes
        if field.codes is not None
        else not field.pattern or bool(matcher(field.pattern)(code))
    )


def _listed(codes: list[str]) -> str:
    """Format the first codes."""
    more = f" … ({len(codes)})" if len(codes) > _MOST_CODES else ""
    return ", ".join(map(_quoted, codes[:_MOST_CODES])) + more


def _if_cut(codes: list[str]) -> tuple[str, ...]:
    return tuple(map(_quoted, codes)) if len(codes) > _MOST_CODES else ()


def _quoted(code: str) -> str:
    """Quote a code that has leading or trailing spaces."""
    return code if code == code.strip() else f'"{code}"'


@lru_cache(maxsize=1024)
def _takes_more(pattern: str, other: str, is_date: bool) -> bool:
    """Return whether `pattern` accepts a text that `other` refuses; "" accepts every text.

    With `is_date`, only date-times are compared.

    The function walks both automata together and stops at the first such text, because building
    their difference would take seconds.
    """
    one = _automaton(pattern, is_date)
    two = _automaton(other, is_date)
    alphabet, (letters, others) = Alphabet.union(one.alphabet, two.alphabet)
    waiting: list[tuple[Any, Any]] = [(one.initial, two.initial)]
    seen = set(waiting)
    while waiting:
        here, there = waiting.pop()
        if here in one.finals and there not in two.finals:
            return True
        for letter in alphabet.by_transition:
            state = one.map.get(here, {}).get(letters[letter])
            step = (state, two.map.get(there, {}).get(others[letter]))
            if state is not None and step not in seen:
                seen.add(step)
                waiting.append(step)
    return False


@lru_cache(maxsize=256)
def _automaton(pattern: str, is_date: bool) -> interegular.FSM:
    """Build the automaton that accepts the whole texts that a pattern matches.

    JSON Schema patterns are unanchored by default. With `is_date`, the automaton accepts only those
    of the texts that are date-times.
    """
    inner = pattern.removeprefix("^").removesuffix("$")
    before = "" if pattern.startswith("^") else "(.|\\n)*"
    after = "" if pattern.endswith("$") else "(.|\\n)*"
    taken = interegular.parse_pattern(f"{before}({inner}){after}").to_fsm()
    return taken & interegular.parse_pattern(_DATE).to_fsm() if is_date else taken
