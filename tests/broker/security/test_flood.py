"""A client that floods delays its own shard: clients of the other shards of the same worker hardly notice.

By turns without and with a flood, in one run on one machine: the latencies are compared with each other only. The flood
is of messages that cost a worker much and a broker little, so that the worker has too much to do, and not the machine.
"""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from bench.hub import BenchHub, make_clients
from bench.job import ring
from bench.journal import records
from bench.latency import Latency, measure
from bench.load import LoadRun
from deploy.local import LocalCluster
from deploy.local.hubex_process import HubexProcess
from router.core.assignment import shard_of
from router.core.clients import Client
from router.names import ENTRANCE, INFO
from tests.support.amqp import Amqp, Properties
from tests.support.bombs import Room, bombs
from tests.support.scale import Scale
from tests.support.waiting import wait_until
from tests.unit.router.core.making import pack

pytestmark = pytest.mark.covers("router/session")

SHARDS = 2
RATE = 50.0
BODY_BYTES = 4 * 1024
"""Refused, and some 0.9 ms of the worker's: it takes 1000 a second, as a broken client may send them for hours."""
BACKLOG = 800
BATCH = 50
PREFETCH = 600
"""More than usual: a worker that served its shards in the order of arrival would be seconds late for the others."""
PERSISTENT = Properties(content_type="application/json", delivery_mode=2)
CALM, ANOTHER, SAME = "calm", "another shard", "the same shard"
PAIRS = (CALM, ANOTHER)


class Flooder:
    """Sends to itself, always some `BACKLOG` messages ahead of what has reached its inbox."""

    def __init__(self, hub: BenchHub, client: Client) -> None:
        self._target, self._client = hub.target, client
        made = bombs(client.id, client.id, pack(), Room(BODY_BYTES))
        self._body = next(bomb.body for bomb in made if bomb.name == "right classes with a wrong code")
        self._stop = threading.Event()
        self._failure: Exception | None = None
        self.sent = self.delivered = 0

    @contextmanager
    def flooding(self) -> Iterator[None]:
        """From a full backlog on; afterwards all of it has arrived."""
        self._stop.clear()
        thread = threading.Thread(target=self._run)
        thread.start()
        try:
            wait_until("the flood is there", lambda: self._ahead() >= BACKLOG, 60)
            yield
            assert self._ahead() >= BACKLOG / 2, "no flood any more"
        finally:
            self._stop.set()
            thread.join()
        with self._connected() as amqp:
            wait_until("the flood is over", lambda: self._empty_inbox(amqp) == 0, 120)

    def _ahead(self) -> int:
        if self._failure is not None:
            raise self._failure
        return self.sent - self.delivered

    def _run(self) -> None:
        try:
            with self._connected() as amqp:
                while not self._stop.wait(0.05):
                    while self._empty_inbox(amqp) < BACKLOG + BATCH:
                        self._send(amqp)
        except Exception as failure:
            self._failure = failure

    def _send(self, amqp: Amqp) -> None:
        for _ in range(BATCH):
            amqp.publish(ENTRANCE, self._client.publish_keys[0], self._body, PERSISTENT)
        assert amqp.confirm(), "the broker did not store it"
        self.sent += BATCH

    def _empty_inbox(self, amqp: Amqp) -> int:
        """Reads what has arrived, and throws it away. Returns how many are on their way."""
        purged = amqp.call("queue_purge", queue=self._client.inbox(INFO))
        self.delivered += purged.message_count
        return self.sent - self.delivered

    def _connected(self) -> Amqp:
        where = self._target.address
        return Amqp(where.host, where.port, where.vhost, self._client.id, self._target.clients_password)


@contextmanager
def calm() -> Iterator[None]:
    yield


def test_a_flood_delays_other_shards_much_less_than_its_own(
    cluster: LocalCluster, tmp_path: Path, scale: Scale
) -> None:
    """Clients of the flooded shard wait behind its backlog; the others do not. `-rP` shows the latencies."""
    here, there = ([client for client in make_clients(50) if shard_of(client.id, SHARDS) == shard] for shard in (0, 1))
    others, same, another = here[:2], here[2], there[0]
    seconds = scale(2, 30)
    hub = BenchHub(
        cluster, tmp_path, [*others, same, another], vhost="flood", workers=1, prefetch=PREFETCH, shards=SHARDS
    )
    begun_with = {CALM: calm, SAME: Flooder(hub, same).flooding, ANOTHER: Flooder(hub, another).flooding}
    windows: list[tuple[str, int, int]] = []
    hub.remove()
    try:
        hub.apply()
        with HubexProcess(hub.config_file, tmp_path, hub.config.http.port) as router:
            router.wait_ready()
            with LoadRun(hub.target, ring(others), tmp_path / "others", rate=RATE, mix={"rc-ref": 1.0}) as load:
                load.start()
                for name in (*PAIRS * scale(2, 4), SAME):
                    with begun_with[name]():
                        begin = time.monotonic_ns()
                        time.sleep(seconds)
                        windows.append((name, begin, time.monotonic_ns()))
                assert load.finish(settle_seconds=120).ok
                sent, read = (list(records(journal)) for journal in load.journals)
            assert router.stop() == 0
    finally:
        hub.remove()
    found: dict[str, list[Latency]] = {}
    for name, begin, end in windows:
        found.setdefault(name, []).append(measure(sent, read, load.formats, begin, end)["json"])
    for name, latencies in found.items():
        told = (f"{each.percentiles_ms['50']} and {each.percentiles_ms['99']}" for each in latencies)
        print(f"the others' p50 and p99, {name}, ms: {', '.join(told)}")
        assert all(each.count > RATE * seconds / 2 for each in latencies)
    median_ms = {name: min(each.percentiles_ms["50"] for each in latencies) for name, latencies in found.items()}
    assert median_ms[ANOTHER] < median_ms[SAME] / 2, "the shards are served as one"
