"""Decides which clients, messages and errors a query is about. No I/O."""

from bisect import bisect_right
from operator import attrgetter

from router.core.directory.version import Content
from watch.history.api import HistoryQuery
from watch.history.calendar import end_of, start_of
from watch.history.tables import VendorChanges
from watch.history.vocabulary import vendor_of


class Selection:
    """A query's `clients` and `vendor`, given all known changes of vendors."""

    def __init__(self, query: HistoryQuery, content: Content, changes: VendorChanges) -> None:
        self._query = query
        self._named = set(query.clients)
        self._today = {client.id: vendor_of(client) for client in content.clients}
        self._changes = changes
        self.vendor = query.vendor
        self.is_everybody = not (query.clients or query.vendor)

    def first_vendor(self, client: str) -> str:
        """Return the earliest known vendor, which stands in for that of a key without one."""
        changes = self._changes.get(client)
        return changes[0].vendor if changes else self._today.get(client, "")

    def vendors(self, client: str) -> list[str]:
        """Return the vendors that a client had in the query's period, in order."""
        changes = self._changes.get(client, [])
        edges = start_of(self._query.since), end_of(self._query.until)
        first, last = (bisect_right(changes, at, key=attrgetter("since")) for at in edges)
        had = [change.vendor for change in changes[max(first - 1, 0) : last]]
        return had or [self.first_vendor(client)]

    def has(self, client: str, vendor: str) -> bool:
        """Return whether a client is selected while it has this vendor."""
        is_named = not self._named or client in self._named
        return is_named and self._query.vendor in ("", vendor)

    def has_client(self, client: str) -> bool:
        """Return whether a client is selected at any time of the period."""
        return self.is_everybody or any(self.has(client, each) for each in self.vendors(client))
