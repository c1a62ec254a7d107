"""Formats a plan for the operator, and shortens a long plan by counting similar operations.

The deletion of a client's queue or user is always listed by name. This module does no I/O.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from admin.topology.operations import Operation, SetPermission

SCREEN_LINES: Final = 20
"""A plan with at most this many operations is listed in full."""
_LINE_CHARACTERS: Final = 200
"""A long plan cuts a line here, because a shared login's patterns can fill several screens."""
_NEW_CLIENT: Final = "+ client "


def format_operations(operations: Sequence[Operation]) -> list[str]:
    """Return one line for each operation, or for each kind and vhost if the plan is long."""
    return list(filter(None, operation_lines(operations, is_long=len(operations) > SCREEN_LINES)))


def operation_lines(
    operations: Sequence[Operation], *, is_long: bool, counts_rights: bool = False
) -> list[str]:
    """Return each operation's line, which is "" if an earlier line has counted the operation.

    If the plan `is_long`, all similar operations are counted. With `counts_rights`, permissions are
    counted in any plan, and their patterns are left out.
    """
    counts = Counter(map(_group, operations))
    counted = set()
    lines = []
    for operation in operations:
        group = _group(operation)
        line = str(operation)
        may_count = is_long
        if counts_rights and isinstance(operation, SetPermission):
            line = operation.subject
            may_count = True
        if group is not None and may_count and counts[group] > 1:
            line = "" if group in counted else f"{group[0]} {counts[group]} {group[1]}"
            counted.add(group)
        elif group is not None and is_long and len(line) > _LINE_CHARACTERS:
            line = f"{line[:_LINE_CHARACTERS]}…"
        lines.append(line)
    return lines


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
