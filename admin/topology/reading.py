"""Reads what a change starts from: the directory's version in force, and the broker's state."""

import time
from collections.abc import Iterable
from typing import Final

from admin.directory.writer import DirectoryWriter
from admin.topology.answers import VhostRights
from admin.topology.broker_state import Actual, read_actual, read_vhost, read_vhost_names
from admin.topology.diff import has_directory
from admin.topology.passwords import explaining_refused_login
from router.broker.management import Management, ManagementError
from router.core.directory.version import (
    Version,
)
from router.settings.config import Config

DISK_FACTS_SECONDS: Final = 15.0
"""How long to wait for a node that has just started to report its free disk space."""


def lock_and_read(config: Config, api: Management, writer: DirectoryWriter) -> Version | None:
    """Take the directory's lock, and return the version in force, or None if there is none.

    On a new broker the lock cannot be taken yet, because it lives in the hub's own vhost. Raises
    ManagementError if there is a directory, but the administrator has no permission in that vhost.
    """
    own = config.hub.vhost
    user = config.management.user
    with explaining_refused_login(config):
        if own not in read_vhost_names(api):
            return None
    rights = api.read(list[VhostRights], "users", user, "permissions")
    if own in {right.vhost for right in rights} and not writer.is_locked:
        writer.lock()
    if not has_directory(read_vhost(api, own)):
        return None
    if not writer.is_locked:
        raise ManagementError(
            f"{user!r} may not enter the vhost {own!r}: "
            "give it all rights (rabbitmqctl set_permissions)"
        )
    return writer.read()


def read_broker(config: Config, api: Management, vhosts: Iterable[str]) -> Actual:
    """Read the broker's state in these vhosts and in the hub's own vhost.

    If no disk budget is configured, wait until a node has reported its free disk space.
    """
    vhost_names = dict.fromkeys((config.hub.vhost, *vhosts))
    actual = read_actual(api, vhost_names)
    waited = 0.0
    while (
        actual.disk_free_bytes is None
        and not config.topology.disk_budget_bytes
        and waited < DISK_FACTS_SECONDS
    ):
        time.sleep(1.0)
        waited += 1.0
        actual = read_actual(api, vhost_names)
    return actual
