"""The reports, as `hubex report --json` prints them and the pages get them.

Scripts read these: add fields, never rename them. `since` and `until` of a report are days of
Paris, both included. Moments carry the offset of Paris.
"""

from datetime import date, datetime
from typing import Final, Literal

from msgspec import Struct

from watch.history.api import LostField, Times, TrialCount

COUNTS: Final = ("delivered", "refused", "expired", "rejected", "parked", "duplicates", "replayed")
"""The counts of a row, which `watch.history.api.GroupCounts` explains."""
CERTIFICATE_DAYS: Final = 60

Blame = Literal["sender", "hub", "unknown"]
Row = dict[str, str | int | float | None]


def rounded_share(share: float) -> float:
    """Return a share as people are shown it: in hundredths of a per cent.

    Only nothing is 0 %, and only all is 100 %.
    """
    return share if share in (0, 1) else min(max(round(share, 4), 0.0001), 0.9999)


class Span(Struct, frozen=True):
    since: datetime
    until: datetime
    seconds: int


class OpenSpan(Struct, frozen=True):
    """An outage's time. While it lasts, it has no `until`, and `seconds` so far."""

    since: datetime
    until: datetime | None
    seconds: int


class BaseReport(Struct, frozen=True):
    """What every report has.

    No watch has counted `missing` in full, and `older_rules` were counted by the rules of release 5
    (docs/how-to/report-on-the-service.md#older-days).
    """

    since: date
    until: date
    missing: list[Span]
    older_rules: list[Span]


class CountsReport(BaseReport, frozen=True):
    """Each row has the keys by which the messages were grouped, and `COUNTS`."""

    rows: list[Row]


class ErrorRow(Struct, frozen=True):
    """One error of one client. `code` is 0 for a warning about a message that was delivered.

    `vendor` is the one that the client then had. `blame` is "hub" if the client's message was
    right, as when the hub could not convert it. `versions` are the packs in which the client made
    the error, that of the last time first.
    """

    client: str
    model: str
    code: int
    field: str
    rule: str
    count: int
    first_at: datetime
    last_at: datetime
    vendor: str
    blame: Blame
    versions: tuple[str, ...]


class ErrorsReport(BaseReport, frozen=True):
    """The most frequent error comes first. `left_out` counts rarer ones beyond a limit."""

    rows: list[ErrorRow]
    left_out: int


class TrialErrorRow(Struct, frozen=True):
    """One reason for which the pack `version` would have refused `count` of `checked` messages."""

    client: str
    vendor: str
    vhost: str
    version: str
    model: str
    field: str
    rule: str
    count: int
    checked: int
    first_at: datetime
    last_at: datetime


class TrialReport(BaseReport, frozen=True):
    """`rows` and `left_out` are as in an `ErrorsReport`. Without a trial, `checked` is empty."""

    rows: list[TrialErrorRow]
    left_out: int
    checked: list[TrialCount]


class Contact(Struct, frozen=True):
    client: str
    vendor: str
    phone: str
    email: str


class Certificate(Contact, frozen=True):
    """The end of the certificate that a client last showed."""

    ends_at: datetime


class ClientRow(Struct, frozen=True):
    """See `watch.history.api.ClientHistory`. `connected_share` is None if nothing was observed.

    Time in which the hub did not route, or no watch observed the client, counts as not connected.
    """

    client: str
    vendor: str
    sent: int
    received: int
    connected_share: float | None
    to_inbox: Times
    to_acknowledgement: Times


class OutageRow(OpenSpan, frozen=True):
    client: str
    kind: str


class OutageTotal(Struct, frozen=True):
    """All outages of one kind that one client had."""

    client: str
    kind: str
    count: int
    seconds: int
    longest: OpenSpan


class VersionRow(Struct, frozen=True):
    """When a client last sent, and was last delivered, a message in one pack."""

    version: str
    client: str
    last_sent_at: datetime | None
    last_received_at: datetime | None


class VersionTotal(Struct, frozen=True):
    """How many clients sent, and were delivered, messages in one pack, and who did so last."""

    version: str
    senders: int
    readers: int
    last_used_at: datetime
    last_client: str


class ServiceReport(CountsReport, frozen=True):
    """The service report. `rows` has the totals, and is empty if the whole period is missing.

    `days` has a row for each day, with its `missing_minutes` and its `refused_share`. The counts of
    a day that is missing altogether are None. `silent` are the real clients of which no message was
    delivered. `certificates` end within `CERTIFICATE_DAYS` from now, whatever the period is.

    In `hub_outages` no worker routed, and in `not_observed` no watch observed the rooms, so that
    `outages` lacks theirs. The fields that end in `_seconds` are the totals of such lists.
    """

    refused_share: float | None
    days: list[Row]
    models: list[Row]
    to_inbox: Times
    to_acknowledgement: Times
    outages: list[OutageRow]
    outage_totals: list[OutageTotal]
    silent: list[Contact]
    versions: list[VersionRow]
    certificates: list[Certificate]
    lost_fields: list[LostField]
    clients: list[ClientRow]
    hub_outages: list[OpenSpan]
    not_observed: list[Span]
    hub_outage_seconds: int
    not_observed_seconds: int
    missing_seconds: int
    version_totals: list[VersionTotal]
