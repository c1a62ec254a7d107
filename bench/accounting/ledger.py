"""Compares what was published with what arrived, to find lost, duplicated and reordered messages.

The ledger gets its facts from senders and recipients, never from the router, and does no I/O. Every
publish has a number in its body; a resend counts as a separate publish. A confirmed publish that
neither arrived nor was reported to its sender is lost. All copies of a publish but one must carry
the duplicate flag ("marked" in the field names). Order is judged by first arrivals, for each sender
and inbox. A vehicle's position is out of order only if a later position arrived before it, because
all other messages are allowed to overtake positions (docs/delivery/order.md#priority).
"""

from array import array
from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

EXAMPLES_MAX: Final = 10
"""The maximum number of publishes listed as examples of each kind of violation."""
DEAD_LETTERED: Final = 500
"""The status code of reports about dead-lettered and parked messages, which have no order."""
REFUSED: Final = "(refused)"
"""The `inbox` of a publish that must be refused."""


class LedgerResult(Struct, frozen=True, kw_only=True):
    """The ledger's counts for one run. The duplicate counts include only the surplus copies."""

    published: int
    """The number of first publishes. Resends are counted in `resent`."""
    resent: int
    confirmed: int
    """The number of publishes that the broker confirmed, including resends."""
    unconfirmed: int
    delivered: int
    """Publishes that reached an inbox at least once."""
    delivered_unconfirmed: int
    reported: int
    """Publishes that came back to their sender as an error report at least once."""
    reported_unconfirmed: int = 0
    reports_by_code: dict[int, int]
    parked: int
    """Publishes that were found parked at the end."""
    lost: int
    """Confirmed publishes that were neither delivered nor reported, even if they were parked."""
    unmarked_duplicates: int
    marked_duplicates: int
    disorder: int
    """Messages without the duplicate flag that arrived after a later message of the same sender.

    Only first arrivals in the same inbox are compared. Redeliveries count in `marked_disorder`.
    """
    marked_disorder: int
    """Out-of-order messages that had the duplicate flag or were redelivered, which is allowed."""
    refused_disorder: int
    """Refusals that arrived out of order. The hub promises no order for them."""
    reread: int
    """Redeliveries of a queue entry that was already read. They are not duplicates."""
    misdelivered: int
    """Deliveries into an inbox that the publish was not for."""
    wrongly_refused: int
    """Refusals of valid messages. Error reports about dead letters do not count."""
    altered: int
    """Deliveries whose body differs from the one published."""
    strangers: int
    """Arrivals of messages that no sender of this run published."""
    examples: dict[str, tuple[str, ...]]
    """Up to `EXAMPLES_MAX` message ids (`client_number`) for each kind of violation."""

    @property
    def faults(self) -> tuple[str, ...]:
        """Each violated guarantee as `name=count`, or `()` if there is none."""
        return tuple(f"{name}={getattr(self, name)}" for name in FAULTS if getattr(self, name))

    @property
    def ok(self) -> bool:
        """Whether no guarantee was violated."""
        return not self.faults


FAULTS: Final = (
    "lost",
    "unmarked_duplicates",
    "disorder",
    "misdelivered",
    "wrongly_refused",
    "altered",
    "strangers",
)


class _Publish:
    """What is known about one publish.

    `deliveries`, `refusals` and `reports_500` (error reports about a dead letter) have one item for
    each copy: whether it had the duplicate flag.
    """

    __slots__ = (
        "confirmed",
        "deliveries",
        "digest",
        "inbox",
        "known",
        "parked",
        "refusals",
        "reports_500",
        "resent",
    )

    def __init__(self) -> None:
        self.known = self.resent = self.confirmed = self.parked = False
        self.inbox = ""
        self.digest = 0
        self.deliveries: tuple[bool, ...] = ()
        self.refusals: tuple[bool, ...] = ()
        self.reports_500: tuple[bool, ...] = ()


