"""A hub of many clients on one node (docs/how-to/scale.md). `-rP` prints the figures.

The hub has 1 000 clients under `--nightly`, which takes 25 minutes, and 100 otherwise.
The tests share one hub, and the last one leaves it broken.
"""

import os
import time
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Final

import psutil
import pytest

from admin.topology.desired import ROUTER_WRITE
from deploy.local import Shape, state_root, temporary_cluster
from router import names
from router.core.directory.clients import Client, Ordering
from tests.support.crowd import Crowd
from tests.support.hub import Hub
from tests.support.loss import make_inbox_small
from tests.support.messages import encoded, inner
from tests.support.monitoring import monitoring
from tests.support.scale import Scale
from tests.support.waiting import wait_until
from tests.support.watch import Watch
from tests.unit.deploy.monitoring.deployed import needs_monitoring

pytestmark = needs_monitoring

SENDER, ABSENT, FLOODER, FLOODED, FULL, UNSERVED, LAST = (
    Client(f"fr.health.{name}")
    for name in ("sender", "absent", "flooder", "flooded", "full", "unserved", "last")
)
STRICT: Final = Client("fr.health.strict", ordering=Ordering.STRICT)
DEAF: Final = Client("fr.health.deaf", reports=False)
WITH_A_PART: Final = (SENDER, ABSENT, FLOODER, FLOODED, FULL, UNSERVED, LAST, STRICT, DEAF)
"""The clients that the tests drive themselves. All others are connected, and behave well."""
NEWCOMER: Final = Client("fr.health.newcomer")
PATIENCE_SECONDS: Final = 300
PAGED_WITHIN_SECONDS: Final = 480


@pytest.fixture(scope="module")
def connected(scale: Scale) -> list[Client]:
    count = scale(100, 1000) - len(WITH_A_PART)
    return [Client(f"fr.health.samu{number:04}", phone="02 33 00 00 00") for number in range(count)]


