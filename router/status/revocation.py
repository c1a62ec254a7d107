"""What health and metrics say of the revocation lists, as each node of the broker has them on its disk. Pure.

A node refuses every new connection of an authority's clients when their list has ended. Open connections go on.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import Final

from router.broker.monitor import Node, RevocationList, Revocations
from router.status.health import Health, Part, PartKind

REFUSED: Final = "the broker refuses new connections"


def revocations_of(nodes: Sequence[Node]) -> dict[str, Revocations]:
    """Return the lists of each running node that checks certificates against lists."""
    guards = ((node.name, node.guard()) for node in nodes if node.running)
    return {name: guard.revocations for name, guard in guards if guard and guard.revocations}


def list_ends(by_node: dict[str, Revocations]) -> dict[str, int]:
    """Return when each list ends, in epoch seconds, on the node where it ends first. A damaged one has ended at 0."""
    ends: dict[str, int] = {}
    for each in (each for found in by_node.values() for each in found.lists):
        ends[_name(each)] = min(each.ends, ends.get(_name(each), each.ends))
    return ends


def revocation_parts(by_node: dict[str, Revocations], now: float, own_authority: str = "") -> Iterable[Part]:
    """Yield a part for each list that is there or needed, and for each node without any. `now` is epoch seconds.

    `own_authority` is the CN of the issuer of the router's certificate, whose list must be there.
    """
    for name, lacking in sorted(_on_no_node(by_node, own_authority).items()):
        yield _missing(name, lacking)
    for node in (node for node, found in by_node.items() if not found.lists):
        yield Part(PartKind.REVOCATION_LIST, node, Health.DOWN, f"this node has none: {REFUSED}")
    for name, ends in sorted(list_ends(by_node).items()):
        having = {node: found for node, found in by_node.items() if name in map(_name, found.lists)}
        when = f"{datetime.fromtimestamp(ends, UTC):%Y-%m-%d %H:%M} UTC"
        if ends <= now:
            nodes = ", ".join(node for node, found in having.items() if list_ends({node: found})[name] <= now)
            why = f"ended on {when}" if ends else "cannot be read"
            yield Part(PartKind.REVOCATION_LIST, name, Health.DOWN, f"{why} on {nodes}: {REFUSED}")
        elif lacking := by_node.keys() - having.keys():
            yield _missing(name, lacking)
        else:
            failed = next((f"; the last fetch failed: {each.failed}" for each in having.values() if each.failed), "")
            yield Part(PartKind.REVOCATION_LIST, name, Health.UP, f"until {when}{failed}")


def _on_no_node(by_node: dict[str, Revocations], own_authority: str) -> dict[str, set[str]]:
    """Return the authorities whose list no node has, each with the nodes that need it."""
    lists = [each for found in by_node.values() for each in found.lists]
    files, authorities = {each.file for each in lists}, {each.authority.casefold() for each in lists}
    needing: dict[str, set[str]] = {}
    for node, found in by_node.items():
        for file in found.needed.keys() - files:
            needing.setdefault(found.needed[file] or file, set()).add(node)
    # The nodes may trust only the root above the router's authority. A list without a name may be that authority's.
    if own_authority and authorities and authorities.isdisjoint(("", own_authority.casefold())):
        needing[own_authority] = set(by_node)
    return needing


def _missing(name: str, nodes: set[str]) -> Part:
    return Part(PartKind.REVOCATION_LIST, name, Health.DOWN, f"is missing on {', '.join(sorted(nodes))}: {REFUSED}")


def _name(found: RevocationList) -> str:
    return f"{found.authority} ({found.file})" if found.authority else found.file