class _Archive:
    """Keeps each uneventful publish in eight bytes: its inbox and its 32-bit digest.

    Such a publish was confirmed, and delivered once without the duplicate flag.
    """

    PAGE_NUMBERS: Final = 256

    def __init__(self) -> None:
        self.count = 0
        self._pages: dict[tuple[str, int], array[int]] = {}
        self._inbox_codes: dict[str, int] = {}
        """A code for each inbox, counted from 1, because 0 marks an empty slot."""

    def add(self, client: str, number: int, publish: _Publish) -> None:
        page, slot = divmod(number, self.PAGE_NUMBERS)
        if (client, page) not in self._pages:
            self._pages[client, page] = array("Q", [0]) * self.PAGE_NUMBERS
        inbox_code = self._inbox_codes.setdefault(publish.inbox, len(self._inbox_codes) + 1)
        self._pages[client, page][slot] = inbox_code << 32 | publish.digest
        self.count += 1

    def pop(self, client: str, number: int) -> _Publish | None:
        """Take a publish out again; return None if it is not here."""
        page, slot = divmod(number, self.PAGE_NUMBERS)
        slots = self._pages.get((client, page))
        if slots is None or not slots[slot]:
            return None
        publish = _Publish()
        inbox_code, publish.digest = divmod(slots[slot], 1 << 32)
        publish.inbox = list(self._inbox_codes)[inbox_code - 1]
        publish.known = publish.confirmed = True
        publish.deliveries = (False,)
        slots[slot] = 0
        self.count -= 1
        return publish


class Ledger:
    """Accounts for every publish of a run.

    Facts may be added in any order, except that each inbox's arrivals must be added in order.
    """

    def __init__(self) -> None:
        self._publishes: dict[str, dict[int, _Publish]] = {}
        self._archive = _Archive()
        self._newest: dict[tuple[str, str], int] = {}
        self._counts: Counter[str] = Counter()
        self._codes: Counter[int] = Counter()
        self._examples: dict[str, list[str]] = {}

    # ---- senders ---------------------------------------------------------------------------------

    def published(self, client: str, number: int, inbox: str = "", digest: int = 0) -> None:
        """Record a publish. A client's numbers must increase; a repeated one raises ValueError.

        `inbox` is the queue where the message must arrive, REFUSED if the hub must refuse it, or ""
        to skip that check. `digest` is a checksum of the body, or 0.
        """
        publish = self._publish(client, number)
        if publish.known:
            raise ValueError(f"{client} published number {number} twice")
        publish.known = True
        publish.inbox = inbox
        publish.digest = digest

    def resent(self, client: str, number: int, inbox: str = "", digest: int = 0) -> None:
        """Record the resend of an unconfirmed message, as a publish of its own."""
        self.published(client, number, inbox, digest)
        self._publishes[client][number].resent = True

    def confirmed(self, client: str, number: int) -> None:
        """Record that the broker confirmed a publish."""
        self._publish(client, number).confirmed = True

    # ---- recipients ------------------------------------------------------------------------------

    def received(
        self,
        client: str,
        number: int,
        marked: bool,
        recipient: str,
        digest: int = 0,
        redelivered: bool = False,
        is_position: bool = False,
    ) -> None:
        """Record that a copy of a publish was read from the queue `recipient`.

        `marked` is the hub's duplicate flag, and `redelivered` is the broker's flag.
        """
        publish = self._publish(client, number)
        if publish.inbox and recipient != publish.inbox:
            self._fault("misdelivered", client, number)
        if publish.digest and digest and publish.digest != digest:
            self._fault("altered", client, number)
        if not publish.deliveries:
            is_overtaken = self._overtaken(client, recipient, number)
            if is_position:
                is_overtaken = self._overtaken(client, f"positions in {recipient}", number)
            if is_overtaken:
                is_allowed = marked or redelivered
                self._fault("marked_disorder" if is_allowed else "disorder", client, number)
        publish.deliveries += (marked,)

    def reported(self, client: str, number: int, status_code: int, marked: bool) -> None:
        """Record that the client read an error report about its publish."""
        publish = self._publish(client, number)
        self._codes[status_code] += 1
        if status_code == DEAD_LETTERED:
            publish.reports_500 += (marked,)
            return
        if not publish.refusals and self._overtaken(client, "", number):
            self._fault("refused_disorder", client, number)
        publish.refusals += (marked,)

    def reread(self) -> None:
        """Record that a recipient read a queue entry for the second time."""
        self._counts["reread"] += 1

    def parked(self, client: str, number: int) -> None:
        """Record that a publish was found parked after the run."""
        self._publish(client, number).parked = True

    # ---- the result ------------------------------------------------------------------------------

    def compact(self) -> None:
        """Free most of the memory of the uneventful publishes. No later result changes by this."""
        for client, number, publish in list(self._all()):
            if _is_uneventful(publish):
                self._archive.add(client, number, publish)
                del self._publishes[client][number]

    def missing(self) -> int:
        """Count the confirmed publishes that have neither arrived nor been reported so far."""
        return sum(_is_lost(publish) for _, _, publish in self._all())

    def verdict(self) -> LedgerResult:
        """Return the counts so far. They are final once every inbox has been read to its end."""
        counts = Counter(self._counts)
        counts.update(dict.fromkeys(("published", "confirmed", "delivered"), self._archive.count))
        examples = {name: list(found) for name, found in self._examples.items()}
        for client, number, publish in self._all():
            for name, amount in _facts(publish):
                counts[name] += amount
                if name in FAULTS and len(found := examples.setdefault(name, [])) < EXAMPLES_MAX:
                    found.append(f"{client}_{number}")
        fields = (
            name
            for name in LedgerResult.__struct_fields__
            if name not in ("examples", "reports_by_code")
        )
        return LedgerResult(
            **{name: counts[name] for name in fields},
            reports_by_code=dict(sorted(self._codes.items())),
            examples={name: tuple(found) for name, found in sorted(examples.items())},
        )

    # ---- inside ----------------------------------------------------------------------------------

    def _publish(self, client: str, number: int) -> _Publish:
        of_client = self._publishes.get(client)
        if of_client is None:
            of_client = self._publishes[client] = {}
        publish = of_client.get(number)
        if publish is None:
            publish = of_client[number] = self._archive.pop(client, number) or _Publish()
        return publish

    def _all(self) -> Iterable[tuple[str, int, _Publish]]:
        for client, publishes in self._publishes.items():
            for number, publish in publishes.items():
                yield client, number, publish

    def _overtaken(self, client: str, inbox: str, number: int) -> bool:
        """Return whether a later publish has arrived; if not, remember this one as newest."""
        newest = self._newest.get((client, inbox), -1)
        if number < newest:
            return True
        self._newest[client, inbox] = number
        return False

    def _fault(self, name: str, client: str, number: int) -> None:
        self._counts[name] += 1
        found = self._examples.setdefault(name, [])
        if len(found) < EXAMPLES_MAX:
            found.append(f"{client}_{number}")


