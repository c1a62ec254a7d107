"""One version of the hub's directory: its vhosts, links, clients and sharing policy. Pure.

The stream `hub.directory` in the hub's own vhost holds the versions. The last one is in force: for
every router, and as the base of the next one (docs/delivery.md#the-directory).
"""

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
from router.core.directory.sharing import Policy
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import PartnerLink, Perimeter, Vhost, perimeters_by_name
from router.core.protocol.overdue import Deadline

SHARING: Final = "the sharing policy"
FORMER_SECONDS: Final = 24 * 3600
"""How long a former client is remembered: as long as any message lives. A client whose naming
changed has this long to switch over.
"""
REMOVALS_KEPT: Final = 1000

Entry = Client | Vhost | Perimeter | PartnerLink | Deadline | Listing | Policy


def name_of(entry: Entry) -> str:
    """Return the name under which changes of an entry are recorded: a client's id, else words with
    a blank."""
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
    """What operators decide on. The encoded names are the tables and keys of the file."""

    clients: tuple[Client, ...] = field(default=(), name="client")
    sharing: Policy = Policy()
    vhosts: tuple[Vhost, ...] = field(default=(), name="vhost")
    perimeters: tuple[Perimeter, ...] = field(default=(), name="perimeter")
    """The site's own perimeters, in addition to the shipped ones."""
    links: tuple[PartnerLink, ...] = field(default=(), name="link")
    deadlines: tuple[Deadline, ...] = field(default=(), name="deadline")
    """Beside the default ones."""
    listings: tuple[Listing, ...] = field(default=(), name="listing")

    @classmethod
    def of(cls, entries: Iterable[Entry]) -> "Content":
        """Make the content that has these entries. They include one policy."""
        kinds = (Client, Vhost, Perimeter, PartnerLink, Deadline, Listing, Policy)
        found: dict[type, list[Any]] = {kind: [] for kind in kinds}
        for entry in entries:
            found[type(entry)].append(entry)
        clients, vhosts, perimeters, links, deadlines, listings, (sharing,) = map(
            tuple, found.values()
        )
        return cls(clients, sharing, vhosts, perimeters, links, deadlines, listings)

    @property
    def tables(self) -> tuple[Vhost | Perimeter | PartnerLink | Deadline | Listing, ...]:
        """The entries that are neither clients nor the policy."""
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

    def routes(self, hub_id: str) -> Routes:
        return Routes(self.clients, self.vhosts, force_of(hub_id))


class ChangeKind(StrEnum):
    """What became of an entry."""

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
    """A client as it was until `until`, when it was removed, taken off a vhost, or given another
    naming or key. What it had sent is still delivered and reported; its queues stay until they are
    empty and nothing can come any more.
    """

    client: Client
    until: datetime


class Version(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A version of the directory. `by` and `at` are its author and time (UTC); `changes` has each
    entry's last change. For an entry that was removed and added again, it also has the last
    removal.

    A field that a newer release adds makes it unreadable: a command of this release would drop that
    field.
    """

    number: int
    by: str
    at: datetime
    content: Content
    first_number: int = 0
    """The number of the first version; 0 if release 2.0 wrote that. It changes only when the
    directory was lost."""
    pack_digests: Mapping[str, str] = field(default_factory=dict)
    """The SHA-256 of each model pack, as it was where the directory was applied."""
    former: tuple[Former, ...] = ()
    changes: tuple[Change, ...] = ()
    has_client_queues: bool = True
    """False in a version that release 2.0 wrote: its clients still publish to `shared_queues`."""
    shared_queues: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By vhost, the dispatch queues of release 2.0 that may still hold messages
    (docs/delivery.md#upgrade-from-20)."""

    @property
    def removed_at(self) -> dict[str, float]:
        """When each entry was last removed, in epoch seconds. A client's id may have had another
        holder until then."""
        return {
            change.name: change.at.timestamp()
            for change in self.changes
            if change.did is ChangeKind.REMOVED
        }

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
    """The directory does not allow what a command asks for; one line."""


def content_of(version: Version | None) -> Content:
    """Return a version's content, or an empty one before the first version."""
    return version.content if version else Content()


def completed(wanted: Content, before: Version | None) -> Content:
    """Return `wanted` with each client's vhosts and routes written out (`with_routes_kept`)."""
    known = {client.id: client for client in content_of(before).clients}
    clients = (
        with_routes_kept(client, known.get(client.id), wanted.vhosts) for client in wanted.clients
    )
    return replace(wanted, clients=tuple(clients))


def changes(before: Content, after: Content) -> tuple[str, ...]:
    """List what differs: `+`, `-`, or `~` with the keys that changed."""
    old = before.sharing
    new = after.sharing
    found = list(_changed(_tables(before), _tables(after)))
    kept = {rule.name for rule in old.rule} & {rule.name for rule in new.rule}
    if (
        len(
            {tuple(rule.name for rule in policy.rule if rule.name in kept) for policy in (old, new)}
        )
        > 1
    ):
        found.append("~ order of the rules")
    if old.exercise != new.exercise:
        found.append("~ sharing.exercise")
    return tuple(found)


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
    """Return the clients with this one blocked, or let in again. Raises NotPossible when it is not
    there."""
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
    """Return the version that follows with this content. `gone` are former clients that have
    nothing left."""
    number = before.number + 1 if before else first_number
    now = content_of(before).entries()
    then = wanted.entries()
    fresh = {
        name: Change(name, did, number, by, at)
        for name in now | then
        if (did := _did(now.get(name), then.get(name))) is not None
    }
    older = [
        change
        for change in (before.changes if before else ())
        if change.name not in fresh or (change.did is ChangeKind.REMOVED and change.name in then)
    ]
    removals = [change for change in older if change.did is ChangeKind.REMOVED]
    forgotten = set(removals[:-REMOVALS_KEPT])
    former = [each for each in (before.former if before else ()) if each not in gone]
    former += [
        Former(each, at)
        for each in content_of(before).clients
        if _leaves_queues(each, then.get(each.id))
    ]
    return Version(
        number=number,
        by=by,
        at=at,
        # An entry keeps its place: a file in another order is no other directory.
        content=Content.of(then[name] for name in now | then if name in then),
        first_number=before.first_number if before else number,
        pack_digests=before.pack_digests if before else {},
        former=tuple(former),
        changes=(*(change for change in older if change not in forgotten), *fresh.values()),
    )


def is_due(former: Former, now: datetime) -> bool:
    """Return whether nothing can come to its queues any more, and nothing that it sent is on its
    way."""
    return (now - former.until).total_seconds() >= FORMER_SECONDS


def _did(before: Entry | None, after: Entry | None) -> ChangeKind | None:
    if before == after:
        return None
    return (
        ChangeKind.ADDED
        if before is None
        else ChangeKind.REMOVED
        if after is None
        else ChangeKind.CHANGED
    )


def _leaves_queues(before: Client, after: Entry | None) -> bool:
    """Return whether the broker has queues or keys of the client that it will not have any more."""
    if not isinstance(after, Client):
        return True
    return after.publish_keys != before.publish_keys or bool({*before.vhosts} - {*after.vhosts})
