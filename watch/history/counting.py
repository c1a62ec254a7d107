"""Turns events and observations into the figures of the history. No I/O.

Every part of a key comes from the directory, from the models or from the hub's own code. Whatever
else a sender has written becomes OTHER, so the history holds no payload and has a bounded size.
"""

from bisect import bisect
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import timedelta
from operator import attrgetter
from typing import Final

from router import names
from router.core.directory.clients import client_finder
from router.core.directory.version import Content
from router.observe.events import Action, MessageEvent
from watch.history import days
from watch.history.api import OTHER
from watch.history.calendar import day_of
from watch.history.coverage import Coverage
from watch.history.days import BUCKET_ENDS_NS, Additions
from watch.status.outages import STUCK_SECONDS, Outage
from watch.status.waiting import AcknowledgementWait
from watch.stream.event_time import Stamp

ANSWERED: Final = "answered"
"""The outcome of a delivered acknowledgement or error report. All others are named in `Counts`."""
DUPLICATE: Final = " duplicate"
"""The suffix of the outcome of a delivery that was flagged as a possible duplicate."""
RECENT_DELIVERIES: Final = 256
_TIME_OF: Final = attrgetter("at")
_HOUR: Final = timedelta(hours=1)

OriginOf = Callable[[MessageEvent], tuple[str, str] | None]
"""Finds the model and the sender's vhost of a dead letter, which its event does not have."""


class Vocabulary:
    """The names that the history may hold: those of a directory, and the models' field names."""

    def __init__(self, content: Content, field_names: Collection[str] = ()) -> None:
        self._clients = {client.id for client in content.clients}
        self._listed = {listing.id for listing in content.listings}
        self._client_of = client_finder(content.clients)
        self._packs = {vhost.name: vhost.pack for vhost in content.vhosts}
        self._field_names = field_names

    def client(self, name: str) -> str:
        return name if name in self._clients else OTHER

    def party(self, name: str, client: str) -> str:
        """Return a listed party behind this partner hub, or else the client itself."""
        return name if name in self._listed and self._client_of(name) == client else client

    def addressee(self, name: str) -> tuple[str, str]:
        """Return the reader and the recipient of a message that has reached no inbox."""
        if name in self._clients or name in self._listed:
            return self._client_of(name), name
        return "", OTHER if name else ""

    def pack(self, vhost: str) -> str:
        return self._packs.get(vhost, OTHER)

    def field(self, path: str) -> str:
        """Return a field that a conversion has lost, which may be one that its sender made up."""
        return path if all(name in self._field_names for name in path.split(".")) else OTHER


NO_NAMES: Final = Vocabulary(Content())


