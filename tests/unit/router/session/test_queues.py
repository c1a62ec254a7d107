"""Which queues a group of workers reads, and how often it lists the consumers, on a simulated
broker and clock."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from router import names
from router.core.assignment import AWAY_SECONDS, CALM_INTERVAL_SECONDS, Assignment, QueueConsumers
from router.core.directory.clients import Client
from router.core.directory.vhost_view import Directory
from router.core.routing.decisions import Rules
from router.session import queues
from router.session.pipeline import Pipeline
from router.session.shared import PipelineState, sources_of
from tests.unit.router.core.making import EasyPack, rules
from tests.unit.router.session.stage import Stage

CLIENTS = tuple(Client(f"fr.health.samu{number}") for number in range(12))
OWN_QUEUES = {client.dispatch_queue for client in CLIENTS}
HUB_QUEUES = {source.queue for source in sources_of(())}
PREFETCH = 32


class Worker:
    """The real `Queues` of a worker. This class stands in for its channels and its scope."""

    isolates = False

    def __init__(self, hub: Hub, name: str) -> None:
        self._hub, self.name = hub, name
        self.flow = Stage(hub.rules).flow
        self.queues = queues.Queues(Assignment(name, {name}, (), "v"), hub, PREFETCH)  # type: ignore[arg-type]
        self.queues.assignment.begin(hub.now)
        self.spawn = asyncio.ensure_future

    async def follow(self) -> None:
        self.flow.shared.rules = self._hub.rules
        await self.queues.follow(self, self.flow, self)  # type: ignore[arg-type]
        await asyncio.sleep(0)

    async def count_workers(self) -> int:
        return len(self._hub.workers)

    async def open(self, pipeline: Pipeline) -> None:
        pipeline.state = PipelineState.OPEN
        self._hub.subscribers.setdefault(pipeline.source.queue, []).append(self.name)

    open_or_restart = open

    async def leave(self, pipeline: Pipeline) -> None:
        self._hub.subscribers[pipeline.source.queue].remove(self.name)
        del self.flow.pipelines[pipeline.source.queue]

    async def resubscribe(self, pipeline: Pipeline) -> None:
        self._hub.subscribers[pipeline.source.queue].remove(self.name)
        await self.open(pipeline)


class Hub:
    """Workers, and a broker that delivers each queue to its oldest subscriber. It stands in for
    `Statistics`."""

    def __init__(self) -> None:
        self.now = 1000.0
        self.rules: Rules = rules(EasyPack(), CLIENTS)
        self.workers: list[Worker] = []
        self.subscribers: dict[str, list[str]] = {}
        self.listings = 0
        self.answers = True
        self._started = 0

    def start(self, workers: int) -> None:
        for _ in range(workers):
            self._started += 1
            self.workers.append(Worker(self, f"w-{self._started}"))

    def kill(self) -> None:
        dead = self.workers.pop(0)
        self.subscribers = {
            queue: [name for name in subscribed if name != dead.name]
            for queue, subscribed in self.subscribers.items()
        }

    def run(self, seconds: float) -> None:
        async def play() -> None:
            for _ in range(int(seconds)):
                self.now += 1
                for worker in self.workers:
                    await worker.follow()

        asyncio.run(play())

    async def consumers(self) -> dict[str, QueueConsumers] | None:
        self.listings += 1
        listed = {
            queue: QueueConsumers(frozenset(who), who[0])
            for queue, who in self.subscribers.items()
            if who
        }
        return listed if self.answers else None

    @property
    def read_queues(self) -> set[str]:
        return {queue for queue, who in self.subscribers.items() if who}

    @property
    def loads(self) -> list[int]:
        """For each worker, how many clients' queues are delivered to it."""
        return [
            sum(self.subscribers[queue][0] == worker.name for queue in OWN_QUEUES)
            for worker in self.workers
        ]

    def change(self, **changes: Any) -> None:
        self.rules = replace(self.rules, **changes)


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch) -> Hub:
    made = Hub()
    monkeypatch.setattr(
        queues, "time", SimpleNamespace(monotonic=lambda: made.now, time=lambda: made.now)
    )
    monkeypatch.setattr(queues, "DEAD_LETTERS_LATER_SECONDS", 0)
    return made


@pytest.fixture
def calm(hub: Hub) -> Hub:
    """Return a hub of three workers whose queue assignment has long been stable."""
    hub.start(3)
    hub.run(100)
    assert hub.loads == [4, 4, 4]
    return hub


