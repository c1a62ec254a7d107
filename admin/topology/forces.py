"""Warns of clients and models that the filter for patients' data may hold back unexpectedly."""

from collections.abc import Iterator, Mapping

from router.core.directory.clients import force_of
from router.core.directory.version import Content
from router.core.directory.vhosts import FIRE, SHIPPED_PERIMETERS, Vhost, perimeters_by_name
from router.core.message.perimeter import may_leave
from router.names import DEFAULT_HUB_ID, HEALTH_PREFIX, OTHER_FORCE_PREFIXES
from validators.manifest import MANIFEST, Manifest


def unknown_force_warnings(content: Content, hub_id: str = DEFAULT_HUB_ID) -> Iterator[str]:
    """Yield a warning for each client, and each party behind one, whose force is not known."""
    consequence = (
        "is of no known force: what it sends to another force is filtered like a health service's"
    )
    hub_force = force_of(hub_id)
    known = {HEALTH_PREFIX, *OTHER_FORCE_PREFIXES}
    choices = ", ".join(sorted(prefix.removesuffix(".") for prefix in known | {hub_force}))
    for client in content.clients:
        if client.is_health:
            continue
        if client.may_be_health(hub_force):
            advice = f"Set its `force` if it is one of {choices}"
            if client.force:
                advice = f"Its `force` {client.force} is none of {choices}"
            yield f"warning: client {client.id} {consequence}. {advice}"
            continue
        for party in client.speaks_for:
            if force_of(party) not in known:
                yield f"warning: {party}, behind {client.id}, {consequence}"


def crossing_warnings(content: Content, manifests: Mapping[str, Manifest]) -> Iterator[str]:
    """Yield a warning for each vhost between forces that carries health-only models.

    `manifests` maps each pack's name to its manifest.
    """
    perimeters = perimeters_by_name(content.perimeters)
    for vhost in content.vhosts:
        if not _is_shared(vhost, content):
            continue
        manifest = manifests[vhost.pack]
        carried = filter(
            vhost.carrying(perimeters).carries, (each.model for each in manifest.use_cases)
        )
        if kept := [model for model in carried if not may_leave(model, manifest)]:
            yield (
                f"warning: {vhost.name} carries {', '.join(kept)}, which the hub refuses from a "
                "health service to another force. If a model has no patient's data, list it under "
                f"may_leave_health in the {MANIFEST} of the pack {vhost.pack}"
            )


def _is_shared(vhost: Vhost, content: Content) -> bool:
    """Return whether a vhost's perimeter is meant for exchanges with another force than health."""
    if any(vhost.perimeter == each.name for each in SHIPPED_PERIMETERS):
        return vhost.perimeter == FIRE
    return any(client.is_on(vhost.name) and not client.is_health for client in content.clients)