class Tally:
    """Counts the events of one transaction in memory. `finish` puts them into `additions`."""

    def __init__(
        self, vocabulary: Vocabulary, coverage: Coverage, origin_of: OriginOf, now: float
    ) -> None:
        self.coverage = coverage
        self._origin_of = origin_of
        self._now = now
        self.additions = Additions()
        self._vocabulary = vocabulary
        self._deliveries = defaultdict[tuple[str, ...], list[MessageEvent]](list)

    def count(self, stamp: Stamp, events: Sequence[MessageEvent]) -> bool:
        """Count a batch, unless it has been counted before. Return whether it was new."""
        if not self.coverage.hear(stamp):
            return False
        for event in (*events[:1], *events[-1:]):
            self.coverage.reach(min(event.at.timestamp(), self._now), self.additions)
        deliveries = self._deliveries
        for event in events:
            if event.action == Action.FORWARDED:
                # Nearly all events come here, so their names are looked up once for each route.
                route = (
                    event.client, event.sender, event.queue, event.recipient,
                    event.use_case, event.vhost, event.inbox_vhost, event.kind,
                )  # fmt: skip
                deliveries[route].append(event)
            elif event.action == Action.REFUSED and event.dead_in:
                self._count_dead_letter(event)
            elif event.action in (Action.REFUSED, Action.PARKED):
                self._count_undelivered(event)
        return True

    def count_waits(self, waits: Iterable[AcknowledgementWait]) -> None:
        counts = defaultdict[tuple[float, str, int], int](int)
        for wait in waits:
            bucket = bisect(BUCKET_ENDS_NS, int(wait.seconds * 1e9))
            counts[wait.ended_at // 3600, wait.reader, bucket] += 1
        for (hour, reader, bucket), count in counts.items():
            day = day_of(3600 * hour)
            key = self._vocabulary.client(reader), str(bucket)
            self.additions.put(day, days.TO_ACKNOWLEDGEMENT, key, count)

    def finish(self) -> Additions:
        for events in self._deliveries.values():
            times = sorted(map(_TIME_OF, events))
            last_at = times[-1].timestamp()
            if times[0].hour == times[-1].hour and times[-1] - times[0] < _HOUR:  # so on one day
                self._count_deliveries(events, last_at)
            else:
                for event in events:
                    self._count_deliveries([event], event.at.timestamp())
        self._deliveries.clear()
        return self.additions

    def _route(self, event: MessageEvent, inbox: str) -> tuple[str, str, str, str]:
        """Return the client, the sender, the reader and the recipient of a message."""
        known = self._vocabulary
        client = known.client(event.client)
        sender = known.party(event.sender, client)
        if not inbox:
            return client, sender, *known.addressee(event.recipient)
        reader = known.client(names.reader_of(inbox))
        return client, sender, reader, known.party(event.recipient, reader)

    def _count_deliveries(self, events: list[MessageEvent], last_at: float) -> None:
        """Count deliveries that have one route and one day."""
        put = self.additions.put
        known = self._vocabulary
        day = day_of(last_at)
        first = events[0]
        client, _, reader, _ = route = self._route(first, first.queue)
        packs = known.pack(first.vhost), known.pack(first.inbox_vhost or first.vhost)
        outcome = ANSWERED if first.kind in names.ABOUT_ANOTHER else "delivered"
        duplicates = 0
        buckets = defaultdict[int, int](int)
        for event in events:
            buckets[bisect(BUCKET_ENDS_NS, event.duration_ns)] += 1
            duplicates += event.possible_duplicate
            if event.faults:
                self._count_errors(event, client, 0)
            if event.lost:
                for field in set(map(known.field, event.lost.split(", "))):
                    put(day, days.LOST_FIELDS, (client, reader, event.use_case, *packs, field), 1)
        for suffix, count in (("", len(events) - duplicates), (DUPLICATE, duplicates)):
            if count:
                put(day, days.MESSAGES, (*route, first.use_case, *packs, outcome + suffix), count)
        for bucket, count in buckets.items():
            put(day, days.TO_INBOX, (reader, str(bucket)), count)
        put(day, days.LAST_USE, (client, packs[0], "sent"), int(1000 * last_at))
        put(day, days.LAST_USE, (reader, packs[1], "received"), int(1000 * last_at))

    def _count_dead_letter(self, event: MessageEvent) -> None:
        """Count a message that was rejected or has expired in an inbox: no error of its sender."""
        model, vhost = self._origin_of(event) or self._origin_in_tally(event)
        packs = self._vocabulary.pack(vhost), self._vocabulary.pack(event.vhost)
        outcome = "expired" if event.reason == "expired" else "rejected"
        key = *self._route(event, event.dead_in), model, *packs, outcome
        self.additions.put(day_of(event.at.timestamp()), days.MESSAGES, key, 1)

    def _origin_in_tally(self, dead_letter: MessageEvent) -> tuple[str, str]:
        """Return the model and vhost of a message that has died as soon as it was delivered."""
        route = dead_letter.client, dead_letter.sender, dead_letter.dead_in, dead_letter.recipient
        for key, events in self._deliveries.items():
            if key[:4] == route:
                recent = (each.distribution_id for each in events[-RECENT_DELIVERIES:])
                if dead_letter.distribution_id in recent:
                    return events[0].use_case, events[0].vhost
        return dead_letter.use_case, dead_letter.vhost

    def _count_undelivered(self, event: MessageEvent) -> None:
        at = event.at.timestamp()
        route = self._route(event, "")
        pack = self._vocabulary.pack(event.vhost)
        key = *route, event.use_case, pack, "", event.action
        self.additions.put(day_of(at), days.MESSAGES, key, 1)
        self.additions.put(day_of(at), days.LAST_USE, (route[0], pack, "sent"), int(1000 * at))
        if event.action == Action.REFUSED:
            self._count_errors(event, route[0], event.status_code)

    def _count_errors(self, event: MessageEvent, client: str, code: int) -> None:
        at = event.at.timestamp()
        day = day_of(at)
        about = client, event.use_case, self._vocabulary.pack(event.vhost), str(code)
        for fault in set(event.faults) or [("", "")]:
            key = *about, *fault
            self.additions.put(day, days.ERRORS, key, 1)
            self.additions.put(day, days.FIRST_ERROR, key, int(1000 * at))
            self.additions.put(day, days.LAST_ERROR, key, int(1000 * at))


class OutageLog:
    """Turns the outages that each round finds into periods."""

    def __init__(self) -> None:
        self._began_at: dict[tuple[str, str], float] = {}
        self._round_at = 0.0

    def count(self, outages: Iterable[Outage], now: float) -> Additions:
        """Return the figures of a round. An outage is found `STUCK_SECONDS` after it began."""
        additions = Additions()
        before = self._began_at if 0 <= now - self._round_at < STUCK_SECONDS else {}
        keys = {(outage.client.id, outage.blame.fault.value) for outage in outages}
        self._began_at = {key: before.get(key, now - STUCK_SECONDS) for key in keys}
        self._round_at = now
        for key, began_at in self._began_at.items():
            additions.extend(days.OUTAGES, key, began_at, now - STUCK_SECONDS, now)
        return additions


def count_presence(
    is_connected: Mapping[str, bool],
    certificate_ends: Mapping[str, float],
    now: float,
    seconds: float,
) -> Additions:
    """Return the figures of one look at the broker, which stands for the last `seconds`."""
    additions = Additions()
    day = day_of(now)
    for client, is_present in is_connected.items():
        additions.put(day, days.PRESENCE, (client, "observed"), round(1000 * seconds))
        if is_present:
            additions.put(day, days.PRESENCE, (client, "connected"), round(1000 * seconds))
    for client, ends in certificate_ends.items():
        additions.put(day, days.CERTIFICATES, (client, str(int(ends))), int(now))
    return additions
