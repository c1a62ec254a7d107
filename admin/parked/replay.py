"""Replays parked messages: publishes each to its dispatch queue again, to be routed anew.

A message that was dead-lettered from an inbox goes to `hub.dead.inbox` instead, because only its
error report is still due.

Invariant: a parked message is deleted only after the broker has confirmed its replay
(docs/delivery/failures.md#parking). A crash between the two steps leaves two copies, and the
replayed copy carries the duplicate flag.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable

from msgspec import Struct

from admin.parked.events import event_of, record
from admin.parked.message import Parked, replay_of
from admin.parked.store import Held, ParkedQueue, opened
from clientlib.connect import router_login
from router.broker.half_open_probe import ProbeLink
from router.core.directory.vhost_view import Directory
from router.core.publishing.outcomes import Outcome
from router.core.publishing.outputs import Output
from router.observe.events import Action
from router.settings.config import Config
from router.tls.contexts import Tell, next_context, nobody

_WHY: dict[Outcome, str] = {
    Outcome.RETURNED: "its dispatch queue is not on the broker: run `hubex topology apply`",
    Outcome.NACKED: "its dispatch queue is full",
    Outcome.SILENT: "the broker did not confirm in time; it may have been replayed all the same",
    Outcome.FAILED: "the connection to the broker was lost; it may have been replayed all the same",
}
_NO_ANSWER = (Outcome.SILENT, Outcome.FAILED)


class Replayed(Struct, frozen=True):
    """The result of trying to replay one message.

    `queue` is the queue to which it was published. `why` is the reason why it was not replayed, or
    "" on success.
    """

    parked: Parked
    queue: str
    why: str = ""
    is_unanswered: bool = False
    """Whether it may have been replayed all the same."""


async def replay(
    config: Config,
    directory: Directory,
    wanted: Callable[[Parked], bool],
    tell: Tell = nobody,
) -> AsyncGenerator[Replayed]:
    """Replay the parked messages that `wanted` selects, one at a time and oldest first.

    A message that cannot be replayed stays parked. The replay ends early if the broker does not
    answer. Raises the same errors as `opened`.
    """
    login = router_login(config, directory.vhost, "hubex parked replay")
    publisher = ProbeLink(
        login.url,
        2 * config.delivery.max_message_bytes,
        config.delivery.confirm_timeout_seconds,
        lambda: next_context(login.tls),
    )
    events = []
    try:
        async with opened(config, directory.vhost, tell) as queue:
            async for held in queue.look():
                if not wanted(held.parked):
                    continue
                output = replay_of(held.delivery, directory)
                if isinstance(output, str):
                    yield Replayed(held.parked, "", output)
                    continue
                event = event_of(Action.REPLAYED, held.parked)  # dated before the router's events
                outcome = await _attempt(publisher, queue, held, output)
                if outcome is Outcome.CONFIRMED:
                    events.append(event)
                is_unanswered = outcome in _NO_ANSWER
                yield Replayed(held.parked, output.queue, _WHY.get(outcome, ""), is_unanswered)
                if is_unanswered:
                    return
    finally:
        publisher.abort()
        await record(config, events, tell)


async def _attempt(publisher: ProbeLink, queue: ParkedQueue, held: Held, output: Output) -> Outcome:
    """Publish one replay, and delete the parked original if the broker confirms it."""
    outcome = await publisher.attempt(output)
    if outcome is Outcome.CONFIRMED:
        # The replay is stored now. Shield the deletion of the original, because cancelling it would
        # leave a duplicate.
        await asyncio.shield(queue.settle(held))
    return outcome
