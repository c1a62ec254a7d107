"""The routes of the hub: in which vhost, and by whom, a party's messages are read (docs/protocol.md#routes).

Messages, acknowledgements and the hub's reports all take the route that `Routes.find` returns. The directory names each
route; nothing here prefers one vhost to another.
"""

from collections.abc import Iterable, Mapping

from msgspec import Struct
from msgspec.structs import replace

from router import names
from router.core.clients import Client, Format
from router.core.vhosts import CROSSINGS, Vhost


class Route(Struct, frozen=True):
    """Where a party receives. `reader` is the party itself, or the partner hub that speaks for it. `inboxes` are its
    queues by kind."""

    vhost: str
    reader: Client
    format: Format
    inboxes: Mapping[str, str]

    @classmethod
    def to(cls, reader: Client, vhost: str) -> "Route":
        return cls(vhost, reader, reader.wire_format, {kind: reader.inbox(kind) for kind in names.KINDS})


class Routes:
    """All routes of one version of the directory. `force` is how the ids of the hub's own force begin."""

    __slots__ = ("_deepest", "_force", "_partners", "_routes", "clients")

    def __init__(self, clients: Iterable[Client], vhosts: Iterable[Vhost], force: str) -> None:
        self.clients: Mapping[str, Client] = {client.id: client for client in clients}
        """All clients of the hub, by id."""
        self._force = force
        self._partners = {party: client for client in self.clients.values() for party in client.speaks_for}
        self._deepest = max((party.count(".") + 1 for party in self._partners), default=0)
        vhosts = tuple(vhosts)
        direct: dict[str, dict[str, Route]] = {vhost.perimeter: {} for vhost in vhosts}
        for vhost in vhosts:
            for client in self.clients.values():
                if client.receives_on(vhost.name):
                    direct[vhost.perimeter][client.id] = Route.to(client, vhost.name)
        self._routes = {name: direct.get(CROSSINGS.get(name, ""), {}) | own for name, own in direct.items()}

    def find(self, perimeter: str, party: str) -> Route | None:
        """Return the route to a party for what is sent in this perimeter; None if it has none."""
        routes = self._routes[perimeter]
        route = routes.get(party)
        if route is None and (partner := self.partner_of(party)) is not None:
            return routes.get(partner.id)
        return route

    def partner_of(self, party: str) -> Client | None:
        """Return the partner hub that speaks for a party, by the longest prefix. A client speaks for itself, and nobody
        of the hub's own force is behind a partner."""
        if not self._partners or party in self.clients or party.startswith(self._force):
            return None
        found, at = None, -1
        for _ in range(self._deepest):
            at = party.find(".", at + 1)
            if at < 0:
                break
            found = self._partners.get(party[:at], found)
        return self._partners.get(party, found)

    def speaks_for(self, client: Client, party: str) -> bool:
        """Return whether a client may publish for another party: only if that party is reached through it."""
        if client.id in self.clients:
            partner = self.partner_of(party)
            return partner is not None and partner.id == client.id
        # A removed partner's last messages are still delivered.
        return party not in self.clients and any(f"{party}.".startswith(f"{each}.") for each in client.speaks_for)


def with_routes_kept(client: Client, before: Client | None, vhosts: Iterable[Vhost]) -> Client:
    """Return the client with what its table left out, so that a new vhost or a new right changes none of its routes.

    Without `vhosts` it stays on those that it is on; a new client is on the hub's only one. Without `receives` it
    receives where it does, on a vhost that replaces one of those in its perimeter, and on each other one of its vhosts
    that gives it a route that it lacks.
    """
    perimeters = {vhost.name: vhost.perimeter for vhost in vhosts}
    own = client.vhosts or (before.vhosts if before else tuple(perimeters) if len(perimeters) == 1 else ())
    receives = client.receives
    if not receives and before is not None:
        left = {perimeters.get(name) for name in before.receives or before.vhosts if name not in own}
        kept = [name for name in own if before.receives_on(name) or perimeters.get(name) in left]
        served = served_perimeters(kept, perimeters)
        receives = tuple(name for name in own if name in kept or perimeters.get(name) not in served)
    return replace(client, vhosts=own, receives=() if {*receives} == {*own} else receives)


def first_of_each_perimeter(vhosts: Iterable[str], perimeters: Mapping[str, str]) -> tuple[str, ...]:
    """Return `receives` for a client on these vhosts, in order of preference; () where that is all of them."""
    listed, chosen = tuple(vhosts), dict[str, str]()
    for name in listed:
        chosen.setdefault(perimeters.get(name, name), name)
    return () if len(chosen) == len(listed) else tuple(chosen.values())


def served_perimeters(receives: Iterable[str], perimeters: Mapping[str, str]) -> set[str]:
    """Return the perimeters that have a route to these vhosts. `perimeters` has that of each vhost."""
    direct = {perimeters[name] for name in receives if name in perimeters}
    return direct | {CROSSINGS[name] for name in direct if name in CROSSINGS}


def changed_routes(
    before: Routes, after: Routes, perimeters_before: Iterable[str], perimeters_after: Iterable[str]
) -> Iterable[str]:
    """Yield a line for each route that changes. The first routes of a new client are no change."""
    was, now = set(perimeters_before), set(perimeters_after)
    clients = (*before.clients.values(), *after.clients.values())
    for party in dict.fromkeys(party for client in clients for party in (client.id, *client.speaks_for)):
        is_new = party not in before.clients and before.partner_of(party) is None
        for perimeter in sorted(was):
            old = _shown(before.find(perimeter, party), party)
            new = _shown(after.find(perimeter, party) if perimeter in now else None, party)
            if old != new and not is_new:
                yield f"{party}, {perimeter}: {old} -> {new}"


def _shown(route: Route | None, party: str) -> str:
    if route is None:
        return "none"
    return route.vhost if route.reader.id == party else f"{route.vhost} by {route.reader.id}"
