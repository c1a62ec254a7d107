"""Two linked hubs under load while the link, the far broker or the far router fails (docs/mesh.md#promise)."""

import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from bench.ledger import Verdict
from router.core.directory import Ordering
from tests.support.load import BATCH, Load
from tests.support.mesh import FIRE, SAMU, SDIS, Mesh, linked_hubs
from tests.support.needs import RABBITMQ
from tests.support.relay import Relay
from tests.support.waiting import wait_until

pytestmark = pytest.mark.needs(RABBITMQ)

RATE = 200
CUTS = 10
AWAY_SECONDS = 30
SMALL_SHARD_BYTES = 1 << 20
WORKERS = {"count": 1, "drain_seconds": 10}


@pytest.fixture
def relay() -> Iterator[Relay]:
    with Relay() as made:
        yield made


@pytest.fixture
def mesh(tmp_path_factory: pytest.TempPathFactory, relay: Relay, request: pytest.FixtureRequest) -> Iterator[Mesh]:
    """`request.param`: the ordering of both hubs. In strict order their dispatch queues are small."""
    strict = request.param is Ordering.STRICT
    topology = {"shard_max_bytes": SMALL_SHARD_BYTES if strict else 64 * SMALL_SHARD_BYTES}
    folder = tmp_path_factory.mktemp("mesh")
    with linked_hubs(folder, ordering=request.param, port=relay.port, workers=WORKERS, topology=topology) as made:
        relay.target = made.fire.cluster.amqp_port
        made.pass_on()
        yield made


def kept(verdict: Verdict) -> bool:
    """Nothing is lost, no copy lacks its mark, and no message came back to its sender."""
    assert verdict.ok and verdict.reported == 0 and verdict.delivered == verdict.confirmed, verdict
    return True


relaxed = pytest.mark.parametrize("mesh", [Ordering.RELAXED], indirect=True)


@relaxed
def test_a_link_that_is_cut_again_and_again(mesh: Mesh, relay: Relay) -> None:
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    pause = 2 * BATCH / RATE  # both ways together
    with ExitStack() as stack:
        loads = [
            stack.enter_context(Load([sender], recipient, pause_seconds=pause))
            for sender, recipient in ((sdis, samu), (samu, sdis))
        ]
        for _ in range(CUTS):
            time.sleep(1.5)
            relay.cut()
    assert relay.cuts >= CUTS
    verdicts = [load.verdict() for load in loads]
    copies = [verdict.marked_duplicates for verdict in verdicts]
    print(f"{sum(load.confirmed for load in loads)} messages, {relay.cuts} connections cut, {copies} marked copies")
    assert all(kept(verdict) and not verdict.disorder for verdict in verdicts)


@relaxed
def test_the_far_broker_is_away_for_half_a_minute(mesh: Mesh) -> None:
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    with Load([samu], sdis, pause_seconds=BATCH / RATE) as load:
        time.sleep(2)
        mesh.fire.disconnect()
        mesh.fire.cluster.nodes[0].kill9()
        time.sleep(AWAY_SECONDS)
        mesh.fire.cluster.up()
        time.sleep(2)
    verdict = load.verdict(60.0)
    print(f"{load.confirmed} messages, {verdict.marked_duplicates} marked copies")
    assert kept(verdict) and not verdict.disorder


@pytest.mark.parametrize("mesh", [Ordering.STRICT], indirect=True)
def test_the_far_entrance_is_full(mesh: Mesh) -> None:
    """Its router is away, until the dispatch queue refuses what comes."""
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    inbox = f"{FIRE}.in.message"
    mesh.fire.stop()
    with Load([samu], sdis, pause_seconds=BATCH / RATE) as load:
        wait_until("the far shard is full", lambda: mesh.fire.waiting() and waits(mesh, inbox) > RATE)
        time.sleep(5)  # some hundred deliveries of the same message
    waited = waits(mesh, inbox)
    mesh.fire.start()
    verdict = load.verdict(60.0)
    print(f"{load.confirmed} messages, {waited} of them waited before the full hub")
    assert kept(verdict) and verdict.in_order


def waits(mesh: Mesh, inbox: str) -> int:
    return mesh.health.admin.depth(inbox) or 0
