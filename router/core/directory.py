"""The clients of one vhost, and who owns a routing key."""

from collections.abc import Iterable, Mapping
from types import MappingProxyType

from router import names
from router.core.clients import Client, DirectoryError, Format, KeyOwner, Ordering, collisions, force_of


class Directory:
    """The clients of one vhost. Raises DirectoryError when two of them would share a name.

    `removed` are clients that were on the hub lately: what they sent is still delivered and reported, and nothing new
    is sent to them. Ids are not checked here (the reader of the file does, it knows the allowed exceptions:
    `faults_of`).
    """

    __slots__ = (
        "_deepest",
        "_hubs",
        "by_id",
        "clients",
        "force",
        "formats",
        "hub_id",
        "inboxes",
        "owners",
        "removed",
        "senders",
        "size_limits",
        "strict_ids",
        "vhost",
    )

    def __init__(
        self,
        clients: Iterable[Client],
        vhost: str,
        removed: Iterable[Client] = (),
        hub_id: str = names.DEFAULT_HUB_ID,
    ) -> None:
        self.vhost = vhost
        self.hub_id = hub_id
        self.force = force_of(hub_id)
        """How the ids of the hub's own force begin."""
        self.clients = tuple(client for client in clients if client.is_on(vhost))
        if faults := tuple(collisions(self.clients)):
            raise DirectoryError(faults)
        self.by_id: Mapping[str, Client] = MappingProxyType({client.id: client for client in self.clients})
        gone = {client.id: client for client in removed if client.is_on(vhost) and client.id not in self.by_id}
        self.senders = (*self.clients, *gone.values())
        """All whose messages are under way."""
        self.removed = frozenset(gone)
        self.formats: Mapping[str, Format] = {client.id: client.wire_format for client in self.clients}
        """What each client reads and writes, by its id."""
        self.owners = {key: owner for client in self.senders for key, owner in self._owned_keys(client)}
        """By routing key: the client of this vhost that publishes with it, or did so lately."""
        self.strict_ids = frozenset(client.id for client in self.senders if client.ordering is Ordering.STRICT)
        """Of clients in strict order; usually empty."""
        self.size_limits = {client.id: client.max_message_bytes for client in self.clients if client.max_message_bytes}
        """In bytes, of the clients that receive less than the hub allows."""
        self.inboxes = {(client.id, kind): client.inbox(kind) for client in self.clients for kind in names.KINDS}
        """The queue of each client and kind."""
        self._hubs = {party: client for client in self.clients for party in client.speaks_for}
        self._deepest = max((party.count(".") + 1 for party in self._hubs), default=0)

    def __len__(self) -> int:
        return len(self.clients)

    def __contains__(self, client_id: object) -> bool:
        return client_id in self.by_id

    def hub_of(self, party: str) -> Client | None:
        """The partner hub that speaks for somebody whom the directory does not list: that with the longest prefix.
        Nobody of the hub's own force is behind another hub."""
        if not self._hubs or party in self.by_id or party.startswith(self.force):
            return None
        found, at = None, -1
        for _ in range(self._deepest):
            at = party.find(".", at + 1)
            if at < 0:
                break
            found = self._hubs.get(party[:at], found)
        return self._hubs.get(party, found)

    def carries(self, client: Client, sender: str) -> bool:
        """Whether a partner hub may publish for this sender, another than itself. Who that is in the directory is not
        asked."""
        if client.id.startswith(self.force) or sender.startswith(self.force):
            return False
        return sender in client.speaks_for or sender.startswith(
            tuple(f"{party}." for party in client.speaks_for) or force_of(client.id)
        )

    def _owned_keys(self, client: Client) -> Iterable[tuple[str, KeyOwner]]:
        """Those of both namings: a message may have been published before its client's was changed."""
        is_own = client.id.startswith(self.force)
        yield client.id, KeyOwner(client, "", is_own)
        for kind in names.KINDS:
            yield names.in_out_key(client.id, kind), KeyOwner(client, kind, is_own)
