"""Turns faults into French or English sentences, and builds an error report's `errorCause`."""

from collections.abc import Callable, Sequence
from typing import Final, Literal

from validators.faults import Fault
from validators.pattern_words import described
from validators.reading import COMPRESSED, DEEP, SAFE_JSON_LEVELS, WIDE
from validators.xml.parsing import BLANKS_FIRST

Lang = Literal["fr", "en"]

MAX_EXPECTED_LENGTH: Final = 160
DEFAULT_MAX_FAULTS: Final = 20
DEFAULT_MAX_CHARS: Final = 4_000

_KINDS_FR: Final = {
    "null": "null",
    "boolean": "un booléen",
    "string": "un texte",
    "number": "un nombre",
    "integer": "un nombre entier",
    "array": "une liste",
    "object": "un objet",
    "JSON without byte-order mark": "JSON sans marque d'ordre (BOM)",
}
_KINDS_EN: Final = {
    "null": "null",
    "boolean": "a boolean",
    "string": "a text",
    "number": "a number",
    "integer": "a whole number",
    "array": "a list",
    "object": "an object",
}

_CORSICA: Final = {
    "fr": (
        " (les modèles nationaux n'acceptent pas les codes de la Corse, 2A… et 2B… : n'en "
        "inventez pas ; donnez le nom de la commune et omettez inseeCode, ou, s'il est "
        "obligatoire, l'adresse qui le contient)"
    ),
    "en": (
        " (the national models cannot hold the codes of Corsica, 2A… and 2B…: do not make one "
        "up; give the commune's name and leave out inseeCode or, where it is required, the "
        "address that has it)"
    ),
}


def _corsica(fault: Fault, lang: Lang) -> str:
    """Return advice about Corsica if the error is a refused code of a French town, or else "".

    Corsican town codes begin with 2A or 2B, which a pattern of five digits refuses.

    The advice is given whatever the value was, because a fault must not reveal the value.
    """
    refuses_corsica = fault.path.endswith("inseeCode") and fault.expected.strip("^$") in (
        "[0-9]{5}",
        r"\d{5}",
    )
    return _CORSICA[lang] if refuses_corsica else ""


def _fr(kind: str) -> str:
    return _KINDS_FR.get(kind, kind)


def _en(kind: str) -> str:
    return _KINDS_EN.get(kind, kind)


def _listed(expected: str, max_length: int = MAX_EXPECTED_LENGTH) -> str:
    """Truncate a long list of names or codes at a comma."""
    if len(expected) <= max_length:
        return expected
    return expected[:max_length].rpartition(", ")[0] + ", …"


def _use_cases(fault: Fault, none: str, several: str) -> str:
    allowed = _listed(fault.expected, 4 * MAX_EXPECTED_LENGTH)
    return f"{none if fault.found == 'none' else several} {allowed}"


def _place(fault: Fault, line: str, column: str) -> str:
    """Return ", line 3, column 14", or "" if the position is unknown."""
    at, _, behind = fault.found.partition(":")
    return f", {line} {at}, {column} {behind}" if behind else ""


def _utf8_fr(fault: Fault) -> str:
    if fault.found in COMPRESSED.values():
        return f"le corps est compressé ({fault.found}) : l'envoyer tel quel, sans content_encoding"
    if fault.found in (WIDE, "declared"):
        return (
            f"le corps {'est en UTF-16' if fault.found == WIDE else 'déclare un autre encodage'} "
            "; attendu : UTF-8"
        )
    return f"le corps n'est pas en UTF-8{_place(fault, 'ligne', 'octet')}"


def _utf8_en(fault: Fault) -> str:
    if fault.found in COMPRESSED.values():
        return f"the body is compressed ({fault.found}): send it as it is, without content_encoding"
    if fault.found in (WIDE, "declared"):
        return (
            f"the body {'is UTF-16' if fault.found == WIDE else 'declares another encoding'}; "
            "expected: UTF-8"
        )
    return f"the body is not UTF-8{_place(fault, 'line', 'byte')}"


