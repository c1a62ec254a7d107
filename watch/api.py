"""The HTTP API of `hubex watch` (`/events`, `/summary`), and its client.

Other programs read these pages: add fields, never rename them. They send
`Authorization: Bearer <watch.token>`.
"""

from collections.abc import Collection
from http.client import HTTPException
from typing import Annotated, Final, Literal, TypeVar
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request

import msgspec
from msgspec import Meta, Struct

from router.core.protocol.overdue import Reason
from router.observe.events import MessageEvent
from router.settings.http_client import opener
from router.settings.sections import ConfigError, WatchConfig, host_and_port

TIMEOUT_SECONDS: Final = 5.0
WAIT_SECONDS_MAX: Final = 20.0
MOST_EVENTS: Final = 10_000
IDS_AT_ONCE: Final = 50
"""A request line holds 64 KiB, and an id up to 768 bytes when it is escaped."""
IDS_MAX: Final = 500
"""The most messages that a query by state finds."""
OVERDUE: Final = "overdue"

_T = TypeVar("_T")


class EventsError(Exception):
    """Events cannot be read, from the watch or from a log file. The text is one line."""


class Query(
    Struct,
    frozen=True,
    omit_defaults=True,
    forbid_unknown_fields=True,
    rename={"sender": "from", "recipient": "to"},
):
    """The parameters of `/events`. There are four ways to ask:

    - `id`: every event that has or references one of these ids, oldest first.
    - `after`: the events after this number, oldest first. The answer waits up to `wait` seconds for
      one.
    - Otherwise the newest first, filtered by `sender` (or publisher), `recipient`, `client` (either
      side), `use_case`, `outcome` (an action), `since` and `until` (seconds ago) and `before` (a
      number). A party is given by its id, or by its name as the pages show it ("SDIS 50"). The
      outcome `unreported` finds every recorded report.
    - `state`, with the filters of parties, use case and time: every event of the newest 500
      messages in this state.
    """

    id: list[str] = []
    after: int | None = None
    wait: float = 0.0
    sender: str = ""
    recipient: str = ""
    client: str = ""
    outcome: str = ""
    use_case: str = ""
    state: Literal["", "overdue", "failed"] = ""
    since: float = 0.0
    until: float = 0.0
    before: int = 2**62
    most: Annotated[int, Meta(ge=1, le=MOST_EVENTS)] = 1000


class IndexedEvent(Struct, frozen=True):
    """An event with its number. Numbers are consecutive across all replicas."""

    number: int
    event: MessageEvent


class Events(Struct, frozen=True):
    """An answer of `/events`. Ask with `after=last` for what follows. `oldest` is the first number
    that is still kept: if it is above `after` + 1, the reader has missed events.
    """

    oldest: int
    last: int
    events: list[IndexedEvent]


class ClientDay(Struct, frozen=True):
    """A client's last day. It was connected for `connected_seconds` of the `observed_seconds` in
    which the watch knew.

    `sent` and `received` count deliveries, without acknowledgements and error reports. `refused`
    counts what it sent, by cause, and as `unread_answers` the answers to it that were refused
    because it did not read them. The percentiles are of the times that it took for its
    `acknowledged` messages. `unreported` counts the reports that it did not get.

    The times are epoch seconds. At `over_quota_at` its last message was refused for quota, which
    was for the client `over_quota_recipient`. At `unread_answers_at` the last answer to it was. At
    `not_listening_at` a report last found its `info` inbox full.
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
    """The deliveries and refusals of the whole hub in the minute that begins `at` (epoch
    seconds)."""

    at: int
    forwarded: int
    refused: int


class ClientStatus(Struct, frozen=True):
    """Whether a client is served on `vhosts`, or why not, and what waits for it there
    (docs/delivery.md#the-verdict).

    `messages` lie in its inboxes for messages (None: not known). It has not acknowledged `cases`
    cases, and `overdue` messages are late. The reason has held at least `since` then, in epoch
    seconds; None while it is served. `earlier` of the late messages are from before it was served
    again, and no longer count against it.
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

    @property
    def waiting(self) -> int:
        """How many messages wait because the client is not served."""
        return (
            0
            if self.reason is Reason.SERVED
            else max(self.messages or 0, self.overdue - self.earlier)
        )


class Summary(Struct, frozen=True):
    """The answer of `/summary`: the last day, and what waits now. Unless the watch `hears`, it has
    no verdicts.

    Each client has one verdict, or one for each reason if messages wait for several. The most
    urgent comes first. `latency` counts the messages by the next bound, in seconds, of their time
    in the hub; the fastest first.
    """

    hears: bool
    last_forwarded_at: float | None
    minutes: list[Minute]
    clients: list[ClientDay]
    verdicts: list[ClientStatus]
    latency: list[tuple[str, int]] = []


class WatchClient:
    """Asks `hubex watch`. Every method blocks, is thread-safe, and raises EventsError if the watch
    does not answer."""

    def __init__(self, watch: WatchConfig, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        self._watch = watch
        self._address = host_and_port(watch.host, watch.port)
        self._timeout_seconds = timeout_seconds

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return every event that has or references one of `ids`."""
        wanted = sorted(filter(None, ids))
        found: dict[int, MessageEvent] = {}
        for at in range(0, len(wanted), IDS_AT_ONCE):
            found |= {
                each.number: each.event
                for each in self.events(Query(id=wanted[at : at + IDS_AT_ONCE])).events
            }
        return list(found.values())

    def following(self, after: int, wait_seconds: float = WAIT_SECONDS_MAX) -> Events:
        """Return the events after a number, oldest first. Wait for the first one, but at most
        `wait_seconds`."""
        return self.events(Query(after=after, wait=wait_seconds))

    def events(self, query: Query) -> Events:
        return self._get(
            f"events?{urlencode(msgspec.to_builtins(query), doseq=True)}", Events, query.wait
        )

    def summary(self) -> Summary:
        return self._get("summary", Summary)

    def _get(self, page: str, shape: type[_T], wait_seconds: float = 0.0) -> _T:
        try:
            headers = {"Authorization": f"Bearer {self._watch.pages_secret()}"}
            request = Request(f"http://{self._address}/{page}", headers=headers)
            with opener().open(request, timeout=self._timeout_seconds + wait_seconds) as found:
                return msgspec.json.decode(found.read(), type=shape)
        except HTTPError as error:
            with error:
                why = "it has another watch.token, or none" if error.code == 401 else error.reason
        except (ConfigError, OSError, HTTPException, msgspec.MsgspecError) as error:
            why = str(getattr(error, "reason", error))
        raise EventsError(f"`hubex watch` does not answer at {self._address} ({why})")
