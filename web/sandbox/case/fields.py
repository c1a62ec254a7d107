"""Reads parsed JSON without trusting its shape: a field that is absent, or of another type, reads
as empty."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from validators import parse_date_time
from validators.faults import field_path


@dataclass(frozen=True, slots=True)
class Field:
    """A value of a message, with its JSON path. The value of an absent field is None."""

    value: Any
    path: str = "$"

    def get(self, *spellings: str) -> "Field":
        """Return the field at a dotted path. The packs spell some fields differently: the first one
        present wins."""
        found = self
        for spelling in spellings:
            found = self
            for name in spelling.split("."):
                value = found.value.get(name) if isinstance(found.value, dict) else None
                found = Field(value, f"{found.path}.{name}")
            if found.value is not None:
                break
        return found

    def text(self, *spellings: str) -> str:
        """Return the text of a field below this one, or of this one without an argument."""
        value = self.get(*spellings).value
        return value if isinstance(value, str) else ""

    def seconds(self, *spellings: str) -> float | None:
        """Return a date-time in epoch seconds, or None if the field holds no date-time."""
        try:
            return parse_date_time(self.text(*spellings))
        except ValueError:
            return None

    def each(self, *spellings: str) -> list["Field"]:
        """Return the elements of a list. A single object counts as a list of one, since the packs
        differ in that."""
        found = self.get(*spellings)
        if isinstance(found.value, list):
            return [Field(item, f"{found.path}[{index}]") for index, item in enumerate(found.value)]
        return [found] if isinstance(found.value, dict) else []

    def objects(self) -> Iterator[tuple[str, "Field"]]:
        """Yield this object and each one below it, with its dotted path from here, which has no
        indices."""
        waiting = [("", self)]
        while waiting:
            dotted, field = waiting.pop()
            if isinstance(field.value, list):
                waiting += [(dotted, item) for item in reversed(field.each())]
            elif isinstance(field.value, dict):
                yield dotted, field
                for name, value in reversed(field.value.items()):
                    if isinstance(value, dict | list):
                        waiting.append(
                            (
                                f"{dotted}.{name}".lstrip("."),
                                Field(value, field_path(field.path, name)),
                            )
                        )
