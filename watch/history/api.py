"""The request `/history` of `hubex watch`, and its client.

Other programs read the response: add fields, never rename them. Times are epoch seconds. A name
that the directory or the models do not know is `OTHER`, and one that the hub could not read is "".
"""

from collections.abc import Iterable
from datetime import date
from typing import Final, Literal
from urllib.parse import urlencode

import msgspec
from msgspec import Struct

from watch.asking import WatchHttp

OTHER: Final = "other"
ROWS_MAX: Final = 150_000
"""A question with more rows is refused, because the watch must have them all in memory."""
OUTAGES_MAX: Final = 1000
"""The most outages of one client and kind that an answer lists."""
ANSWER_SECONDS: Final = 90.0
"""How long a client waits. A year of 3 000 clients has a hundred million counts."""
ERRORS_MAX: Final = 50_000
"""The most errors in an answer. Further ones refuse no question: one client can add many."""

GroupKey = Literal["sender", "recipient", "model", "version", "recipient_version", "vendor", "day"]
"""`version` is the sender's pack. `vendor` is the `editor` that the publishing client then had."""
Topic = Literal[
    "rows",
    "days",
    "sent_days",
    "lost_fields",
    "clients",
    "outages",
    "errors",
    "versions",
    "vendors",
    "vhosts",
    "trial",
]
"""A field of `HistoryAnswer` that is filled only on request."""


