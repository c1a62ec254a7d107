"""Formats a plan for the operator, and shortens a long plan by counting similar operations.

The deletion of a client's queue or user is always listed by name. This module does no I/O.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from admin.topology.operations import Operation

SCREEN_LINES: Final = 20
"""A plan with at most this many operations is listed in full."""
_LINE_CHARACTERS: Final = 200
"""A long plan cuts a line here, because a shared login's patterns can fill several screens."""
_NEW_CLIENT: Final = "+ client "


def format_operations(operations: Sequence[Operation]) -> list[str]:
    """Return one line for each operation, or for each kind and vhost if the plan is long."""
    if len(operations) <= SCREEN_LINES:
        return [str(operation) for operation in operations]
    groups = [_group(operation) for operation in operations]
    counts = Counter(groups)
    lines = []
    for operation, group in zip(operations, groups, strict=True):
        if group is None:
            lines.append(str(operation))
        elif counts[group] > 1:
            lines.append(f"{group[0]} {counts[group]} {group[1]}")
        elif len(str(operation)) > _LINE_CHARACTERS:
            lines.append(f"{str(operation)[:_LINE_CHARACTERS]}…")
        else:
            lines.append(str(operation))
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
    """Return a line that counts the operations that create, change and delete."""
    signs = Counter(str(operation)[0] for operation in operations)
    changes = "1 change" if len(operations) == 1 else f"{len(operations)} changes"
    return (
        f"{changes} on the broker: {signs['+']} to make, {signs['~']} to change, "
        f"{signs['-']} to take away"
    )


def _group(operation: Operation) -> tuple[str, str] | None:
    """Return the text before and after the count of similar operations; None if never counted."""
    if not operation.plural:
        return None
    sign = str(operation)[0]
    vhost = getattr(operation, "vhost", "")
    return (f"{sign} [{vhost}]" if vhost else sign), operation.plural
