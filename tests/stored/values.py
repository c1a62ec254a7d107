"""Record what the product's readers return, and compare it later.

This also runs inside old commits, so it imports nothing of the product.
"""

import json
import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct, inspect


def with_known_fields[AnyStruct: Struct](kind: type[AnyStruct], /, **fields: Any) -> AnyStruct:
    """Build a struct, without the fields that its commit does not have yet."""
    return kind(**{name: fields[name] for name in kind.__struct_fields__ if name in fields})


def _plain(value: Any) -> Any:
    """Turn one level into JSON's types. A struct keeps every field, under its name in Python."""
    if isinstance(value, Struct):
        return msgspec.structs.asdict(value)
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, bytes):
        return value.decode()
    return list(value) if isinstance(value, tuple) else value


def as_json(readings: dict[str, list[Any]]) -> str:
    """Return JSON with one line for each item of each list."""

    def lines(items: list[Any]) -> str:
        return ",\n".join(
            f"    {json.dumps(item, default=_plain, ensure_ascii=False)}" for item in items
        )

    lists = (f'  "{name}": [\n{lines(items)}\n  ]' for name, items in readings.items())
    return "{\n" + ",\n".join(lists) + "\n}\n"


def save(file: Path, value: Any) -> None:
    """Record a value for `differences`."""
    text = json.dumps(value, default=_plain, indent=1, ensure_ascii=False)
    file.write_text(f"{text}\n", "utf-8")


def load(file: Path) -> Any:
    return json.loads(file.read_bytes())


def differences(recorded: Any, found: Any, place: str = "") -> Iterator[str]:
    """Name each recorded value that is missing or changed. Only a struct may have gained fields."""
    may_grow = isinstance(found, Struct)
    found = _plain(found)
    if isinstance(recorded, dict) and isinstance(found, dict):
        for key, value in recorded.items():
            if key in found:
                yield from differences(value, found[key], f"{place}/{key}")
            else:
                yield f"{place}/{key} is missing"
        if not may_grow:
            yield from (f"{place}/{key} was not written" for key in found if key not in recorded)
    elif isinstance(recorded, list) and isinstance(found, list) and len(recorded) == len(found):
        for index, pair in enumerate(zip(recorded, found, strict=True)):
            yield from differences(*pair, f"{place}/{index}")
    elif recorded != found:
        yield f"{place} was {recorded!r}, and is {found!r}"


def _structs_in(value: Any) -> Iterator[Struct]:
    if isinstance(value, Struct):
        yield value
    value = _plain(value)
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _structs_in(item)


def unfilled_fields(value: Any, kinds: tuple[type, ...]) -> set[str]:
    """Name the fields that are empty or at their default in all structs within these kinds."""
    roots = [each for each in _structs_in(value) if isinstance(each, kinds)]
    filled: dict[str, bool] = {}
    for struct in _structs_in(roots):
        for field in msgspec.structs.fields(struct):
            name = f"{type(struct).__name__}.{field.name}"
            is_set = _is_set(getattr(struct, field.name), field.default)
            filled[name] = filled.get(name, False) or is_set
    return {name for name, is_filled in filled.items() if not is_filled}


def _is_set(value: Any, default: Any) -> bool:
    return bool(value) if default is msgspec.NODEFAULT else value != default


def shape_of(kind: type) -> list[str]:
    """Describe how a type is stored, with one line for each value within it."""
    return sorted(set(_shape(inspect.type_info(kind), "$")))


def _shape(info: inspect.Type, place: str) -> Iterator[str]:
    match info:
        case inspect.StructType():
            for index, field in enumerate(info.fields):
                key = f"[{index}]" if info.array_like else f".{field.encode_name}"
                yield from _shape(field.type, place + key)
        case inspect.UnionType():
            for each in info.types:
                yield from _shape(each, place)
        case inspect.TupleType():
            for index, each in enumerate(info.item_types):
                yield from _shape(each, f"{place}[{index}]")
        case inspect.CollectionType():
            yield from _shape(info.item_type, f"{place}[*]")
        case inspect.DictType():
            yield from _shape(info.value_type, f"{place}.*")
        case inspect.EnumType():
            yield f"{place}: {sorted(member.value for member in info.cls)}"
        case inspect.LiteralType():
            yield f"{place}: {sorted(info.values)}"
        case _:
            yield f"{place}: {type(info).__name__.removesuffix('Type').lower()}"


def keys_of_type(kind: type) -> set[str]:
    """Return the path of each key that the JSON of a type can have, such as `content.client.id`."""
    places = (re.sub(r"\[[^]]*]|\.\*", "", line.partition(":")[0]) for line in shape_of(kind))
    paths = [place.split(".")[1:] for place in places]
    return {".".join(path[: end + 1]) for path in paths for end in range(len(path))}


def keys_in(stored: Any) -> set[str]:
    """Return the path of each key that parsed JSON has, in the form of `keys_of_type`."""
    if isinstance(stored, list):
        return set().union(*map(keys_in, stored))
    if isinstance(stored, dict):
        return {*stored, *(f"{key}.{below}" for key in stored for below in keys_in(stored[key]))}
    return set()
