"""The extra connections that a session needs, mostly to serve recipients in other vhosts.

They publish in other vhosts, read the vehicle state (what recipients there were told about the
vehicles of a case), and measure queues in any vhost, including the session's own. Each connection
is opened only when a message first needs it.
"""

import ssl
from collections.abc import Awaitable, Callable
from functools import partial

from yarl import URL

from router.broker.cases_link import CasesLink
from router.broker.connection import RPC_TIMEOUT_SECONDS, PersistentLink
from router.broker.inbox_link import InboxLink
from router.broker.relay_link import Answered, RelayLink
from router.core.limits.quota import QueueMeasurement
from router.core.publishing.outputs import Output
from router.core.routing.fleets import Fleets
from router.tasks import RestartedParts, TaskScope


class OtherVhosts:
    """A session's connections to other vhosts.

    The session must set `answered` to the callback that receives the outcomes of the publishes.
    """

    def __init__(
        self,
        vhost: str,
        url: Callable[[str, str], URL],
        tls: Callable[[], ssl.SSLContext | None],
        max_body_bytes: int,
        confirm_timeout_seconds: float,
        failed: Callable[[str], None],
        parts: RestartedParts,
    ) -> None:
        """Prepare the connections without opening them.

        `url(vhost, role)` returns the broker's URL. `failed(reason)` is called when a connection
        fails. `parts` restarts a connection after an internal error, so that the messages which do
        not need that connection keep flowing.
        """
        self._vhost = vhost
        self._parts = parts
        self._tasks = TaskScope(partial(parts.failed, f"relay from {vhost}"))
        self.running: dict[str, PersistentLink] = {}
        """The connections that are kept open, by their names in health."""
        self.answered: Answered = _unheard
        self.fleets = Fleets()
        self._links: dict[str, RelayLink] = {}
        self._new_link: Callable[[str], RelayLink] = lambda other: RelayLink(
            partial(url, other),
            tls,
            max_body_bytes,
            confirm_timeout_seconds,
            lambda answers: self.answered(answers),
            lambda why: failed(f"vhost {other}: {why}"),
            self._tasks,
        )
        self._asking: dict[str, InboxLink] = {}
        self._new_asking: Callable[[str], InboxLink] = lambda other: InboxLink(
            url(other, "inboxes"), tls
        )
        self._cases = CasesLink(url(vhost, "cases"), tls, self.fleets, failed)

    def _keep_open(self, name: str, link: PersistentLink) -> None:
        if name not in self.running:
            self.running[name] = link
            self._tasks.spawn_forever(self._parts.run(name, link.run))

    def relay(self, outputs: list[Output]) -> None:
        """Publish each output in its target vhost, keeping their order within each vhost."""
        for vhost in {output.vhost for output in outputs}:
            if vhost not in self._links:
                self._links[vhost] = self._new_link(vhost)
                self._keep_open(f"relay from {self._vhost} to {vhost}", self._links[vhost])
            self._links[vhost].publish(output for output in outputs if output.vhost == vhost)

    async def depth(
        self, vhost: str, queue: str, timeout_seconds: float = RPC_TIMEOUT_SECONDS
    ) -> QueueMeasurement | None:
        """Return a queue's counts of ready messages and consumers, or None if the call fails."""
        if vhost not in self._asking:
            self._asking[vhost] = self._new_asking(vhost)
        return await self._asking[vhost].depth(queue, timeout_seconds)

    async def is_full(
        self, vhost: str, inbox: str, has_delayed: Callable[[str, str], Awaitable[bool]]
    ) -> bool:
        """Return whether an inbox that has just nacked a publish is full.

        The inbox counts as full if the broker answers and reports ready or delayed messages in it.
        For a full inbox in another vhost, the circuit breaker is closed, because it does respond.
        """
        depth = await self.depth(vhost, inbox)
        if depth is None:
            return False
        # The count of delayed messages is old, so a consumer must show that the queue still runs.
        is_full = depth.messages > 0 or (depth.consumers > 0 and await has_delayed(vhost, inbox))
        if is_full and vhost in self._links:
            self._links[vhost].breaker.open.discard(inbox)  # the inbox is responsive, only full
        return is_full

    async def catch_up(self, timeout_seconds: float) -> bool:
        """Read the stream of vehicle states to its end. Return False on timeout."""
        self._keep_open(f"vehicle state of {self._vhost}", self._cases)
        return await self._cases.catch_up(timeout_seconds)

    async def close(self) -> None:
        """Close all links, without waiting for outstanding confirms."""
        await self._tasks.cancel_tasks()
        for asking in self._asking.values():
            asking.abort()
        for link in self._links.values():
            link.abort_probes()


def _unheard(_: object) -> None:
    """Ignore outcomes until the session has set `answered`."""
