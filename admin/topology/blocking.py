"""Blocks and unblocks clients.

A blocked client loses its rights and connections first, without waiting for a file or the directory. Then it is marked
in the directory, or the next apply would give the rights back. They are taken once more at the end, in case another
command has given them back meanwhile.
"""

from collections.abc import Callable

from msgspec.structs import replace

from admin.topology.apply import Applied, Options, change
from admin.topology.file import first_content, follow
from admin.topology.lockout import lock_out
from router.broker.management import Management, ManagementError, NotFound
from router.core.version import Content, NotPossible, Version, with_blocked
from router.names import ENTRANCE
from router.settings.config import Config
from router.settings.strict import SettingsError


class NoClient(NotPossible):
    """The user is no client. Nothing was changed."""


def block(config: Config, api: Management, client_id: str, say: Callable[[str], None]) -> None:
    """Take all rights of a client, close its connections and mark it as blocked. Its inboxes and its messages stay. A
    second time changes nothing. `say` gets a line for each step.

    Raises NoClient, NotPossible for a client that is not in the directory, and what `change` does (run it again).
    """
    _check_client(config, api, client_id)
    closed = lock_out(api, client_id)
    say(f"{client_id}: no rights on the broker, {len(closed)} connections closed")
    try:
        done = _mark(config, api, client_id, say, blocked=True)
    except (SettingsError, ManagementError):
        say(f"{client_id}: the next command that changes the hub lets it in again, unless you run this one once more")
        raise
    say(f"{client_id}: blocked, until `hubex clients unblock`")
    follow(config, done, [client_id], say)
    lock_out(api, client_id, closed)


def unblock(config: Config, api: Management, client_id: str, say: Callable[[str], None]) -> None:
    """Give a blocked client its rights back. Raises as `block`."""
    follow(config, _mark(config, api, client_id, say, blocked=False), [client_id], say)


def _mark(config: Config, api: Management, client_id: str, say: Callable[[str], None], *, blocked: bool) -> Applied:
    """Write into the directory whether a client is blocked."""

    def edit(before: Version | None) -> Content:
        content = first_content(config, before)
        return replace(content, clients=with_blocked(content.clients, client_id, blocked))

    action = "clients block" if blocked else "clients unblock"
    return change(config, api, edit, Options(action, {"client": client_id}, urgent=blocked), say)


def _check_client(config: Config, api: Management, user: str) -> None:
    """Raise NoClient for another user, such as one of the hub's own, before anything is changed."""
    try:
        tags = api.get("users", user).get("tags")
        rights = api.get("users", user, "permissions")
        keys = api.get("users", user, "topic-permissions")
    except NotFound:
        return  # no user, no rights to take; `_mark` checks the directory
    is_client = any(each["exchange"] == ENTRANCE for each in keys)
    if user in config.own_users or tags or (rights and not is_client):
        raise NoClient(f"{user} is a broker user but not a client: see `hubex clients list`")
