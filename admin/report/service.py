"""Makes the service report from the watch's history."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from itertools import groupby
from math import ceil
from typing import Final

from msgspec.structs import replace

from admin.report.asking import ask, heading_of, moment, row_of, span_of, spans_of
from admin.report.figures import (
    CERTIFICATE_DAYS,
    COUNTS,
    Certificate,
    ClientRow,
    Contact,
    OpenSpan,
    OutageRow,
    OutageTotal,
    Row,
    ServiceReport,
    VersionRow,
    VersionTotal,
)
from admin.report.period import Period
from watch.history.api import (
    ClientHistory,
    EpochPeriod,
    GroupCounts,
    HistoryAnswer,
    HistoryClient,
    HistoryQuery,
    HubOutage,
    MoreOutages,
    PastOutage,
    Topic,
    VersionUse,
)
from watch.history.calendar import day_of, end_of, start_of

_TOPICS: Final[tuple[Topic, ...]] = (
    "rows",
    "days",
    "sent_days",
    "lost_fields",
    "clients",
    "outages",
    "versions",
)
_TOPICS_OF_TABLE: Final[dict[str, tuple[Topic, ...]]] = {
    "totals": ("days", "sent_days", "outages"),
    "days": ("days", "sent_days"),
    "models": ("rows",),
    **dict.fromkeys(("times", "certificates"), ("clients",)),
    **dict.fromkeys(("clients", "silent"), ("days", "clients")),
    **dict.fromkeys(
        ("hub_outages", "not_observed", "missing", "outage_totals", "outages"), ("outages",)
    ),
    **dict.fromkeys(("version_totals", "versions"), ("versions",)),
    "lost_fields": ("lost_fields",),
}
"""What each of `tables.SERVICE_TABLES` is made from. Many need no count of messages."""
_LEAST_SEEN_SECONDS: Final = 60.0
"""A day without a message is shown as zero only if the watch has seen this much of it."""


def service_report(
    watch: HistoryClient, query: HistoryQuery, now: datetime, only_table: str | None = None
) -> ServiceReport:
    """Return the service report of the query's period and clients. Raises the errors of `ask`.

    With `only_table`, use nothing of the result but that table and the fields of `BaseReport`.
    """
    topics = _TOPICS_OF_TABLE[only_table] if only_table else _TOPICS
    answer = ask(watch, replace(query, topics=topics, by=("model",)))
    today = day_of(now.timestamp())
    present = answer
    if query.until < today and "clients" in topics:
        # A certificate may have been renewed since the period.
        present = watch.history(replace(query, since=today, until=today, topics=("clients",)))

    is_selection = bool(query.clients or query.vendor)
    days = _days(Period(query.since, query.until), answer, now, is_selection)
    is_known = any(day["delivered"] is not None for day in days)
    totals = {name: sum(getattr(each, name) for each in answer.days) for name in COUNTS}
    clients = answer.clients if is_known else []
    if query.until < today:
        clients = _of_their_time(clients)
    models = sorted(answer.rows, key=lambda each: -each.delivered - each.refused)
    versions = _versions(answer.versions)
    return ServiceReport(
        *heading_of(query, answer),
        rows=[{**totals}] if is_known else [],
        refused_share=_refused_share(answer.sent_days, is_selection),
        days=days,
        models=[row_of(["model"], each) for each in models],
        to_inbox=answer.to_inbox,
        to_acknowledgement=answer.to_acknowledgement,
        outages=[*map(_outage, answer.outages)],
        outage_totals=_outage_totals(answer.outages, answer.more_outages),
        silent=[Contact(*_contact(each)) for each in clients if not (each.sent or each.is_test)],
        versions=versions,
        certificates=_ending_certificates(present.clients, now),
        lost_fields=answer.lost_fields,
        clients=[*map(_client_row, clients)],
        hub_outages=[*map(_span, answer.hub_outages)],
        not_observed=spans_of(answer.not_observed),
        hub_outage_seconds=_seconds(answer.hub_outages),
        not_observed_seconds=_seconds(answer.not_observed),
        missing_seconds=_seconds(answer.missing),
        version_totals=_version_totals(versions),
    )


def _refused_share(sent: Sequence[GroupCounts], is_selection: bool) -> float | None:
    """Return the share refused of the messages that some clients sent, or None without any.

    The hub's share has all refusals. That of selected clients has none that is the hub's own fault.
    """
    refused = sum(each.refused for each in sent)
    still_parked = max(0, sum(each.parked - each.replayed for each in sent))
    handled = sum(each.delivered for each in sent) + refused + still_parked
    if is_selection:
        refused -= sum(each.blameless for each in sent)
    return refused / handled if handled else None


def _span(outage: PastOutage | HubOutage) -> OpenSpan:
    span = span_of(outage.since, outage.until)
    return OpenSpan(span.since, None if outage.is_lasting else span.until, span.seconds)


def _outage(outage: PastOutage) -> OutageRow:
    span = _span(outage)
    return OutageRow(span.since, span.until, span.seconds, outage.client, outage.kind)


def _seconds(periods: Iterable[EpochPeriod]) -> int:
    return sum(each.seconds for each in spans_of(periods))


def _of_their_time(clients: list[ClientHistory]) -> list[ClientHistory]:
    """Leave out the clients that have joined since the period, which would pass for silent.

    A watch observes each client of the directory, unless it cannot ask the broker about any.
    """
    if not any(each.observed_seconds for each in clients):
        return clients
    return [each for each in clients if each.observed_seconds or each.sent or each.received]


def _days(period: Period, answer: HistoryAnswer, now: datetime, is_selection: bool) -> list[Row]:
    counted = {each.key[0]: each for each in answer.days}
    sent = {each.key[0]: [each] for each in answer.sent_days}
    rows = []
    for day in period.days():
        start = start_of(day)
        end = min(end_of(day), now.timestamp())
        missing_seconds = sum(
            min(end, each.until) - max(start, each.since)
            for each in answer.missing
            if each.since < end and each.until > start
        )
        if str(day) in counted:
            row = row_of(["day"], counted[str(day)])
        else:
            is_unseen = missing_seconds and end - start - missing_seconds < _LEAST_SEEN_SECONDS
            row = {"day": str(day), **dict.fromkeys(COUNTS, None if is_unseen else 0)}
        row["missing_minutes"] = ceil(missing_seconds / 60)
        row["refused_share"] = _refused_share(sent.get(str(day), []), is_selection)
        rows.append(row)
    return rows


def _outage_totals(outages: list[PastOutage], more: list[MoreOutages]) -> list[OutageTotal]:
    """Sum the outages by client and kind. The longest total comes first."""
    groups = defaultdict[tuple[str, str], list[PastOutage]](list)
    for outage in outages:
        groups[outage.client, outage.kind].append(outage)
    shorter = {(each.client, each.kind): each for each in more}
    totals = []
    for (client, kind), own in groups.items():
        longest = max(own, key=lambda each: each.until - each.since)
        unlisted = shorter.get((client, kind), MoreOutages(client, kind, 0, 0))
        seconds = sum(_span(each).seconds for each in own) + round(unlisted.seconds)
        totals.append(OutageTotal(client, kind, len(own) + unlisted.count, seconds, _span(longest)))
    return sorted(totals, key=lambda total: -total.seconds)


def _versions(uses: list[VersionUse]) -> list[VersionRow]:
    """Return the uses by version, and within a version the latest first."""

    def order(use: VersionUse) -> tuple[str, float, float]:
        sent_at = use.last_sent_at or 0
        return use.version, -max(sent_at, use.last_received_at or 0), -sent_at

    return [
        VersionRow(
            use.version,
            use.client,
            moment(use.last_sent_at) if use.last_sent_at else None,
            moment(use.last_received_at) if use.last_received_at else None,
        )
        for use in sorted(uses, key=order)
    ]


def _version_totals(versions: list[VersionRow]) -> list[VersionTotal]:
    """Sum the rows of `_versions`, whose order this relies on."""
    totals = []
    for version, group in groupby(versions, key=lambda use: use.version):
        uses = list(group)
        senders = sum(use.last_sent_at is not None for use in uses)
        readers = sum(use.last_received_at is not None for use in uses)
        latest = uses[0]
        used_at = max(filter(None, (latest.last_sent_at, latest.last_received_at)))
        totals.append(VersionTotal(version, senders, readers, used_at, latest.client))
    return totals


def _ending_certificates(clients: list[ClientHistory], now: datetime) -> list[Certificate]:
    limit = (now + timedelta(days=CERTIFICATE_DAYS)).timestamp()
    ending = [
        Certificate(*_contact(each), moment(each.certificate_ends))
        for each in clients
        if each.certificate_ends is not None and each.certificate_ends <= limit
    ]
    return sorted(ending, key=lambda each: each.ends_at)


def _contact(client: ClientHistory) -> tuple[str, str, str, str]:
    return client.client, client.vendor, client.phone, client.email


def _client_row(client: ClientHistory) -> ClientRow:
    observed = client.observed_seconds
    return ClientRow(
        client.client,
        client.vendor,
        client.sent,
        client.received,
        client.connected_seconds / (observed + client.unobserved_seconds) if observed else None,
        client.to_inbox,
        client.to_acknowledgement,
    )