@pytest.fixture(scope="module")
def hub(connected: list[Client], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    clients = [*connected, *WITH_A_PART]
    with temporary_cluster(state_root(), "thousand", Shape(tls=True)) as cluster:
        # A local broker gathers its statistics five times as often as a site's.
        cluster.ctl("eval", "application:set_env(rabbit, collect_statistics_interval, 5000).")
        with Hub(
            cluster, tmp_path_factory.mktemp("hub"), clients, vhost="scale", deadlines=()
        ) as made:
            made.bench.apply()
            yield made


@pytest.fixture(scope="module")
def crowd(hub: Hub, connected: list[Client]) -> Iterator[Crowd]:
    with Crowd(hub) as made:
        made.connect(connected)
        yield made


def restart(hub: Hub, workers: int) -> None:
    """Start the router anew with so many workers, and wait until they share the clients evenly."""
    if hub.process is not None:
        hub.stop(PATIENCE_SECONDS)
    hub.start(ready=False, within=("env", f"HUBEX_WORKERS__COUNT={workers}"))
    hub.wait_ready(PATIENCE_SECONDS)

    def is_even() -> bool:
        time.sleep(4)  # the question is costly for the broker
        loads = Counter(hub.consumers().values()).values()
        return len(loads) == workers and max(loads) - min(loads) <= 1

    wait_until("the workers share the clients", is_even, PATIENCE_SECONDS)


def broker_cores(hub: Hub, seconds: float) -> float:
    """Return the cores that the broker takes during the next seconds."""
    broker = psutil.Process(hub.cluster.nodes[0].processes()[0].pid)
    before = sum(broker.cpu_times()[:2])
    time.sleep(seconds)
    return (sum(broker.cpu_times()[:2]) - before) / seconds


@pytest.mark.usefixtures("crowd")
def test_eight_workers_share_the_clients_evenly_and_cost_the_idle_broker_little_more_than_two(
    hub: Hub, scale: Scale, nightly: bool
) -> None:
    """The cost shows only with 1 000 clients, so only `--nightly` judges it."""
    cores: dict[int, list[float]] = {2: [], 8: []}
    for workers in (8, 2) * scale(1, 2):
        restart(hub, workers)
        time.sleep(scale(0, 20))  # the workers list the consumers for 15 s after a change
        cores[workers].append(broker_cores(hub, scale(2, 60)))
    print(
        f"idle cores of the broker by workers: {cores}; "
        f"load of the machine {os.getloadavg()[0]:.1f}"
    )
    if nightly:
        assert sum(cores[8]) < 1.2 * sum(cores[2])


def test_a_client_that_is_added_under_traffic_is_served_and_no_case_is_lost(
    hub: Hub, crowd: Crowd
) -> None:
    if hub.process is None:
        restart(hub, 2)
    crowd.start_sending(per_second=15)
    time.sleep(10)  # the sample of waits begins before the change
    assert hub.cluster.certificates is not None
    hub.cluster.certificates.client(NEWCOMER.id)
    hub.write_clients([*hub.clients, NEWCOMER])
    began = time.monotonic()
    said = hub.apply()
    applied_seconds = time.monotonic() - began
    newcomer, last = hub.party(NEWCOMER.id), hub.party(LAST.id)
    last.receives(newcomer.send(newcomer.message(last)))
    newcomer.receives(last.send(last.message(newcomer)))
    print(f"applied after {applied_seconds:.0f} s, served after {time.monotonic() - began:.0f} s")
    time.sleep(20)  # and includes the 15 s in which the workers list the consumers
    crowd.stop_sending()

    wait_until("every case has arrived", lambda: not crowd.unread())
    waits = crowd.waits_seconds()
    print(
        f"{len(waits)} cases: median wait {waits[len(waits) // 2]:.2f} s, longest {waits[-1]:.1f} s"
    )
    assert ("warning: the vhosts have 1001 clients" in said) == (len(hub.clients) == 1001)


def cause_one_fault_for_each_alert(hub: Hub) -> None:
    sender = hub.party(SENDER.id)
    sender.send(sender.message(ABSENT.id))

    deaf = hub.party(DEAF.id)
    deaf.send(deaf.message("fr.health.nobody"))

    # In strict order, what waits behind a full inbox is parked after a minute.
    make_inbox_small(hub, FULL.inbox(names.MESSAGE))
    strict = hub.party(STRICT.id)
    for _ in range(2 * hub.bench.config.workers.prefetch):
        strict.send(strict.message(FULL.id))

    flooder = hub.party(FLOODER.id)
    for _ in range(180):  # a flood begins at 125 MiB
        case = flooder.message(FLOODED.id)
        inner(case)["createCase"]["freetext"] += ["x" * 400] * 2200
        flooder.send(encoded(case))


def test_six_client_faults_each_page_the_operator_and_no_page_names_a_healthy_client(
    hub: Hub, crowd: Crowd, connected: list[Client], tmp_path: Path
) -> None:
    if hub.process is None:
        restart(hub, 2)
    assert hub.cluster.certificates is not None
    expiring = Client("fr.health.expiring")
    hub.cluster.certificates.authority.issue(expiring.id, lifetime=timedelta(hours=12))
    hub.write_clients([*hub.clients, expiring])
    hub.apply()
    crowd.connect([expiring])
    all_but_one = rf"^(?!{names.exactly(UNSERVED.dispatch_queue)})(dispatch|hub)\."
    rights = {"configure": "^$", "write": ROUTER_WRITE, "read": all_but_one}
    hub.management.put("permissions", hub.vhost, hub.bench.config.broker.user, body=rights)
    hub.stop(PATIENCE_SECONDS)
    hub.start(ready=False)
    hub.wait_ready(PATIENCE_SECONDS)

    expected = [
        ("HubReportsUndeliverable", {"sender": DEAF.id}),
        ("HubClientFloods", {"sender": FLOODER.id}),
        ("HubShardWithoutConsumer", {}),
        ("HubParkedGrows", {}),
        ("HubClientWaiting", {"client": ABSENT.id}),
        ("HubCertificateEnds", {"name": expiring.id}),
    ]
    ports = hub.http_port, hub.cluster.ports.prometheus
    with (
        Watch(hub) as watch,
        monitoring(tmp_path, *ports, watch_port=watch.port, is_hurried=False) as receivers,
    ):
        watch.start()
        began = time.monotonic()
        cause_one_fault_for_each_alert(hub)
        for alert, labels in expected:
            page = receivers.wait("pager", alert, "firing", PAGED_WITHIN_SECONDS, **labels)
            print(f"{alert} after {page['at'] - began:.0f} s: {page['annotations']['summary']}")
        pages = [each["labels"] for each in receivers.alerts if each["receiver"] == "pager"]
    print("all that paged:", sorted({each["alertname"] for each in pages}))
    assert not {each.get("client") for each in pages} & {client.id for client in connected}
