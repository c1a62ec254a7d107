"""Finds the vhost and the client through which each party receives (docs/protocol.md#routes).

A *party* is a sender or a recipient: either a client, or an organisation behind a partner hub.
Messages, acknowledgements and the hub's reports all take the route that `Routes.find` returns.
Every route follows from the directory; this code has no preference of its own among vhosts.
"""

from collections.abc import Iterable, Mapping

from msgspec import Struct
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Client, Format
from router.core.directory.vhosts import CROSSINGS, Vhost


class Route(Struct, frozen=True):
    """The vhost and the inboxes in which a party receives.

    `reader` is the client that consumes the inboxes: the party itself, or its partner hub.
    `inboxes` has the queue names by kind.
    """

    vhost: str
    reader: Client
    format: Format
    inboxes: Mapping[str, str]

    @classmethod
    def to(cls, reader: Client, vhost: str) -> Route:
        """Return the route to a client's inboxes in a vhost."""
        return cls(
            vhost, reader, reader.wire_format, {kind: reader.inbox(kind) for kind in names.KINDS}
        )


class Routes:
    """All routes of one directory version. `force` is the id prefix of the hub's own force."""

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
        in_vhost: dict[str, dict[str, Route]] = {name: {} for name in self.perimeters}
        last_in_perimeter: dict[str, dict[str, Route]] = {
            perimeter: {} for perimeter in self.perimeters.values()
        }
        for client in self.clients.values():
            for name in client.receives or client.vhosts or in_vhost:
                if name in in_vhost:
                    route = Route.to(client, name)
                    in_vhost[name][client.id] = route
                    last_in_perimeter[self.perimeters[name]][client.id] = route
        self._by_perimeter = {
            name: last_in_perimeter.get(CROSSINGS.get(name, ""), {}) | own
            for name, own in last_in_perimeter.items()
        }
        self._by_vhost = {
            name: self._by_perimeter[self.perimeters[name]] | own for name, own in in_vhost.items()
        }

    def find(self, vhost: str, party: str) -> Route | None:
        """Return the route to a party for a message sent in `vhost`, or None if there is no route.

        The route leads to the first of these in which the party receives: `vhost` itself, the
        party's last vhost of the same perimeter, or its last vhost of the perimeter that
        `CROSSINGS` allows.
        """
        return self._found(self._by_vhost[vhost], party)

    def _found(self, routes: Mapping[str, Route], party: str) -> Route | None:
        route = routes.get(party)
        if route is None and (partner := self.partner_of(party)) is not None:
            return routes.get(partner.id)
        return route

    def describe(self, perimeter: str, party: str) -> str:
        """Describe for operators where a party receives what is sent in a perimeter."""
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
        """Return whether a sender or recipient belongs to the hub's own force.

        For a client the directory decides; for any other party, the prefix of its id.
        """
        is_own = self._own.get(party)
        return party.startswith(self._force) if is_own is None else is_own

    def partner_of(self, party: str) -> Client | None:
        """Return the partner hub whose `speaks_for` has the longest prefix of a party's id, if any.

        A client of this hub, or a party of the hub's own force, is never behind a partner hub.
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
        """Return whether a client may publish for a sender: only that sender's partner hub may.

        The result is False if `party` is the client itself. A partner hub that has been removed is
        judged by the `speaks_for` of its former entry.
        """
        if client.id in self.clients:
            partner = self.partner_of(party)
            return partner is not None and partner.id == client.id
        # A removed partner's last messages are still delivered.
        return party not in self.clients and any(
            f"{party}.".startswith(f"{each}.") for each in client.speaks_for
        )


def with_routes_kept(client: Client, before: Client | None, vhosts: Iterable[Vhost]) -> Client:
    """Fill in the `vhosts` and `receives` that a client's entry omits, keeping its routes.

    `before` is the client in the previous version. Adding a vhost to the hub, or giving the client
    access to one, must not move the client's existing routes.

    - Without `vhosts`, the client keeps its vhosts. A new client gets the hub's vhost, if there is
      only one.
    - Without `receives`, the client keeps receiving where it did. It also receives in a vhost that
      replaces one of those in the same perimeter, and in any of its vhosts whose perimeter had no
      route to it. If two of these additions share a perimeter, `receives` stays empty, and the
      operator must choose.
    """
    perimeters = {vhost.name: vhost.perimeter for vhost in vhosts}
    allowed = client.vhosts
    if not allowed and before is not None:
        allowed = before.vhosts
    elif not allowed and len(perimeters) == 1:
        allowed = tuple(perimeters)

    receives = client.receives
    if not receives and before is not None:
        received_before = before.receives or before.vhosts or allowed
        kept = [name for name in received_before if name in allowed]
        vacated_perimeters = {perimeters.get(name) for name in received_before} - {
            perimeters.get(name) for name in kept
        }
        served = served_perimeters(
            (*kept, *(name for name in allowed if perimeters.get(name) in vacated_perimeters)),
            perimeters,
        )
        added = [
            name
            for name in allowed
            if perimeters.get(name) in vacated_perimeters or perimeters.get(name) not in served
        ]
        # Between several new vhosts of one perimeter the operator must choose: `directory_faults`
        # asks for that.
        receives = (
            () if share_a_perimeter(added, perimeters) else tuple(dict.fromkeys((*kept, *added)))
        )
    is_implied = {*receives} == {*allowed} and not share_a_perimeter(allowed, perimeters)
    return replace(client, vhosts=allowed, receives=() if is_implied else receives)


def share_a_perimeter(vhosts: Iterable[str], perimeters: Mapping[str, str]) -> bool:
    """Return whether any two of these vhosts serve the same perimeter."""
    listed = set(vhosts)
    return len({perimeters.get(name, name) for name in listed}) < len(listed)


def served_perimeters(receives: Iterable[str], perimeters: Mapping[str, str]) -> set[str]:
    """Return the perimeters whose messages can be routed to the vhosts in `receives`.

    These are the vhosts' own perimeters, and those from which messages may cross into them (see
    `CROSSINGS`). `perimeters` maps each vhost to its perimeter.
    """
    direct = {perimeters[name] for name in receives if name in perimeters}
    return direct | {CROSSINGS[name] for name in direct if name in CROSSINGS}


def changed_routes(before: Routes, after: Routes) -> Iterable[str]:
    """Yield a line of text for each route that changes. The routes of new clients are left out."""
    clients = (*before.clients.values(), *after.clients.values())
    parties = (party for client in clients for party in (client.id, *client.speaks_for))
    for party in dict.fromkeys(parties):
        if party in before.clients or before.partner_of(party) is not None:
            for perimeter in sorted({*before.perimeters.values()}):
                old = before.describe(perimeter, party)
                new = after.describe(perimeter, party)
                if old != new:
                    yield f"{party}, {perimeter}: {old} -> {new}"
