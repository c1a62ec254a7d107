"""Blocks and unblocks clients.

A blocked client loses its rights and connections first, without waiting for a file or the
directory: the broker says which logins act for it. Then it is marked in the directory, or the next
apply would give the rights back. They are taken once more at the end, in case another command has
given them back meanwhile.
"""

from collections.abc import Callable, Collection

import msgspec
from msgspec.structs import replace

from admin.topology.apply import Applied, Options, change
from admin.topology.file import first_content, follow
from admin.topology.lockout import lock_out, narrow
from admin.topology.rights import NOTHING, is_client_permission, named_in, without_client
from router import names
from router.broker.management import Management, ManagementError, NotFound
from router.broker.objects import Rights, TopicRights
from router.core.directory.version import Content, NotPossible, Version, with_blocked
from router.settings.config import Config
from router.settings.strict import SettingsError


class NoClient(NotPossible):
    """The user is no client. Nothing was changed."""


def block(config: Config, api: Management, client_id: str, say: Callable[[str], None]) -> None:
    """Take all rights of a client, close its connections and mark it as blocked. Its inboxes and
    its messages stay. A login that it shares connects again for its other clients. A second time
    changes nothing. `say` gets a line for each step.

    Raises NoClient, NotPossible for a client that is not in the directory, and what `change` does
    (run it again).
    """
    served = clients_by_login(api)
    has_rights = any(client_id in ids for ids in served.values())
    if not has_rights:
        _check_client(config, api, client_id)
    closed = _cut_off(api, client_id, () if has_rights else [client_id])
    if others := sorted(served.get(client_id, set()) - {client_id}):
        say(
            f"{client_id}: {len(closed)} connections closed; "
            f"the login of this name still acts for {', '.join(others)}"
        )
    else:
        say(f"{client_id}: no rights on the broker, {len(closed)} connections closed")
    try:
        done = _mark(config, api, client_id, say, blocked=True)
    except (SettingsError, ManagementError):
        say(
            f"{client_id}: the next command that changes the hub lets it in again, "
            "unless you run this one once more"
        )
        raise
    say(f"{client_id}: blocked, until `hubex clients unblock`")
    follow(config, done, [client_id], say)
    client = next(each for each in done.version.content.clients if each.id == client_id)
    _cut_off(api, client_id, client.users, closed)


def unblock(config: Config, api: Management, client_id: str, say: Callable[[str], None]) -> None:
    """Give a blocked client its rights back. Raises as `block`."""
    follow(config, _mark(config, api, client_id, say, blocked=False), [client_id], say)


def clients_by_login(api: Management) -> dict[str, set[str]]:
    """Ask the broker for which clients each login may act now. Raises ManagementError."""
    found: dict[str, set[str]] = {}
    for _, rights, topic in _client_permissions(api):
        found.setdefault(rights.user, set()).update(map(names.reader_of, _inboxes(rights, topic)))
    return found


def _cut_off(
    api: Management, client_id: str, logins: Collection[str], closed_before: Collection[str] = ()
) -> set[str]:
    """Take a client from each login that can read its inboxes. Lock out those of `logins` that name
    no inbox at all.

    Returns the names of the closed connections and of `closed_before`.
    """
    own = set(names.all_inboxes(client_id))
    closed = set(closed_before)
    held = _client_permissions(api)
    readers = {rights.user for _, rights, topic in held if own & _inboxes(rights, topic)}
    of_others = {rights.user for _, rights, _ in held if set(named_in(rights.read)) - own}
    for login in sorted({*readers, *logins} - of_others):
        closed = lock_out(api, login, closed)
    for vhost, rights, topic in held:
        if rights.user in of_others and (lost := _inboxes(rights, topic) & own):
            left, keys = without_client(rights, topic, client_id)
            if left.read == NOTHING:
                closed = lock_out(api, rights.user, closed, vhost=vhost)
            else:
                closed |= narrow(api, vhost, left, keys, sorted(lost))
    return closed


def _client_permissions(api: Management) -> list[tuple[str, Rights, TopicRights]]:
    """Read the vhost, permission and topic permission of each login. One without the latter gets
    one without keys."""
    topics = {
        (each["vhost"], each["user"]): msgspec.convert(each, TopicRights)
        for each in api.get("topic-permissions")
        if each["exchange"] == names.ENTRANCE
    }
    held = ((str(each["vhost"]), msgspec.convert(each, Rights)) for each in api.get("permissions"))
    return [
        (
            vhost,
            rights,
            topics.get(
                (vhost, rights.user), TopicRights(rights.user, names.ENTRANCE, NOTHING, NOTHING)
            ),
        )
        for vhost, rights in held
        if is_client_permission(rights) or (vhost, rights.user) in topics
    ]


def _inboxes(rights: Rights, topic: TopicRights) -> set[str]:
    """Return the inboxes that a login may read, and those that its open connections may still read
    (`narrow`)."""
    return {*named_in(rights.read), *named_in(topic.read)}


def _mark(
    config: Config, api: Management, client_id: str, say: Callable[[str], None], *, blocked: bool
) -> Applied:
    """Write into the directory whether a client is blocked."""

    def edit(before: Version | None) -> Content:
        content = first_content(config, before)
        return replace(content, clients=with_blocked(content.clients, client_id, blocked))

    action = "clients block" if blocked else "clients unblock"
    options = Options(
        action, {"client": client_id}, urgent=blocked, unblocks="" if blocked else client_id
    )
    return change(config, api, edit, options, say)


def _check_client(config: Config, api: Management, user: str) -> None:
    """Raise NoClient for another user, such as one of the hub's own, before anything is changed."""
    try:
        tags = api.get("users", user).get("tags")
        rights = api.get("users", user, "permissions")
        keys = api.get("users", user, "topic-permissions")
    except NotFound:
        return  # no user, no rights to take; `_mark` checks the directory
    is_client = any(each["exchange"] == names.ENTRANCE for each in keys)
    if user in config.own_users or tags or (rights and not is_client):
        raise NoClient(f"{user} is a broker user but not a client: see `hubex clients list`")
