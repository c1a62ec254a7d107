"""One version of the hub's directory: its vhosts, links, clients and sharing policy.

The stream `hub.directory` in the hub's own vhost holds the versions. Every router applies the
latest version, and the next version is built from it (docs/delivery/workers.md#the-directory).
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import fields, replace

from router.core.directory.clients import Client, force_of
from router.core.directory.links import LinkShovels, shovels_of
from router.core.directory.listing import Listing
from router.core.directory.routes import Routes, with_routes_kept
from router.core.directory.sharing import SharingPolicy
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import PartnerLink, Perimeter, Vhost, perimeters_by_name
from router.core.protocol.overdue import Deadline

SHARING: Final = "the sharing policy"
FORMER_SECONDS: Final = 24 * 3600
"""How long a removed or changed client's old entry is kept: a message's longest lifetime.

A client whose naming scheme has changed has this long to switch over.
"""
REMOVALS_KEPT: Final = 1000

Entry = Client | Vhost | Perimeter | PartnerLink | Deadline | Listing | SharingPolicy


def name_of(entry: Entry) -> str:
    """Return the name under which an entry's changes are tracked.

    For a client this is its id. All other names contain a space, so they cannot clash with an id.
    """
    match entry:
        case Client():
            return entry.id
        case Vhost():
            return f"vhost {entry.name}"
        case Perimeter():
            return f"perimeter {entry.name}"
        case Deadline():
            return f"deadline {entry.use_case}"
        case Listing():
            return f"listing {entry.id}"
        case PartnerLink():
            return f"link {entry.name}"
    return SHARING


class Content(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The part of the directory that operators write. The encoded names are those of the file."""

    clients: tuple[Client, ...] = field(default=(), name="client")
    sharing: SharingPolicy = SharingPolicy()
    vhosts: tuple[Vhost, ...] = field(default=(), name="vhost")
    perimeters: tuple[Perimeter, ...] = field(default=(), name="perimeter")
    """The perimeters that the operator defines. They add to or replace the built-in ones."""
    links: tuple[PartnerLink, ...] = field(default=(), name="link")
    deadlines: tuple[Deadline, ...] = field(default=(), name="deadline")
    """The operator's own acknowledgement deadlines, which take precedence over the defaults."""
    listings: tuple[Listing, ...] = field(default=(), name="listing")

    @classmethod
    def of(cls, entries: Iterable[Entry]) -> Content:
        """Build a `Content` from its entries, which must include exactly one policy."""
        kinds = (Client, Vhost, Perimeter, PartnerLink, Deadline, Listing, SharingPolicy)
        found: dict[type, list[Any]] = {kind: [] for kind in kinds}
        for entry in entries:
            found[type(entry)].append(entry)
        clients, vhosts, perimeters, links, deadlines, listings, (sharing,) = map(
            tuple, found.values()
        )
        return cls(clients, sharing, vhosts, perimeters, links, deadlines, listings)

    @property
    def tables(self) -> tuple[Vhost | Perimeter | PartnerLink | Deadline | Listing, ...]:
        """The entries that are neither clients nor the sharing policy."""
        return (*self.vhosts, *self.perimeters, *self.links, *self.deadlines, *self.listings)

    @property
    def shovels(self) -> tuple[LinkShovels, ...]:
        return shovels_of(self.links, self.clients)

    def entries(self) -> dict[str, Entry]:
        """Return all entries, by `name_of`."""
        entries: tuple[Entry, ...] = (*self.tables, *self.clients, self.sharing)
        return {name_of(entry): entry for entry in entries}

    def vhost(self, name: str) -> Vhost | None:
        return next((vhost for vhost in self.vhosts if vhost.name == name), None)

    def clients_by_vhost(self) -> Counter[str]:
        """Return the number of clients on each vhost. The broker's load grows with the total."""
        return Counter(vhost for client in self.clients for vhost in client.vhosts)

    def routes(self, hub_id: str) -> Routes:
        return Routes(self.clients, self.vhosts, force_of(hub_id))


