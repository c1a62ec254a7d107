"""Formats the comparison of two packs as text for a terminal, or as Markdown."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from admin.models.changes import FieldChange
from validators import Lang

_SIDES: Final = (
    (
        True,
        True,
        "incompatible pour les émetteurs et les destinataires",
        "breaks senders and recipients",
    ),
    (True, False, "incompatible pour les émetteurs", "breaks senders"),
    (False, True, "incompatible pour les destinataires", "breaks recipients"),
    (False, False, "compatible pour tous", "breaks nobody"),
)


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


def _is_listed(group: list[FieldChange], lists_all: bool) -> bool:
    return lists_all or group[0].breaks_senders or group[0].breaks_recipients


def comparison(
    old: str, new: str, changes: list[FieldChange], lang: Lang, lists_all: bool
) -> Iterator[str]:
    """Yield a comparison for the terminal: the counts, then a line for each change.

    The changes that break nobody get their lines only with `lists_all`.
    """
    if not changes:
        yield (
            f"{old} → {new}: nothing differs" if lang == "en" else f"{old} → {new} : rien ne change"
        )
        return
    yield f"{old} → {new}"
    for title, found in sides(changes, lang):
        yield f"{len(found):>5}  {title}"
    for title, found in sides(changes, lang):
        if not _is_listed(found, lists_all):
            continue
        yield f"\n{title}"
        for change in found:
            yield (
                f"  {' '.join(filter(None, (change.model, change.field)))}  {change.sentence(lang)}"
            )


def markdown(
    old: str, new: str, changes: list[FieldChange], lang: Lang, lists_all: bool
) -> Iterator[str]:
    """Yield a comparison as Markdown, with a table for each group that `comparison` lists."""
    yield f"# {old} → {new}"
    if not changes:
        yield "\nNothing differs." if lang == "en" else "\nRien ne change."
    heads = ("model", "field", "change") if lang == "en" else ("modèle", "champ", "changement")
    for title, found in sides(changes, lang):
        yield f"\n## {title[0].upper()}{title[1:]} ({len(found)})"
        if not _is_listed(found, lists_all):
            continue
        yield f"\n| {' | '.join(heads)} |\n|---|---|---|"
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
        | ({"was_required": not each.old.startswith("0")} if each.what == "removed" else {})
        for each in changes
    ]
