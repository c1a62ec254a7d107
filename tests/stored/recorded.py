"""Records what a release has written as plain values, to compare them with what today's code reads.

Writers import this module too, so it imports nothing of the product.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct, inspect
from msgspec.structs import FieldInfo, fields


def plain(value: Any, written: Any = None) -> Any:
    """Return a value as JSON has it, with every field of each struct under its attribute's name.

    Given the `written` value, leave out the fields that its release lacked, if they have their
    defaults. The result then equals `written` unless a value was lost, changed or made up.
    """
    if isinstance(value, Struct):
        unknown = {
            field.name
            for field in fields(value)
            if isinstance(written, dict)
            and field.name not in written
            and getattr(value, field.name) == _default(field)
        }
        value = {
            name: getattr(value, name) for name in value.__struct_fields__ if name not in unknown
        }
    if isinstance(value, Mapping):
        known = written if isinstance(written, dict) else {}
        return {name: plain(each, known.get(name)) for name, each in value.items()}
    if isinstance(value, list | tuple):
        known = dict(enumerate(written)) if isinstance(written, list) else {}
        return [plain(each, known.get(at)) for at, each in enumerate(value)]
    return msgspec.to_builtins(value)


def _default(field: FieldInfo) -> Any:
    has_factory = field.default_factory is not msgspec.NODEFAULT
    return field.default_factory() if has_factory else field.default


def save(file: Path, value: Any) -> None:
    file.write_text(json.dumps(plain(value), indent=1, ensure_ascii=False) + "\n", "utf-8")


def load(file: Path) -> Any:
    return json.loads(file.read_bytes())


def keys_of_type(kind: Any) -> set[str]:
    """Return the path of each key that the JSON of a type can have, such as `content.client.id`."""
    return _keys(inspect.type_info(kind))


def _keys(kind: inspect.Type) -> set[str]:
    match kind:
        case inspect.StructType(array_like=False):
            return {
                path
                for field in kind.fields
                for path in (
                    field.encode_name,
                    *(f"{field.encode_name}.{below}" for below in _keys(field.type)),
                )
            }
        case inspect.CollectionType():
            return _keys(kind.item_type)
        case inspect.UnionType():
            return set().union(*map(_keys, kind.types))
    return set()


def keys_in(stored: Any) -> set[str]:
    """Return the path of each key that parsed JSON has, in the form of `keys_of_type`."""
    if isinstance(stored, list):
        return set().union(*map(keys_in, stored))
    if isinstance(stored, dict):
        return {*stored, *(f"{key}.{below}" for key in stored for below in keys_in(stored[key]))}
    return set()