def _is_uneventful(publish: _Publish) -> bool:
    is_delivered_once = publish.known and publish.confirmed and publish.deliveries == (False,)
    had_trouble = publish.resent or publish.parked or publish.refusals or publish.reports_500
    return is_delivered_once and not had_trouble


def _is_lost(publish: _Publish) -> bool:
    return publish.confirmed and not (publish.deliveries or publish.refusals or publish.reports_500)


def _facts(publish: _Publish) -> Iterable[tuple[str, int]]:
    """Yield the name of each count that a publish adds to, and the amount."""
    arrived = len(publish.deliveries) + len(publish.refusals) + len(publish.reports_500)
    if not publish.known:
        yield "strangers", max(1, arrived)
        return
    yield ("resent" if publish.resent else "published"), 1
    yield ("confirmed" if publish.confirmed else "unconfirmed"), 1
    if publish.deliveries:
        yield "delivered", 1
        if not publish.confirmed:
            yield "delivered_unconfirmed", 1
    if publish.refusals or publish.reports_500:
        yield "reported", 1
        if not publish.confirmed:
            yield "reported_unconfirmed", 1
    if publish.refusals and publish.inbox not in ("", REFUSED):
        yield "wrongly_refused", len(publish.refusals)
    if publish.parked:
        yield "parked", 1
    if _is_lost(publish):
        yield "lost", 1
    # A delivery and a refusal of one publish are copies of each other. A 500 reports what became of
    # a message later, so only several 500s are copies.
    for copies in (publish.deliveries + publish.refusals, publish.reports_500):
        unmarked = max(0, copies.count(False) - 1)
        if unmarked:
            yield "unmarked_duplicates", unmarked
        if len(copies) - 1 > unmarked:
            yield "marked_duplicates", len(copies) - 1 - unmarked