def _json_fr(fault: Fault) -> str:
    if fault.found == DEEP:
        return (
            f"trop de niveaux imbriqués (maximum : {fault.expected} ; "
            f"seuls {SAFE_JSON_LEVELS} sont toujours acceptés)"
        )
    place = _place(fault, "ligne", "colonne")
    return f"le corps n'est pas un JSON lisible (attendu : {_fr(fault.expected)}{place})"


def _json_en(fault: Fault) -> str:
    if fault.found == DEEP:
        return (
            f"nested too deeply (at most {fault.expected} levels; "
            f"only {SAFE_JSON_LEVELS} are always taken)"
        )
    place = _place(fault, "line", "column")
    return f"the body is no readable JSON (expected: {fault.expected}{place})"


def _size_fr(fault: Fault) -> str:
    size = fault.found or f"plus de {fault.expected}"
    return (
        f"message trop grand : {size} octets "
        f"(maximum du hub : {fault.expected}, delivery.max_message_bytes)"
    )


def _size_en(fault: Fault) -> str:
    size = fault.found or f"more than {fault.expected}"
    return (
        f"message too large: {size} bytes "
        f"(the hub's limit is {fault.expected}, delivery.max_message_bytes)"
    )


def _xml_fr(fault: Fault) -> str:
    if fault.found == DEEP:
        return f"trop de niveaux imbriqués (maximum : {fault.expected})"
    if fault.found == BLANKS_FIRST:
        return (
            "des blancs ou une fin de ligne précèdent <?xml : "
            "cette déclaration doit commencer le corps"
        )
    return (
        f"le corps n'est pas un XML lisible (attendu : XML 1.0{_place(fault, 'ligne', 'colonne')})"
    )


def _xml_en(fault: Fault) -> str:
    if fault.found == DEEP:
        return f"nested too deeply (at most {fault.expected} levels)"
    if fault.found == BLANKS_FIRST:
        return "blanks or a line end stand before <?xml: the body must begin with that declaration"
    return f"the body is no readable XML (expected: XML 1.0{_place(fault, 'line', 'column')})"


