"""Sums the stored days of a period into the answer to a `HistoryQuery`."""

import math
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator
from datetime import date
from functools import cache
from itertools import accumulate, starmap
from operator import attrgetter

from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.version import Content
from watch.history import days
from watch.history.api import (
    OUTAGES_MAX,
    ClientHistory,
    EpochPeriod,
    HistoryAnswer,
    HistoryQuery,
    LostField,
    MoreOutages,
    PastOutage,
    Times,
    Topic,
    VersionUse,
)
from watch.history.calendar import day_of
from watch.history.days import BUCKET_SECONDS, SEPARATOR
from watch.history.errors import most_frequent_errors, most_frequent_trial_errors, trial_counts
from watch.history.periods import Periods, seconds_of, union
from watch.history.reading import Reading, check_size
from watch.history.rows import Deliveries, Groups, Messages, Sum, VhostUses
from watch.history.selection import Selection
from watch.history.tables import History
from watch.history.timeline import Timeline


def answer(history: History, query: HistoryQuery, content: Content, now: float) -> HistoryAnswer:
    """Return the figures that a query asks for. Raises TooLarge.

    Call this in a transaction, for a single view.
    """
    reading = Reading(history, query.since, query.until)
    changes = history.vendor_changes(reading.journal)
    selection = Selection(query, content, changes)
    timeline = Timeline(reading, now, {client: each[0].since for client, each in changes.items()})
    found = HistoryAnswer(
        missing=list(starmap(EpochPeriod, timeline.missing())),
        older_rules=list(starmap(EpochPeriod, timeline.older_rules)),
    )
    deliveries = _sum_messages(reading, selection, query, found)
    if "lost_fields" in query.topics:
        found.lost_fields = _lost_fields(reading, selection, content)
    if "clients" in query.topics:
        to_inbox, found.to_inbox = _times(reading, selection, days.TO_INBOX)
        to_answer, found.to_acknowledgement = _times(reading, selection, days.TO_ACKNOWLEDGEMENT)
        found.clients = [
            replace(
                each,
                to_inbox=to_inbox.get(each.client, Times()),
                to_acknowledgement=to_answer.get(each.client, Times()),
            )
            for each in _clients(reading, selection, content, deliveries, timeline)
        ]
    if "outages" in query.topics:
        found.outages, found.more_outages = _outages(reading, selection)
        found.hub_outages = timeline.hub_outages()
        found.not_observed = list(starmap(EpochPeriod, timeline.not_observed()))
    if "errors" in query.topics:
        found.errors, found.error_count = most_frequent_errors(reading, selection)
    if "trial" in query.topics:
        found.trial = trial_counts(reading, selection, content, day_of(now))
        found.trial_errors, found.trial_error_count = most_frequent_trial_errors(reading, selection)
    if "versions" in query.topics:
        found.versions = _versions(reading, selection)
    if "vendors" in query.topics:
        every = (each for client in sorted(changes) for each in changes[client])
        found.vendors = [each for each in every if selection.has(each.client, each.vendor)]
    return found


def _sum_messages(
    reading: Reading, selection: Selection, query: HistoryQuery, found: HistoryAnswer
) -> Deliveries:
    """Fill in the topics that count messages, and return what the topic "clients" needs of them."""
    messages = Messages(reading, selection)
    deliveries = Deliveries()
    uses = VhostUses()
    groups: dict[Topic, Groups] = {}
    if "rows" in query.topics:
        groups["rows"] = Groups(messages, query.by)
    if "days" in query.topics:
        groups["days"] = Groups(messages, ("day",))
    is_all_sent = selection.is_everybody and "days" in query.topics
    if "sent_days" in query.topics and not is_all_sent:
        groups["sent_days"] = Groups(messages, ("day",), only_sent=True)
    sums: dict[Topic, Sum] = {**groups, "clients": deliveries, "vhosts": uses}
    if asked := [each for topic, each in sums.items() if topic in query.topics]:
        messages.feed(asked)

    rows = {topic: each.rows() for topic, each in groups.items()}
    found.rows = rows.get("rows", [])
    found.days = rows.get("days", [])
    if "sent_days" in query.topics:
        found.sent_days = rows.get("sent_days", found.days)
    found.vhosts = uses.rows()
    return deliveries


