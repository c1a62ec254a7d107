"""Collects the errors and remarks of an import. Clients with the same finding share one line."""

from collections.abc import Sequence
from typing import Final

_NAMES_SHOWN: Final = 6


class Lines:
    """An ordered set of sentences, each with the names (of clients, say) to which it applies."""

    def __init__(self) -> None:
        self._names: dict[str, dict[str, None]] = {}
        self._in_full: set[str] = set()

    def add(self, sentence: str, *names: str, in_full: bool = False) -> None:
        """Add a sentence, or add more names to a sentence that is there already.

        A long list of names is shortened, unless `in_full` says that the operator must see them
        all.
        """
        self._names.setdefault(sentence, {}).update(dict.fromkeys(names))
        if in_full:
            self._in_full.add(sentence)

    def texts(self) -> list[str]:
        """Return one line for each sentence, followed by its names."""
        return [
            f"{sentence}: {_listed([*names], sentence in self._in_full)}" if names else sentence
            for sentence, names in self._names.items()
        ]


def _listed(names: Sequence[str], in_full: bool) -> str:
    if in_full or len(names) <= _NAMES_SHOWN + 1:
        return ", ".join(names)
    return f"{', '.join(names[:_NAMES_SHOWN])} and {len(names) - _NAMES_SHOWN} more"


class ImportFindings:
    """Everything that an import reports. If `faults` has any error, the import writes nothing."""

    def __init__(self) -> None:
        self.faults = Lines()
        self.rules = Lines()
        """The national hub's implicit rules that the import applied; no file states them."""
        self.unapplied = Lines()
        """The keys that the import ignored, because they affect no client's messages."""
        self.to_check = Lines()
        """Warnings that the operator should check before applying the directory."""
