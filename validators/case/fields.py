"""Reads parsed JSON of any shape: a field that is absent or of the wrong type reads as empty."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from validators import parse_date_time
from validators.faults import field_path


@dataclass(frozen=True, slots=True)
class JsonField:
    """A value of a message, with its JSON path. The value of an absent field is None."""

    value: Any
    path: str = "$"

    def get(self, *spellings: str) -> "JsonField":
        """Return the first field that is present at these dotted paths, or else an absent field.

        Callers give several paths when the packs spell a field differently.
        """
        found = self
        for spelling in spellings:
            found = self
            for name in spelling.split("."):
                value = found.value.get(name) if isinstance(found.value, dict) else None
                found = JsonField(value, f"{found.path}.{name}")
            if found.value is not None:
                break
        return found

    def text(self, *spellings: str) -> str:
        """Return the text at a dotted path, or this field's own text if no path is given."""
        value = self.get(*spellings).value
        return value if isinstance(value, str) else ""

    def seconds(self, *spellings: str) -> float | None:
        """Return a date-time in epoch seconds, or None if the field holds no date-time."""
        try:
            return parse_date_time(self.text(*spellings))
        except ValueError:
            return None

    def each(self, *spellings: str) -> list["JsonField"]:
        """Return the elements of the list at a dotted path.

        A single object counts as a list of one, because a list in one pack may be an object in
        another.
        """
        found = self.get(*spellings)
        if isinstance(found.value, list):
            return [
                JsonField(item, f"{found.path}[{index}]") for index, item in enumerate(found.value)
            ]
        return [found] if isinstance(found.value, dict) else []

    def objects(self) -> Iterator[tuple[str, "JsonField"]]:
        """Yield this object and every nested object, each with its dotted path without indices."""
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
                                JsonField(value, field_path(field.path, name)),
                            )
                        )
