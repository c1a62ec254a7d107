"""Turns each node's report on its certificate revocation lists into health parts. No I/O.

The reports come from deploy/rabbitmq/hubex/hubex_tls_lists.erl. If no valid list covers an
authority's clients, a node refuses all their new connections. Their open connections stay.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from router.broker.node_report import ListedNode, RevocationList, Revocations
from router.phrases import NOTHING, Phrase, Plain, joined, phrase_of
from router.status.health import Health, Part, PartKind
from router.status.reasons import Why


def revocations_of(nodes: Sequence[ListedNode]) -> dict[str, Revocations]:
    """Return the revocation lists of each running node that checks certificates against them."""
    guards = ((node.name, node.guard()) for node in nodes if node.running)
    return {name: guard.revocations for name, guard in guards if guard and guard.revocations}


def list_ends(by_node: dict[str, Revocations]) -> dict[str, int]:
    """Return each accepted revocation list's earliest expiry on any node, in epoch seconds.

    A partner's list is left out, because its end locks nobody out.
    """
    ends: dict[str, int] = {}
    all_lists = [each for report in by_node.values() for each in report.lists]
    accepted = [each for each in all_lists if not (each.refusal or each.is_of_partner)]
    for each in accepted:
        ends[_name(each)] = min(each.ends, ends.get(_name(each), each.ends))
    return ends


def revocation_parts(by_node: dict[str, Revocations], own_authority: str = "") -> Iterator[Part]:
    """Yield one part for each distinct finding, naming its nodes unless it is UP on all nodes.

    `own_authority` is the CN of the issuer of the router's certificate.
    """
    nodes_by_finding: dict[tuple[str, Health, Phrase], list[str]] = {}
    for node, report in sorted(by_node.items()):
        for finding in _findings(report, own_authority):
            nodes_by_finding.setdefault(finding, []).append(node)
    for (name, health, reason), nodes in nodes_by_finding.items():
        is_usual = health is Health.UP and len(nodes) == len(by_node)
        why = reason if is_usual else Why.ON_NODES(nodes=", ".join(nodes), reason=reason)
        yield Part.of(PartKind.REVOCATION_LIST, name, health, why)


def _findings(report: Revocations, own_authority: str) -> Iterator[tuple[str, Health, Phrase]]:
    """Yield the name, health and explanation of each finding in one node's report."""
    failed = Why.FETCH_FAILED(error=phrase_of(report.failed)) if report.failed else NOTHING
    if not report.is_judge:
        yield "all", Health.DEGRADED, Why.NO_JUDGE()
    for name in report.locked_out:
        yield name, Health.DOWN, joined(Plain.SEMICOLON, (Why.LOCKED_OUT(), failed))
    # A handshake may give the name in lower case.
    for name in (
        each
        for each in report.turned_away
        if each.casefold() not in map(str.casefold, report.locked_out)
    ):
        has_list = any(
            each.authority == own_authority and not each.refusal for each in report.lists
        )
        stops_routers = name.casefold() == own_authority.casefold() and not has_list
        yield name, Health.DOWN if stops_routers else Health.DEGRADED, Why.TURNED_AWAY()
    for name in report.revoked:
        yield name, Health.DEGRADED, Why.REVOKED()
    for name in report.by_another_key:
        yield name, Health.DEGRADED, Why.BY_ANOTHER_KEY()
    for each in report.lists:
        if each.refusal:
            yield _name(each), Health.DEGRADED, Why.LIST_REFUSED(error=phrase_of(each.refusal))
        elif each.is_of_partner:
            facts = *_extent(each), Why.FOR_LINKS_ONLY(), failed
            yield _name(each), Health.UP, joined(Plain.SEMICOLON, facts)
        elif not each.is_tried:
            yield _name(each), Health.DEGRADED, Why.NOT_TRIED()
        else:
            yield _name(each), Health.UP, joined(Plain.SEMICOLON, (*_extent(each), failed))


def _extent(revocation_list: RevocationList) -> Iterator[Phrase]:
    """Describe until when a revocation list is valid, and if it covers only some certificates."""
    yield Why.VALID_UNTIL(end=datetime.fromtimestamp(revocation_list.ends, UTC))
    if revocation_list.part:
        yield Why.ONLY_SOME(points=joined(Plain.OR, revocation_list.part))
    if revocation_list.has_deltas:
        yield Why.NO_DELTAS()


def _name(revocation_list: RevocationList) -> str:
    return (
        f"{revocation_list.authority} ({revocation_list.file})"
        if revocation_list.authority
        else revocation_list.file
    )
