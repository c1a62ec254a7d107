"""Changes the number of dispatch queues. Every client may get another one, so the hub must be at rest.

A message must be in the queue where the routers look for it by the version in force. So when the number changes, no
router reads, and all dispatch and retry queues are empty. `hubsante` has no binding at that moment: what clients
publish goes to dispatch.unknown, and is delivered from there.
"""

import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from msgspec.structs import replace

from admin.topology.apply import SETTLE_SECONDS, Applied, Options, change, version_in_force
from admin.topology.broker_state import ActualQueue, read_vhost
from admin.topology.diff import is_dispatching
from admin.topology.file import first_content, follow
from admin.topology.operations import Bind, Unbind
from admin.topology.writer import Writer
from router import names
from router.broker.management import Management, ManagementError
from router.core.assignment import shard_number
from router.core.version import SHARDS, Content, Version
from router.settings.config import Config
from router.settings.directory_file import read_directory_file

POLL_SECONDS: Final = 1.0
_RETRY: Final = frozenset(delay.name for delay in names.RETRY_QUEUES)


def reshard(config: Config, api: Management, say: Callable[[str], None]) -> Applied:
    """Wait until the hub is at rest, then spread its clients over the file's `shards` queues. `say` gets the reasons
    for the wait. Nothing has changed if the command is ended meanwhile. Raises as `change`."""
    wanted = read_directory_file(config.directory.file, config.ids).content
    vhosts, said = [vhost.name for vhost in first_content(config, version_in_force(config, api)).vhosts], ""
    while waits := "; ".join(_reasons_to_wait(api, vhosts)):
        if waits != said:
            say(f"waiting: {waits}")
            said = waits
        time.sleep(POLL_SECONDS)

    def edit(before: Version | None) -> Content:
        content = first_content(config, before)
        vhosts[:] = (vhost.name for vhost in content.vhosts)
        return replace(content, shards=wanted.shards)

    close = partial(_close_entrance, config, api, vhosts)
    done = change(config, api, edit, Options("topology reshard", resharding=True, before_write=close), say)
    follow(config, done, [SHARDS], say)
    return done


def _reasons_to_wait(api: Management, vhosts: Iterable[str]) -> Iterable[str]:
    """Yield the reasons why the hub is not at rest, by the API's figures, which are a few seconds old."""
    for vhost in vhosts:
        queues = [queue for queue in read_vhost(api, vhost).queues if _matters(queue.name)]
        if readers := [queue.name for queue in queues if queue.consumers]:
            yield f"[{vhost}] a router reads {readers[0]}: stop all routers"
        elif full := [queue for queue in queues if queue.messages != 0]:
            yield f"[{vhost}] {_waiting(full)}: start a router until they are delivered, then stop it"


def _matters(queue: str) -> bool:
    return shard_number(queue) is not None or queue in _RETRY


def _waiting(queues: Iterable[ActualQueue]) -> str:
    return ", ".join(f"{queue.name} holds {queue.messages or 'uncounted'} messages" for queue in queues)


def _close_entrance(config: Config, api: Management, listed: Iterable[str], writer: Writer) -> None:
    """Remove the bindings from `hubsante` to the dispatch queues. Raises ManagementError when the hub is not at rest
    after all; then the bindings are back."""
    vhosts = [read_vhost(api, name) for name in listed]
    closed = [(vhost.name, binding) for vhost in vhosts for binding in vhost.bindings if is_dispatching(binding)]
    for name, binding in closed:
        Unbind(name, binding).perform(api, config)
    time.sleep(SETTLE_SECONDS)
    for vhost in vhosts:
        for queue in vhost.queues:
            depth = writer.depth(vhost.name, queue.name) if _matters(queue.name) else None
            if depth is not None and (depth.ready or depth.consumers):
                for name, binding in closed:
                    Bind(name, binding).perform(api, config)
                raise ManagementError(f"[{vhost.name}] {queue.name} is in use again: run this once more")
