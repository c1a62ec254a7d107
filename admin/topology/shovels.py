"""Puts a link's shovel on the broker, even while the partner hub hangs (docs/alerts.md#link).

The broker stores a shovel's new value, stops the old shovel, and only then starts the new one. If
the partner is silent or has an alarm, the stop takes minutes, and the broker abandons a request
whose connection ends meanwhile. No later plan notices that, because the value is stored. Nor does
the same request help, because the broker ignores a value that it has. So the shovel is deleted, and
put again. Its unconfirmed messages stay in their queue.
"""

import time
from collections.abc import Callable
from typing import Final

from admin.topology.command import Say
from admin.topology.operations import PutShovel
from router.broker.management import Management, ManagementError, NoAnswer
from router.core.directory.links import partner_of

PATIENCE_MINUTES: Final = 4
"""How long a command tries for one shovel. The broker may need 140 s to stop one."""
PAUSE_SECONDS: Final = 1.0
"""The pause between two attempts, because a request that is cut off fails at once."""


class ShovelInDoubt(ManagementError):
    """A shovel may be stored without running, or may be deleted. Further lines give the cure."""


def put_shovel(
    api: Management, operation: PutShovel, say: Say, check_lock: Callable[[], None]
) -> None:
    """Create or update a shovel. Nothing is deleted if the broker answers the first request.

    `check_lock` must raise ManagementError if the command has lost the directory's lock.

    If the first request is refused or cannot connect, its ManagementError is raised. Any later
    failure raises ShovelInDoubt.
    """
    name = operation.shovel.name
    path = ("parameters", "shovel", operation.vhost, name)
    body = {"value": operation.shovel.value}
    deadline = time.monotonic() + PATIENCE_MINUTES * 60

    def put() -> None:
        api.put(*path, body=body)

    def delete_and_put() -> None:
        check_lock()
        api.delete_if_there(*path)
        put()

    try:
        if not _is_answered(put):
            say(_waiting_line(name))
            _repeat_until_answered(delete_and_put, deadline, name)
    except KeyboardInterrupt:
        say(f"interrupted: {_cure(name)}")
        raise


def _repeat_until_answered(requests: Callable[[], None], deadline: float, name: str) -> None:
    """Repeat the requests about the shovel `name`, until `deadline` on the monotonic clock."""
    try:
        while time.monotonic() < deadline:
            if _is_answered(requests):
                return
            time.sleep(PAUSE_SECONDS)
        why = f"the broker has not answered for {PATIENCE_MINUTES} minutes"
    except ManagementError as error:
        why = str(error)
    raise ShovelInDoubt(f"{why}; {_cure(name)}")


def _is_answered(requests: Callable[[], None]) -> bool:
    try:
        requests()
    except NoAnswer:
        return False
    return True


def _waiting_line(name: str) -> str:
    # A command that is killed can print nothing more, so this line names the cure too.
    partner = partner_of(name)
    return (
        f"waiting up to {PATIENCE_MINUTES} minutes for the broker to replace {name}: the partner "
        "may be silent, or have an alarm. Let this command finish, or else the link needs "
        f"`hubex clients block {partner}` and then `hubex clients unblock {partner}`"
    )


def _cure(name: str) -> str:
    partner = partner_of(name)
    return (
        f"the shovel {name} may be missing, even if `hubex topology apply` finds nothing to "
        "change. These commands make all the link's shovels again. Repeat the first one until it "
        "succeeds:\n"
        f"    hubex clients block {partner}\n"
        f"    hubex clients unblock {partner}"
    )