@pytest.mark.parametrize("workers", [1, 2, 4, 12])
def test_an_idle_hub_lists_the_consumers_about_once_a_minute_for_any_number_of_workers(
    hub: Hub, workers: int
) -> None:
    hub.start(workers)
    hub.run(60)
    assert all(worker.queues.assignment.is_calm for worker in hub.workers)
    assert hub.loads == [12 // workers] * workers
    hub.listings = 0
    hub.run(12 * CALM_INTERVAL_SECONDS)
    assert hub.listings == 12


def test_after_a_worker_dies_each_queue_has_an_owner_and_a_stand_by_within_seconds(
    calm: Hub,
) -> None:
    calm.kill()
    assert calm.read_queues == OWN_QUEUES | HUB_QUEUES
    calm.run(5)
    assert calm.loads == [6, 6]
    assert {len(who) for who in calm.subscribers.values()} == {2}


def test_a_worker_that_joins_a_stable_hub_gets_its_share_of_queues_within_seconds(
    calm: Hub,
) -> None:
    calm.start(1)
    calm.run(10)
    assert calm.loads == [3, 3, 3, 3]


def test_replacing_a_worker_within_a_second_rebalances_the_queues_after_the_next_delivery(
    calm: Hub,
) -> None:
    """The count of workers does not change."""
    calm.kill()
    calm.start(1)
    for worker in calm.workers:
        for queue, pipeline in worker.flow.pipelines.items():
            if calm.subscribers[queue][0] == worker.name:
                pipeline.delivered_at = calm.now + 0.5
    calm.run(10)
    assert calm.loads == [4, 4, 4]


def test_one_failed_query_of_the_consumers_in_a_stable_hub_changes_no_subscription(
    calm: Hub,
) -> None:
    before = {queue: list(who) for queue, who in calm.subscribers.items()}
    calm.answers, calm.listings = False, 0
    while not calm.listings:
        calm.run(1)
    calm.answers = True
    calm.run(30)
    assert calm.subscribers == before
    assert all(worker.queues.assignment.is_calm for worker in calm.workers)


def test_workers_subscribe_to_all_queues_while_consumer_queries_fail_and_rebalance_later(
    calm: Hub,
) -> None:
    calm.answers = False
    calm.run(3 * CALM_INTERVAL_SECONDS + AWAY_SECONDS)
    assert {len(who) for who in calm.subscribers.values()} == {3}
    calm.answers = True
    calm.run(10)
    assert {len(who) for who in calm.subscribers.values()} == {2} and calm.loads == [4, 4, 4]


def test_a_new_clients_queue_is_consumed_within_a_second_and_duplicate_detection_is_kept(
    calm: Hub,
) -> None:
    new, windows = Client("fr.health.new"), dict(calm.workers[0].queues.windows)
    calm.change(directory=Directory((*CLIENTS, new), "test"))
    calm.run(1)
    assert new.dispatch_queue in calm.read_queues
    for _ in range(20):
        assert calm.read_queues >= OWN_QUEUES
        calm.run(1)
    assert all(worker.queues.assignment.is_calm for worker in calm.workers)
    assert all(calm.workers[0].queues.windows[queue] is window for queue, window in windows.items())


def test_the_queue_of_a_removed_client_is_read_until_the_directory_forgets_that_client(
    calm: Hub,
) -> None:
    removed, *others = CLIENTS
    calm.change(directory=Directory(others, "test", former=[removed]))
    calm.run(20)
    assert removed.dispatch_queue in calm.read_queues
    calm.change(directory=Directory(others, "test"))
    calm.run(1)
    assert calm.read_queues == (OWN_QUEUES | HUB_QUEUES) - {removed.dispatch_queue}
    assert removed.dispatch_queue not in calm.workers[0].queues.windows


def test_a_new_directory_version_with_the_same_clients_causes_no_query_of_the_consumers(
    calm: Hub,
) -> None:
    calm.listings = 0
    calm.change(directory=Directory(CLIENTS, "test"))
    calm.run(20)
    assert calm.listings == 0


def test_the_dead_letter_queue_gets_a_larger_prefetch_than_a_clients_dispatch_queue(
    hub: Hub,
) -> None:
    hub.start(1)
    hub.run(1)
    pipelines = hub.workers[0].flow.pipelines
    assert (
        pipelines[CLIENTS[0].dispatch_queue].prefetch,
        pipelines[names.DEAD_INBOX].prefetch,
    ) == (32, 256)
