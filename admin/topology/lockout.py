"""Takes a user's rights and closes its connections, at once.

The rights go first, so that a client that reconnects cannot enter. The user stays, so that it can get its rights back.
"""

import contextlib
import time
from collections.abc import Callable, Collection, Iterable
from typing import Final

from router.broker.management import Management, ManagementError, NotFound, Unreachable

CLOSED_WITHIN_SECONDS: Final = 10.0
"""Usually one second is enough; a node under an alarm answers later."""
POLL_SECONDS: Final = 0.1
QUIET_READINGS: Final = 3
"""Stop after this many readings in a row without a connection. The list by user shows new ones at once (measured)."""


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

    Returns the names of the closed connections and of `closed_before`. Raises ManagementError, also when connections
    are left after 10 s: run it again."""
    try:
        rights = (*api.get("users", user, "permissions"), *api.get("users", user, "topic-permissions"))
    except NotFound:
        rights = ()
    for name in sorted({str(right["vhost"]) for right in rights if vhost in ("", right["vhost"])}):
        # The rights first: a user with write rights and without topic rights may use any routing key.
        api.delete_if_there("permissions", name, user)
        api.delete_if_there("topic-permissions", name, user)
    closed = set(closed_before)
    quiet, deadline = 0, clock() + CLOSED_WITHIN_SECONDS
    while quiet < QUIET_READINGS:
        left = connections_of(api, user, vhost) - closed
        closed |= close(api, left)
        quiet = 0 if left else quiet + 1
        if clock() > deadline:
            raise ManagementError(f"{len(left)} connections of {user} are still open: run the command again")
        sleep(POLL_SECONDS)
    return closed


def connections_of(api: Management, user: str, vhost: str = "") -> set[str]:
    """Return the names of a user's connections to `vhost`, or to any if it is ""."""
    found = api.get("connections", "username", user)
    return {str(connection["name"]) for connection in found if vhost in ("", connection["vhost"])}


def close(api: Management, connections: Iterable[str]) -> set[str]:
    """Close connections, and return the names of those that the broker has closed.

    The broker takes nothing more from them, but lists them until the client has answered. Closing one again takes 5 s
    (measured on 4.0.5), so callers leave closed ones out."""
    closed = set()
    for name in connections:
        # The API answers 404 for a connection that was opened half a second ago, and 500 for one that ends by itself at
        # that moment (measured). The caller reads the list again.
        with contextlib.suppress(NotFound, Unreachable):
            api.delete("connections", name)
            closed.add(name)
    return closed
