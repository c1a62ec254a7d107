"""Reads parsed JSON of any shape: a field that is absent or of the wrong type reads as empty."""

from collections.abc import Iterator
from typing import Any, Final

from msgspec import Struct

from validators import parse_date_time
from validators.faults import field_path

_CONTAINERS: Final = frozenset((dict, list))


class JsonField(Struct, frozen=True, gc=False):
    """A value of a message, with its JSON path. The value of an absent field is None."""

    value: Any
    path: str = "$"

    def get(self, *spellings: str) -> "JsonField":
        """Return the first field that is present at these dotted paths, or else an absent field.

        Callers give several paths when the packs spell a field differently.
        """
        found = self
        for spelling in spellings:
            found = JsonField(_value_at(self.value, spelling), f"{self.path}.{spelling}")
            if found.value is not None:
                break
        return found

    def text(self, *spellings: str) -> str:
        """Return the text at a dotted path, or this field's own text if no path is given."""
        value = self.value
        for spelling in spellings:
            value = _value_at(self.value, spelling)
            if value is not None:
                break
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

    def objects_with(self, names: frozenset[str]) -> Iterator[tuple[str, "JsonField"]]:
        """Yield each object at any depth, this one included, that has one of these fields.

        Each comes with its dotted path without indices.
        """
        waiting = [("", self.path, self.value)]
        while waiting:
            dotted, path, value = waiting.pop()
            if isinstance(value, dict):
                if not names.isdisjoint(value):
                    yield dotted.lstrip("."), JsonField(value, path)
                for name, inner in reversed(value.items()):
                    if type(inner) in _CONTAINERS:
                        waiting.append((f"{dotted}.{name}", field_path(path, name), inner))
            elif isinstance(value, list):
                for index in reversed(range(len(value))):
                    waiting.append((dotted, f"{path}[{index}]", value[index]))


def _value_at(value: Any, dotted: str) -> Any:
    if "." not in dotted:
        return value.get(dotted) if isinstance(value, dict) else None
    for name in dotted.split("."):
        if not isinstance(value, dict):
            return None
        value = value.get(name)
    return value
