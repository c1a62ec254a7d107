"""Converts TOML or JSON tables strictly into msgspec Structs, and lists every error.

Nothing is guessed or coerced: a string is not a number, and an unknown key is an error. An error
names the key's path and the allowed values. It never repeats a string value, which might be a
secret. It repeats a number, unless the field expects a string.
"""

from collections.abc import Iterable, Mapping
from enum import Enum
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct, inspect
from msgspec.structs import FieldInfo, fields


class SettingsFault(Struct, frozen=True):
    """One error in a settings file.

    `path` locates it, like `broker.port` or `vhosts[1].pack`. `allowed` lists the valid keys or
    values.
    """

    path: str
    problem: str
    allowed: str

    def __str__(self) -> str:
        return f"{self.path}: {self.problem}; allowed: {self.allowed}"


class SettingsError(ValueError):
    """An operator's settings cannot be used.

    `faults` has every error, each printable on one line. The exception's text is one line too.
    """

    def __init__(self, *faults: object, source: str = "") -> None:
        super().__init__(
            (f"{source}: " if source else "") + "; ".join(str(fault) for fault in faults)
        )
        self.faults = faults


@cache
def fields_of(cls: type[Struct]) -> tuple[FieldInfo, ...]:
    """Return a Struct's fields. msgspec would evaluate the annotations again at each call."""
    return fields(cls)


def read_struct[S: Struct](
    cls: type[S], table: object, path: str, faults: list[SettingsFault]
) -> S | None:
    """Convert `table` to a `cls`, or append all its errors to `faults` and return None.

    `path` is the table's location in the file, for the errors; "" for the top level.
    """
    if not isinstance(table, Mapping):
        faults.append(
            SettingsFault(
                path, f"is {_kind(table)}", f"a table with the keys {_listed(_names(cls))}"
            )
        )
        return None
    before = len(faults)
    known = {field.encode_name: field for field in fields_of(cls)}
    values = {}
    for key, value in table.items():
        place = f"{path}.{key}" if path else str(key)
        if key not in known:
            faults.append(SettingsFault(place, "unknown key", _listed(known)))
        else:
            values[known[key].name] = _read(known[key], value, place, faults)
    for field in known.values():
        if field.required and field.name not in values:
            place = f"{path}.{field.encode_name}" if path else field.encode_name
            faults.append(SettingsFault(place, "is missing", describe(field.type)))
    return None if len(faults) > before else cls(**values)


def _read(field: FieldInfo, value: object, path: str, faults: list[SettingsFault]) -> Any:
    info = _info_of(field.type)
    if isinstance(info, inspect.StructType):
        return read_struct(info.cls, value, path, faults)
    if isinstance(info, inspect.VarTupleType) and isinstance(info.item_type, inspect.StructType):
        return _read_structs(info.item_type.cls, value, path, faults)
    try:
        return msgspec.convert(value, field.type, dec_hook=_decode_custom)
    except msgspec.ValidationError:
        shown = isinstance(value, (int, float)) and not takes_text(field)
        faults.append(
            SettingsFault(path, f"is {value if shown else _kind(value)}", describe(field.type))
        )
        return None


def _read_structs(cls: type[Struct], value: object, path: str, faults: list[SettingsFault]) -> Any:
    if not isinstance(value, list):
        faults.append(
            SettingsFault(
                path, f"is {_kind(value)}", f"a list of tables with the keys {_listed(_names(cls))}"
            )
        )
        return None
    return tuple(
        read_struct(cls, item, f"{path}[{index}]", faults) for index, item in enumerate(value)
    )


def _decode_custom(cls: type, value: Any) -> Any:
    if cls is Path and isinstance(value, str) and value:
        return Path(value)
    raise ValueError


def description(field: FieldInfo) -> str:
    """Return a field's description from its Meta."""
    info = inspect.type_info(field.type)
    return (
        str((info.extra_json_schema or {}).get("description", ""))
        if isinstance(info, inspect.Metadata)
        else ""
    )


def takes_text(field: FieldInfo) -> bool:
    """Return whether the field holds text, which an environment variable gives without quotes."""
    info = _info_of(field.type)
    options = info.types if isinstance(info, inspect.UnionType) else (info,)
    return any(
        isinstance(option, (inspect.StrType, inspect.EnumType, inspect.CustomType))
        for option in options
    )


def describe(type_: Any) -> str:
    """Describe in words the values that a type allows."""
    return _describe(_info_of(type_))


def _describe(info: inspect.Type) -> str:
    match info:
        case inspect.BoolType():
            return "true or false"
        case inspect.IntType():
            return f"a whole number{_range(info.ge, info.le)}"
        case inspect.FloatType():
            return f"a number{_range(info.ge, info.le)}"
        case inspect.StrType(pattern=str() as pattern):
            return f"text like {pattern}"
        case inspect.StrType(min_length=int()):
            return "text that is not empty"
        case inspect.StrType():
            return "text"
        case inspect.CustomType():
            return "the path of a file"
        case inspect.EnumType():
            return _listed(member.value for member in info.cls if isinstance(member, Enum))
        case inspect.VarTupleType():
            return f"a list of: {_describe(_plain(info.item_type))}"
        case inspect.UnionType():
            return " or ".join(
                _describe(t) for t in info.types if not isinstance(t, inspect.NoneType)
            )
        case _:
            return "a table"


@cache
def _info_of(type_: Any) -> inspect.Type:
    return _plain(inspect.type_info(type_))


def _plain(info: inspect.Type) -> inspect.Type:
    return info.type if isinstance(info, inspect.Metadata) else info


def _range(lowest: float | None, highest: float | None) -> str:
    if lowest is not None and highest is not None:
        return f" from {lowest} to {highest}"
    return f" of at least {lowest}" if lowest is not None else ""


def _names(cls: type[Struct]) -> Iterable[str]:
    return (field.encode_name for field in fields_of(cls))


def _listed(values: Iterable[object]) -> str:
    return ", ".join(str(value) for value in values)


_KINDS: tuple[tuple[type, str], ...] = (
    (bool, "true or false"),
    (str, "text"),
    (int, "a number"),
    (float, "a number"),
    (list, "a list"),
    (Mapping, "a table"),
    (type(None), "null"),
)


def _kind(value: object) -> str:
    return next((name for cls, name in _KINDS if isinstance(value, cls)), "a date or time")
