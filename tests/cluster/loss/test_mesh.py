"""Two linked hubs under load while the link, the far broker or the far router fails
(docs/delivery/routes.md#linked-hubs)."""

import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from bench.accounting.ledger import LedgerResult
from router.core.directory.clients import Ordering
from tests.support.bench_load import is_in_order
from tests.support.hub import Hub, budget_for
from tests.support.load import BATCH, Load
from tests.support.mesh import FIRE, SAMU, SDIS, Mesh, linked_hubs
from tests.support.needs import RABBITMQ
from tests.support.relay import Relay
from tests.support.scale import Scale
from tests.support.waiting import wait_until

pytestmark = pytest.mark.needs(RABBITMQ)

RATE = 60
SMALL_DISPATCH_BYTES = 1 << 20
PARTNER_DISPATCH_BYTES = 4 * SMALL_DISPATCH_BYTES
WORKERS = {"count": 1, "drain_seconds": 10}


@pytest.fixture(scope="module")
def relay() -> Iterator[Relay]:
    with Relay() as made:
        yield made


@pytest.fixture(scope="module")
def mesh(
    tmp_path_factory: pytest.TempPathFactory, relay: Relay, request: pytest.FixtureRequest
) -> Iterator[Mesh]:
    """`request.param`: the ordering of both hubs. In strict order their dispatch queues are
    small."""
    strict = request.param is Ordering.STRICT
    topology = budget_for(SMALL_DISPATCH_BYTES if strict else 64 * SMALL_DISPATCH_BYTES)
    folder = tmp_path_factory.mktemp("mesh")
    with linked_hubs(
        folder, ordering=request.param, port=relay.port, workers=WORKERS, topology=topology
    ) as made:
        relay.target = made.fire.cluster.amqp_port
        made.pass_on()
        yield made


def kept(verdict: LedgerResult) -> bool:
    """Nothing is lost, no copy lacks its mark, and no message came back to its sender."""
    assert verdict.ok and verdict.reported == 0 and verdict.delivered == verdict.confirmed, verdict
    return True


def flows(hub: Hub, sender: str) -> None:
    """Wait until the hub has forwarded some more messages of this sender."""
    before = len(hub.events("forwarded", sender=sender))
    wait_until(
        f"messages of {sender} flow",
        lambda: len(hub.events("forwarded", sender=sender)) > before + 2 * BATCH,
    )


relaxed = pytest.mark.parametrize("mesh", [Ordering.RELAXED], indirect=True)


@relaxed
def test_repeatedly_cutting_the_link_between_two_hubs_loses_and_reorders_nothing(
    mesh: Mesh, relay: Relay, scale: Scale
) -> None:
    cuts = scale(3, 10)
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    pause = 2 * BATCH / RATE  # both ways together
    with ExitStack() as stack:
        loads = [
            stack.enter_context(Load([sender], recipient, pause_seconds=pause))
            for sender, recipient in ((sdis, samu), (samu, sdis))
        ]
        for _ in range(cuts):
            flows(mesh.health, SDIS)
            flows(mesh.fire, SAMU)
            relay.cut()
    assert relay.cuts >= cuts
    verdicts = [load.verdict() for load in loads]
    copies = [verdict.marked_duplicates for verdict in verdicts]
    print(
        f"{sum(load.confirmed for load in loads)} messages, {relay.cuts} connections cut, "
        f"{copies} marked copies"
    )
    assert all(kept(verdict) and not verdict.disorder for verdict in verdicts)


@relaxed
def test_killing_the_broker_of_the_partner_hub_loses_and_reorders_nothing(
    mesh: Mesh, scale: Scale
) -> None:
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    with Load([samu], sdis, pause_seconds=BATCH / RATE) as load:
        flows(mesh.fire, SAMU)
        mesh.fire.disconnect()
        mesh.fire.cluster.nodes[0].kill9()
        time.sleep(scale(1, 30))
        mesh.fire.cluster.up()
        flows(mesh.fire, SAMU)
    verdict = load.verdict()
    print(f"{load.confirmed} messages, {verdict.marked_duplicates} marked copies")
    assert kept(verdict) and not verdict.disorder


@pytest.mark.parametrize("mesh", [Ordering.STRICT], indirect=True)
def test_a_full_dispatch_queue_at_the_partner_hub_loses_and_reorders_nothing(mesh: Mesh) -> None:
    """Its router is away, until the dispatch queue refuses what comes."""
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    inbox = f"{FIRE}.in.message"
    mesh.fire.stop()
    with Load([samu], sdis, pause_seconds=BATCH / RATE) as load:
        wait_until_full(mesh.fire)
        wait_until("messages wait before the full hub", lambda: waits(mesh, inbox) > RATE)
        time.sleep(5)  # some hundred deliveries of the same message
    waited = waits(mesh, inbox)
    mesh.fire.start()
    verdict = load.verdict()
    print(f"{load.confirmed} messages, {waited} of them waited before the full hub")
    assert kept(verdict) and is_in_order(verdict)


def wait_until_full(hub: Hub) -> None:
    """Wait until the partner's dispatch queue is full. Fail only if it stops growing before."""

    def stored_bytes() -> int:
        queues = hub.management.get("queues", hub.vhost)
        return max(
            each.get("message_bytes", 0) for each in queues if each["name"].startswith("dispatch.")
        )

    while (before := stored_bytes()) < PARTNER_DISPATCH_BYTES:
        wait_until("the far dispatch queue grows", lambda before=before: stored_bytes() > before)


def waits(mesh: Mesh, inbox: str) -> int:
    return mesh.health.admin.depth(inbox) or 0
