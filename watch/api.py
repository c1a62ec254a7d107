"""The HTTP API of `hubex watch` (`/events`, `/summary`), and its client.

Other programs read these responses: add fields, never rename them. Each request must carry
`Authorization: Bearer <watch.token>`.
"""

from collections.abc import Collection, Iterator
from typing import Annotated, Final, Literal
from urllib.parse import quote_plus, urlencode
from zlib import crc32

import msgspec
from msgspec import Meta, Struct

from router.core.protocol.overdue import Reason
from router.observe.events import MessageEvent
from watch.asking import EventsError as EventsError
from watch.asking import Unanswered, WatchHttp

WAIT_SECONDS_MAX: Final = 20.0
MOST_EVENTS: Final = 10_000
IDS_AT_ONCE: Final = 50
"""So many ids fit into any request: a request line holds 64 KiB, an escaped id up to 768 bytes."""
IDS_BYTES: Final = IDS_AT_ONCE * 768
MOST_FOUND: Final = 5 * MOST_EVENTS
"""A client asks for no more events of the same ids when it has so many, or so many references."""
IDS_MAX: Final = 500
"""The most messages that a query with the parameter `state` returns."""
OVERDUE: Final = "overdue"
WAITING: Final = "waiting"
"""The messages that a `ClientStatus` counts: they are in an inbox, or lack an acknowledgement."""


class WatchChanged(EventsError):
    """Two answers that belong together have come from different watches."""


class Query(
    Struct,
    frozen=True,
    omit_defaults=True,
    forbid_unknown_fields=True,
    rename={"sender": "from", "recipient": "to"},
):
    """The parameters of `/events`. There are four kinds of query.

    - `id` returns the events that have or reference one of these ids, oldest first.
    - `after` returns the events after this number, oldest first. The request waits up to `wait`
      seconds for the first event.
    - `state` returns the events of the newest 500 messages in this state: at least one of each. The
      filters by `id`, party, use case and time apply, and that by `vhost` where the watch knows the
      inbox. `failed` finds only the messages of the last day.
    - Any other query returns the newest events first, filtered by `sender` (or publisher),
      `recipient`, `client` (either side), `use_case`, `outcome` (an action), `since` and `until`
      (seconds ago) and `vhost` (that of the recipient's inbox, or else the sender's; it may be
      repeated). A party is given by its id, or by its name as the pages show it ("SDIS 50"). A
      partner hub also stands for the parties behind it. The outcome `unreported` finds every report
      that was logged as undeliverable. `ending` is the end of a case's id, or any whole id.

    An answer is limited in number, size and time. If a search has `Events.unread`, ask again with
    its `before` for the older events.
    """

    id: list[str] = []
    after: int | None = None
    wait: float = 0.0
    sender: str = ""
    recipient: str = ""
    client: str = ""
    outcome: str = ""
    use_case: str = ""
    ending: str = ""
    vhost: list[str] = []
    state: Literal["", "overdue", "waiting", "failed"] = ""
    since: float = 0.0
    until: float = 0.0
    before: int = 2**62
    most: Annotated[int, Meta(ge=1, le=MOST_EVENTS)] = 1000


class IndexedEvent(Struct, frozen=True):
    """An event with its number in the watch's index, consecutive across all routers."""

    number: int
    event: MessageEvent


class Gap(Struct, frozen=True):
    """A period, in epoch seconds, of which events are missing: of one `client`, or else of any."""

    since: float
    until: float
    client: str = ""


class Coverage(Struct, frozen=True):
    """The period, in epoch seconds, of which a watch has all events but those of its `gaps`.

    It has the events of positions only for the last day. `since` is the time of its oldest event.
    """

    since: float
    until: float
    is_up_to_date: bool
    gaps: list[Gap] = []


class UnreadEvents(Struct, frozen=True):
    """What a search has left: all before the place `before`, or up to the epoch time `until`."""

    before: int
    until: float


class Events(Struct, frozen=True):
    """The response of `/events`.

    To get the events that follow, ask again with `after=last`. `oldest` is the lowest number that
    `after` still returns, that of about a day ago. If it is above `after` + 1, the caller has
    missed events.

    Each watch has its own numbers, and so has a rebuilt file. Numbers can be compared only between
    responses with the same `numbering`.
    """

    oldest: int
    last: int
    events: list[IndexedEvent]
    numbering: int = 0
    coverage: Coverage | None = None
    """What a search could find. An answer to `after` has none."""
    unread: UnreadEvents | None = None
    """Set if a search has stopped early."""
    now: float | None = None
    """The watch's clock, from which a search has counted `since` and `until`."""


class ClientDay(Struct, frozen=True):
    """One client's statistics for the last 24 hours.

    The watch could see the client's connections for `observed_seconds`, of which the client was
    connected for `connected_seconds`.

    `sent` and `received` count deliveries, without acknowledgements and error reports. `refused`
    counts the client's refused messages by cause; the cause `unread_answers` instead counts answers
    to this client that were refused because it does not read them. The percentiles describe how
    long the client took to acknowledge its `acknowledged` messages. `unreported` counts the reports
    that could not be delivered to the client.

    The fields that end in `_at` are epoch seconds. `over_quota_at` is when a message from the
    client was last refused for quota, and `over_quota_recipient` is the client that it was for.
    `unread_answers_at` is when an answer to the client was last refused for quota.
    `not_listening_at` is when a report last found the client's `info` inbox full.
    """

    client: str
    connected_seconds: float
    observed_seconds: float
    sent: int
    received: int
    refused: dict[str, int]
    acknowledged: int
    median_seconds: float | None
    p95_seconds: float | None
    unreported: int = 0
    over_quota_at: float | None = None
    not_listening_at: float | None = None
    over_quota_recipient: str = ""
    unread_answers_at: float | None = None


