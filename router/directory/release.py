"""Identifies each router's release, so that health checks see an unfinished upgrade.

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

NEWEST_FORMAT: Final = 7
"""The newest format of the directory and its packs that this release reads.

Raise it with any change of their schemas, which `tests/stored/` detects. It is in the consumer tag,
so that a command which writes a later format can tell whether every running router reads that.
"""

_TAG_PREFIX: Final = "hubex-release"
_MODULES: Final = Path(__file__).parents[2] / "deploy" / "rabbitmq" / "hubex"


class RouterRelease(NamedTuple):
    """The digest of a release's Erlang modules, and the newest directory format that it reads."""

    modules: str
    format: int

    def tag(self) -> str:
        return f"{_TAG_PREFIX} {self.modules} {self.format}"


@cache
def own_release() -> RouterRelease:
    """Return this release. hubex_node.erl computes the same digest from a node's files."""
    sources = b"".join(file.read_bytes() for file in sorted(_MODULES.glob("*.erl")))
    return RouterRelease(sha256(sources).hexdigest()[:12], NEWEST_FORMAT)


def releases_of_routers(consumers: Iterable[Consumer], router_user: str) -> set[RouterRelease]:
    """Return the releases of the running routers, given the consumers of the hub's own vhost."""
    releases = (
        _release_in(each.consumer_tag)
        for each in consumers
        if (each.queue.name, each.channel_details.user) == (DIRECTORY, router_user)
    )
    return {release for release in releases if release is not None}


def _release_in(tag: str) -> RouterRelease | None:
    match tag.split():
        case [prefix, modules, number, *_] if prefix == _TAG_PREFIX and number.isdecimal():
            return RouterRelease(modules, int(number))
    return None
