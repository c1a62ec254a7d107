"""The reports, as `hubex report --json` prints them and the pages get them.

Scripts read these: add fields, never rename them. `since` and `until` of a report are days of
Paris, both included. Moments carry the offset of Paris.
"""

from datetime import date, datetime
from typing import Final

from msgspec import Struct

from watch.history.api import LostField, Times

COUNTS: Final = ("delivered", "refused", "expired", "rejected", "parked", "duplicates")
"""The counts of a row, which `watch.history.api.Counts` explains."""
CERTIFICATE_DAYS: Final = 60

Row = dict[str, str | int | None]


class Span(Struct, frozen=True):
    since: datetime
    until: datetime


class Report(Struct, frozen=True):
    """What every report has. No watch has seen the hub during `missing`."""

    since: date
    until: date
    missing: list[Span]


class CountsReport(Report, frozen=True):
    """Each row has the keys by which the messages were grouped, and `COUNTS`."""

    rows: list[Row]


class ErrorRow(Struct, frozen=True):
    """One error of one client. `code` is 0 for a warning about a message that was delivered."""

    client: str
    model: str
    code: int
    field: str
    rule: str
    count: int
    first_at: datetime
    last_at: datetime


class ErrorsReport(Report, frozen=True):
    """The most frequent error comes first."""

    rows: list[ErrorRow]


class Contact(Struct, frozen=True):
    client: str
    vendor: str
    phone: str
    email: str


class Certificate(Contact, frozen=True):
    """The end of the certificate that a client last showed."""

    ends_at: datetime


class ClientRow(Struct, frozen=True):
    """See `watch.history.api.ClientHistory`. `connected_share` is None if nothing was observed."""

    client: str
    vendor: str
    sent: int
    received: int
    connected_share: float | None
    to_inbox: Times
    to_acknowledgement: Times


class Outage(Span, frozen=True):
    client: str
    kind: str


class OutageTotal(Struct, frozen=True):
    """All outages of one kind that one client had."""

    client: str
    kind: str
    count: int
    seconds: int
    longest: Span


class VersionRow(Struct, frozen=True):
    """When a client last sent, and was last delivered, a message in one pack."""

    version: str
    client: str
    last_sent_at: datetime | None
    last_received_at: datetime | None


class ServiceReport(CountsReport, frozen=True):
    """The service report. `rows` has the totals, and is empty if the whole period is missing.

    `days` has a row for each day, with its `missing_minutes`. The counts of a day that is missing
    altogether are None. `silent` are the clients of which no message was delivered. `certificates`
    end within `CERTIFICATE_DAYS` from now, whatever the period is.
    """

    refused_share: float | None
    days: list[Row]
    models: list[Row]
    to_inbox: Times
    to_acknowledgement: Times
    outages: list[Outage]
    outage_totals: list[OutageTotal]
    silent: list[Contact]
    versions: list[VersionRow]
    certificates: list[Certificate]
    lost_fields: list[LostField]
    clients: list[ClientRow]
