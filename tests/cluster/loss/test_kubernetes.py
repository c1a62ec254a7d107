"""What an operations team does to the hub of deploy/kubernetes in a year, in minutes and under
load: nobody notices.

On three nodes behind their balancer, with TLS. Each replica is as in the manifests: its workers,
and its time to stop.
"""

import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Final

import pytest
import yaml

from deploy.local import LocalCluster
from deploy.local.credentials import ROUTER
from deploy.local.hubex_process import HubexProcess
from deploy.local.maintenance import rebalance
from tests.support.deployment import DEPLOY
from tests.support.hub import Hub
from tests.support.loss import kill_all
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

CLIENTS: Final = 12
RATE: Final = 200.0
MESSAGES: Final = 400
"""Between two things that are done to it: two seconds."""
PATIENCE_SECONDS: Final = 120.0
"""For a start: some 6 s on a machine that does nothing else."""
SETTLE_SECONDS: Final = 300.0
"""Three nodes and their load keep two cores busy: what waited while a node was away goes slowly."""


def manifest(kind: str) -> dict[str, Any]:
    objects = yaml.safe_load_all((DEPLOY / "kubernetes" / "base" / "router.yaml").read_text())
    spec: dict[str, Any] = next(each for each in objects if each["kind"] == kind)["spec"]
    return spec


POD: Final = manifest("Deployment")["template"]["spec"]
REPLICAS: Final = manifest("HorizontalPodAutoscaler")["minReplicas"]


class Deployment:
    """Replicas as a rolling update and an autoscaler leave them: a new one is ready before an old
    one must end."""

    def __init__(self, hub: Hub, stack: ExitStack) -> None:
        self._hub, self._stack = hub, stack
        self._made = 0
        self.replicas: list[HubexProcess] = []

    def scale(self, count: int) -> None:
        while len(self.replicas) < count:
            self._made += 1
            self.replicas.append(
                self._stack.enter_context(self._hub.replica(f"router-{self._made}"))
            )
            self.replicas[-1].wait_ready(PATIENCE_SECONDS)
        while len(self.replicas) > count:
            self._end(self.replicas.pop(0))

    def roll(self) -> None:
        for _ in range(len(self.replicas)):
            self.scale(len(self.replicas) + 1)
            self._end(self.replicas.pop(0))

    def _end(self, replica: HubexProcess) -> None:
        began = time.monotonic()
        assert replica.stop() == 0
        assert time.monotonic() - began < POD["terminationGracePeriodSeconds"]


@pytest.fixture
def hub(three: LocalCluster, make_hub: Callable[..., Hub]) -> Hub:
    three.up()
    workers = next(
        each["value"]
        for each in POD["containers"][0]["env"]
        if each["name"] == "HUBEX_WORKERS__COUNT"
    )
    return make_hub(CLIENTS, on=three, workers={"count": int(workers)})


def test_simulated_kubernetes_maintenance_under_load_loses_no_message(
    three: LocalCluster, hub: Hub
) -> None:
    certificates = three.certificates
    assert certificates is not None
    with ExitStack() as stack, hub.load(rate=RATE) as load:
        routers = Deployment(hub, stack)
        routers.scale(REPLICAS)
        load.start()
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        routers.roll()
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        kill_all(routers.replicas.pop())
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        routers.scale(2 * REPLICAS)
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        routers.scale(REPLICAS)
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        before = shown(hub)
        for name in (ROUTER, *(node.short_name for node in three.nodes)):
            certificates.authority.renew(name)
        # As a pod of the broker is replaced: `preStop`, the end of its processes, a new start,
        # `postStart`.
        node = three.node(router_connections(hub)[0]["node"])
        three.drain(node)
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        node.stop()
        three.up()
        rebalance(node)
        # Connections last. Those that the drained node cut were made anew, by routers that nobody
        # told.
        wait_until("the new certificate is in use", lambda: shown(hub) - before)
        load.wait_more(MESSAGES, PATIENCE_SECONDS)
        verdict = load.finish(hub.bench.is_idle_by_ctl, settle_seconds=SETTLE_SECONDS)
        routers.scale(0)
    assert verdict.ok, verdict.faults
    assert (verdict.lost, verdict.unmarked_duplicates, verdict.reported, verdict.parked) == (
        0,
        0,
        0,
        0,
    ), verdict
    print(
        f"{verdict.confirmed} messages at {RATE:.0f}/s, "
        f"{verdict.marked_duplicates} marked copies, none lost"
    )


def router_connections(hub: Hub) -> list[dict[str, Any]]:
    connections = hub.bench.api.get("vhosts", hub.vhost, "connections")
    return [each for each in connections if each.get("user") == ROUTER and "ssl" in each]


def shown(hub: Hub) -> set[str]:
    """Return the validity of each certificate that routers have logged in with."""
    return {each["peer_cert_validity"] for each in router_connections(hub)}
