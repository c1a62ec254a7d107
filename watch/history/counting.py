"""Turns events and observations into figures, of the history and of the last 24 hours. No I/O."""

from bisect import bisect, bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Final

from router import names
from router.cause import RULES_OF_THE_HUB, BrokenRule
from router.conversions.by_design import lost_by_design
from router.core.directory.clients import ClientOf
from router.core.message import trial
from router.observe.catalogue import LATENCY_BOUNDS_SECONDS
from router.observe.events import Action, MessageEvent
from watch.history import daily, days
from watch.history.api import OTHER, vendor_at
from watch.history.calendar import day_of
from watch.history.daily import DailyAdditions
from watch.history.days import BUCKET_ENDS_NS, Additions
from watch.history.tables import VendorChanges
from watch.history.vocabulary import Vocabulary
from watch.status.waiting import AcknowledgementWait

ANSWERED: Final = "answered"
"""The outcome of a delivered acknowledgement or error report. The others are in `GroupCounts`."""
DUPLICATE: Final = " duplicate"
"""The suffix of the outcome of a delivery that was flagged as a possible duplicate."""
RECENT_DELIVERIES: Final = 256
_TIME_OF: Final = attrgetter("at")
_LATENCY_BOUNDS_NS: Final = tuple(round(1e9 * each) for each in LATENCY_BOUNDS_SECONDS)

OriginOf = Callable[[MessageEvent], tuple[str, str] | None]
"""Finds the model and the sender's vhost of a dead letter, which its event does not have."""