class Minute(Struct, frozen=True, array_like=True):
    """The deliveries and refusals of the whole hub in the minute from `at` (epoch seconds)."""

    at: int
    forwarded: int
    refused: int


class ClientStatus(Struct, frozen=True):
    """Whether a client is served (gets its messages) on `vhosts` or why not, and what waits for it.

    `messages` is the length of the client's `message` inboxes, or None if it is unknown. `cases`
    counts the cases that the client has not acknowledged, and `overdue` the late messages.
    `earlier` counts the late messages that date from before the client recovered; they no longer
    count against it. `reason` has applied at least since the epoch time `since`, which is None
    while the client is served. See docs/delivery/watch.md#client-status.
    """

    client: str
    reason: Reason
    vhosts: tuple[str, ...]
    since: float | None = None
    messages: int | None = 0
    cases: int = 0
    overdue: int = 0
    phone: str = ""
    is_test: bool = False
    earlier: int = 0
    positions: int = 0
    """How many of the `messages` are positions."""
    rejected: int = 0
    """How many cases in a row the client has rejected, if more than one."""
    parties: tuple[str, ...] = ()
    """The first few parties behind a partner hub whose messages are late or were rejected."""

    @property
    def waiting(self) -> int:
        """How many messages other than positions wait because the client is not served."""
        if self.reason is Reason.SERVED:
            return 0
        return max(
            (self.messages or 0) - self.positions, self.overdue - self.earlier, self.rejected
        )


class WatchSummary(Struct, frozen=True):
    """The response of `/summary`: the statistics of the last day, and each client's status now.

    `verdicts` holds the client statuses, the most urgent first. A client has one status, or one for
    each reason if messages wait for several reasons. The list is empty unless `hears` is true,
    which means that the watch has recently processed new events.

    `latency` is a histogram of the time that messages spent in the hub: pairs of a bucket's upper
    bound in seconds and its count, the fastest first. `numbering` is that of `Events`.
    """

    hears: bool
    last_forwarded_at: float | None
    minutes: list[Minute]
    clients: list[ClientDay]
    verdicts: list[ClientStatus]
    latency: list[tuple[str, int]] = []
    numbering: int = 0


class WatchClient(WatchHttp):
    """An HTTP client for the API of `hubex watch`.

    Every method blocks, is thread-safe, and raises EventsError if the watch does not answer.
    """

    was_cut: bool = False
    """Whether `find` has ever left out events."""

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return the events that have or reference one of `ids`.

        Of ids that have more than `MOST_FOUND` events, only the newest are returned.
        """
        # The index is sorted by this checksum, so each request reads another part of it.
        wanted = sorted(sorted(filter(None, ids)), key=lambda each: crc32(each.encode()))
        found = {
            indexed.number: indexed.event
            for batch in _full_requests(wanted)
            for indexed in self._events_of(batch)
        }
        return [found[number] for number in sorted(found)]

    def _events_of(self, ids: list[str]) -> list[IndexedEvent]:
        answer = self.events(Query(id=ids))
        found = list(answer.events)
        while answer.unread:
            if sum(1 + len(each.event.more_references) for each in found) >= MOST_FOUND:
                self.was_cut = True
                break
            answer = self.events(Query(id=ids, before=answer.unread.before))
            found += answer.events
        return found

    def following(self, after: int, wait_seconds: float = WAIT_SECONDS_MAX) -> Events:
        """Return the events after a number, oldest first. Wait up to `wait_seconds` for one."""
        return self.events(Query(after=after, wait=wait_seconds))

    def events(self, query: Query) -> Events:
        """Return the events that match a query."""
        return self._get(
            f"events?{urlencode(msgspec.to_builtins(query), doseq=True)}", Events, query.wait
        )

    def summary(self) -> WatchSummary:
        """Return the statistics of the last day, and the status of each client."""
        return self._get("summary", WatchSummary)


def _full_requests(ids: list[str]) -> Iterator[list[str]]:
    """Divide ids into as few batches as the length of a request allows."""
    batch: list[str] = []
    size = 0
    for identifier in ids:
        own_size = len(f"&id={quote_plus(identifier)}")
        if batch and size + own_size > IDS_BYTES:
            yield batch
            batch = []
            size = 0
        batch.append(identifier)
        size += own_size
    if batch:
        yield batch


class SameWatchClient(WatchClient):
    """A client for one search, whose answers must all come from one watch. Use it in one thread.

    Every method raises WatchChanged if another watch answers than at the first request.
    """

    _numbering: int | None = None
    coverage: Coverage
    """That of the last answer."""

    def events(self, query: Query) -> Events:
        answer = super().events(query)
        if answer.coverage:
            self.coverage = answer.coverage
        return answer

    def _get[Answer: Struct](
        self, page: str, shape: type[Answer], wait_seconds: float = 0.0
    ) -> Answer:
        answer = super()._get(page, shape, wait_seconds)
        numbering = getattr(answer, "numbering", self._numbering)
        if self._numbering not in (None, numbering):
            raise WatchChanged(Unanswered.TAKEN_OVER(address=self._address))
        self._numbering = numbering
        return answer