def _lost_fields(reading: Reading, selection: Selection, content: Content) -> list[LostField]:
    tests = {client.id for client in content.clients if client.test}
    is_selected = cache(selection.has_client)
    counts = Counter[tuple[str, str, str, str]]()
    for key, count in reading.items(days.LOST_FIELDS):
        client, reader, model, pack, readers_pack, field = key.split(SEPARATOR)
        if tests.isdisjoint((client, reader)) and (is_selected(client) or is_selected(reader)):
            counts[model, pack, readers_pack, field] += count
    return [LostField(*key, count) for key, count in counts.most_common()]


def _clients(
    reading: Reading,
    selection: Selection,
    content: Content,
    deliveries: Deliveries,
    timeline: Timeline,
) -> Iterator[ClientHistory]:
    """Yield each client's figures, without its times."""
    sent, received = deliveries.sent, deliveries.received
    presence = timeline.presence()
    shown = reading.of(date.min, reading.until).sums(days.CERTIFICATES)
    ends = {client: float(end) for client, end in sorted(shown, key=shown.__getitem__)}
    known = {client.id: client for client in content.clients}
    ids = {*filter(selection.has_client, {*known, *(client for client, _ in presence)})}
    for client in sorted({*ids, *sent, *received}):
        entry = known.get(client) or Client(client)
        yield ClientHistory(
            client,
            selection.vendor or selection.vendors(client)[-1],
            sent.get(client, 0),
            received.get(client, 0),
            connected_seconds=presence.get((client, "connected"), 0.0),
            observed_seconds=presence.get((client, "observed"), 0.0),
            certificate_ends=ends.get(client),
            phone=entry.phone,
            email=entry.email,
            unobserved_seconds=presence.get((client, "unobserved"), 0.0),
            is_test=entry.test,
        )


def _times(reading: Reading, selection: Selection, section: str) -> tuple[dict[str, Times], Times]:
    """Return the percentiles of each selected client, and of all of them together."""
    of_client = defaultdict[str, list[int]](lambda: [0] * len(BUCKET_SECONDS))
    for key, count in reading.items(section):
        client, bucket = key.split(SEPARATOR)
        of_client[client][int(bucket)] += count
    selected = {client: of_client[client] for client in filter(selection.has_client, of_client)}
    of_all = list(map(sum, zip(*selected.values(), strict=True)))
    return {client: _percentiles(each) for client, each in selected.items()}, _percentiles(of_all)


def _percentiles(buckets: list[int]) -> Times:
    ranks = list(accumulate(buckets))
    total = sum(buckets)
    if not total:
        return Times()
    places = (bisect_left(ranks, percent * total / 100) for percent in (50, 95, 99))
    return Times(total, *(BUCKET_SECONDS[place] for place in places))


def _outages(reading: Reading, selection: Selection) -> tuple[list[PastOutage], list[MoreOutages]]:
    is_selected = cache(selection.has_client)
    periods = defaultdict[tuple[str, str], Periods](list)
    for text, end in reading.items(days.OUTAGES):
        client, kind, start = text.split(SEPARATOR)
        if is_selected(client):
            periods[client, kind].append((int(start), end))
    lasts_from = math.ceil(reading.history.coverage().judged_at) or math.inf
    listed: list[PastOutage] = []
    more = []
    for key in sorted(periods):
        longest_first = sorted(union(periods.pop(key)), key=lambda each: each[0] - each[1])
        for since, until in longest_first[:OUTAGES_MAX]:
            listed.append(PastOutage(*key, since, until, is_lasting=since <= lasts_from <= until))
        if shorter := longest_first[OUTAGES_MAX:]:
            more.append(MoreOutages(*key, len(shorter), seconds_of(shorter)))
        check_size(len(listed))
    return sorted(listed, key=attrgetter("since", "client")), more


def _versions(reading: Reading, selection: Selection) -> list[VersionUse]:
    last = {key: ms / 1000 for key, ms in reading.sums(days.LAST_USE).items()}
    return [
        VersionUse(
            pack, client, last.get((client, pack, "sent")), last.get((client, pack, "received"))
        )
        for pack, client in sorted({(pack, client) for client, pack, _ in last})
        if selection.has_client(client)
    ]