class Tally:
    """Counts what one transaction stores, in memory. Pass each event only once.

    After `finish`, `history` and `last_day` have the figures. `client_of` maps a party to the
    client that carries its messages. `vendor_changes` reads the stored ones.
    """

    def __init__(
        self,
        vocabulary: Vocabulary,
        client_of: ClientOf,
        origin_of: OriginOf,
        vendor_changes: Callable[[], VendorChanges],
    ) -> None:
        self._vocabulary = vocabulary
        self._client_of = client_of
        self._origin_of = origin_of
        self._vendor_changes = vendor_changes
        self._earlier_vendors: VendorChanges | None = None
        self._deliveries = defaultdict[tuple[object, ...], list[MessageEvent]](list)
        self.history = Additions()
        self.last_day = DailyAdditions()

    def count(self, events: Iterable[MessageEvent]) -> None:
        deliveries = self._deliveries
        for event in events:
            if event.unreported:
                self._count_unreported(event)
            if event.trial_pack:
                self._count_trial(event)
            if event.action == Action.FORWARDED:
                # Nearly all events come here, so their names are looked up once for each route.
                route = (
                    event.client, event.sender, event.queue, event.recipient, event.use_case,
                    event.vhost, event.inbox_vhost, event.delivered_as, event.kind,
                    event.at.timestamp() // 60,
                )  # fmt: skip
                deliveries[route].append(event)
            elif event.action == Action.REFUSED and event.dead_in:
                self._count_dead_letter(event)
            elif event.action == Action.REFUSED:
                self._count_refusal(event)
            elif event.action == Action.PARKED and not event.replayed:
                self._count_parked(event)

    def count_waits(self, waits: Iterable[AcknowledgementWait]) -> None:
        by_slot = defaultdict[tuple[float, str], list[float]](list)
        for wait in waits:
            by_slot[wait.ended_at // daily.SLOT_SECONDS, wait.reader].append(wait.seconds)
        for (slot, reader), durations in by_slot.items():
            at = slot * daily.SLOT_SECONDS
            client = self._vocabulary.client(reader)
            for seconds in durations:
                bucket = str(bisect(BUCKET_ENDS_NS, int(seconds * 1e9)))
                self.history.put(day_of(at), days.TO_ACKNOWLEDGEMENT, (client, bucket), 1)
                self.last_day.put(at, reader, daily.WAITED, daily.wait_label(seconds))

    def count_presence(self, is_connected: Mapping[str, bool], at: float, seconds: float) -> None:
        """Count one look at the broker, which stands for the last `seconds`."""
        day = day_of(at)
        ms = round(1000 * seconds)
        for client, is_present in is_connected.items():
            self.history.put(day, days.PRESENCE, (client, "observed"), ms)
            self.last_day.put(at, client, daily.OBSERVED, count=ms)
            if is_present:
                self.history.put(day, days.PRESENCE, (client, "connected"), ms)
                self.last_day.put(at, client, daily.CONNECTED, count=ms)

    def count_certificates(self, certificate_ends: Mapping[str, float], at: float) -> None:
        for client, ends in certificate_ends.items():
            self.history.put(day_of(at), days.CERTIFICATES, (client, str(int(ends))), int(at))

    def finish(self) -> None:
        for events in self._deliveries.values():
            self._count_deliveries(events)
        self._deliveries.clear()

    # ---- outcomes --------------------------------------------------------------------------------

    def _count_deliveries(self, events: list[MessageEvent]) -> None:
        """Count deliveries that have one route and one minute."""
        put = self.history.put
        known = self._vocabulary
        first = events[0]
        at = max(map(_TIME_OF, events)).timestamp()
        day = day_of(at)
        client, _, reader, _ = route = self._route(first, first.queue)
        vhosts = first.vhost, first.inbox_vhost or first.vhost
        packs = known.pack(vhosts[0]), known.pack(vhosts[1])
        duplicates = replays = 0
        to_inbox = defaultdict[int, int](int)
        in_router = defaultdict[int, int](int)
        for event in events:
            to_inbox[bisect(BUCKET_ENDS_NS, event.waited_ns + event.duration_ns)] += 1
            in_router[bisect_left(_LATENCY_BOUNDS_NS, event.duration_ns)] += 1
            duplicates += event.possible_duplicate
            replays += event.replayed
            if event.faults:
                self._count_errors(event, 0)
            if event.lost:
                lost = set(event.lost.split(", ")) - lost_by_design(event.converted, event.use_case)
                for field in set(map(known.field, lost)):
                    put(day, days.LOST_FIELDS, (client, reader, event.use_case, *packs, field), 1)

        is_answer = first.kind in names.ABOUT_ANOTHER
        outcome = ANSWERED if is_answer else "delivered"
        counts = {outcome: len(events) - duplicates, outcome + DUPLICATE: duplicates}
        counts["replayed"] = replays
        where = *map(known.vhost, vhosts), " ".join(first.delivered_as)
        self._put_messages(at, (*route, first.use_case, *packs), where, counts)
        for bucket, count in to_inbox.items():
            put(day, days.TO_INBOX, (reader, str(bucket)), count)
        put(day, days.LAST_USE, (client, packs[0], "sent"), int(1000 * at))
        put(day, days.LAST_USE, (reader, packs[1], "received"), int(1000 * at))

        self.last_day.put_minute(at, forwarded=len(events))
        for bucket, count in in_router.items():
            self.last_day.put(at, "", daily.PASSED, daily.LATENCY_LABELS[bucket], count)
        if not is_answer:
            self.last_day.put(at, first.client, daily.SENT, count=len(events))
            self.last_day.put(at, names.reader_of(first.queue), daily.RECEIVED, count=len(events))

    def _count_dead_letter(self, event: MessageEvent) -> None:
        """Count a message that was rejected or has expired in an inbox: no error of its sender."""
        model, vhost = self._origin_of(event) or self._origin_in_tally(event)
        packs = self._vocabulary.pack(vhost), self._vocabulary.pack(event.vhost)
        outcome = "expired" if event.reason == "expired" else "rejected"
        about = *self._route(event, event.dead_in), model, *packs
        where = self._vocabulary.vhost(vhost), self._vocabulary.vhost(event.vhost), ""
        counts = {outcome: 1, "replayed": event.replayed}
        self._put_messages(event.at.timestamp(), about, where, counts)

    def _origin_in_tally(self, dead_letter: MessageEvent) -> tuple[str, str]:
        """Return the model and vhost of a message that has died as soon as it was delivered."""
        route = dead_letter.client, dead_letter.sender, dead_letter.dead_in, dead_letter.recipient
        for key, events in self._deliveries.items():
            if key[:4] == route:
                recent = (each.distribution_id for each in events[-RECENT_DELIVERIES:])
                if dead_letter.distribution_id in recent:
                    return events[0].use_case, events[0].vhost
        return dead_letter.use_case, dead_letter.vhost

    def _count_refusal(self, event: MessageEvent) -> None:
        is_blameless = any(rule in RULES_OF_THE_HUB for _, rule in event.faults)
        counts = {"refused": 1, "replayed": event.replayed, "blameless": is_blameless}
        self._count_undelivered(event, counts)
        self._count_errors(event, event.status_code)

        at = event.at.timestamp()
        bucket = bisect_left(_LATENCY_BOUNDS_NS, event.duration_ns)
        client, cause, other_client = self._blame_for(event)
        self.last_day.put_minute(at, refused=1)
        self.last_day.put(at, "", daily.PASSED, daily.LATENCY_LABELS[bucket])
        self.last_day.put(at, client, daily.REFUSED, cause)
        if event.over_quota:
            self.last_day.latest.append((client, cause, at, other_client))

    def _blame_for(self, refusal: MessageEvent) -> tuple[str, str, str]:
        """Return the client that a refusal counts for, the cause, and the other client involved.

        The other client is "" unless the refusal was by the quota.
        """
        if not refusal.over_quota:
            return refusal.client, daily.BY_POLICY if refusal.rule else str(refusal.status_code), ""
        reader = self._client_of(refusal.recipient)
        if refusal.kind in names.ABOUT_ANOTHER:
            return reader, daily.UNREAD_ANSWERS, refusal.client
        return refusal.client, daily.BY_QUOTA, reader

    def _count_parked(self, event: MessageEvent) -> None:
        self._count_undelivered(event, {"parked": 1})
        if event.faults:  # an invalid error report is parked, because it can get no report
            self._count_errors(event, event.status_code)

    def _count_undelivered(self, event: MessageEvent, counts: Mapping[str, int]) -> None:
        at = event.at.timestamp()
        route = self._route(event, "")
        pack = self._vocabulary.pack(event.vhost)
        where = self._vocabulary.vhost(event.vhost), "", ""
        self._put_messages(at, (*route, event.use_case, pack, ""), where, counts)
        self.history.put(day_of(at), days.LAST_USE, (route[0], pack, "sent"), int(1000 * at))

    def _count_unreported(self, event: MessageEvent) -> None:
        at = event.at.timestamp()
        self.last_day.put(at, event.unreported_to, daily.UNREPORTED)
        self.last_day.latest.append((event.unreported_to, event.unreported, at, ""))

    def _count_errors(self, event: MessageEvent, code: int) -> None:
        known = self._vocabulary
        at = event.at.timestamp()
        client = known.client(event.client)
        about = client, self._vendor(client, at), event.use_case, known.pack(event.vhost), str(code)
        self._put_errors(at, days.OF_ERRORS, about, event.faults)

    def _count_trial(self, event: MessageEvent) -> None:
        at = event.at.timestamp()
        client = self._vocabulary.client(event.client)
        vhost = self._vocabulary.vhost(event.vhost)
        about = client, self._vendor(client, at), vhost, event.trial_pack, event.use_case
        self.history.put(day_of(at), days.TRIAL, (*about, event.trial_outcome), 1)
        if event.trial_outcome == trial.REFUSED:
            self._put_errors(at, days.OF_TRIAL_ERRORS, about, event.trial_faults)

    def _put_errors(
        self,
        at: float,
        sections: Sequence[str],
        about: tuple[str, ...],
        faults: Sequence[BrokenRule],
    ) -> None:
        day = day_of(at)
        counts, first, last = sections
        for fault in set(faults) or [("", "")]:
            key = *about, *fault
            self.history.put(day, counts, key, 1)
            self.history.put(day, first, key, int(1000 * at))
            self.history.put(day, last, key, int(1000 * at))

    # ---- keys ------------------------------------------------------------------------------------

    def _route(self, event: MessageEvent, inbox: str) -> tuple[str, str, str, str]:
        """Return the client, the sender, the reader and the recipient of a message."""
        known = self._vocabulary
        client = known.client(event.client)
        sender = known.party(event.sender, client)
        if not inbox:
            return client, sender, *known.addressee(event.recipient)
        reader = known.client(names.reader_of(inbox))
        return client, sender, reader, known.party(event.recipient, reader)

    def _vendor(self, client: str, at: float) -> str:
        """Return the vendor that a client had at a time, or OTHER if nobody knows."""
        vendor, since = self._vocabulary.vendor(client)
        if at >= since:
            return vendor
        if self._earlier_vendors is None:
            self._earlier_vendors = self._vendor_changes()
        earlier = vendor_at(self._earlier_vendors.get(client, ()), at)
        return OTHER if earlier is None else earlier

    def _put_messages(
        self, at: float, about: tuple[str, ...], where: tuple[str, ...], counts: Mapping[str, int]
    ) -> None:
        """Count messages by their outcome.

        `about` is their route, their model and both packs. `where` is both vhosts, and the models
        that were delivered.
        """
        vendors = self._vendor(about[0], at), self._vendor(about[2], at)
        for outcome, count in counts.items():
            if count:
                key = *about, outcome, *vendors, *where
                self.history.put(day_of(at), days.MESSAGES, key, int(count))
