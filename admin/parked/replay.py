"""Replay: publish a parked message to its client's dispatch queue again, so that the hub decides on
it anew.

The parked message is deleted only after its publish was confirmed (docs/delivery.md#parking). After
a crash in between there are two, and the replayed one is marked as a possible duplicate.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable

from msgspec import Struct

from admin.parked.message import Parked, replay_of
from admin.parked.store import Held, ParkedQueue, opened
from clientlib.connect import router_login
from router.broker.half_open_probe import ProbeLink
from router.core.directory.vhost_view import Directory
from router.core.publishing.outcomes import Outcome
from router.core.publishing.outputs import Output
from router.settings.config import Config
from router.settings.tls import Tell, next_context, nobody

_WHY: dict[Outcome, str] = {
    Outcome.RETURNED: "its dispatch queue is not on the broker: run `hubex topology apply`",
    Outcome.NACKED: "its dispatch queue is full",
    Outcome.SILENT: "the broker did not confirm in time; it may have been replayed all the same",
    Outcome.FAILED: "the connection to the broker was lost; it may have been replayed all the same",
}
_NO_ANSWER = (Outcome.SILENT, Outcome.FAILED)


class Replayed(Struct, frozen=True):
    """What became of one message. `queue` is its dispatch queue; `why` says why it was not
    replayed, "" if it was."""

    parked: Parked
    queue: str
    why: str = ""


async def replay(
    config: Config,
    directory: Directory,
    wanted: Callable[[Parked], bool],
    tell: Tell = nobody,
) -> AsyncGenerator[Replayed, None]:
    """Replay the wanted messages one at a time, oldest first. One that cannot be replayed stays
    parked.

    Ends early when the broker does not answer. Raises like `opened`.
    """
    login = router_login(config, directory.vhost, "hubex parked replay")
    publisher = ProbeLink(
        login.url,
        2 * config.delivery.max_message_bytes,
        config.delivery.confirm_timeout_seconds,
        lambda: next_context(login.tls),
    )
    try:
        async with opened(config, directory.vhost, tell) as queue:
            async for held in queue.look():
                if not wanted(held.parked):
                    continue
                output = replay_of(held.delivery, directory)
                if isinstance(output, str):
                    yield Replayed(held.parked, "", output)
                    continue
                outcome = await _attempt(publisher, queue, held, output)
                yield Replayed(held.parked, output.queue, _WHY.get(outcome, ""))
                if outcome in _NO_ANSWER:
                    return
    finally:
        publisher.abort()


async def _attempt(publisher: ProbeLink, queue: ParkedQueue, held: Held, output: Output) -> Outcome:
    outcome = await publisher.attempt(output)
    if outcome is Outcome.CONFIRMED:
        # The message is stored now: a cancel before the parked one is deleted would make a
        # duplicate.
        await asyncio.shield(queue.settle(held))
    return outcome
