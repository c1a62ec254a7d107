"""Where a message is, for `hubex trace` and for the operators' page: by any id, or by who wrote to whom, and when."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from admin.trace.files import LocalLogs
from admin.trace.inboxes import with_inboxes
from admin.trace.story import Message, gathered, told
from admin.watch.reading import IndexLogs
from router.broker.management import monitor_api
from router.observe.hub_index import Query
from router.observe.log_reader import ElasticLogs, Logs, LogsError
from router.observe.sink import STDOUT_TARGET
from router.settings.config import Config

MOST_EVENTS: Final = 5000
"""Two for most messages."""
PATIENCE_SECONDS: Final = 2.0
"""For each question to the broker; without an answer only the log is shown."""


def by_id(settings: Config, identifier: str, tell: Callable[[str], None], log: Path | None = None) -> list[Message]:
    """The messages with this id, and those about them, oldest first. `tell` gets a line for whatever limits the answer.
    Raises LogsError."""
    lines = next((found for logs in sources(settings, tell, log) if (found := gathered(logs, identifier))), [])
    api = monitor_api(settings, PATIENCE_SECONDS)
    return told(lines) if api is None else with_inboxes(told(lines), api, datetime.now(UTC))


def by_parties(settings: Config, sender: str, recipient: str, since_seconds: float) -> tuple[list[Message], str]:
    """The messages, oldest first, and a line that says so when these are not all. "" is anybody. Raises LogsError."""
    index = IndexLogs(settings.watch)
    query = Query(sender=sender, recipient=recipient, since=since_seconds, most=MOST_EVENTS)
    events = index.ask(query).events
    ids = {heard.event.distribution_id for heard in events} - {""}
    # Anew, by id: an answer, which tells how far a message is, comes from its recipient.
    messages = [message for message in told(index.find(ids)) if message.distribution_id in ids]
    cut = f"these are the last {MOST_EVENTS} events only: ask for a shorter time" if len(events) == MOST_EVENTS else ""
    return messages, cut


def sources(settings: Config, tell: Callable[[str], None], log: Path | None = None) -> Iterator[Logs]:
    """Where to look; a next one where the one before may not know of an id. `log` is the only one when it is given.
    Raises LogsError."""
    if log is not None:
        yield LocalLogs(log.absolute(), tell)
        return
    if settings.elasticsearch.url:
        yield ElasticLogs(settings.elasticsearch)
        return
    index, why = IndexLogs(settings.watch), "`hubex watch` knows nothing of it"
    try:
        index.ask(Query(most=1))
        yield index
    except LogsError as error:
        why = str(error)
    if settings.log.target == STDOUT_TARGET:
        raise LogsError(f"{why}; and the log goes to standard output: set log.target to a file, or say --log FILE")
    tell(f"this machine only: {why}")
    yield LocalLogs(Path(settings.log.target), tell)
