"""JSON in which a field stands twice, and what readers make of it: most take the last one, some the
first."""

import json
from collections.abc import Iterator
from typing import Any

Place = tuple[str | int, ...]
_MARK = "@again@"


def places(value: Any, at: Place = ()) -> Iterator[Place]:
    """The way to each field of each object."""
    for key, inside in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(value, dict):
            yield (*at, key)
        if isinstance(inside, dict | list):
            yield from places(inside, (*at, key))


def doubled(
    value: Any, place: Place, again: Any, *, escaped: bool = False, first: bool = False
) -> bytes:
    """The JSON of `value` with a second field at `place`, whose value is `again`; `first`: before
    all others."""
    value = json.loads(json.dumps(value))
    around: Any = value
    for key in place[:-1]:
        around = around[key]
    fields = {_MARK: again, **around} if first else {**around, _MARK: again}
    around.clear()
    around.update(fields)
    name = str(place[-1])
    spelled = "".join(f"\\u{ord(sign):04x}" for sign in name) if escaped else name
    return json.dumps(value, ensure_ascii=False).replace(_MARK, spelled).encode()


def judged_by(body: bytes, *, first: bool) -> tuple[Any, ...]:
    """What a message is judged by, as a reader sees it who takes the first, or the last, of two
    fields."""
    value = json.loads(
        body, object_pairs_hook=lambda pairs: dict(reversed(pairs) if first else pairs)
    )
    content = value.pop("content")
    messages = [element["jsonContent"]["embeddedJsonContent"]["message"] for element in content]
    return value, [sorted(message) for message in messages]
