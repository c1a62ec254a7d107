"""A plan as text: each deletion by name, and only a number where many objects are made. Pure."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from admin.topology.operations import Operation

SCREEN_LINES: Final = 20
"""Up to this length a plan is listed whole."""
_NEW_CLIENT: Final = "+ client "


def format_operations(operations: Sequence[Operation]) -> list[str]:
    """Return a line for each operation. In a long plan, one line counts all of a kind in a
    vhost."""
    if len(operations) <= SCREEN_LINES:
        return [str(operation) for operation in operations]
    groups = [_group(operation) for operation in operations]
    counts = Counter(groups)
    lines = (
        str(operation)
        if group is None or counts[group] == 1
        else f"{group[0]} {counts[group]} {group[1]}"
        for operation, group in zip(operations, groups, strict=True)
    )
    return list(dict.fromkeys(lines))


def listed_clients(changes: Sequence[str]) -> list[str]:
    """Return the directory's changes, with many new clients counted in one line."""
    new = [change for change in changes if change.startswith(_NEW_CLIENT)]
    if len(new) <= SCREEN_LINES:
        return list(changes)
    return [
        f"+ {len(new)} clients",
        *(change for change in changes if not change.startswith(_NEW_CLIENT)),
    ]


def total(operations: Sequence[Operation]) -> str:
    """Count the operations in one line."""
    signs = Counter(str(operation)[0] for operation in operations)
    changes = "1 change" if len(operations) == 1 else f"{len(operations)} changes"
    return (
        f"{changes} on the broker: {signs['+']} to make, {signs['~']} to change, "
        f"{signs['-']} to take away"
    )


def _group(operation: Operation) -> tuple[str, str] | None:
    """Return the text around an operation's count, or None if it always has its own line."""
    if not operation.plural:
        return None
    sign = str(operation)[0]
    vhost = getattr(operation, "vhost", "")
    return (f"{sign} [{vhost}]" if vhost else sign), operation.plural
