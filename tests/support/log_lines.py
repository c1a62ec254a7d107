"""The hub's log as tests ask for it: each line's fields under the names that the events have in the
code."""

from typing import Any

import orjson

from router.observe import events

_NAMES = {
    events.field_name(name): name
    for kind in [events.Notice, events.MessageEvent]
    for name in kind.__struct_fields__
}


def plain(line: bytes) -> dict[str, Any]:
    """A line. `event` is a message event's action, or "notice", whose action is its `name`."""
    fields = {
        _NAMES.get(key, key.removeprefix("hubex.")): value
        for key, value in orjson.loads(line).items()
    }
    if fields["dataset"] == events.NOTICES:
        return fields | {"event": "notice", "name": fields["action"]}
    return fields | {"event": fields["action"]}


def read(text: bytes) -> list[dict[str, Any]]:
    """Every whole line; one that is being written comes at the next look."""
    return [plain(line) for line in text.split(b"\n")[:-1]]