_FRENCH: Final[dict[str, Callable[[Fault], str]]] = {
    "json": _json_fr,
    "surrogate": lambda f: (
        f"un texte contient la moitié d'un caractère (surrogate{_place(f, 'ligne', 'colonne')}), "
        "sans doute d'un emoji : écrivez chaque caractère en entier, et ne tronquez un texte "
        "qu'entre deux caractères"
    ),
    "utf8": _utf8_fr,
    "type": lambda f: f"attendu : {_fr(f.expected)}, trouvé : {_fr(f.found)}",
    "required": lambda f: f"champ obligatoire absent (attendu : {_fr(f.expected)})",
    "unknown": lambda f: f"champ inconnu (champs permis : {_listed(f.expected) or 'aucun'})",
    "enum": lambda f: f"code hors de sa liste (codes permis : {_listed(f.expected)})",
    "pattern": lambda f: f"attendu : {described(f.expected, 'fr')}{_corsica(f, 'fr')}",
    "format": lambda f: (
        "attendu : une date qui existe, sans heure ni fuseau, comme 2024-01-31"
        if f.expected == "date"
        else (
            "attendu : date et heure RFC 3339 avec décalage horaire, "
            "comme 2024-01-31T12:00:00+01:00"
        )
    ),
    "min_length": lambda f: f"texte trop court (longueur minimale : {f.expected})",
    "max_length": lambda f: f"texte trop long (longueur maximale : {f.expected})",
    "minimum": lambda f: f"nombre trop petit (minimum : {f.expected})",
    "maximum": lambda f: f"nombre trop grand (maximum : {f.expected})",
    "exclusive_minimum": lambda f: f"nombre trop petit (attendu : plus de {f.expected})",
    "exclusive_maximum": lambda f: f"nombre trop grand (attendu : moins de {f.expected})",
    "min_items": lambda f: f"trop peu d'éléments (minimum : {f.expected})",
    "max_items": lambda f: f"trop d'éléments (maximum : {f.expected})",
    "use_case": lambda f: _use_cases(
        f,
        "aucun cas d'usage connu ; un est attendu parmi",
        "plusieurs cas d'usage ; un seul est attendu parmi",
    ),
    "repeated": lambda f: (
        "champ présent plusieurs fois dans le même objet, ou écrit avec une autre casse"
    ),
    "model": lambda f: f"refusé par le modèle {f.expected}",
    "nomenclature": lambda f: f"code absent de la nomenclature {f.expected}",
    "xml": _xml_fr,
    "doctype": lambda f: "DOCTYPE interdit",
    "root": lambda f: (
        f"élément racine inconnu (permis : {_listed(f.expected, 4 * MAX_EXPECTED_LENGTH)})"
    ),
    "namespace": lambda f: (
        f"espace de noms incorrect (attendu : {f.expected or 'celui du parent'})"
    ),
    "order": lambda f: f"élément mal placé : il doit précéder {f.expected}",
    "attribute": lambda f: f"attribut inconnu (attributs permis : {f.expected or 'aucun'})",
    "text": lambda f: "texte entre les éléments",
    "torn": lambda f: "texte coupé par un commentaire, une instruction ou une section CDATA",
    "namespace_alias": lambda f: f"ancien espace de noms, lu comme {f.expected}",
    "open": lambda f: (
        "contenu libre que l'XML ne peut pas porter"
        + (f" (plus de {f.expected} niveaux imbriqués)" if f.found == DEEP else "")
    ),
    "xml_list": lambda f: (
        "liste que l'XML ne peut pas porter (vide, de listes, ou d'un seul élément libre)"
    ),
    "xml_name": lambda f: "nom de champ qui n'est pas un nom XML",
    "xml_int": lambda f: "nombre entier que l'XML ne peut pas porter (plus de 32 bits)",
    "xml_size": lambda f: f"trop long en XML (maximum : {f.expected} octets)",
    "left_out": lambda f: (
        "partie que le JSON ne peut pas porter : seuls ceux qui lisent l'XML la reçoivent, "
        "et le hub peut la retirer de ce qui sort de la santé"
    ),
    "size": _size_fr,
    "values": lambda f: f"trop de valeurs (maximum : {f.expected})",
    "xml_text": lambda f: "texte avec un caractère que l'XML 1.0 ne peut pas porter",
    "more": lambda f: f"autres erreurs non détaillées : {f.expected}",
}
_ENGLISH: Final[dict[str, Callable[[Fault], str]]] = {
    "json": _json_en,
    "surrogate": lambda f: (
        f"a text has half of a character (a surrogate{_place(f, 'line', 'column')}), "
        "probably of an emoji:"
        " write each character whole, and cut a text only between two characters"
    ),
    "utf8": _utf8_en,
    "type": lambda f: f"expected: {_en(f.expected)}, found: {_en(f.found)}",
    "required": lambda f: f"required field missing (expected: {_en(f.expected)})",
    "unknown": lambda f: f"unknown field (allowed fields: {_listed(f.expected) or 'none'})",
    "enum": lambda f: f"code outside its list (allowed codes: {_listed(f.expected)})",
    "pattern": lambda f: f"expected: {described(f.expected, 'en')}{_corsica(f, 'en')}",
    "format": lambda f: (
        "expected: a date that exists, without time or zone, such as 2024-01-31"
        if f.expected == "date"
        else "expected: RFC 3339 date and time with its offset, such as 2024-01-31T12:00:00+01:00"
    ),
    "min_length": lambda f: f"text too short (minimum length: {f.expected})",
    "max_length": lambda f: f"text too long (maximum length: {f.expected})",
    "minimum": lambda f: f"number too small (minimum: {f.expected})",
    "maximum": lambda f: f"number too large (maximum: {f.expected})",
    "exclusive_minimum": lambda f: f"number too small (expected: more than {f.expected})",
    "exclusive_maximum": lambda f: f"number too large (expected: less than {f.expected})",
    "min_items": lambda f: f"too few items (minimum: {f.expected})",
    "max_items": lambda f: f"too many items (maximum: {f.expected})",
    "use_case": lambda f: _use_cases(
        f,
        "no known use case; one is expected among",
        "several use cases; only one is expected among",
    ),
    "repeated": lambda f: "field that stands more than once in the same object, or in another case",
    "model": lambda f: f"refused by the model {f.expected}",
    "nomenclature": lambda f: f"code outside the nomenclature {f.expected}",
    "xml": _xml_en,
    "doctype": lambda f: "DOCTYPE is forbidden",
    "root": lambda f: (
        f"unknown root element (allowed: {_listed(f.expected, 4 * MAX_EXPECTED_LENGTH)})"
    ),
    "namespace": lambda f: (
        f"wrong namespace (expected: {f.expected or 'that of the element around it'})"
    ),
    "order": lambda f: f"misplaced element: it must come before {f.expected}",
    "attribute": lambda f: f"unknown attribute (allowed attributes: {f.expected or 'none'})",
    "text": lambda f: "text between elements",
    "torn": lambda f: "text cut in two by a comment, an instruction or a CDATA section",
    "namespace_alias": lambda f: f"earlier namespace, read as {f.expected}",
    "open": lambda f: (
        "free content that XML cannot carry"
        + (f" (nested deeper than {f.expected} levels)" if f.found == DEEP else "")
    ),
    "xml_list": lambda f: (
        "a list that XML cannot carry (empty, of lists, or of a single free item)"
    ),
    "xml_name": lambda f: "a field name that is no XML name",
    "xml_int": lambda f: "a whole number that XML cannot carry (beyond 32 bits)",
    "xml_size": lambda f: f"too long in XML (at most {f.expected} bytes)",
    "left_out": lambda f: (
        "a part that JSON cannot carry: only those who read XML get it, "
        "and the hub may remove it from what leaves the health force"
    ),
    "size": _size_en,
    "values": lambda f: f"too many values (at most {f.expected})",
    "xml_text": lambda f: "a text with a character that XML 1.0 cannot carry",
    "more": lambda f: f"further faults not listed: {f.expected}",
}
SENTENCES: Final = {"fr": _FRENCH, "en": _ENGLISH}


