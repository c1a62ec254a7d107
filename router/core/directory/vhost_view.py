"""The directory as one vhost sees it: who publishes there, and where their messages and reports
go."""

from collections.abc import Callable, Iterable, Mapping
from functools import cache

from router import names
from router.core.directory.clients import (
    Client,
    DirectoryError,
    KeyOwner,
    Ordering,
    collisions,
    force_of,
)
from router.core.directory.routes import Route, Routes
from router.core.directory.vhosts import SHIPPED_PERIMETERS, Perimeter, Vhost


class Directory:
    """The clients and routes of one vhost, immutable. Raises DirectoryError if two clients share a
    name.

    `clients` are all clients of the hub. `former` are clients as they were until lately: what they
    sent is still delivered and reported. Without `routes` the hub has this one vhost.
    """

    __slots__ = (
        "by_id",
        "carries",
        "clients",
        "force",
        "hub_id",
        "owners",
        "pack",
        "perimeter",
        "removed",
        "routes",
        "senders",
        "strict_ids",
        "vhost",
    )

    def __init__(
        self,
        clients: Iterable[Client],
        vhost: str,
        former: Iterable[Client] = (),
        hub_id: str = names.DEFAULT_HUB_ID,
        perimeter: Perimeter = SHIPPED_PERIMETERS[0],
        routes: Routes | None = None,
        pack: str = "v3",
    ) -> None:
        everybody = tuple(clients)
        former = tuple(former)
        self.vhost = vhost
        self.hub_id = hub_id
        self.perimeter = perimeter
        self.carries: Callable[[str], bool] = cache(perimeter.carries)
        """Whether the perimeter carries a use case."""
        self.pack = pack
        """The name of the vhost's model pack."""
        self.force = force_of(hub_id)
        """How the ids of the hub's own force begin."""
        self.routes = routes or Routes(everybody, [Vhost(vhost, pack, perimeter.name)], self.force)
        self.clients = tuple(client for client in everybody if client.is_on(vhost))
        if faults := tuple(collisions(self.clients)):
            raise DirectoryError(faults)
        self.by_id: Mapping[str, Client] = {client.id: client for client in self.clients}
        # A client that has only left this vhost is judged as it is now, not as it was.
        now = self.routes.clients
        left = {
            each.id: now.get(each.id, each)
            for each in former
            if each.is_on(vhost) and each.id not in self.by_id
        }
        self.senders = (*self.clients, *left.values())
        """All clients, current or former, whose messages may be in this vhost's queues."""
        self.removed = frozenset(client.id for client in former if client.id not in now)
        senders = {client.id: client for client in self.senders}
        named = {
            each.key_name: senders[each.id]
            for each in (*former, *self.senders)
            if each.id in senders
        } | senders
        self.owners = {
            key: owner
            for name, client in named.items()
            for key, owner in self._owned_keys(name, client)
        }
        """By routing key: the client that publishes with it here, or did so lately. The keys of its
        id are among them, because the hub's own copies of a message name their publisher by its id.
        """
        self.strict_ids = frozenset(
            name for name, client in named.items() if client.ordering is Ordering.STRICT
        )
        """The ids and the keys of the clients in strict order."""

    def __len__(self) -> int:
        return len(self.clients)

    def __contains__(self, client_id: object) -> bool:
        return client_id in self.by_id

    def route(self, party: str) -> Route | None:
        """Return the route of what is sent to a party in this vhost; None if it has none."""
        return self.routes.find(self.vhost, party)

    def report_route(self, client: Client) -> Route:
        """Return the route of a report about a message that a client published in this vhost.

        A client that has left the perimeter gets it where it still receives. A removed one gets it
        here, in case it comes back.
        """
        now = self.routes.clients.get(client.id)
        if now is None:
            return Route.to(client, self.vhost)
        return self.route(client.id) or Route.to(now, (now.receives or now.vhosts)[0])

    def _owned_keys(self, name: str, client: Client) -> Iterable[tuple[str, KeyOwner]]:
        """Yield the keys of both namings: a message may have been published before its client's
        naming changed."""
        is_own = client.is_of(self.force)
        yield name, KeyOwner(client, "", is_own)
        for kind in names.KINDS:
            yield names.in_out_key(name, kind), KeyOwner(client, kind, is_own)
