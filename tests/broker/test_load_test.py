"""`hubex bench run --hub` against a running hub, from a folder with only a client's files."""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import msgspec
import psutil
import pytest
from msgspec.structs import replace

from bench.failure import LoadError
from bench.reports.load_test_result import Bottleneck, LoadResult
from bench.running_hub.clients import BENCH_LOGIN, bench_client
from bench.running_hub.discovery import claim_inboxes
from bench.running_hub.load_test import LoadPlan, LoadTest
from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.hub import HUBEX, TWIN, A, Hub, removed_afterwards
from tests.support.monitoring import monitoring
from tests.support.needs import MONITORING
from tests.support.relay import Relay
from tests.support.sabotage import late_states
from tests.support.watch import Watch
from watch.api import Query

VHOSTS = "--vhost load --vhost load-v2"
PATIENT = "--p99-ms 30000"
"""These tests are not about the speed of their machine."""


@pytest.fixture(scope="module")
def installed(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    hub = Hub(
        tls_cluster,
        tmp_path_factory.mktemp("hub"),
        [Client(each, vhosts=("load",)) for each in (A, TWIN)],
        vhost="load",
        other_vhosts=[{"name": "load-v2", "pack": "v2"}],
        deadlines=(),
        workers={"count": 1},
    )
    with removed_afterwards(hub):
        command(hub, f"clients add --bench 6 {VHOSTS}")
        yield hub


@pytest.fixture
def hub(installed: Hub, tmp_path: Path) -> Iterator[Hub]:
    """The hub without a router. The client's files are in `tmp_path`."""
    address = installed.bench.target.address
    shutil.copy(address.ca_file, tmp_path / "ca.pem")
    for login in (BENCH_LOGIN, A):
        installed.cluster.certificates.client(login)
        shutil.copy(f"{address.certificates}/{login}.pem", tmp_path)
    with installed:
        yield installed


@pytest.fixture
def line(hub: Hub) -> Iterator[Relay]:
    """A way to the broker that a test can break."""
    with Relay(hub.cluster.address, target_host=hub.cluster.address) as relay:
        relay.target = hub.cluster.amqp_port
        yield relay


def command(hub: Hub, words: str) -> str:
    done = hub.hubex(*words.split(), "--config", str(hub.config))
    assert done.returncode == 0, done.stderr
    return done.stdout


@contextmanager
def bench(
    hub: Hub,
    folder: Path,
    options: str,
    vhosts: str = VHOSTS,
    program: Sequence[str] = HUBEX,
    port: int = 0,
) -> Iterator[subprocess.Popen[str]]:
    words = (
        f"bench run --hub {hub.cluster.address}:{port or hub.cluster.amqp_port} {vhosts} "
        f"--ca ca.pem --certificate {BENCH_LOGIN}.pem --results . {options}"
    )
    with subprocess.Popen(
        [*program, *words.split()],
        cwd=folder,
        env=os.environ | {"HUBEX_CONFIG": "/nowhere"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as running:
        try:
            yield running
        finally:
            running.kill()


def wait_for_load(running: subprocess.Popen[str]) -> None:
    line = running.stdout.readline()
    assert "outstanding" in line, line + running.stdout.read()


def wait_for_output(running: subprocess.Popen[str], words: str) -> None:
    assert any(words in line for line in running.stdout)


def result_of(running: subprocess.Popen[str], folder: Path, exit_code: int) -> LoadResult:
    output, _ = running.communicate(timeout=200)
    assert running.returncode == exit_code, output
    file = max(folder.glob("*.json"))
    result = msgspec.json.decode(file.read_bytes(), type=LoadResult)
    assert result.verdict in output and file.with_suffix(".html").exists()
    return result


def test_a_load_test_passes_and_leaves_real_clients_and_the_watch_alone(
    hub: Hub, tmp_path: Path
) -> None:
    hub.start()
    sender, recipient = hub.party(A), hub.party(TWIN)
    with (
        Watch(hub) as watch,
        bench(hub, tmp_path, f"--rate 50,100 --seconds 2 {PATIENT}") as running,
    ):
        watch.start()
        wait_for_load(running)
        case = sender.message(recipient)
        payload = sender.send(case)
        stray = sender.message(bench_client(0).id)
        sender.send(stray)
        result = result_of(running, tmp_path, 0)

        recipient.receives(payload)
        sender.reported(501, stray["distributionID"], "load test")
        assert watch.api.find([case["distributionID"]])
        forwarded = hub.events("forwarded")
        assert not watch.api.events(Query(sender=bench_client(0).id)).events
        # The next test's watch reads the same stream, and would page for an unanswered case.
        answer = recipient.message(sender, "Ack", about=case["distributionID"])
        sender.receives(recipient.send(answer), "ack")

    assert [(step.due, step.arrived) for step in result.steps] == [(100, 100), (200, 200)]
    assert (result.highest_held_rate, result.circumstances.converted_clients) == (100, 1)
    assert result.ledger.confirmed == result.ledger.delivered == len(forwarded) - 1
    first_case = next(each for each in forwarded if each["use_case"] == "RS-EDA")
    assert "acknowledged (" in command(hub, f"trace {first_case['distribution_id']}")


@pytest.mark.needs(MONITORING)
def test_real_cases_are_on_time_and_nobody_is_paged_at_half_the_rate_that_held(
    hub: Hub, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    hub.start()
    sender, recipient = hub.party(A), hub.party(TWIN)
    folder = tmp_path_factory.mktemp("monitoring")
    ports = hub.http_port, hub.cluster.ports.prometheus
    waited_seconds: dict[str, float] = {}

    def exchange_a_case() -> None:
        case = sender.message(recipient)
        began = time.monotonic()
        recipient.receives(sender.send(case))
        answer = recipient.message(sender, "Ack", about=case["distributionID"])
        sender.receives(recipient.send(answer), "ack")
        waited_seconds[case["distributionID"]] = time.monotonic() - began

    with Watch(hub) as watch:
        watch.start()
        with monitoring(folder, *ports, watch_port=watch.port, is_hurried=False) as told:
            with bench(hub, tmp_path, "--rate 20,100,200,400,800,1600 --seconds 4") as running:
                rising = result_of(running, tmp_path, 0)
            rate = round(rising.highest_held_rate / 2)
            # A page for cases may take three minutes.
            with bench(hub, tmp_path, f"--rate {rate} --seconds 180 {PATIENT}") as running:
                wait_for_load(running)
                while running.poll() is None:
                    exchange_a_case()
                    time.sleep(2)
                steady = result_of(running, tmp_path, 0)
            assert [each for each in told.alerts if each["receiver"] == "pager"] == []
        assert all(watch.api.find([each]) for each in waited_seconds)
        assert "delivered and acknowledged" in command(hub, f"trace {next(iter(waited_seconds))}")

    longest_seconds = max(waited_seconds.values())
    print(rising.verdict, steady.verdict, sep="\n")
    print(f"{len(waited_seconds)} real cases, acknowledged within {longest_seconds:.2f} s")
    assert longest_seconds < 60 and hub.events("noticed") == []


def test_a_hub_that_drops_duplicates_and_reorders_fails_the_load_test(
    hub: Hub, tmp_path: Path
) -> None:
    hub.start(sabotage="careless")
    with bench(hub, tmp_path, "--rate 200 --seconds 2 --wait-seconds 3") as running:
        result = result_of(running, tmp_path, 1)
    assert result.ledger.unmarked_duplicates and result.ledger.disorder
    assert result.not_arrived and not result.ledger.lost


@pytest.mark.parametrize(
    "fault",
    [
        "broker gone",
        "broker silent",
        "router gone",
    ],
)
def test_a_hub_that_stops_serving_in_the_last_step_fails_the_load_test(
    hub: Hub, line: Relay, tmp_path: Path, fault: str
) -> None:
    hub.start()
    options = "--rate 1,2 --seconds 3 --p99-ms 3000 --wait-seconds 1"
    with bench(hub, tmp_path, options, port=line.port) as running:
        wait_for_output(running, "of 2/s")
        if fault == "router gone":
            hub.kill()
        elif fault == "broker silent":
            line.is_silent = True
        else:
            line.target = 0
            line.cut()
        result = result_of(running, tmp_path, 1)
    assert result.steps[0].held and not result.passed and not result.ledger.lost
    assert result.unserved_clients == 6 and "could not be reached" in result.verdict


def test_a_hub_that_misses_the_last_step_and_serves_again_after_it_passes_the_load_test(
    hub: Hub, line: Relay, tmp_path: Path
) -> None:
    hub.start()
    with bench(hub, tmp_path, "--rate 5,10 --seconds 3 --p99-ms 3000", port=line.port) as running:
        wait_for_output(running, "of 10/s")
        line.target = 0
        line.cut()
        for _second in range(6):  # longer than the step waits for its late messages
            wait_for_output(running, "of 0/s")
        line.target = hub.cluster.amqp_port
        result = result_of(running, tmp_path, 0)
    assert [step.held for step in result.steps] == [True, False]
    assert result.steps[1].arrived < result.steps[1].due, "the senders' backlog is dropped"


def test_a_load_test_that_has_found_its_clients_still_yields_to_another_run_that_is_starting(
    hub: Hub, tmp_path: Path
) -> None:
    certificate_file = str(tmp_path / f"{BENCH_LOGIN}.pem")
    address = replace(hub.bench.target.address, certificate_file=certificate_file)
    plan = LoadPlan(
        rates=(1,), step_seconds=1, p99_limit_ms=1, wait_seconds=1, mix="rs-eda", pack="v3", seed=1
    )
    later = LoadTest(address, [bench_client(0), bench_client(1)], plan, tmp_path, print)
    with claim_inboxes(address), pytest.raises(LoadError, match=r"another run .* is active"):
        later.run()
    assert not list(tmp_path.glob("*.read")), "its recipients have taken nothing"


def test_a_dropped_message_is_called_lost_after_the_time_of_all_retries(
    hub: Hub, tmp_path: Path
) -> None:
    hub.start(sabotage="careless")
    with bench(hub, tmp_path, f"--rate 200 --seconds 4 {PATIENT}") as running:
        result = result_of(running, tmp_path, 1)
    assert result.ledger.lost and not result.not_arrived


@pytest.mark.parametrize(
    ("options", "vhosts", "words"),
    [
        ("--hub 127.0.0.1:1", VHOSTS, "no broker answers at 127.0.0.1:1"),
        ("--certificate ca.pem", VHOSTS, "--certificate"),
        (f"--ca {A}.pem", VHOSTS, "no TLS"),
        (f"--certificate {A}.pem", VHOSTS, "lacks the bench's clients"),
        ("", "--vhost other", "vhost 'other' is not on the broker"),
        ("", VHOSTS, "is a router running"),
    ],
)
def test_a_load_test_that_cannot_start_says_why_in_one_line(
    hub: Hub, tmp_path: Path, options: str, vhosts: str, words: str
) -> None:
    with bench(hub, tmp_path, f"--rate 10 --seconds 1 {options}", vhosts) as running:
        (line,) = running.communicate(timeout=100)[0].splitlines()
    assert running.returncode == 2 and words in line


def test_a_load_test_starts_when_its_probes_arrive_before_their_confirms_are_counted(
    hub: Hub, tmp_path: Path
) -> None:
    hub.start()
    program = (sys.executable, "-P", late_states.__file__)
    with bench(hub, tmp_path, f"--rate 50 --seconds 1 {PATIENT}", program=program) as running:
        assert result_of(running, tmp_path, 0).steps[0].arrived == 50


def test_an_interrupted_load_test_gives_its_result_and_does_not_count_in_the_next(
    hub: Hub, tmp_path: Path
) -> None:
    hub.start()
    with bench(hub, tmp_path, "--rate 50 --seconds 100") as running:
        wait_for_load(running)
        hub.stop()
        time.sleep(1)
        running.send_signal(signal.SIGTERM)
        result = result_of(running, tmp_path, 130)
    assert result.not_arrived and not result.ledger.lost and result.bound is Bottleneck.NONE
    for queue in (bench_client(0).dispatch_queue, *bench_client(0).inboxes):
        policy = hub.management.get("queues", "load", queue)["effective_policy_definition"]
        assert policy["message-ttl"] == 300_000 and "dead-letter-exchange" not in policy

    hub.start()
    with bench(hub, tmp_path, f"--rate 50 --seconds 1 {PATIENT}") as running:
        assert result_of(running, tmp_path, 0).steps[0].arrived == 50


def test_a_load_test_reconnects_when_its_connections_are_closed(hub: Hub, tmp_path: Path) -> None:
    hub.start()
    with bench(hub, tmp_path, f"--rate 50 --seconds 6 {PATIENT}") as running:
        wait_for_load(running)
        hub.management.delete("connections", "username", BENCH_LOGIN)
        assert result_of(running, tmp_path, 0).steps[0].arrived == 300


def test_a_generator_that_stands_still_is_named_as_the_bound(hub: Hub, tmp_path: Path) -> None:
    hub.start()
    with bench(hub, tmp_path, "--rate 50,100 --seconds 8") as running:
        wait_for_load(running)
        child = psutil.Process(running.pid).children()[0]
        child.suspend()
        time.sleep(4)
        child.resume()
        result = result_of(running, tmp_path, 3)
    assert [step.bound for step in result.steps] == [Bottleneck.GENERATOR]


def test_the_benchs_clients_are_removed_and_added_again_with_one_command_each(hub: Hub) -> None:
    command(hub, "clients remove --bench")
    listed = command(hub, "clients list")
    assert A in listed and "hubex-bench" not in listed
    command(hub, f"clients add --bench 6 {VHOSTS}")
