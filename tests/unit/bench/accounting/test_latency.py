"""Tests the latency histograms, which measure from the scheduled send to the first delivery."""

import pytest

from bench.accounting.journal import RecordKind
from bench.accounting.latency import REPORT, by_name, measure, merged
from tests.support.bench_results import FORMATS, MS, record


def test_latency_runs_from_the_scheduled_send_to_the_first_delivery_for_each_format() -> None:
    sent = [
        record(RecordKind.PUBLISHED, 1, 100),
        record(RecordKind.PUBLISHED, 2, 100, client=1),
        record(RecordKind.CONFIRMED, 1, 101),
    ]
    read = [
        record(RecordKind.RECEIVED, 1, 105),
        record(RecordKind.RECEIVED, 1, 900),
        record(RecordKind.RECEIVED, 2, 120, place=1, client=1),
    ]
    found = measure(sent, read, FORMATS, 0, 1000 * MS)
    assert [(name, one.count) for name, one in found.items()] == [("json", 1), ("xml", 1)]
    assert found["json"].highest_ms == pytest.approx(5, rel=1e-3)
    assert found["xml"].percentiles_ms["50"] == pytest.approx(20, rel=1e-3)


def test_latency_counts_only_messages_scheduled_within_the_measurement_window() -> None:
    sent = [record(RecordKind.PUBLISHED, number, number) for number in range(10)]
    read = [record(RecordKind.RECEIVED, number, number + 50) for number in range(10)]
    found = measure(sent, read, FORMATS, 3 * MS, 7 * MS)
    assert found["json"].count == 4 and found["json"].lowest_ms == pytest.approx(50, rel=1e-3)


def test_latency_measurement_does_not_suffer_from_coordinated_omission() -> None:
    """At 1000 messages/s, a stall of one second delays a thousand messages, not just one."""
    sent = [record(RecordKind.PUBLISHED, number, number) for number in range(2000)]
    read = [
        record(RecordKind.RECEIVED, number, max(number + 1, 1000 + number / 1000))
        for number in range(2000)
    ]
    found = measure(sent, read, FORMATS, 0, 2000 * MS)["json"]
    assert (
        found.percentiles_ms["50"] == pytest.approx(1, abs=2) and found.percentiles_ms["90"] > 700
    )


def test_the_latency_of_a_resent_message_counts_from_its_first_scheduled_time() -> None:
    sent = [record(RecordKind.PUBLISHED, 1, 100), record(RecordKind.RESENT, 2, 100)]
    found = measure(sent, [record(RecordKind.RECEIVED, 2, 400)], FORMATS, 0, 1000 * MS)
    assert found["json"].count == 1 and found["json"].highest_ms == pytest.approx(300, rel=1e-3)


def test_report_latency_is_measured_for_refusals_but_not_for_dead_letters() -> None:
    sent = [record(RecordKind.PUBLISHED, 1, 100), record(RecordKind.PUBLISHED, 2, 100)]
    read = [
        record(RecordKind.REPORTED, 1, 108, place=300),
        record(RecordKind.REPORTED, 2, 9000, place=500),
    ]
    found = measure(sent, read, FORMATS, 0, 1000 * MS)
    assert list(found) == [REPORT] and found[REPORT].count == 1
    assert found[REPORT].mean_ms == pytest.approx(8, rel=1e-3)


def test_latency_ignores_messages_that_the_bench_did_not_send() -> None:
    assert (
        measure(
            [],
            [record(RecordKind.RECEIVED, 1, 5), record(RecordKind.PARKED, 2, 5)],
            FORMATS,
            0,
            10 * MS,
        )
        == {}
    )


def test_latency_histograms_of_several_rounds_are_merged_per_forwarder_and_format() -> None:
    def one(first: int) -> dict[str, object]:
        numbers = range(first, first + 500)
        sent = [record(RecordKind.PUBLISHED, number, 0) for number in numbers]
        return dict(
            measure(sent, [record(RecordKind.RECEIVED, n, n) for n in numbers], FORMATS, 0, MS)
        )

    rounds = [("router", one(1)), ("router", one(501)), ("shovel", one(1))]
    found = by_name(rounds)  # type: ignore[arg-type]
    assert list(found) == ["router json", "shovel json"]
    both = found["router json"]
    assert both.count == 1000 and both.percentiles_ms["50"] == pytest.approx(500, rel=2e-3)
    assert merged([both]).get_max_value() / 1000 == pytest.approx(1000, rel=2e-3)
