"""`hubex trace --follow`: first the log, then the event stream, without a gap and without repetition.

It subscribes first, waits until every worker publishes events, and only then reads the log. What is in both is shown
once. (`hubex watch`, asked in place of the log, must be less than a second behind.)
"""

import asyncio
import uuid
from collections.abc import Callable
from typing import Final

from admin.trace.story import Stage, gathered, stages, written
from admin.watch.listening import Batch, Listener, ListeningQueue
from admin.watch.reading import line_of
from client.connect import ClientError, watch_login
from router.broker.connection import cancelled
from router.names import EVENTS
from router.observe.log_reader import LogLine, Logs
from router.observe.stages import StageEvent
from router.observe.stream import ASK_SECONDS
from router.settings.config import Config
from router.settings.directory_file import listed_content

NOTICED_SECONDS: Final = ASK_SECONDS + 0.5
"""Each worker looks for subscribers once a second; half a second is for the answer and for its line in the log."""
WAITING_EVENTS: Final = 100_000
"""Some 100 MB: five seconds of 10 000 messages/s, while the log is read."""


class Following:
    """The messages that are followed, with their lines so far. Pure."""

    def __init__(self, identifier: str, history: list[LogLine]) -> None:
        self._ids = (written(identifier) | {line.distribution_id for line in history}) - {""}
        self._known: dict[str, list[LogLine]] = {}
        self._seen: set[tuple[object, ...]] = set()
        for line in history:
            self._take(line)

    def new(self, line: LogLine) -> Stage | None:
        """The stage of a line; None when it is about another message, or known. Answers are followed too."""
        if not line.has(self._ids) or _mark(line) in self._seen:
            return None
        if line.distribution_id:
            self._ids.add(line.distribution_id)
        self._take(line)
        return stages(self._known[line.distribution_id])[-1]

    def _take(self, line: LogLine) -> None:
        self._seen.add(_mark(line))
        self._known.setdefault(line.distribution_id, []).append(line)


def _mark(line: LogLine) -> tuple[object, ...]:
    """Equal for a line of the log and its event, different for two lines of one message."""
    return line.distribution_id, line.action, line.host, line.worker, line.queue, line.at


async def follow(
    config: Config,
    logs: Logs,
    identifier: str,
    show_history: Callable[[list[LogLine]], None],
    show: Callable[[LogLine, Stage], None],
    say: Callable[[str], None],
) -> None:
    """Until cancelled: `show_history` gets the lines of the log, `show` each later stage, `say` a line when the events
    of a vhost are lost and when they are back. Raises ClientError when a vhost has none at the start, or when events
    come faster than they are shown; SettingsError, LogsError."""
    arrived: asyncio.Queue[StageEvent] = asyncio.Queue(WAITING_EVENTS)

    def take(batches: list[Batch]) -> None:
        try:
            for batch in batches:
                for event in batch.events:
                    arrived.put_nowait(event)
        except asyncio.QueueFull:
            raise ClientError("events come faster than they can be shown") from None

    subscriptions = [_Subscription(config, vhost.name, take, say) for vhost in listed_content(config).vhosts]
    listening = [asyncio.create_task(each.listener.run()) for each in subscriptions]
    telling = asyncio.create_task(_tell(subscriptions, arrived, logs, identifier, show_history, show))
    try:
        await asyncio.wait([telling, *listening], return_when=asyncio.FIRST_COMPLETED)
        for task in [*listening, telling]:
            if task.done():
                task.result()
    finally:
        await cancelled(telling, *listening)


class _Subscription:
    """To the events of one vhost."""

    def __init__(
        self, config: Config, vhost: str, take: Callable[[list[Batch]], None], say: Callable[[str], None]
    ) -> None:
        self.is_up = asyncio.Event()
        self._vhost, self._tell_people = vhost, say
        queue = ListeningQueue(f"{EVENTS}.trace.{uuid.uuid4()}", ("#",), False)
        self.listener = Listener(watch_login(config, vhost), take, lambda: None, self._say, queue)

    def _say(self, text: str) -> None:
        if self.is_up.is_set():
            meanwhile = "" if self.listener.why else " again; what happened meanwhile is in the log alone"
            self._tell_people(f"{self._vhost}: {text}{meanwhile}")
        elif self.listener.why:
            raise ClientError(f"{self._vhost}: {text}")
        else:
            self.is_up.set()


async def _tell(
    subscriptions: list[_Subscription],
    arrived: "asyncio.Queue[StageEvent]",
    logs: Logs,
    identifier: str,
    show_history: Callable[[list[LogLine]], None],
    show: Callable[[LogLine, Stage], None],
) -> None:
    for each in subscriptions:
        await each.is_up.wait()
    await asyncio.sleep(NOTICED_SECONDS)
    history = await asyncio.to_thread(gathered, logs, identifier)
    show_history(history)
    following = Following(identifier, history)
    while True:
        line = line_of(await arrived.get())
        if (stage := following.new(line)) is not None:
            show(line, stage)
