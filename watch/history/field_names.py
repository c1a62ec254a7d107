"""Reads the names of all fields that the installed models know."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec

from router.settings.pack_folders import pack_folders


def field_names(imported: Path) -> frozenset[str]:
    """Return the field names of the shipped packs, and of those in the folder `imported`.

    An unreadable schema is skipped: the routers report it.
    """
    names = set[str]()
    for folder in pack_folders(imported).values():
        for file in folder.glob("*.schema.json"):
            with suppress(OSError, msgspec.DecodeError):
                names.update(_properties(msgspec.json.decode(file.read_bytes())))
    return frozenset(names)


def _properties(schema: object) -> Iterator[str]:
    if isinstance(schema, dict):
        if isinstance(properties := schema.get("properties"), dict):
            yield from properties
        schema = list(schema.values())
    if isinstance(schema, list):
        for part in schema:
            yield from _properties(part)
