"""Takes a user's rights, or a part of them, and closes its connections, at once.

The broker checks the right to read only when a consumer subscribes, so taking it is not enough. The
rights go first, so that a client that reconnects cannot enter. The user stays, so that it can get
its rights back.
"""

import contextlib
import time
from collections.abc import Callable, Collection, Iterable
from typing import Final

from msgspec.structs import replace

from router import names
from router.broker.management import Management, ManagementError, NotFound, Unreachable
from router.broker.objects import Rights, TopicRights

CLOSED_WITHIN_SECONDS: Final = 10.0
"""Usually one second is enough; a node under an alarm answers later."""
POLL_SECONDS: Final = 0.1
QUIET_READINGS: Final = 3
"""Stop after this many readings in a row without a connection. The list by user shows new ones at
once (measured)."""


def lock_out(
    api: Management,
    user: str,
    closed_before: Collection[str] = (),
    *,
    vhost: str = "",
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
) -> set[str]:
    """Take the user's rights and close its connections, in one vhost or (`vhost` "") in all.

    Returns the names of the closed connections and of `closed_before`. Raises ManagementError, also
    when connections are left after 10 s: run it again.
    """
    try:
        rights = (
            *api.get("users", user, "permissions"),
            *api.get("users", user, "topic-permissions"),
        )
    except NotFound:
        rights = ()
    for name in sorted({str(right["vhost"]) for right in rights if vhost in ("", right["vhost"])}):
        # The rights first: a user with write rights and without topic rights may use any routing
        # key.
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
    """Give a login these smaller rights, and close the connections that it opened with the larger
    ones. It may connect again at any moment. Returns the names of the closed connections; raises as
    `lock_out`.

    Until they are closed, the topic permission's `read` names the `lost` inboxes. That permits
    nothing, because a client cannot bind, and it tells the next command what is left to do if this
    one dies.
    """
    put_topic_rights(api, vhost, replace(topic, read=names.exactly(*lost)))
    put_rights(api, vhost, rights)
    # A connection that was opened just before is listed by now.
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
    found = api.get("connections", "username", user)
    return {str(connection["name"]) for connection in found if vhost in ("", connection["vhost"])}


def close(api: Management, connections: Iterable[str]) -> set[str]:
    """Close connections, and return the names of those that the broker has closed.

    The broker takes nothing more from them, but lists them until the client has answered. Closing
    one again takes 5 s (measured on 4.0.5), so callers leave closed ones out.
    """
    closed = set()
    for name in connections:
        # The API answers 404 for a connection that was opened half a second ago, and 500 for one
        # that ends by itself at that moment (measured). The caller reads the list again.
        with contextlib.suppress(NotFound, Unreachable):
            api.delete("connections", name)
            closed.add(name)
    return closed
