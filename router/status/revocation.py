"""Puts each node's verdict on its revocation lists into words
(deploy/rabbitmq/hubex/hubex_tls.erl). Pure.

A node refuses every new connection of an authority's clients when no list is in force for them.
Open connections go on.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final

from router.broker.monitor import Node, RevocationList, Revocations
from router.status.health import Health, Part, PartKind

LOCKED_OUT: Final = "no list is in force for its certificates: the broker refuses new connections"
TURNED_AWAY: Final = "a certificate was refused, because no list covers it: add it to the sources"
REVOKED: Final = (
    "this authority is revoked, and its clients are refused: replace it in ca.pem and the sources"
)
BY_ANOTHER_KEY: Final = (
    "the list of another key answers for its certificates: give each key a source"
)
NOT_TRIED: Final = (
    "not tried, because its authority is unknown or not valid: add that to ca.pem, "
    "or delete the list"
)
NO_JUDGE: Final = "handshakes use lists that were not tried: install this release's advanced.config"


def revocations_of(nodes: Sequence[Node]) -> dict[str, Revocations]:
    """Return the lists of each running node that checks certificates against lists."""
    guards = ((node.name, node.guard()) for node in nodes if node.running)
    return {name: guard.revocations for name, guard in guards if guard and guard.revocations}


def list_ends(by_node: dict[str, Revocations]) -> dict[str, int]:
    """Return when each list in force ends, in epoch seconds, on the node where it ends first."""
    ends: dict[str, int] = {}
    for each in (each for found in by_node.values() for each in found.lists if not each.refusal):
        ends[_name(each)] = min(each.ends, ends.get(_name(each), each.ends))
    return ends


def revocation_parts(by_node: dict[str, Revocations], own_authority: str = "") -> Iterator[Part]:
    """Yield each finding once, with its nodes unless all is well on all.

    `own_authority` is the CN of the issuer of the router's certificate.
    """
    saying: dict[tuple[str, Health, str], list[str]] = {}
    for node, found in sorted(by_node.items()):
        for finding in _findings(found, own_authority):
            saying.setdefault(finding, []).append(node)
    for (name, health, why), nodes in saying.items():
        where = (
            "" if health is Health.UP and len(nodes) == len(by_node) else f"on {', '.join(nodes)}: "
        )
        yield Part(PartKind.REVOCATION_LIST, name, health, where + why)


def _findings(found: Revocations, own_authority: str) -> Iterator[tuple[str, Health, str]]:
    failed = found.failed and f"; the last fetch failed: {found.failed}"
    if not found.is_judge:
        yield "all", Health.DEGRADED, NO_JUDGE
    for name in found.locked_out:
        yield name, Health.DOWN, LOCKED_OUT + failed
    # A handshake may give the name in lower case.
    for name in (
        each
        for each in found.turned_away
        if each.casefold() not in map(str.casefold, found.locked_out)
    ):
        has_list = any(each.authority == own_authority and not each.refusal for each in found.lists)
        stops_routers = name.casefold() == own_authority.casefold() and not has_list
        yield name, Health.DOWN if stops_routers else Health.DEGRADED, TURNED_AWAY
    for name in found.revoked:
        yield name, Health.DEGRADED, REVOKED
    for name in found.by_another_key:
        yield name, Health.DEGRADED, BY_ANOTHER_KEY
    for each in found.lists:
        if each.refusal:
            yield (
                _name(each),
                Health.DEGRADED,
                f"the broker does not take this file: {each.refusal}",
            )
        elif not each.is_tried:
            yield _name(each), Health.DEGRADED, NOT_TRIED
        else:
            yield _name(each), Health.UP, _extent(each) + failed


def _extent(found: RevocationList) -> str:
    said = f"until {datetime.fromtimestamp(found.ends, UTC):%Y-%m-%d %H:%M} UTC"
    if found.part:
        said += f"; partial: only for certificates that name {' or '.join(found.part)}"
    if found.has_deltas:
        said += "; partial: its delta lists are not read"
    return said


def _name(found: RevocationList) -> str:
    return f"{found.authority} ({found.file})" if found.authority else found.file
