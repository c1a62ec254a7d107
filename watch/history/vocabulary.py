"""The names that the history may hold. No I/O.

Every part of a key comes from the directory, from the models or from the hub's own code. Whatever
else a sender has written becomes OTHER, so the history holds no payload and has a bounded size.
"""

from collections.abc import Collection, Mapping
from typing import Final

from router.core.directory.clients import Client, client_finder
from router.core.directory.version import Content
from watch.history.api import OTHER
from watch.history.days import SEPARATOR


def vendor_of(client: Client) -> str:
    """Return a client's `editor` as a part of a key."""
    return client.editor.replace(SEPARATOR, " ")


class Vocabulary:
    """The names of a directory, and the models' field names.

    `changed_at` says when each client's entry was last changed, in epoch seconds.
    """

    def __init__(
        self,
        content: Content,
        field_names: Collection[str] = (),
        changed_at: Mapping[str, float] | None = None,
    ) -> None:
        self._clients = {client.id for client in content.clients}
        self._listed = {listing.id for listing in content.listings}
        self._client_of = client_finder(content.clients)
        self._packs = {vhost.name: vhost.pack for vhost in content.vhosts}
        self._field_names = field_names
        since = changed_at or {}
        self._vendors = {it.id: (vendor_of(it), since.get(it.id, 0.0)) for it in content.clients}

    def client(self, name: str) -> str:
        return name if name in self._clients else OTHER

    def party(self, name: str, client: str) -> str:
        """Return a listed party behind this partner hub, or else the client itself."""
        return name if name in self._listed and self._client_of(name) == client else client

    def addressee(self, name: str) -> tuple[str, str]:
        """Return the reader and the recipient of a message that has reached no inbox."""
        if name in self._clients or name in self._listed:
            return self._client_of(name), name
        return "", OTHER if name else ""

    def vendor(self, client: str) -> tuple[str, float]:
        """Return a client's vendor, and since when it has surely had that one."""
        return self._vendors.get(client, ("", 0.0))

    def vhost(self, name: str) -> str:
        return name.replace(SEPARATOR, " ") if name in self._packs else OTHER

    def pack(self, vhost: str) -> str:
        return self._packs.get(vhost, OTHER)

    def field(self, path: str) -> str:
        """Return a field that a conversion has lost, which may be one that its sender made up."""
        return path if all(name in self._field_names for name in path.split(".")) else OTHER


NO_NAMES: Final = Vocabulary(Content())