class HistoryQuery(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The parameters of `/history`. `since` and `until` are days of Paris, both included.

    `clients` and `vendor` select clients; if both are given, a client must match both. `rows`,
    `days` and `lost_fields` then count what these clients sent or were sent. All other topics are
    only about these clients themselves. `by` groups `rows`. A message or an error belongs to the
    vendor that its client had at that moment, and a client to each that it had in the period.
    """

    since: date
    until: date
    topics: tuple[Topic, ...] = ("rows",)
    by: tuple[GroupKey, ...] = ()
    clients: tuple[str, ...] = ()
    vendor: str = ""


class EpochPeriod(Struct, frozen=True):
    since: float
    until: float


class HubOutage(EpochPeriod, frozen=True):
    """A time in which no worker routed, cut to the period. If it `is_lasting`, it has not ended."""

    is_lasting: bool = False


class GroupCounts(Struct, gc=False):
    """The messages of one group, acknowledgements included. `key` has the values of `by`.

    `delivered` reached their inbox. Of these, `duplicates` were flagged as possible duplicates,
    `expired` then expired there, and `rejected` were rejected by their reader; the last two count
    on the day when that happened. `refused` did not reach an inbox, and `blameless` are those
    of them that broke a rule of the hub, such as `no_conversion`. A message counts as `parked`
    once, however often it is parked. If a replay then has it delivered or refused, it also counts
    as that, and as `replayed`.
    """

    key: tuple[str, ...]
    delivered: int = 0
    refused: int = 0
    expired: int = 0
    rejected: int = 0
    parked: int = 0
    duplicates: int = 0
    replayed: int = 0
    blameless: int = 0


class LostField(Struct, frozen=True):
    """How many messages lost a field in their conversion from one pack to another."""

    model: str
    version: str
    recipient_version: str
    field: str
    count: int


class Times(Struct, frozen=True):
    """The percentiles of `count` durations, in seconds and within 10 %; None without any."""

    count: int = 0
    p50: float | None = None
    p95: float | None = None
    p99: float | None = None


class ClientHistory(Struct, frozen=True):
    """One client in the period. Each client of today's directory has one, also a silent client.

    `sent` and `received` count deliveries, without acknowledgements and error reports. `to_inbox`
    is the time that messages for the client spent in the hub, and `to_acknowledgement` how long the
    client took to answer. The client was connected for `connected_seconds` of `observed_seconds`.
    For another `unobserved_seconds` of its time, the hub did not route or no watch observed it.
    `certificate_ends` is of the certificate that it last showed, at any time up to `until`, and
    `vendor` is the one that it had then.
    """

    client: str
    vendor: str = ""
    sent: int = 0
    received: int = 0
    to_inbox: Times = Times()
    to_acknowledgement: Times = Times()
    connected_seconds: float = 0.0
    observed_seconds: float = 0.0
    certificate_ends: float | None = None
    phone: str = ""
    email: str = ""
    unobserved_seconds: float = 0.0
    is_test: bool = False


class PastOutage(Struct, frozen=True):
    """A room's outage (docs/delivery/watch.md#outages), cut to the period.

    `kind` is an `OutageFault`. If it `is_lasting`, the room was not yet served at `until`.
    """

    client: str
    kind: str
    since: float
    until: float
    is_lasting: bool = False


class MoreOutages(Struct, frozen=True):
    """The shorter outages of a client that has had more than `OUTAGES_MAX` of one kind."""

    client: str
    kind: str
    count: int
    seconds: float


class ErrorCount(Struct, frozen=True):
    """How often a client made one error. A message with several faults counts for each of them.

    `code` is that of the refusal, or 0 for a warning about a message that was delivered.
    `version` is the client's pack. `field` and `rule` are "" if the error is about no field.
    """

    client: str
    vendor: str
    model: str
    version: str
    code: int
    field: str
    rule: str
    count: int
    first_at: float
    last_at: float


class VersionUse(Struct, frozen=True):
    """When a client last sent, and was last delivered, a message in a pack within the period."""

    version: str
    client: str
    last_sent_at: float | None = None
    last_received_at: float | None = None


class VhostUse(Struct, frozen=True):
    """How many messages of a model a client sent on a vhost, and was delivered there.

    `sent` includes the refused ones. `model` is the one that this client saw, so it is the result
    of a conversion in `received`. Older days (docs/how-to/report-on-the-service.md#older-days) know
    only the pack: `vhost` is then "", and stands for any vhost that had the pack `version`.
    """

    client: str
    vhost: str
    version: str
    model: str
    sent: int = 0
    received: int = 0


class TrialCount(Struct, frozen=True):
    """A client's messages of one model on a vhost, while the pack `version` was on trial there.

    The trial `checked` some, and would have `refused` some of these. It could not check the
    `unchecked` ones, because a router lacked the pack or the check failed. A client of that vhost
    that has sent nothing has one count, without a model.
    """

    client: str
    vendor: str
    vhost: str
    version: str
    model: str
    checked: int = 0
    refused: int = 0
    unchecked: int = 0


class TrialError(Struct, frozen=True):
    """How many of the messages of a `TrialCount` broke one rule of the pack on trial."""

    client: str
    vendor: str
    vhost: str
    version: str
    model: str
    field: str
    rule: str
    count: int
    first_at: float
    last_at: float


class VendorChange(Struct, frozen=True):
    """A client had this vendor from the time `since` until its next change."""

    client: str
    since: float
    vendor: str


def vendor_at(changes: Iterable[VendorChange], at: float) -> str | None:
    """Return the vendor that one client's changes give it at a time, or None before the first."""
    before = [change.vendor for change in changes if change.since <= at]
    return before[-1] if before else None


class HistoryAnswer(Struct):
    """The response of `/history`.

    `missing` are the past periods whose events no watch has counted in full, and `older_rules`
    those that were counted by the rules of release 5. `rows` are sorted by key; without `by` there
    is one, unless nothing was counted. `days` are the rows by day, whatever `by` is, and
    `sent_days` have only what the selected clients sent. `errors` and `lost_fields` have the most
    frequent first, and `error_count` is the number of errors before they were cut to `ERRORS_MAX`.
    `lost_fields` are of real clients only.

    `to_inbox` and `to_acknowledgement` are of all selected clients together, and come with the
    topic `clients`. With `outages` come `hub_outages`, and the other periods in which no watch
    observed the rooms: `not_observed`. `vendors` are in order, and of any time. With `trial` come
    `trial_errors` and `trial_error_count`, which are cut and counted like the errors.
    """

    missing: list[EpochPeriod] = []
    rows: list[GroupCounts] = []
    days: list[GroupCounts] = []
    lost_fields: list[LostField] = []
    clients: list[ClientHistory] = []
    to_inbox: Times = Times()
    to_acknowledgement: Times = Times()
    outages: list[PastOutage] = []
    errors: list[ErrorCount] = []
    versions: list[VersionUse] = []
    older_rules: list[EpochPeriod] = []
    hub_outages: list[HubOutage] = []
    not_observed: list[EpochPeriod] = []
    sent_days: list[GroupCounts] = []
    error_count: int = 0
    vendors: list[VendorChange] = []
    more_outages: list[MoreOutages] = []
    vhosts: list[VhostUse] = []
    trial: list[TrialCount] = []
    trial_errors: list[TrialError] = []
    trial_error_count: int = 0


class StoredDay(Struct, frozen=True):
    """A day that the watch has, and the `days.Weight` of its copy, or None while it still grows."""

    day: date
    origin: int
    weight: tuple[int, int] | None = None


class StoredDays(Struct, frozen=True):
    """The response of `/history/days`."""

    days: list[StoredDay]


class PackedDay(Struct, frozen=True):
    """The response of `/history/day`: the fields of a `copies.Copy`."""

    label: str
    packed: bytes


class HistoryClient(WatchHttp):
    """An HTTP client that reads the history from `hubex watch`."""

    def history(self, query: HistoryQuery) -> HistoryAnswer:
        """Return the figures of a period. Raises EventsError, or its subclass TooLarge."""
        parameters = urlencode(msgspec.to_builtins(query), doseq=True)
        return self._get(f"history?{parameters}", HistoryAnswer, wait_seconds=ANSWER_SECONDS)

    def stored_days(self) -> list[StoredDay]:
        """Return which days the watch has, in order. Raises EventsError."""
        return self._get("history/days", StoredDays, wait_seconds=ANSWER_SECONDS).days

    def packed_day(self, day: StoredDay) -> PackedDay:
        """Return all that the watch has of a day, for a backup. Raises EventsError."""
        page = f"history/day?day={day.day}&origin={day.origin}"
        return self._get(page, PackedDay, wait_seconds=ANSWER_SECONDS)
