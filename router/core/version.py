"""One version of the hub's directory: who is on the hub, what they may share, and how messages are spread. Pure.

The stream `hub.directory` of each vhost holds the versions, and the last one is in force: for every router, and as the
base of the next one. Everything but the model pack is the same in all vhosts.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import fields, replace

from router.core.clients import Client
from router.core.directory import Directory
from router.core.sharing import Policy

SHARING: Final = "the sharing policy"
"""Stands where the id of a client is due; no id has a blank."""
FORMER_SECONDS: Final = 24 * 3600
"""No message lives longer: by then nothing is left that a removed client has sent. One that was given another naming
has so long to change over."""
REMOVALS_KEPT: Final = 1000


class Did(StrEnum):
    """What became of a client."""

    ADDED = "added"
    CHANGED = "changed"
    REMOVED = "removed"


class Change(Struct, frozen=True, forbid_unknown_fields=True):
    """The last change of one client (or of `SHARING`): in which version, by whom and when."""

    name: str
    did: Did
    number: int
    by: str
    at: datetime

    def __str__(self) -> str:
        return f"{self.name} was {self.did} since by {self.by} at {self.at:%Y-%m-%d %H:%M:%S} UTC"


class Former(Struct, frozen=True, forbid_unknown_fields=True):
    """A client as it was until `until`, when it was removed, taken off a vhost, or given another naming. What it had
    sent is delivered and reported as before; its queues stay until they are empty and nothing can come any more."""

    client: Client
    until: datetime


class Version(Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """The whole of it. `by` and `at` say who wrote it and when (UTC); `changes` has one line a client.

    What a newer release adds cannot be read: a command of this one would write the next version without it."""

    number: int
    by: str
    at: datetime
    shards: int
    pack: str
    pack_sha256: str
    clients: tuple[Client, ...] = ()
    sharing: Policy = Policy()
    former: tuple[Former, ...] = ()
    changes: tuple[Change, ...] = ()

    def directory(self, vhost: str, hub_id: str) -> Directory:
        """The clients of a vhost, and who was one lately. Raises DirectoryError."""
        return Directory(self.clients, vhost, (former.client for former in self.former), hub_id)


class Content(Struct, frozen=True):
    """What people decide on: the clients and their sharing policy."""

    clients: tuple[Client, ...] = ()
    sharing: Policy = Policy()

    def get(self, name: str) -> Client | Policy | None:
        """A client by its id, or the policy."""
        return self.sharing if name == SHARING else next((each for each in self.clients if each.id == name), None)


class NotPossible(Exception):
    """The directory has something else to say about this client; one line."""


def content_of(version: Version | None) -> Content:
    """Nobody's where there is no version yet."""
    return Content(version.clients, version.sharing) if version else Content()


def changed_since(version: Version | None, base: int, wanted: Content) -> tuple[Change, ...]:
    """What others changed after version `base` and `wanted`, which was made from it, would undo. A base that is newer
    than the version is another hub's, or that of a directory that was lost: nothing is known of it."""
    if version is None:
        return ()
    if base > version.number:
        base = 0
    now = content_of(version)
    return tuple(
        change for change in version.changes if change.number > base and now.get(change.name) != wanted.get(change.name)
    )


def merged(version: Version, base: int, wanted: Content) -> Content:
    """`wanted` with all that others changed since its base."""
    return with_those(wanted, {change.name for change in changed_since(version, base, wanted)}, version)


def with_those(wanted: Content, theirs: Collection[str], version: Version) -> Content:
    """`wanted`, but of these clients (and of `SHARING`) what the version says."""
    now = content_of(version)
    kept = [now.get(client.id) if client.id in theirs else client for client in wanted.clients]
    known = {client.id for client in wanted.clients}
    added = [client for client in now.clients if client.id in theirs and client.id not in known]
    clients = tuple(client for client in (*kept, *added) if isinstance(client, Client))
    return Content(clients, now.sharing if SHARING in theirs else wanted.sharing)


