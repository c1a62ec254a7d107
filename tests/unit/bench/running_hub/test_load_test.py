"""The parts of a load test that need no broker: its clients, its accounts and its verdict."""

import tracemalloc

import pytest
from msgspec.structs import replace

from admin.topology.rights import login_rights, login_topic_rights
from bench.accounting.journal import RecordKind
from bench.accounting.ledger import FAULTS, Ledger
from bench.messages.bodies import Bodies, acknowledging, parse_mix
from bench.realistic_mix import MIX
from bench.reports.load_test_result import Bottleneck, RateStep
from bench.running_hub.clients import CLIENTS_MAX, bench_client
from bench.running_hub.timeline import LoadTimeline
from bench.running_hub.verdict import bound_of_miss, count_unserved, failures, verdict
from router.core.directory.clients import ID_PATTERN, Client, faults_of
from router.core.message.envelope import ValidMessage, read_json, read_xml
from router.patterns import fits
from router.settings.pack_folders import shipped_packs
from tests.support.bench_results import MS, record
from validators import load_pack

BENCH = bench_client(0)
REAL = Client("fr.health.a")
CLEAN = Ledger().verdict()


def test_the_benchs_ids_are_valid_even_for_a_release_that_does_not_know_the_bench() -> None:
    assert ID_PATTERN.fullmatch(BENCH.id)
    assert not faults_of([BENCH, REAL, Client("fr.health.bench.c000")])


@pytest.mark.parametrize(
    "clients",
    [
        [replace(BENCH, test=False)],
        [replace(BENCH, real_peers=(REAL.id,)), REAL],
        [replace(BENCH, logins=(REAL.id,)), REAL],
        [replace(BENCH, force="fr.fire", speaks_for=("fr.fire",))],
        [replace(REAL, key=BENCH.id)],
        [replace(REAL, test=True, real_peers=(BENCH.id,)), BENCH],
    ],
)
def test_a_directory_that_ties_the_bench_to_another_client_is_refused(
    clients: list[Client],
) -> None:
    (fault,) = faults_of(clients)
    assert "the bench" in fault.detail


def test_the_benchs_clients_exchange_messages_only_with_each_other() -> None:
    assert BENCH.may_exchange_with(bench_client(1))
    for other in (REAL, replace(REAL, test=True)):
        assert not (BENCH.may_exchange_with(other) or other.may_exchange_with(BENCH))


def test_the_permissions_of_any_number_of_bench_clients_fit_the_brokers_limit() -> None:
    for count in range(2, CLIENTS_MAX + 1, 2):
        clients = [bench_client(index) for index in range(count)]
        assert fits(login_rights("l", clients).read)
        assert fits(login_topic_rights("l", clients).write)


@pytest.mark.parametrize("name", ["v1", "v2", "v3"])
def test_the_realistic_mix_and_its_acknowledgements_are_valid_in_each_version(name: str) -> None:
    bodies = Bodies(1, 1.791e9, parse_mix(MIX), count=100, xml=True, pack=name)
    pack = load_pack(shipped_packs() / name)
    for number in range(100):
        for read in (read_json, read_xml):
            message = bodies.message(0, BENCH.id, BENCH.id, 10**17 + number, xml=read is read_xml)
            if message.kind == "ack":
                message = acknowledging(message, "the_case")
                assert message.body.count(b"the_case") == 1
            assert isinstance(read(message.body, pack), ValidMessage)


def test_a_compacted_ledger_stays_small_and_still_finds_late_faults() -> None:
    ledger = Ledger()
    tracemalloc.start()
    for number in range(10_000):
        ledger.published("a", number, "inbox", 7)
        ledger.confirmed("a", number)
        ledger.received("a", number, False, "inbox", 7)
        ledger.compact()
    size_bytes, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert size_bytes < 20 * 10_000

    ledger.received("a", 1, False, "inbox", 7)
    ledger.received("a", 2, True, "other", 8)
    result = ledger.verdict()
    assert result.published == result.confirmed == result.delivered == 10_000
    assert result.faults == ("unmarked_duplicates=1", "misdelivered=1", "altered=1")


