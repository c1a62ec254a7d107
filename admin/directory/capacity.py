"""Checks the directory of clients against one cluster's limits (docs/how-to/scale.md#limits).

A change that adds clients gets a warning near a limit, and is refused beyond one that the broker
enforces. The whole directory is stored as one message, so the broker's largest message limits its
size. Adding clients is refused a little below that size, so that an operator can still store a
version that blocks or removes a client.
"""

from collections.abc import Iterator
from typing import Final

import msgspec

from router.core.directory.version import Version, content_of
from router.settings.strict import SettingsFault

TESTED_MAX_CLIENTS: Final = 1000
"""The largest hub that has been measured. A client counts once for each of its vhosts."""
VHOST_MAX_CLIENTS: Final = 2000
"""The most clients of one vhost.

A worker may need a channel for each, and RabbitMQ allows a connection 2 047 (`channel_max`).
"""
DIRECTORY_WARNING_RATIO: Final = 0.8
DIRECTORY_FULL_RATIO: Final = 0.95
"""No client is added once the directory takes this share of the broker's largest message.

The rest is reserved for blocking and removing clients.
"""
GUIDE: Final = "see docs/how-to/scale.md"


def capacity_warnings(
    version: Version, before: Version | None, max_message_bytes: int
) -> Iterator[str]:
    """Yield a warning for each limit that the hub comes close to, if the version adds clients."""
    clients = version.content.clients_by_vhost().total()
    if clients <= content_of(before).clients_by_vhost().total():
        return
    if clients > TESTED_MAX_CLIENTS:
        yield (
            f"warning: the vhosts have {clients} clients in all. Beyond {TESTED_MAX_CLIENTS} the "
            f"broker's management API may become too slow for health and overdue notices; {GUIDE}"
        )
    used_ratio = _size_bytes(version) / max_message_bytes
    if used_ratio >= DIRECTORY_WARNING_RATIO:
        yield (
            f"warning: the directory has {used_ratio:.0%} of the largest size that the broker "
            f"stores; {GUIDE}"
        )


def capacity_faults(
    version: Version, before: Version | None, max_message_bytes: int
) -> Iterator[SettingsFault]:
    """Yield an error for each limit of the broker that the version would exceed.

    A vhost that already has too many clients is an error only if it gains more.
    """
    clients_before = content_of(before).clients_by_vhost()
    clients_after = version.content.clients_by_vhost()
    for vhost, clients in clients_after.items():
        if clients > max(VHOST_MAX_CLIENTS, clients_before[vhost]):
            yield SettingsFault(
                f"vhost {vhost}", f"would have {clients} clients", f"{VHOST_MAX_CLIENTS}; {GUIDE}"
            )
    size_bytes = _size_bytes(version)
    adds_clients = clients_after.total() > clients_before.total()
    max_bytes = int(DIRECTORY_FULL_RATIO * max_message_bytes) if adds_clients else max_message_bytes
    if size_bytes > max_bytes:
        allowed = f"{max_bytes}, since it is one message on the broker; {GUIDE}"
        yield SettingsFault("the directory", f"would have {size_bytes} bytes", allowed)


def _size_bytes(version: Version) -> int:
    return len(msgspec.json.encode(version))
