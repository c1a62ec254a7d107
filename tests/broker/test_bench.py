"""The benches as a whole, small: every forwarder moves everything, once and in order, and the
figures are of that."""

from pathlib import Path

from bench.accounting.latency import REPORT
from bench.private_hub.rounds import Bench
from bench.private_hub.scaling import measure_scaling
from bench.reports.benchmark_result import NULL, RIVALS, ROUTER, SHOVEL, Round, RunOptions
from deploy.local import LocalCluster
from router.directory.file import read_directory_file
from router.settings.pack_folders import pack_folders
from tests.support.bench_load import is_in_order
from tests.support.scale import Scale

MESSAGES = 1500


def test_the_benchmark_drains_the_same_backlog_through_the_router_and_a_shovel(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    options = RunOptions(
        messages=MESSAGES,
        run_up=160,
        rounds=1,
        clients=6,
        workers=2,
        prefetch=100,
        seed=1,
        mix="first",
        forwarders=(ROUTER, SHOVEL),
    )
    seen: list[Round] = []
    result = Bench(cluster, tmp_path, options, lambda *_: None).run(seen.append)
    assert list(result.rounds) == seen and [each.forwarder for each in seen] == [ROUTER, SHOVEL]
    assert result.faults == ()
    for each in seen:
        verdict = each.verdict
        assert (
            verdict.published == verdict.confirmed == verdict.delivered == MESSAGES
            and verdict.reported == 0
        )
        assert is_in_order(verdict) and verdict.marked_duplicates == verdict.resent == 0
        # Between the markers lie all messages, the markers themselves and what was left of the
        # run-up.
        assert (
            MESSAGES + options.clients
            <= each.messages
            <= MESSAGES + options.run_up + 2 * options.clients
        )
        assert each.seconds > 0 and each.broker_cpu_seconds > 0
    router = seen[0]
    assert router.cpu_seconds > 0 and len(router.workers_rss_bytes) == 2
    (forwarded,) = router.forwarded_by_worker
    assert len(forwarded) == 2 and sum(forwarded) >= MESSAGES
    assert all(20e6 < size < 200e6 for size in router.workers_rss_bytes)
    assert all(each.ready_seconds > 0 for each in seen)
    assert result.machine.broker["rabbitmq"]
    vhosts = read_directory_file(tmp_path / "clients.toml").content.vhosts
    assert {vhost.pack for vhost in vhosts} == set(pack_folders(tmp_path))


def test_a_fixed_rate_benchmark_measures_latency_for_json_xml_and_error_reports(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    options = RunOptions(
        messages=0, run_up=0, rounds=1, clients=6, workers=1, prefetch=100, seed=1, mix="first",
        forwarders=(ROUTER,), live=True, seconds=1.0, rate=300.0, invalid_share=0.2, xml_share=0.5,
        xml_senders=0.5, size_bytes=6000,
    )  # fmt: skip
    told: list[tuple[str, float]] = []
    result = Bench(cluster, tmp_path, options, lambda *what: told.append(what)).run(lambda _: None)
    (each,) = result.rounds
    verdict = each.verdict
    assert result.faults == () and is_in_order(verdict)
    assert 300 <= verdict.published == verdict.confirmed == verdict.delivered + verdict.reported
    assert set(each.latencies) == {"json", "xml", REPORT}
    assert result.body_bytes_mean > 3500 and each.ready_seconds > 0
    # The run-up has no latencies. How many messages a second holds depends on the machine.
    assert 0 < sum(latency.count for latency in each.latencies.values()) < verdict.published
    assert each.seconds >= 1 and each.cpu_seconds > 0 and each.broker_cpu_seconds > 0
    for latency in each.latencies.values():
        assert 0 < latency.lowest_ms <= latency.percentiles_ms["50"] <= latency.percentiles_ms["99"]
        assert latency.percentiles_ms["99.99"] <= latency.highest_ms
    assert told[0][1] == 0 and told[-1] == ("round 1 router: reading the inboxes", 1.0)


def test_the_benchmark_finds_no_fault_in_a_mixed_backlog_of_cases_and_vehicle_positions(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    options = RunOptions(
        messages=200, run_up=16, rounds=1, clients=4, workers=1, prefetch=50, seed=1,
        mix="rs-eda=1,geo-pos=1", forwarders=(ROUTER,), xml_share=0.5,
    )  # fmt: skip
    result = Bench(cluster, tmp_path, options, lambda *_: None).run(lambda _: None)
    assert result.faults == () and result.rounds[0].verdict.delivered == 200


def test_each_forwarder_in_the_comparison_benchmark_delivers_the_same_messages(
    cluster: LocalCluster, tmp_path: Path, scale: Scale
) -> None:
    chosen = RIVALS[: scale(1, len(RIVALS))]
    options = RunOptions(
        messages=300, run_up=16, rounds=1, clients=4, workers=2, prefetch=50, seed=1, mix="first",
        forwarders=chosen,
    )  # fmt: skip
    result = Bench(cluster, tmp_path, options, lambda *_: None).run(lambda _: None, "compare")
    assert [each.forwarder for each in result.rounds] == list(chosen)
    for each in result.rounds:
        verdict = each.verdict
        assert (
            verdict.confirmed == verdict.delivered == 300
            and verdict.lost == verdict.unmarked_duplicates == 0
        )
        assert all(size > 10e6 for size in each.workers_rss_bytes)
        assert len(each.workers_rss_bytes) == 2
    assert chosen[0] == NULL and is_in_order(result.rounds[0].verdict), (
        "the null forwarder keeps order"
    )


def test_the_scaling_sweep_loads_separate_limited_routers_with_both_kinds_of_traffic(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    found = measure_scaling(
        cluster, tmp_path, RunOptions(clients=6, worker_cores=0.05), router_counts=[2], seconds=5,
        say=lambda *_: None, finished=lambda _: None,
    )  # fmt: skip
    assert found.faults == () and len(found.results) == 2
    for result in found.results:
        (each,) = result.rounds
        assert each.verdict.delivered == result.options.messages and is_in_order(each.verdict)
        assert len(each.workers_cpu_seconds) == 2
        assert all(0 < used < 0.1 * each.seconds for used in each.workers_cpu_seconds)
