"""The guide "Load-test your hub", on the playbook's three machines. `-rP` prints the figures.

The machines share this one's cores, so the rates are lower and the steps shorter than the guide's.
"""

import re
import sys
from collections.abc import Iterator
from subprocess import Popen
from typing import Final

import msgspec
import pytest

from bench.reports.load_test_result import LoadResult
from tests.deployed.documents import commands
from tests.deployed.machines import PATIENCE_SECONDS, Machines, fresh_machines
from tests.support.waiting import wait_until

DIRECTORY: Final = """
vhost = [
    {name = "15-15_v3", pack = "v3", perimeter = "15-15"},
    {name = "15-15", pack = "v2", perimeter = "15-15"},
]
"""
METRICS: Final = (
    "import urllib.request as u; print(u.urlopen('http://127.0.0.1:9419/metrics').read().decode())"
)


@pytest.fixture
def hub(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    with fresh_machines(tmp_path_factory.mktemp("load")) as machines:
        directory = machines.site / "clients.toml"
        directory.write_text(DIRECTORY)
        machines.set(hubex_first_directory=str(directory))
        machines.play()
        yield machines


def start_bench(hub: Machines, words: str, rates: str, seconds: int) -> Popen[str]:
    """Start the guide's command that has these words, in a folder with only a client's files."""
    command = commands(words).replace("hub.example.org", "mq.example.org")
    command = re.sub(r"--rate \S+ --seconds \d+", f"--rate {rates} --seconds {seconds}", command)
    return hub.start(f"cd ~/client; exec &>~/bench.log; {sys.prefix}/bin/{command}")


def result_of(hub: Machines, bench: Popen[str]) -> LoadResult:
    bench.communicate(timeout=PATIENCE_SECONDS)
    print((hub.folder / "bench.log").read_text())
    assert bench.returncode == 0
    newest = max(hub.folder.glob("client/results/*.json"))
    assert newest.with_suffix(".html").exists()
    return msgspec.json.decode(newest.read_bytes(), type=LoadResult)


def forwarded_by(hub: Machines, name: str) -> float:
    metrics = hub.on(name, f'python3 -c "{METRICS}"')
    return sum(map(float, re.findall(r"(?m)^hubex_messages_forwarded_total\S* (\S+)$", metrics)))


def test_a_load_test_finds_a_rate_and_loses_nothing_while_a_machine_dies_and_a_router_joins(
    hub: Machines,
) -> None:
    hub.on("mq3", "systemctl stop hubex")
    hub.on("mq1", commands("hubex clients add --bench 20"))
    tls = "~/mq1/root/etc/hubex/tls"
    hub.run(f"mkdir -p ~/client; cp {tls}/ca.pem {tls}/clients/hubex-bench.pem ~/client")

    rising = result_of(hub, start_bench(hub, "--rate 100,200,400,800", "25,50,100,200,400,800", 10))
    assert rising.circumstances.converted_clients > 0

    log = hub.folder / "bench.log"
    log.write_text("")
    bench = start_bench(hub, "--p99-ms 45000", f"{rising.highest_held_rate / 2:g}", 120)

    def wait_for_second(second: int) -> None:
        # The bench prints a line for each second.
        wait_until("the load runs", lambda: log.read_text().count("\n") >= second, 120)

    wait_for_second(15)
    # The hub's name has three addresses, and this machine has the first.
    hub.power_off("mq1")
    # The router on mq2 has these 45 s to take over alone.
    wait_for_second(60)
    hub.on("mq3", "systemctl start hubex")
    steady = result_of(hub, bench)

    assert steady.ledger.ok and steady.not_arrived == 0
    assert any(sample.connections_down for sample in steady.samples)
    forwarded = forwarded_by(hub, "mq3")
    print(f"the added router forwarded {forwarded:.0f} messages")
    assert forwarded > 0
    hub.on("mq2", commands("hubex clients remove --bench"))
    assert "hubex-bench" not in hub.on("mq2", "hubex clients list")