def sentence(fault: Fault, lang: Lang) -> str:
    """Describe a fault in plain words, beginning with its path, without a full stop.

    The fault "more", which only counts further faults, gets no path.
    """
    what = explanation(fault, lang)
    if fault.rule == "more":
        return what
    return f"{fault.path} : {what}" if lang == "fr" else f"{fault.path}: {what}"


def explanation(fault: Fault, lang: Lang) -> str:
    """Describe a fault in plain words, without its path."""
    return SENTENCES[lang][fault.rule](fault)


def error_cause(
    faults: Sequence[Fault],
    lang: Lang = "fr",
    limit: int = DEFAULT_MAX_FAULTS,
    max_chars: int = DEFAULT_MAX_CHARS,
) -> str:
    """Describe up to `limit` faults within `max_chars` characters, and count those left out."""
    listed = [fault for fault in faults if fault.rule != "more"]
    left_out = sum(int(fault.expected) for fault in faults if fault.rule == "more")
    remaining_chars = max_chars - len(_and_more(10**9, lang))
    shown: list[str] = []
    for fault in listed[:limit]:
        text = sentence(fault, lang) + "."
        remaining_chars -= len(text) + 1
        if remaining_chars < 0:
            break
        shown.append(text)
    left_out += len(listed) - len(shown)
    return " ".join([*shown, _and_more(left_out, lang)] if left_out else shown)


def _and_more(count: int, lang: Lang) -> str:
    return (
        f"Autres erreurs non détaillées : {count}."
        if lang == "fr"
        else f"Further faults not listed: {count}."
    )