def changes(before: Content, after: Content) -> tuple[str, ...]:
    """What differs, by name: `+`, `-`, or `~` with the keys that say something else; clients, rules, then what is not
    in any rule."""
    old, new = before.sharing, after.sharing
    found = [
        *_changed("client", {each.id: each for each in before.clients}, {each.id: each for each in after.clients}),
        *_changed("rule", {each.name: each for each in old.rule}, {each.name: each for each in new.rule}),
    ]
    kept = {rule.name for rule in old.rule} & {rule.name for rule in new.rule}
    if len({tuple(rule.name for rule in policy.rule if rule.name in kept) for policy in (old, new)}) > 1:
        found.append("~ order of the rules")
    if old.exercise != new.exercise:
        found.append("~ sharing.exercise")
    return tuple(found)


def _changed(what: str, before: Mapping[str, Any], after: Mapping[str, Any]) -> Iterable[str]:
    for name in dict.fromkeys((*before, *after)):
        old, new = before.get(name), after.get(name)
        if old is None or new is None:
            yield f"{'+' if old is None else '-'} {what} {name}"
        elif old != new:
            keys = (field for field in fields(new) if getattr(old, field.name) != getattr(new, field.name))
            yield f"~ {what} {name} ({', '.join(field.encode_name for field in keys)})"


def with_blocked(clients: Sequence[Client], client_id: str, blocked: bool) -> tuple[Client, ...]:
    """Return the clients with this one blocked, or let in again. Raises NotPossible when it is not there."""
    if client_id not in {client.id for client in clients}:
        raise NotPossible(f"client {client_id} is not in the directory")
    return tuple(replace(client, blocked=blocked) if client.id == client_id else client for client in clients)


def next_version(
    before: Version | None,
    wanted: Content,
    *,
    shards: int,
    by: str,
    at: datetime,
    gone: Collection[Former] = (),
    first_number: int = 1,
) -> Version:
    """The version that follows with this content, without a pack; `gone` are those of before that have nothing left."""
    number = before.number + 1 if before else first_number
    now = content_of(before)
    fresh = {
        name: Change(name, did, number, by, at)
        for name in _names(now, wanted)
        if (did := _did(now.get(name), wanted.get(name))) is not None
    }
    # Who was there keeps its place: a file in another order is no other directory.
    place = {client.id: at for at, client in enumerate(now.clients)}
    changes = [change for change in (before.changes if before else ()) if change.name not in fresh]
    removals = [change for change in changes if change.did is Did.REMOVED]
    forgotten = {change.name for change in removals[:-REMOVALS_KEPT]}
    former = [each for each in (before.former if before else ()) if each not in gone]
    former += [Former(client, at) for client in now.clients if _leaves_queues(client, wanted.get(client.id))]
    return Version(
        number=number,
        by=by,
        at=at,
        shards=shards,
        pack="",
        pack_sha256="",
        clients=tuple(sorted(wanted.clients, key=lambda client: place.get(client.id, len(place)))),
        sharing=wanted.sharing,
        former=tuple(former),
        changes=(*(change for change in changes if change.name not in forgotten), *fresh.values()),
    )


def is_due(former: Former, now: datetime) -> bool:
    """Whether nothing can come to its queues any more, and nothing that it sent is on its way."""
    return (now - former.until).total_seconds() >= FORMER_SECONDS


def _names(now: Content, wanted: Content) -> Iterable[str]:
    return dict.fromkeys((SHARING, *(client.id for client in (*now.clients, *wanted.clients))))


def _did(before: Client | Policy | None, after: Client | Policy | None) -> Did | None:
    if before == after:
        return None
    return Did.ADDED if before is None else Did.REMOVED if after is None else Did.CHANGED


def _leaves_queues(before: Client, after: Client | Policy | None) -> bool:
    """Whether the broker has queues of the client that it will not have any more."""
    return not isinstance(after, Client) or after.naming is not before.naming or not _is_on_all(before, after)


def _is_on_all(before: Client, after: Client) -> bool:
    """Whether it is on every vhost that it was on; none named means all."""
    return not after.vhosts or (bool(before.vhosts) and set(before.vhosts) <= set(after.vhosts))
