"""What the hub tells its operators: a code with arguments, worded in French and English. No I/O.

Commands and `/health` print the English text, the pages show either, and code looks only at the
code (docs/architecture.md#reasons).
"""

from collections.abc import Iterable, Mapping
from enum import Enum
from functools import reduce
from typing import Final, Self

from msgspec import Struct


class Wording(Enum):
    """The base of a table of codes. A value is a French and an English template."""

    def __init__(self, french: str, english: str) -> None:
        self.french = french
        self.english = english

    def __call__(self, **arguments: object) -> Phrase:
        """Return this code's phrase. An argument is a phrase, or the same in both languages."""
        return Phrase(self, arguments)

    @classmethod
    def named(cls, name: str) -> Phrase:
        """Return the phrase of the code with a name, or the name if a later release has made it."""
        code = cls.__members__.get(name.upper())
        return code() if code else Plain.NAME(name=name)


class Phrase(str):
    """The English text of a code with its arguments."""

    code: Wording
    arguments: Mapping[str, object]

    def __new__(cls, code: Wording, arguments: Mapping[str, object]) -> Self:
        phrase = super().__new__(cls, code.english.format_map(arguments))
        phrase.code = code
        phrase.arguments = arguments
        return phrase

    @property
    def french(self) -> str:
        arguments = {
            name: value.french if isinstance(value, Phrase) else value
            for name, value in self.arguments.items()
        }
        return self.code.french.format_map(arguments)

    @property
    def codes(self) -> tuple[str, ...]:
        """The names of this phrase's code and of those within it."""
        inner = (each for each in self.arguments.values() if isinstance(each, Phrase))
        own = () if isinstance(self.code, Plain) else (self.code.name,)
        return tuple(dict.fromkeys((*own, *(code for each in inner for code in each.codes))))


class Plain(Wording):
    """The codes that say nothing of their own."""

    NOTHING = "", ""
    NAME = "{name}", "{name}"
    UNTRANSLATED = "« {text} »", "{text}"
    """An English text of a library or of the broker."""
    BLANK = "{first} {second}", "{first} {second}"
    COMMA = "{first}, {second}", "{first}, {second}"
    SEMICOLON = "{first} ; {second}", "{first}; {second}"
    COLON = "{first} : {second}", "{first}: {second}"
    AND = "{first} et {second}", "{first} and {second}"
    OR = "{first} ou {second}", "{first} or {second}"


NOTHING: Final = Plain.NOTHING()


def joined(separator: Plain, texts: Iterable[str]) -> Phrase:
    """Join phrases and names, leaving out the empty ones."""
    phrases = [
        each if isinstance(each, Phrase) else Plain.NAME(name=each) for each in texts if each
    ]
    return reduce(lambda one, other: separator(first=one, second=other), phrases or [NOTHING])


def phrase_of(reason: str | BaseException) -> Phrase:
    """Return the phrase that a text is or an error has. Any other text stays in English."""
    for text in reason.args if isinstance(reason, BaseException) else (reason,):
        if isinstance(text, Phrase):
            return text
    return Plain.UNTRANSLATED(text=str(reason)) if str(reason) else NOTHING


class Translated(Struct, frozen=True):
    """A text in both languages, as the pages get it."""

    fr: str
    en: str


def translated(phrase: Phrase) -> Translated:
    return Translated(phrase.french, str(phrase))
