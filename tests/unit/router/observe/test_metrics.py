import re

import msgspec
import pytest
from prometheus_client import CollectorRegistry, Histogram, generate_latest

from router.observe.catalogue import BY_NAME, LATENCY_BOUNDS_SECONDS, METRICS, MetricType
from router.observe.metrics import MOST_CHANGES, Counts, MetricUpdate
from router.process.supervisor_metrics import WorkerMetrics
from tests.support.counting import added_up

LATENCIES = (0.0, 0.0005, 0.00051, 0.003, 0.003, 1.0, 59.0, 60.0, 61.0, 5000.0)


def text(counts: Counts, totals: WorkerMetrics | None = None) -> str:
    return generate_latest(added_up(counts, totals)).decode()


def changes(counts: Counts) -> list[MetricUpdate]:
    return [change for part in counts.changes() for change in part]


def test_a_worker_sends_only_changed_metrics_and_sends_counters_as_deltas() -> None:
    counts = Counts()
    refused, unsettled = (
        ("hubex_messages_refused_total", "v", "300"),
        ("hubex_unsettled_inputs", "v"),
    )
    cell, gauge = counts.cell(*refused), counts.cell(*unsettled)
    assert counts.cell(*refused) is cell
    cell.n, gauge.n = 3, 5
    assert changes(counts) == [MetricUpdate(refused, (3,)), MetricUpdate(unsettled, (5,))]
    assert changes(counts) == []
    cell.n += 1
    assert changes(counts) == [MetricUpdate(refused, (1,))]
    gauge.n = 2
    assert changes(counts) == [MetricUpdate(unsettled, (2,))]


def test_unsent_metric_changes_are_merged_per_series_and_sent_in_bounded_batches() -> None:
    counts = Counts()
    cells = [
        counts.cell("hubex_dead_letters_total", "v", f"{number}")
        for number in range(2 * MOST_CHANGES)
    ]
    latencies = counts.latency("hubex_delivery_seconds", "v")
    for _ in range(100):
        for cell in cells:
            cell.n += 1
        latencies.observe(0.003)
        counts.changes()  # the supervisor does not read
    taken = next(counts.changes())
    assert len(taken) == MOST_CHANGES and {change.values for change in taken} == {(100,)}
    for cell in cells:  # all change again before there is room: the others are not put off for them
        cell.n += 1
    second, third = counts.changes()
    assert not {change.series for change in taken} & {change.series for change in second}
    (observed,) = third
    assert observed.values[-2] == 100 and len(msgspec.json.encode(observed)) < 200
    assert len(changes(counts)) == MOST_CHANGES


def test_a_registered_metric_series_is_exported_as_zero_before_its_first_event() -> None:
    counts = Counts()
    counts.cell("hubex_messages_received_total", "v")
    counts.cell("hubex_unsettled_inputs", "v")
    counts.latency("hubex_confirm_seconds", "v")
    shown = text(counts)
    assert 'hubex_messages_received_total{vhost="v"} 0.0' in shown
    assert 'hubex_unsettled_inputs{vhost="v"} 0.0' in shown
    assert 'hubex_confirm_seconds_count{vhost="v"} 0.0' in shown


def test_an_exported_gauge_follows_its_value_up_and_down() -> None:
    counts, totals = Counts(), WorkerMetrics()
    cell = counts.cell("hubex_connections", "v", "consume", "open")
    for value in (2, 5, 1):
        cell.n = value
        assert f'hubex_connections{{role="consume",state="open",vhost="v"}} {value}.0' in text(
            counts, totals
        )


def test_a_histogram_filled_in_bulk_exports_the_same_text_as_the_prometheus_client() -> None:
    counts, ours, theirs = Counts(), WorkerMetrics(), CollectorRegistry()
    cells = counts.latency("hubex_delivery_seconds", "v")
    metric = BY_NAME["hubex_delivery_seconds"]
    histogram = Histogram(
        metric.name, metric.meaning, metric.labels, registry=theirs, buckets=LATENCY_BOUNDS_SECONDS
    ).labels("v")
    for number, latency in enumerate(LATENCIES):
        cells.observe(latency)
        if number % 3:  # alone, and two at a time
            added_up(counts, ours)
        histogram.observe(latency)
    created = re.compile(r".*_created.*\n")
    assert text(counts, ours) == created.sub("", generate_latest(theirs).decode())


def test_a_metric_whose_name_labels_or_type_do_not_match_the_catalogue_raises_an_error() -> None:
    counts = Counts()
    for name, labels in (
        ("hubex_nothing_total", ()),
        ("hubex_messages_received_total", ()),
        ("hubex_messages_received_total", ("v", "x")),
        ("hubex_delivery_seconds", ("v",)),
        ("hubex_workers_live", ()),
    ):
        with pytest.raises(ValueError, match=name):
            counts.cell(name, *labels)
    with pytest.raises(ValueError, match="hubex_messages_received_total"):
        counts.latency("hubex_messages_received_total", "v")


def test_metrics_have_unique_conventional_names_and_no_high_cardinality_labels() -> None:
    """Three metrics may be labelled by sender and by queue or recipient."""
    assert len(BY_NAME) == len(METRICS)
    for metric in METRICS:
        assert re.fullmatch(r"hubex_[a-z0-9_]+", metric.name)
        assert metric.name.endswith("_total") == (metric.kind is MetricType.COUNTER)
        assert metric.kind is not MetricType.HISTOGRAM or metric.name.endswith("_seconds")
        assert not set(metric.labels) & {"distribution_id", "inbox"}
        # There are too many pairs for labels. The exceptions have a series only after a fault.
        is_by_pair = "sender" in metric.labels and bool({"queue", "recipient"} & {*metric.labels})
        exceptions = ("hubex_quota_used_ratio", "hubex_flooding", "hubex_unreported_total")
        assert is_by_pair is (metric.name in exceptions)