def test_a_resent_message_counts_once_and_an_unsent_one_counts_as_late() -> None:
    timeline = LoadTimeline(limit_ms=100)
    phase = timeline.begin(MS, rate=2, planned=2)
    timeline.add([record(RecordKind.PUBLISHED, 1, 10), record(RecordKind.RESENT, 2, 10)])
    timeline.add([record(RecordKind.RECEIVED, 2, 60), record(RecordKind.RECEIVED, 1, 70)])
    sample = timeline.sample(1001 * MS, 1001 * MS, 0)
    assert (sample.arrived_rate, sample.p99_ms, sample.outstanding) == (1, 50, 1)
    assert not phase.is_timely


@pytest.mark.parametrize(
    ("arrived", "flushed_ms", "outstanding"),
    [(159, 800, 1), (159, 600, 1), (100, 800, 60)],
    ids=["healthy hub", "journal ahead of the reported flush", "stalled hub"],
)
def test_a_sample_counts_due_and_arrived_messages_up_to_the_same_moment(
    arrived: int, flushed_ms: int, outstanding: int
) -> None:
    timeline = LoadTimeline(limit_ms=100)
    timeline.begin(MS, rate=200, planned=1000)
    timeline.add(record(RecordKind.PUBLISHED, number, 1 + 5 * number) for number in range(200))
    timeline.add(record(RecordKind.RECEIVED, number, 8 + 5 * number) for number in range(arrived))
    assert timeline.sample(1000 * MS, flushed_ms * MS, 0).outstanding == outstanding


def test_only_a_delivery_or_report_after_the_last_probes_shows_that_a_client_is_served() -> None:
    timeline = LoadTimeline(limit_ms=100)
    timeline.begin(MS, rate=4, planned=4)
    timeline.add(record(RecordKind.PUBLISHED, 1, 10, client=client) for client in range(4))
    timeline.add([record(RecordKind.RECEIVED, 1, 20, client=0)])
    timeline.begin(50 * MS, rate=0, planned=4)
    timeline.add([record(RecordKind.RECEIVED, 1, 40, client=1)])
    timeline.add([record(RecordKind.RECEIVED, 1, 60, client=2)])
    timeline.add([record(RecordKind.REPORTED, 1, 60, client=3)])
    assert timeline.senders_heard == {2, 3}


@pytest.mark.parametrize(
    ("cpu_share", "stall_ms", "is_limited", "words"),
    [
        (0.3, 20, False, "the hub, or the network to it, missed"),
        (0.9, 20, False, "generator's own CPU"),
        (0.3, 1500, False, "generator's own CPU"),
        (0.3, 20, True, "limit on one login"),
    ],
)
def test_the_verdict_names_the_bound_of_a_missed_step(
    cpu_share: float, stall_ms: float, is_limited: bool, words: str
) -> None:
    bound = bound_of_miss(
        cpu_share=cpu_share, stall_ms=stall_ms, p99_ms=2000, is_limited=is_limited
    )
    held = RateStep(
        rate=10,
        start_seconds=0,
        seconds=1,
        due=10,
        arrived=10,
        latency=None,
        held=True,
        bound=Bottleneck.NONE,
        generator_cpu_share=0,
    )
    sentence = verdict(
        [held, replace(held, rate=20, held=False, bound=bound)], CLEAN, 0, 1000, False, 0
    )
    assert "carried 10 " in sentence and words in sentence
    assert ("capacity is not known" in sentence) == (bound is not Bottleneck.HUB)


def test_each_fault_fails_a_run_and_so_does_a_missing_message_unless_interrupted() -> None:
    assert all(failures(replace(CLEAN, **{name: 1}), 0, True) for name in FAULTS)
    assert failures(CLEAN, 1, False) and not failures(CLEAN, 1, True)


def test_the_connection_limit_excuses_unserved_clients_only_on_a_vhost_that_works() -> None:
    vhosts = ("works", "works", "dead")
    assert count_unserved(vhosts, {0}, is_at_connection_limit=False) == 2
    assert count_unserved(vhosts, {0}, is_at_connection_limit=True) == 1
    assert count_unserved(vhosts, set(), is_at_connection_limit=True) == 3