class ChangeKind(StrEnum):
    """How an entry differs from the previous version of the directory."""

    ADDED = "added"
    CHANGED = "changed"
    REMOVED = "removed"


class Change(Struct, frozen=True, forbid_unknown_fields=True):
    """The last change of one entry: in which version, by whom and when."""

    name: str
    did: ChangeKind
    number: int
    by: str
    at: datetime

    def __str__(self) -> str:
        return f"{self.name} was {self.did} since by {self.by} at {self.at:%Y-%m-%d %H:%M:%S} UTC"


class Former(Struct, frozen=True, forbid_unknown_fields=True):
    """A client's former entry, kept while the client may still have queues or messages.

    At `until`, the client was removed, taken off a vhost, or given another naming scheme or key.
    Messages that it sent before are still delivered and reported. Its old queues stay until they
    are empty and no more messages can arrive.
    """

    client: Client
    until: datetime


class Version(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A numbered version of the directory, as it is stored on the broker.

    `by` and `at` are its author and time (UTC). `changes` has each entry's last change and, for an
    entry that was removed and added again, also its last removal.

    A version with a field from a newer release is rejected on purpose: otherwise a command of this
    release would write the next version without that field.
    """

    number: int
    by: str
    at: datetime
    content: Content
    first_number: int = 0
    """The number of the directory's first version, or 0 if that was stored without this key.

    It changes only if the directory was lost and created again.
    """
    pack_digests: Mapping[str, str] = field(default_factory=dict)
    """The SHA-256 of each model pack on the machine from which the directory was applied."""
    former: tuple[Former, ...] = ()
    changes: tuple[Change, ...] = ()
    has_client_queues: bool = True
    """Always true. It marks the format: without it, clients share numbered dispatch queues."""
    shared_queues: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Always empty. A stored version that lists shared queues to be drained is refused."""

    @property
    def removed_at(self) -> dict[str, float]:
        """When each entry was last removed, in epoch seconds, by the entry's name.

        Before that time, a client's id may have belonged to somebody else.
        """
        return {
            change.name: change.at.timestamp()
            for change in self.changes
            if change.did is ChangeKind.REMOVED
        }

    @property
    def changed_at(self) -> dict[str, float]:
        """When each entry was last added, changed or removed, in epoch seconds, by its name."""
        in_order = sorted(self.changes, key=lambda change: change.number)
        return {change.name: change.at.timestamp() for change in in_order}

    def directories(self, hub_id: str) -> dict[str, Directory]:
        """Return the directory as each vhost sees it. Raises DirectoryError."""
        content = self.content
        former = [each.client for each in self.former]
        routes = content.routes(hub_id)
        perimeters = perimeters_by_name(content.perimeters)
        return {
            vhost.name: Directory(
                content.clients,
                vhost.name,
                former,
                hub_id,
                vhost.carrying(perimeters),
                routes,
                vhost.pack,
            )
            for vhost in content.vhosts
        }


class NotPossible(Exception):
    """A command asks for a change that the directory does not allow. The text is one line."""


def content_of(version: Version | None) -> Content:
    """Return a version's content, or an empty one before the first version."""
    return version.content if version else Content()


def completed(wanted: Content, before: Version | None) -> Content:
    """Return `wanted` with each client's omitted vhosts and routes filled in.

    `with_routes_kept` chooses them so that the routes of the version `before` stay as they are.
    """
    known = {client.id: client for client in content_of(before).clients}
    clients = (
        with_routes_kept(client, known.get(client.id), wanted.vhosts) for client in wanted.clients
    )
    return replace(wanted, clients=tuple(clients))


def changes(before: Content, after: Content) -> tuple[str, ...]:
    """Return one line for each difference: `+` added, `-` removed, or `~` with the changed keys."""
    old = before.sharing
    new = after.sharing
    lines = list(_changed(_tables(before), _tables(after)))
    kept = {rule.name for rule in old.rule} & {rule.name for rule in new.rule}
    old_order = [rule.name for rule in old.rule if rule.name in kept]
    new_order = [rule.name for rule in new.rule if rule.name in kept]
    if old_order != new_order:
        lines.append("~ order of the rules")
    if old.exercise != new.exercise:
        lines.append("~ sharing.exercise")
    return tuple(lines)


def _tables(content: Content) -> dict[str, Struct]:
    return {
        **{name_of(entry): entry for entry in content.tables},
        **{f"client {client.id}": client for client in content.clients},
        **{f"rule {rule.name}": rule for rule in content.sharing.rule},
    }


def _changed(before: Mapping[str, Struct], after: Mapping[str, Struct]) -> Iterable[str]:
    for name in {**before, **after}:
        old = before.get(name)
        new = after.get(name)
        if old is None or new is None:
            yield f"{'+' if old is None else '-'} {name}"
        elif old != new:
            keys = (key for key in fields(new) if getattr(old, key.name) != getattr(new, key.name))
            yield f"~ {name} ({', '.join(key.encode_name for key in keys)})"


def with_blocked(clients: Sequence[Client], client_id: str, blocked: bool) -> tuple[Client, ...]:
    """Return the clients with one client blocked or unblocked.

    Raises NotPossible if that client is not in the list.
    """
    if client_id not in {client.id for client in clients}:
        raise NotPossible(f"client {client_id} is not in the directory")
    return tuple(
        replace(client, blocked=blocked) if client.id == client_id else client for client in clients
    )


def next_version(
    before: Version | None,
    wanted: Content,
    *,
    by: str,
    at: datetime,
    gone: Collection[Former] = (),
    first_number: int = 1,
) -> Version:
    """Return the version that follows `before` and has the content `wanted`.

    `gone` lists the old entries of removed or changed clients that can be forgotten, because their
    queues are empty. `first_number` is the new version's number if `before` is None.
    """
    number = before.number + 1 if before else first_number
    old_entries = content_of(before).entries()
    new_entries = wanted.entries()
    new_changes = {
        name: Change(name, did, number, by, at)
        for name in old_entries | new_entries
        if (did := _change_kind(old_entries.get(name), new_entries.get(name))) is not None
    }
    older = [
        change
        for change in (before.changes if before else ())
        if change.name not in new_changes
        or (change.did is ChangeKind.REMOVED and change.name in new_entries)
    ]
    removals = [change for change in older if change.did is ChangeKind.REMOVED]
    forgotten = set(removals[:-REMOVALS_KEPT])
    former = [each for each in (before.former if before else ()) if each not in gone]
    former += [
        Former(each, at)
        for each in content_of(before).clients
        if _leaves_queues(each, new_entries.get(each.id))
    ]
    return Version(
        number=number,
        by=by,
        at=at,
        # Entries keep their previous order, so reordering the file does not count as a change.
        content=Content.of(
            new_entries[name] for name in old_entries | new_entries if name in new_entries
        ),
        first_number=before.first_number if before else number,
        pack_digests=before.pack_digests if before else {},
        former=tuple(former),
        changes=(*(change for change in older if change not in forgotten), *new_changes.values()),
    )


def is_due(former: Former, now: datetime) -> bool:
    """Return whether a removed or changed client's old entry is old enough to be forgotten.

    That is so once no message to or from that entry can still be alive.
    """
    return (now - former.until).total_seconds() >= FORMER_SECONDS


def _change_kind(before: Entry | None, after: Entry | None) -> ChangeKind | None:
    if before == after:
        return None
    if before is None:
        return ChangeKind.ADDED
    if after is None:
        return ChangeKind.REMOVED
    return ChangeKind.CHANGED


def _leaves_queues(before: Client, after: Entry | None) -> bool:
    """Return whether a change to a client makes some of its queues or routing keys obsolete."""
    if not isinstance(after, Client):
        return True
    return after.publish_keys != before.publish_keys or bool({*before.vhosts} - {*after.vhosts})
