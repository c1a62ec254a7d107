"""Finds messages for `hubex trace` and for the operators' page: by any id, or by sender, recipient and time."""

from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from admin.trace.files import LocalLogs
from admin.trace.inboxes import with_inboxes
from admin.trace.story import Message, describe_messages, find_related_events
from admin.watch.api import EventsError, Query, WatchClient
from router.broker.management import monitor_api
from router.observe.events import MessageEvent
from router.observe.sink import STDOUT_TARGET
from router.settings.config import Config

MOST_EVENTS: Final = 5000
"""The most events that a search by parties returns. Most messages have two."""
TIMEOUT_SECONDS: Final = 2.0
"""The timeout of each request to the broker. Without an answer, only the events are shown."""
NOT_IN_WATCH: Final = "`hubex watch` has no event of it in the last 24 hours"


def by_id(settings: Config, identifier: str, tell: Callable[[str], None], log: Path | None = None) -> list[Message]:
    """Return the messages with this id and their answers, oldest first. Raises EventsError."""
    messages = describe_messages(find_events(settings, identifier, tell, log))
    api = monitor_api(settings, TIMEOUT_SECONDS)
    return messages if api is None else with_inboxes(messages, api, datetime.now(UTC))


def by_parties(settings: Config, sender: str, recipient: str, since_seconds: float) -> tuple[list[Message], str]:
    """Return the messages, oldest first, and a warning if there are more. "" matches anybody. Raises EventsError."""
    watch = WatchClient(settings.watch)
    events = watch.events(Query(sender=sender, recipient=recipient, since=since_seconds, most=MOST_EVENTS)).events
    ids = {each.event.distribution_id for each in events} - {""}
    # Ask again by id, because answers go the other way.
    messages = [message for message in describe_messages(watch.find(ids)) if message.distribution_id in ids]
    cut = f"these are the last {MOST_EVENTS} events only: ask for a shorter time" if len(events) == MOST_EVENTS else ""
    return messages, cut


def find_events(
    settings: Config, identifier: str, tell: Callable[[str], None], log: Path | None = None
) -> list[MessageEvent]:
    """Return the events related to an id: from `log` if given, else from the watch, else from this machine's log.

    `tell` gets a line for whatever limits the answer. Raises EventsError if no source can be read."""
    if log is not None:
        return find_related_events(LocalLogs(log.absolute(), tell).find, identifier)
    target = settings.log.target
    try:
        if events := find_related_events(WatchClient(settings.watch).find, identifier):
            return events
    except EventsError as error:
        if target == STDOUT_TARGET:
            raise EventsError(f"{error}, and the log goes to standard output: use --log FILE") from None
        tell(f"this machine only: {error}")
    else:
        if target == STDOUT_TARGET or not Path(target).exists():
            tell(NOT_IN_WATCH)
            return []
        tell(f"this machine only: {NOT_IN_WATCH}")
    return find_related_events(LocalLogs(Path(target), tell).find, identifier)
