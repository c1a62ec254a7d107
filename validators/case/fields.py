"""Reads parsed JSON of any shape: a field that is absent or of the wrong type reads as empty."""

from typing import Any, Final

from msgspec import Struct

from validators import parse_date_time
from validators.faults import field_path

_CONTAINERS: Final = frozenset((dict, list))

Trail = tuple["Trail", str | int] | None
"""The way down to a nested value: the way to its parent, and its name or index there.

A trail is much cheaper to extend than a path, and few paths are ever shown.
"""


class JsonField(Struct, frozen=True, gc=False):
    """A value of a message, with its JSON path. The value of an absent field is None."""

    value: Any
    path: str = "$"

    def get(self, *spellings: str) -> JsonField:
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

    def each(self, *spellings: str) -> list[JsonField]:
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

    def objects_with(self, names: frozenset[str]) -> list[tuple[str, Trail, dict[str, Any]]]:
        """Return each object at any depth, this one included, that has one of these fields.

        Each comes after its dotted path without indices, and its trail for `path_of`.
        """
        found = []
        waiting: list[tuple[str, Trail, Any]] = [("", None, self.value)]
        while waiting:
            dotted, trail, value = waiting.pop()
            if isinstance(value, dict):
                if not names.isdisjoint(value):
                    found.append((dotted.lstrip("."), trail, value))
                for name, inner in reversed(value.items()):
                    if type(inner) in _CONTAINERS:
                        waiting.append((f"{dotted}.{name}", (trail, name), inner))
            elif isinstance(value, list):
                for index in reversed(range(len(value))):
                    waiting.append((dotted, (trail, index), value[index]))
        return found

    def path_of(self, trail: Trail) -> str:
        """Return the JSON path of the value at the end of a trail that begins at this field."""
        steps = []
        while trail is not None:
            trail, step = trail
            steps.append(f"[{step}]" if isinstance(step, int) else field_path("", step))
        return self.path + "".join(reversed(steps))


def _value_at(value: Any, dotted: str) -> Any:
    if "." not in dotted:
        return value.get(dotted) if isinstance(value, dict) else None
    for name in dotted.split("."):
        if not isinstance(value, dict):
            return None
        value = value.get(name)
    return value
