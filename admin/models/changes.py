"""Defines one change between two packs of message models, and its sentences."""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from admin.models import words
from validators import Lang
from validators.pattern_words import rule_of

_SENTENCES: Final[Mapping[str, tuple[str, str]]] = {
    "model_added": ("le modèle est nouveau", "the model is new"),
    "model_removed": ("le modèle n'existe plus", "the model is gone"),
    "renamed": ("s'appelait {old}", "was called {old}"),
    "namespace": (
        "l'espace de noms passe de {old} à {new}",
        "the namespace goes from {old} to {new}",
    ),
    "aliases_added": (
        "accepte aussi l'espace de noms {new}",
        "also takes the namespace {new}",
    ),
    "aliases_removed": (
        "n'accepte plus l'espace de noms {old}",
        "takes the namespace {old} no more",
    ),
    "root": (
        "l'élément racine passe de {old} à {new}",
        "the root element goes from {old} to {new}",
    ),
    "header_added": ("exige l'en-tête", "requires the header"),
    "header_removed": ("n'a plus d'en-tête", "has no header any more"),
    "kept_in_health": (
        "ne peut plus quitter la force santé",
        "may no longer leave the health force",
    ),
    "let_out_of_health": ("peut quitter la force santé", "may leave the health force"),
    "order": (
        "change l'ordre de ses éléments XML : {old} → {new}",
        "changes the order of its XML elements: {old} → {new}",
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
