"""Finds duplicate JSON fields, which different parsers read differently.

Some parsers keep the first value, others the last, and some read `Message` as `message`.

Invariant: duplicates are refused wherever the hub bases a decision on a field, since a recipient
might otherwise see another sender, address or use case than the hub did. That covers the envelope,
its address, the path to `message`, and the use cases in it. Deeper down, the last value wins.
"""

import json
from collections.abc import Iterator
from functools import lru_cache
from typing import Any, Final

import orjson

from validators.faults import ContentFaults, Fault, field_path
from validators.reading import TOO_DEEP_JSON

PATH_TO_MESSAGE: Final = ("jsonContent", "embeddedJsonContent", "message")
_PATH_TO_ADDRESS: Final = ("descriptor", "explicitAddress")


class _Ambiguous(dict[str, Any]):
    """An object with duplicate names, listed in `twice`. It holds the last value of each."""

    twice: tuple[str, ...]


def mark_duplicates(text: bytes, value: Any) -> Any:
    """Return `value`, or a copy that records the duplicate fields of `text` for `repeats`.

    Raises ContentFaults if the text is nested too deeply (about 900 levels).
    """
    try:
        # A dropped duplicate changes the number of quotes. This test costs a third of parsing
        # again.
        if orjson.dumps(value).count(b'"') == text.count(b'"') and b"\\u0022" not in text:
            return value
    except TypeError:  # nested too deep to be written
        pass
    try:
        return json.loads(text, object_pairs_hook=_object)
    except RecursionError:
        raise ContentFaults([TOO_DEEP_JSON]) from None


def repeats(value: Any, use_cases: frozenset[str]) -> Iterator[Fault]:
    """Yield a fault for each duplicate field in a message, or in its `content` alone.

    Only the fields on which the hub bases a decision are checked. `value` must come from
    `mark_duplicates`, and `use_cases` are the root elements of the pack's use cases.
    """
    yield from _on_the_way(value, "$", _PATH_TO_ADDRESS, None)
    content = value.get("content") if isinstance(value, dict) else None
    for index, element in enumerate(content if isinstance(content, list) else ()):
        yield from _on_the_way(element, f"$.content[{index}]", PATH_TO_MESSAGE, use_cases)


def _on_the_way(
    value: Any, path: str, names: tuple[str, ...], in_last: frozenset[str] | None
) -> Iterator[Fault]:
    """Yield a fault for each duplicate field in the objects along the path `names`.

    In the last object, only the names in `in_last` are checked, or all names if it is None.
    """
    for name in names:
        yield from _in(value, path, None, frozenset((name,)))
        value = value.get(name) if isinstance(value, dict) else None
        path = f"{path}.{name}"
    yield from _in(value, path, in_last, in_last or frozenset())


def _in(
    value: Any, path: str, counted: frozenset[str] | None, judged: frozenset[str]
) -> Iterator[Fault]:
    """Yield a fault for each duplicate field of one object.

    Only the names in `counted` are checked, or all names if it is None. A name that differs from a
    name in `judged` only by letter case is a fault too.
    """
    if isinstance(value, _Ambiguous):
        for name in value.twice:
            if counted is None or name in counted:
                yield Fault(field_path(path, name), "repeated", "1", "several")
    folded = _folded(judged)
    for name in value if isinstance(value, dict) else ():
        if name not in judged and name.casefold() in folded:
            yield Fault(field_path(path, name), "repeated", "1", "several")


@lru_cache(maxsize=64)
def _folded(names: frozenset[str]) -> frozenset[str]:
    return frozenset(name.casefold() for name in names)


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    made = dict(pairs)
    if len(made) == len(pairs):
        return made
    ambiguous = _Ambiguous(made)
    seen = set[str]()
    twice = dict[str, None]()
    for name, _ in pairs:
        if name in seen:
            twice[name] = None
        seen.add(name)
    ambiguous.twice = tuple(twice)
    return ambiguous
