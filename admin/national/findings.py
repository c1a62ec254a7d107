"""Collects what an import has to say. Clients with the same finding share one line."""

from collections.abc import Sequence
from typing import Final

_NAMES_SHOWN: Final = 6


class Lines:
    """Sentences in the order in which they came up, each with the names that it holds for."""

    def __init__(self) -> None:
        self._names: dict[str, dict[str, None]] = {}
        self._in_full: set[str] = set()

    def add(self, sentence: str, *names: str, in_full: bool = False) -> None:
        """Add a sentence. A long list of names is cut, unless the operator must look at each one
        (`in_full`)."""
        self._names.setdefault(sentence, {}).update(dict.fromkeys(names))
        if in_full:
            self._in_full.add(sentence)

    def texts(self) -> list[str]:
        return [
            f"{sentence}: {_listed([*names], sentence in self._in_full)}" if names else sentence
            for sentence, names in self._names.items()
        ]


def _listed(names: Sequence[str], in_full: bool) -> str:
    if in_full or len(names) <= _NAMES_SHOWN + 1:
        return ", ".join(names)
    return f"{', '.join(names[:_NAMES_SHOWN])} and {len(names) - _NAMES_SHOWN} more"


class Findings:
    """With any of `faults`, the import writes nothing."""

    def __init__(self) -> None:
        self.faults = Lines()
        self.rules = Lines()
        """The national rules that were applied, and that no file states."""
        self.unapplied = Lines()
        """Keys that change nobody's messages."""
        self.to_check = Lines()
