"""The directory as one vhost sees it: who publishes there, and where messages and reports go."""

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
    """The clients and routes of one vhost. The object is immutable.

    `clients` are all clients of the hub. `former` are the earlier entries of clients that were
    recently removed or changed: their messages are still delivered and reported. Without `routes`,
    the hub is taken to have only this vhost. Raises DirectoryError if two clients share a name.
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
        """Whether a message type may be sent in this vhost."""
        self.pack = pack
        """The name of the vhost's model pack."""
        self.force = force_of(hub_id)
        """The id prefix of the hub's own force, such as `fr.health.`."""
        self.routes = routes or Routes(everybody, [Vhost(vhost, pack, perimeter.name)], self.force)
        self.clients = tuple(client for client in everybody if client.is_on(vhost))
        if faults := tuple(collisions(self.clients)):
            raise DirectoryError(faults)
        self.by_id: Mapping[str, Client] = {client.id: client for client in self.clients}
        # A client that has only left this vhost is checked with its current entry, not its old one.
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
        """The client that owns each routing key in this vhost, including recently retired keys.

        Keys made from a client's id are always included, because the hub's own copies of a message
        name their publisher by its id.
        """
        self.strict_ids = frozenset(
            name for name, client in named.items() if client.ordering is Ordering.STRICT
        )
        """The ids and the key names of the clients whose `ordering` is strict."""

    def __len__(self) -> int:
        return len(self.clients)

    def __contains__(self, client_id: object) -> bool:
        return client_id in self.by_id

    def route(self, party: str) -> Route | None:
        """Return the route for a message sent to a party in this vhost, or None if none exists."""
        return self.routes.find(self.vhost, party)

    def report_route(self, client: Client) -> Route:
        """Return the route of an error report to a client that published in this vhost.

        If the client has left the perimeter, the report goes to a vhost where it still receives. If
        the client was removed, the report goes to this vhost, in case the client is added again.
        """
        now = self.routes.clients.get(client.id)
        if now is None:
            return Route.to(client, self.vhost)
        return self.route(client.id) or Route.to(now, (now.receives or now.vhosts)[0])

    def _owned_keys(self, name: str, client: Client) -> Iterable[tuple[str, KeyOwner]]:
        """Yield a client's routing keys in both naming schemes, each with its owner.

        A queued message may have been published before the client's naming scheme changed.
        """
        is_own = client.is_of(self.force)
        yield name, KeyOwner(client, "", is_own)
        for kind in names.KINDS:
            yield names.in_out_key(name, kind), KeyOwner(client, kind, is_own)
