"""Formats models and pack comparisons as text for a terminal, or as Markdown."""

from collections.abc import Iterable, Iterator
from textwrap import wrap
from typing import Any, Final

import orjson

from admin.models import words
from admin.models.compare import FieldChange
from admin.models.examples import text_for
from admin.models.fields import Field, Models
from validators import Lang
from validators.pattern_words import rule_of

_SIDES: Final = (
    (True, True, "casse les émetteurs et les destinataires", "breaks senders and recipients"),
    (True, False, "casse les émetteurs", "breaks senders"),
    (False, True, "casse les destinataires", "breaks recipients"),
    (False, False, "ne casse personne", "breaks nobody"),
)
_MOST_CODES: Final = 400
_COLUMNS: Final = 80
_XML_TYPES: Final = {
    "text": "xs:string",
    "date": "xs:dateTime",
    "day": "xs:date",
    "number": "xs:decimal",
    "integer": "xs:int",
    "boolean": "xs:boolean",
    "group": "",
}


def sides(changes: list[FieldChange], lang: Lang) -> Iterator[tuple[str, list[FieldChange]]]:
    """Group the changes by whom they break; yield each group's title and changes."""
    for senders, recipients, *titles in _SIDES:
        found = [
            each
            for each in changes
            if (each.breaks_senders, each.breaks_recipients) == (senders, recipients)
        ]
        if found:
            yield titles[lang == "en"], found


def comparison(old: str, new: str, changes: list[FieldChange], lang: Lang) -> Iterator[str]:
    """Yield a comparison for the terminal: the counts, then a line for each change."""
    if not changes:
        yield (
            f"{old} → {new}: nothing differs" if lang == "en" else f"{old} → {new} : rien ne change"
        )
        return
    yield f"{old} → {new}"
    for title, found in sides(changes, lang):
        yield f"{len(found):>5}  {title}"
    for title, found in sides(changes, lang):
        yield f"\n{title}"
        for change in found:
            yield (
                f"  {' '.join(filter(None, (change.model, change.field)))}  {change.sentence(lang)}"
            )


def markdown(old: str, new: str, changes: list[FieldChange], lang: Lang) -> Iterator[str]:
    """Yield a comparison as Markdown, with a table for each group of changes."""
    yield f"# {old} → {new}"
    if not changes:
        yield "\nNothing differs." if lang == "en" else "\nRien ne change."
    heads = ("model", "field", "change") if lang == "en" else ("modèle", "champ", "changement")
    for title, found in sides(changes, lang):
        yield (
            f"\n## {title[0].upper()}{title[1:]} ({len(found)})\n\n| {' | '.join(heads)} "
            "|\n|---|---|---|"
        )
        for change in found:
            field = f"`{change.field}`" if change.field else ""
            yield (
                f"| {change.model} | {field} | "
                f"{change.sentence(lang).replace('|', chr(92) + '|')} |"
            )


def as_json(changes: Iterable[FieldChange]) -> list[dict[str, Any]]:
    return [
        {
            "model": each.model,
            "field": each.field,
            "what": each.what,
            "breaks_senders": each.breaks_senders,
            "breaks_recipients": each.breaks_recipients,
            "fr": each.sentence("fr"),
            "en": each.sentence("en"),
        }
        for each in changes
    ]


# ---- one model -----------------------------------------------------------------------------------


def tree(models: Models, root: str, lang: Lang, *, as_xml: bool) -> Iterator[str]:
    """Yield a line for each field of a model: name, cardinality, type and label."""
    entry = models.entries[root]
    fields = list(models.by_name[entry.model].values())
    yield f"{entry.model}  {label(fields[0], lang)}  <{root}>" + (
        f"  {entry.namespace}" if as_xml else ""
    )
    rows = [
        (f"{'  ' * len(field.path)}{field.path[-1]}", _type(field, lang, as_xml), field)
        for field in fields[1:]
    ]
    names = max((len(name) for name, _, _ in rows), default=0)
    types = max((len(kind) for _, kind, _ in rows), default=0)
    for name, kind, field in rows:
        yield f"{name:<{names}}  {field.cardinality:<4}  {kind:<{types}}  {label(field, lang)}"


def label(field: Field, lang: Lang) -> str:
    return field.english if lang == "en" else field.french


def _type(field: Field, lang: Lang, as_xml: bool) -> str:
    shape = words.shape_of(field).removesuffix("[]")
    if as_xml:
        return _XML_TYPES[shape]
    codes = f" ({len(field.codes)} codes)" if field.codes else ""
    limits = f" ({words.limits(field, lang)})" if field.limits else ""
    return f"{words.shape(shape, lang)}{codes}{limits}"


def details(models: Models, root: str, field: Field, lang: Lang) -> Iterator[str]:
    """Yield the lines that describe one field in full."""
    english = lang == "en"
    entry = models.entries[root]
    yield f"{label(field, lang)}  {field.cardinality}  {_type(field, lang, False)}"
    if note := field.note[english]:
        yield from wrap(note, _COLUMNS, initial_indent="  ", subsequent_indent="  ")
    yield f"  JSON  {root}.{field.name}"
    yield f"  XML   /{root}/{'/'.join(field.path)}  {entry.namespace}"
    if field.pattern:
        yield (
            f"  {'pattern' if english else 'forme'}  {field.pattern}  "
            f"{rule_of(field.pattern, lang)}"
        )
    if field.kind == "text":
        yield f"  {'such as' if english else 'exemple'}  {orjson.dumps(text_for(field)).decode()}"
    listed = models.codes_of(field.nomenclature) if field.nomenclature else {}
    codes = field.codes if field.codes is not None else tuple(listed)
    if codes:
        yield f"  {_strictness(field, lang)}"
        yield from (
            f"    {code}  {listed.get(code.strip(), '')}".rstrip(" ")
            for code in codes[:_MOST_CODES]
        )


def _strictness(field: Field, lang: Lang) -> str:
    name = f" {field.nomenclature}" if field.nomenclature else ""
    if field.codes is not None:
        return (
            f"codes{name}: any other is refused"
            if lang == "en"
            else f"codes{name} : tout autre est refusé"
        )
    return (
        f"codes{name}: another is only warned of"
        if lang == "en"
        else f"codes{name} : un autre donne un avertissement"
    )
