"""Identifies each router's release, so that health checks and commands see an unfinished upgrade.

A router writes its `RouterRelease` into the tag of its consumer of `hub.directory`, where the
management API shows it. See docs/how-to/upgrade.md#the-order-of-an-upgrade.
"""

from collections.abc import Iterable
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Final, NamedTuple

from router.broker.listings import Consumer
from router.names import DIRECTORY

MAY_LEAVE_HEALTH_FORMAT: Final = 4
"""From this format on, a pack's manifest may have `may_leave_health`."""
OTHER_HOSTS_FORMAT: Final = 5
"""From this format on, a link may have `other_hosts`."""
NEWEST_FORMAT: Final = OTHER_HOSTS_FORMAT
"""The newest format of the directory and its packs that this release reads.

Raise it with any change of their schemas: tests/unit/admin/topology/test_old_routers.py says how.
"""

_TAG_PREFIX: Final = "hubex-release"
_MODULES: Final = Path(__file__).parents[2] / "deploy" / "rabbitmq" / "hubex"


class RouterRelease(NamedTuple):
    """The digest of a release's Erlang modules, and the newest directory format that it reads.

    The defaults stand for a router of 3.0.0 or older, which says neither.
    """

    modules: str = ""
    format: int = 0

    def tag(self) -> str:
        return f"{_TAG_PREFIX} {self.modules} {self.format}"


@cache
def own_release() -> RouterRelease:
    """Return this release. hubex_node.erl computes the same digest from a node's files."""
    sources = b"".join(file.read_bytes() for file in sorted(_MODULES.glob("*.erl")))
    return RouterRelease(sha256(sources).hexdigest()[:12], NEWEST_FORMAT)


def releases_of_routers(consumers: Iterable[Consumer], router_user: str) -> set[RouterRelease]:
    """Return the releases of the running routers, given the consumers of the hub's own vhost."""
    return {
        _release_in(each.consumer_tag)
        for each in consumers
        if (each.queue.name, each.channel_details.user) == (DIRECTORY, router_user)
    }


def _release_in(tag: str) -> RouterRelease:
    match tag.split():
        case [prefix, modules, number, *_] if prefix == _TAG_PREFIX and number.isdecimal():
            return RouterRelease(modules, int(number))
    return RouterRelease()
