"""Revokes all or some of a user's permissions, and closes its connections at once.

The broker checks read permission only when a consumer subscribes, so revoking it does not stop a
running consumer. Permissions are revoked first, so that a client that reconnects is refused. The
user is not deleted, so that its permissions can be restored.
"""

import contextlib
import time
from collections.abc import Callable, Collection, Iterable
from typing import Final

from msgspec.structs import replace

from admin.topology.answers import UserConnection, VhostRights, VhostTopicRights
from router import names
from router.broker.management import Management, ManagementError, NotFound, Unreachable
from router.broker.objects import Rights, TopicRights
from router.http_client import reused_connections

CLOSED_WITHIN_SECONDS: Final = 10.0
"""How long to wait for a user's connections to close.

One second is usually enough, but a node under a resource alarm answers later.
"""
POLL_SECONDS: Final = 0.1
QUIET_READINGS: Final = 3
"""How many polls in a row must show no open connection before a lock-out is complete.

The API's list of connections by user shows a new connection at once.
"""


@reused_connections()
def lock_out(
    api: Management,
    user: str,
    closed_before: Collection[str] = (),
    *,
    vhost: str = "",
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
) -> set[str]:
    """Revoke a user's permissions and close its connections in `vhost`, or in all if it is "".

    Returns the names of the closed connections, together with `closed_before`. Raises
    ManagementError, also if connections are still open after 10 s; the command must then be run
    again.
    """
    try:
        rights: tuple[VhostRights | VhostTopicRights, ...] = (
            *api.read(list[VhostRights], "users", user, "permissions"),
            *api.read(list[VhostTopicRights], "users", user, "topic-permissions"),
        )
    except NotFound:
        rights = ()
    for name in sorted({right.vhost for right in rights if vhost in ("", right.vhost)}):
        # Delete the ordinary permission first: a user with write permission and no topic permission
        # may use any routing key.
        api.delete_if_there("permissions", name, user)
        api.delete_if_there("topic-permissions", name, user)
    closed = set(closed_before)
    quiet = 0
    deadline = clock() + CLOSED_WITHIN_SECONDS
    while quiet < QUIET_READINGS:
        left = connections_of(api, user, vhost) - closed
        closed |= close(api, left)
        quiet = 0 if left else quiet + 1
        if clock() > deadline:
            raise ManagementError(
                f"{len(left)} connections of {user} are still open: run the command again"
            )
        sleep(POLL_SECONDS)
    return closed


def narrow(
    api: Management,
    vhost: str,
    rights: Rights,
    topic: TopicRights,
    lost: Collection[str],
    *,
    sleep: Callable[[float], None] = time.sleep,
) -> set[str]:
    """Reduce a login's permissions, and close the connections that it opened before.

    The login may reconnect at any moment. Returns the names of the closed connections, and raises
    the same errors as `lock_out`.

    Until the connections are closed, the topic permission's `read` pattern names the `lost`
    inboxes. That pattern permits nothing, because a client cannot bind. It only shows the next
    command what is left to do if this command dies.
    """
    put_topic_rights(api, vhost, replace(topic, read=names.exactly(*lost)))
    put_rights(api, vhost, rights)
    # Wait until the API lists a connection that was opened just before the change.
    sleep(QUIET_READINGS * POLL_SECONDS)
    old = connections_of(api, rights.user, vhost)
    closed = set[str]()
    for _ in range(round(CLOSED_WITHIN_SECONDS / POLL_SECONDS)):
        closed |= close(api, old - closed)
        old &= connections_of(api, rights.user, vhost)
        if old <= closed:
            put_topic_rights(api, vhost, topic)
            return closed
        sleep(POLL_SECONDS)
    raise ManagementError(
        f"{len(old - closed)} connections of {rights.user} are still open: run the command again"
    )


def put_rights(api: Management, vhost: str, rights: Rights) -> None:
    patterns = {"configure": rights.configure, "write": rights.write, "read": rights.read}
    api.put("permissions", vhost, rights.user, body=patterns)


def put_topic_rights(api: Management, vhost: str, topic: TopicRights) -> None:
    patterns = {"exchange": topic.exchange, "write": topic.write, "read": topic.read}
    api.put("topic-permissions", vhost, topic.user, body=patterns)


def connections_of(api: Management, user: str, vhost: str = "") -> set[str]:
    """Return the names of a user's connections to `vhost`, or to any if it is ""."""
    found = api.read(list[UserConnection], "connections", "username", user, columns="name,vhost")
    return {connection.name for connection in found if vhost in ("", connection.vhost)}


def close(api: Management, connections: Iterable[str]) -> set[str]:
    """Close connections, and return the names of those that the broker has closed.

    The broker accepts nothing more from a closed connection, but lists it until the client has
    answered. Closing it again takes 5 s, so callers must leave it out.
    """
    closed = set()
    for name in connections:
        # The API answers 404 for a connection that was opened half a second ago, and 500 for one
        # that ends by itself at that moment. The caller reads the list again.
        with contextlib.suppress(NotFound, Unreachable):
            api.delete("connections", name)
            closed.add(name)
    return closed
