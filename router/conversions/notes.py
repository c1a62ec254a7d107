"""What a model has no field for, as text for people.

The layout is that of the national converter, so that a message reads the same whichever hub converted it: block YAML
with French words for the fields. Only where long lines break differs.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

WORDS: Final[Mapping[str, str]] = {
    "externalLocationId": "Identifiant(s) du lieu:\n",
    "source": "Type :",
    "value": "Valeur :",
    "freetext": "Informations complémentaires :",
    "rppsId": "Identifiant RPPS :",
    "firstName": "Prénom: ",
    "lastName": "Nom :",
    "complete": "Nom complet :",
    "type": " - ",
    "detail": "",
    "contact": "Contact(s) :",
    "detailedName": "",
    "count": "Nombre de victimes :",
    "general": "Commentaire général :",
    "mainVictim": "Victime principale :",
}
"""Field -> what stands in its place. A field that is not here keeps its name."""

_QUOTED: Final = re.compile(
    # YAML's own signs, and texts that YAML 1.1 reads as something else: truth, nothing, numbers, dates.
    r"""[\s#,\[\]{}&*!|>'"%@`].*|.*\s|.*(?::\s|\s\#).*|.*:|[-?:](?:\s.*)?|(?:---|\.\.\.).*"""
    r"""|(?:yes|no|on|off|true|false|null)|~|=|<<"""
    r"""|[-+]?(?:0b[01_]+|0x[0-9a-f_]+|[0-9][0-9_]*(?::[0-5]?[0-9])*(?:\.[0-9_]*(?:e[-+][0-9]+)?)?)"""
    r"""|\.[0-9][0-9_]*(?:e[-+][0-9]+)?|[-+]?\.inf|\.nan"""
    r"""|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:(?:t|\s+)[0-9]{1,2}:[0-9]{2}:[0-9]{2}[0-9.:+\sz-]*)?""",
    re.IGNORECASE | re.DOTALL | re.VERBOSE,
).fullmatch
_CONTROL: Final = re.compile(r"[\x00-\x09\x0b-\x1f\x7f]|\s\n|\n\s").search
_LINE_ENDS: Final = re.compile(r"\n+")


def words(value: Any) -> str:
    """Every text in a value, each behind a blank."""
    if isinstance(value, str):
        return f" {value}"
    inner = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return "".join(words(item) for item in inner)


def block(value: Any) -> str:
    """A value as block YAML, its fields in words."""
    if isinstance(value, (dict, list)) and value:
        return "\n".join(_lines(value)) + "\n"
    text = _scalar(value, "  ")
    return f"{text}\n" if text[:1] in "'\"[{" else f"{text}\n...\n"


def _lines(value: dict[str, Any] | list[Any]) -> Iterator[str]:
    """The lines of a list or an object that is not empty."""
    if isinstance(value, list):
        for item in value:
            first, *others = _lines(item) if isinstance(item, (dict, list)) and item else [_scalar(item, "  ")]
            yield f"- {first}"
            yield from (f"  {line}" for line in others)
        return
    for name in sorted(value):
        item, word = value[name], WORDS.get(name, f"{name}:")
        if isinstance(item, (dict, list)) and item:
            yield word
            indent = "  " if isinstance(item, dict) else ""
            yield from (f"{indent}{line}" for line in _lines(item))
        else:
            yield f"{word} {_scalar(item, '  ')}"


def _scalar(value: Any, indent: str) -> str:
    if isinstance(value, str):
        if _CONTROL(value):
            return '"' + value.replace("\\", "\\\\").replace('"', '\\"').replace("\t", "\\t").replace("\n", "\\n") + '"'
        if value and not _QUOTED(value) and "\n" not in value:
            return value
        return "'" + _LINE_ENDS.sub(lambda ends: f"{ends[0]}\n{indent}", value.replace("'", "''")) + "'"
    if value is None or isinstance(value, bool):
        return str(value).lower().replace("none", "null")
    return str(value)
