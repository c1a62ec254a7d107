"""Computes latency histograms (HdrHistogram) from the journals of a load, without any I/O.

Latency is measured from the time a message was scheduled, not from when it was sent. A stall that
holds up the senders is therefore included (no coordinated omission). Each message scheduled within
the measured time counts once, by its first delivery.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from hdrh.histogram import HdrHistogram  # type: ignore[import-untyped]
from msgspec import Struct

from bench.accounting.journal import Record, RecordKind
from bench.accounting.ledger import DEAD_LETTERED

LOWEST_US: Final = 1
HIGHEST_US: Final = 3600 * 1_000_000
DIGITS: Final = 3
PERCENTILES: Final = (50.0, 90.0, 99.0, 99.9, 99.99)
REPORT: Final = "report"
"""The name of the histogram for error reports. The others are named by the recipient's format."""


class Latency(Struct, frozen=True, kw_only=True):
    """The latency distribution of one kind of arrival."""

    count: int
    mean_ms: float
    lowest_ms: float
    highest_ms: float
    percentiles_ms: dict[str, float]
    """The latency at each percentile, with the keys `50`, `90`, `99`, …"""
    histogram: str
    """The whole histogram in microseconds, in HdrHistogram's encoding (V2, compressed, base64)."""


def measure(
    sent: Iterable[Record], read: Iterable[Record], formats: Sequence[str], begin: int, end: int
) -> dict[str, Latency]:
    """Return the latencies of the messages scheduled between `begin` and `end` (ns).

    There is one entry for each format in which messages arrived, and one for error reports if any
    arrived. `formats` has the format of each of the run's inboxes. Error reports about dead letters
    (status code 500) are left out: they are sent when a message is dead-lettered, not when it is
    checked.
    """
    due = {
        (record.client, record.number): record.nanoseconds
        for record in sent
        if record.kind in (RecordKind.PUBLISHED, RecordKind.RESENT)
        and begin <= record.nanoseconds < end
    }
    histograms: dict[str, HdrHistogram] = {}
    for record in read:
        name = _name(record, formats)
        due_at = due.pop((record.client, record.number), None) if name else None
        if due_at is not None:
            histogram = histograms.get(name)
            if histogram is None:
                histogram = histograms[name] = HdrHistogram(LOWEST_US, HIGHEST_US, DIGITS)
            histogram.record_value(
                min(max((record.nanoseconds - due_at) // 1000, LOWEST_US), HIGHEST_US)
            )
    return {name: summarize(histograms[name]) for name in sorted(histograms)}


def _name(record: Record, formats: Sequence[str]) -> str:
    """Return the name of the histogram that an arrival counts in, or ""."""
    if record.kind == RecordKind.RECEIVED:
        return formats[record.place]
    return REPORT if record.kind == RecordKind.REPORTED and record.place != DEAD_LETTERED else ""


def summarize(histogram: HdrHistogram) -> Latency:
    """Convert a histogram of microseconds into a `Latency`."""
    return Latency(
        count=histogram.get_total_count(),
        mean_ms=round(histogram.get_mean_value() / 1000, 3),
        lowest_ms=histogram.get_min_value() / 1000,
        highest_ms=histogram.get_max_value() / 1000,
        percentiles_ms={
            f"{at:g}": histogram.get_value_at_percentile(at) / 1000 for at in PERCENTILES
        },
        histogram=histogram.encode().decode("ascii"),
    )


def merged(parts: Iterable[Latency]) -> HdrHistogram:
    """Merge latencies into one histogram of microseconds."""
    whole = HdrHistogram(LOWEST_US, HIGHEST_US, DIGITS)
    for part in parts:
        whole.decode_and_add(part.histogram)
    return whole


def by_name(rounds: Iterable[tuple[str, Mapping[str, Latency]]]) -> dict[str, Latency]:
    """Merge the latencies of several rounds, by forwarder and format."""
    parts: dict[str, list[Latency]] = {}
    for forwarder, latencies in rounds:
        for name, latency in latencies.items():
            parts.setdefault(f"{forwarder} {name}", []).append(latency)
    return {name: summarize(merged(of_one)) for name, of_one in parts.items()}
