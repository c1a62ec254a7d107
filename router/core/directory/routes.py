"""The routes of the hub: in which vhost, and by whom, a party's messages are read
(docs/protocol.md#routes).

Messages, acknowledgements and the hub's reports all take the route that `Routes.find` returns. The
directory names each route; nothing here prefers one vhost to another.
"""

from collections.abc import Iterable, Mapping

from msgspec import Struct
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Client, Format
from router.core.directory.vhosts import CROSSINGS, Vhost


class Route(Struct, frozen=True):
    """Where a party receives. `reader` is the party itself, or the partner hub that speaks for it.
    `inboxes` are its queues by kind.
    """

    vhost: str
    reader: Client
    format: Format
    inboxes: Mapping[str, str]

    @classmethod
    def to(cls, reader: Client, vhost: str) -> "Route":
        return cls(
            vhost, reader, reader.wire_format, {kind: reader.inbox(kind) for kind in names.KINDS}
        )


class Routes:
    """All routes of one version of the directory. `force` is how the ids of the hub's own force
    begin."""

    __slots__ = (
        "_by_perimeter",
        "_by_vhost",
        "_deepest",
        "_force",
        "_own",
        "_partners",
        "clients",
        "perimeters",
    )

    def __init__(self, clients: Iterable[Client], vhosts: Iterable[Vhost], force: str) -> None:
        self.clients: Mapping[str, Client] = {client.id: client for client in clients}
        """All clients of the hub, by id."""
        self.perimeters: Mapping[str, str] = {vhost.name: vhost.perimeter for vhost in vhosts}
        """The perimeter of each vhost."""
        self._force = force
        self._own = {client.id: client.is_of(force) for client in self.clients.values()}
        self._partners = {
            party: client for client in self.clients.values() for party in client.speaks_for
        }
        self._deepest = max((party.count(".") + 1 for party in self._partners), default=0)
        here: dict[str, dict[str, Route]] = {name: {} for name in self.perimeters}
        last: dict[str, dict[str, Route]] = {
            perimeter: {} for perimeter in self.perimeters.values()
        }
        for client in self.clients.values():
            for name in client.receives or client.vhosts or here:
                if name in here:
                    here[name][client.id] = last[self.perimeters[name]][client.id] = Route.to(
                        client, name
                    )
        self._by_perimeter = {
            name: last.get(CROSSINGS.get(name, ""), {}) | own for name, own in last.items()
        }
        self._by_vhost = {
            name: self._by_perimeter[self.perimeters[name]] | own for name, own in here.items()
        }

    def find(self, vhost: str, party: str) -> Route | None:
        """Return the route to a party for what is sent on this vhost; None if it has none.

        It leads to this vhost if the party receives there, else to its last one of the perimeter,
        else across `CROSSINGS`.
        """
        return self._found(self._by_vhost[vhost], party)

    def _found(self, routes: Mapping[str, Route], party: str) -> Route | None:
        route = routes.get(party)
        if route is None and (partner := self.partner_of(party)) is not None:
            return routes.get(partner.id)
        return route

    def describe(self, perimeter: str, party: str) -> str:
        """Return where a party receives what is sent in a perimeter, for people."""
        last = self._found(self._by_perimeter.get(perimeter, {}), party)
        if last is None:
            return "none"
        reader = last.reader
        others = (
            name
            for name in reader.receives
            if name != last.vhost and self.perimeters.get(name) == perimeter
        )
        places = " and ".join((*others, last.vhost))
        return places if reader.id == party else f"{places} by {reader.id}"

    def is_own(self, party: str) -> bool:
        """Return whether a party is of the hub's own force. Its id tells only if it is no
        client."""
        is_own = self._own.get(party)
        return party.startswith(self._force) if is_own is None else is_own

    def partner_of(self, party: str) -> Client | None:
        """Return the partner hub that speaks for a party, by the longest prefix. A client speaks
        for itself, and nobody of the hub's own force is behind a partner.
        """
        if not self._partners or party in self.clients or party.startswith(self._force):
            return None
        found = None
        at = -1
        for _ in range(self._deepest):
            at = party.find(".", at + 1)
            if at < 0:
                break
            found = self._partners.get(party[:at], found)
        return self._partners.get(party, found)

    def speaks_for(self, client: Client, party: str) -> bool:
        """Return whether a client may publish for another party: only if that party is reached
        through it."""
        if client.id in self.clients:
            partner = self.partner_of(party)
            return partner is not None and partner.id == client.id
        # A removed partner's last messages are still delivered.
        return party not in self.clients and any(
            f"{party}.".startswith(f"{each}.") for each in client.speaks_for
        )


def with_routes_kept(client: Client, before: Client | None, vhosts: Iterable[Vhost]) -> Client:
    """Return the client with what its table left out, so that a new vhost or a new right changes
    none of its routes.

    Without `vhosts` it stays on those that it is on; a new client is on the hub's only one. Without
    `receives` it receives where it does, on a vhost that replaces one of those in its perimeter,
    and on each other one of its vhosts that gives it a route that it lacks.
    """
    perimeters = {vhost.name: vhost.perimeter for vhost in vhosts}
    own = client.vhosts or (
        before.vhosts if before else tuple(perimeters) if len(perimeters) == 1 else ()
    )
    receives = client.receives
    if not receives and before is not None:
        was = before.receives or before.vhosts or own
        kept = [name for name in was if name in own]
        left = {perimeters.get(name) for name in was} - {perimeters.get(name) for name in kept}
        served = served_perimeters(
            (*kept, *(name for name in own if perimeters.get(name) in left)), perimeters
        )
        added = [
            name
            for name in own
            if perimeters.get(name) in left or perimeters.get(name) not in served
        ]
        # Between several new vhosts of one perimeter the operator must choose: `directory_faults`
        # asks for that.
        receives = (
            () if share_a_perimeter(added, perimeters) else tuple(dict.fromkeys((*kept, *added)))
        )
    is_implied = {*receives} == {*own} and not share_a_perimeter(own, perimeters)
    return replace(client, vhosts=own, receives=() if is_implied else receives)


def share_a_perimeter(vhosts: Iterable[str], perimeters: Mapping[str, str]) -> bool:
    """Return whether two of these vhosts are of one perimeter."""
    listed = set(vhosts)
    return len({perimeters.get(name, name) for name in listed}) < len(listed)


def served_perimeters(receives: Iterable[str], perimeters: Mapping[str, str]) -> set[str]:
    """Return the perimeters that have a route to these vhosts. `perimeters` has that of each
    vhost."""
    direct = {perimeters[name] for name in receives if name in perimeters}
    return direct | {CROSSINGS[name] for name in direct if name in CROSSINGS}


def changed_routes(before: Routes, after: Routes) -> Iterable[str]:
    """Yield a line for each route that changes. The first routes of a new client are no change."""
    clients = (*before.clients.values(), *after.clients.values())
    for party in dict.fromkeys(
        party for client in clients for party in (client.id, *client.speaks_for)
    ):
        if party in before.clients or before.partner_of(party) is not None:
            for perimeter in sorted({*before.perimeters.values()}):
                if (old := before.describe(perimeter, party)) != (
                    new := after.describe(perimeter, party)
                ):
                    yield f"{party}, {perimeter}: {old} -> {new}"
