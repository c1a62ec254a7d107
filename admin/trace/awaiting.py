"""Implements `hubex send --wait`: asks `hubex watch` until a message has ended, or time is up."""

import time
from datetime import datetime
from functools import partial
from typing import Final

from admin.route import decision_about
from admin.trace.ending import Ending, SentMessage, Undecided
from admin.trace.story import describe
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.core.routing.decisions import Relay
from router.directory.rules import rules_of_all_vhosts
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from watch.api import OVERDUE, EventsError, Query, SameWatchClient, WatchChanged
from watch.asking import Unanswered
from watch.state import State

PATIENCE_SECONDS: Final = 90.0
"""How long to wait, besides the recipient's deadline.

The hub parks a message after 71 s of retries (docs/delivery/failures.md#retries).
"""
SILENCE_SECONDS: Final = 20.0
"""How long a watch may be behind before the message is sent, or away after that."""
ROUND_SECONDS: Final = 1.0


class Awaited:
    """A message whose ending is wanted. Make it before the message is sent, and then call `wait`.

    Raises Undecided or EventsError if the ending could not be told, so that nothing is sent.
    """

    def __init__(
        self, settings: Config, version: Version, client: Client, vhost: str, body: bytes
    ) -> None:
        now = datetime.now().astimezone()
        count_parts = partial(_count_parts, settings, version, client, vhost, body, now)
        self._message = SentMessage(client.id, body, version.content, count_parts)
        self._watch = SameWatchClient(settings.watch)
        self._number = self._last_number()
        if self._message.can_be_confused(self._watch.find(self._message.ids)):
            raise Undecided(
                "this distributionID was used before, and an acknowledgement would not say which "
                "message it is about: give --fresh"
            )

    def _last_number(self) -> int:
        """Return the number of the watch's newest event, once the watch is up to date."""
        until = time.monotonic() + SILENCE_SECONDS
        while True:
            number = self._watch.events(Query(most=1)).last
            if self._watch.coverage.is_up_to_date:
                return number
            if time.monotonic() > until:
                raise Undecided(f"{Unanswered.NOT_HEARING()}: see `hubex health`")
            time.sleep(ROUND_SECONDS)

    def wait(self) -> Ending:
        """Return how the message has ended. Raises Undecided or EventsError."""
        started_at = answered_at = time.monotonic()
        next_question_at = started_at + ROUND_SECONDS
        while time.monotonic() - started_at < PATIENCE_SECONDS + self._message.deadline_seconds():
            try:
                self._read_new_events()
                ending = self._message.ending()
                if ending is None and time.monotonic() > next_question_at:
                    ending = self._overdue()
                    next_question_at = time.monotonic() + ROUND_SECONDS
            except WatchChanged:
                raise Undecided("another `hubex watch` has taken over") from None
            except EventsError:
                # A restarted watch goes on with the same numbers.
                if time.monotonic() - answered_at > SILENCE_SECONDS:
                    raise
                time.sleep(ROUND_SECONDS)
                continue
            if ending is not None:
                return ending
            answered_at = time.monotonic()
        raise Undecided(f"after {time.monotonic() - started_at:.0f} s, {self._what_is_known()}")

    def _read_new_events(self) -> None:
        page = self._watch.following(self._number, ROUND_SECONDS)
        self._number = page.last
        for each in page.events:
            self._message.take(each.event)

    def _overdue(self) -> Ending | None:
        """Ask whether the message is late. A sender with `notices = false` gets no event for it."""
        status = self._message.status()
        if status is None or status.state is not State.DELIVERED:
            return None
        late = self._watch.events(Query(state="overdue", id=[status.subject.distribution_id]))
        is_late = any(each.event in status.events for each in late.events)
        return Ending(OVERDUE, describe(status)) if is_late else None

    def _what_is_known(self) -> str:
        status = self._message.status()
        if status is None:
            return "the watch has no event about the message"
        if missing := self._message.parts_unacknowledged():
            return f"the watch knows of no answer to {missing} of the converted message's parts"
        return f"the last that the watch knows is: {describe(status).state}"


def _count_parts(
    settings: Config, version: Version, client: Client, vhost: str, body: bytes, now: datetime
) -> int:
    """Return how many messages the recipient gets for a body, by the router's own code."""
    rules = rules_of_all_vhosts(settings, version, PackCache(settings.packs.folder))[vhost]
    decision = decision_about(rules, client, body, now)
    return len(decision.bodies) if isinstance(decision, Relay) else 1
