"""A hub of its own for each test of this group: many clients, a vhost to itself, workers that may be sabotaged."""

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from msgspec import structs

from bench.hub import make_clients
from deploy.local import LocalCluster
from router.broker.management import NotFound
from tests.support.loss import Hub


@pytest.fixture
def make_hub(cluster: LocalCluster, tmp_path: Path) -> Iterator[Callable[..., Hub]]:
    """`make_hub(clients)`: a hub in a vhost that goes with the test; further options are its clients' fields."""
    made: list[Hub] = []

    def make(clients: int, **fields: object) -> Hub:
        made_clients = [structs.replace(client, **fields) for client in make_clients(clients)]
        hub = Hub(cluster, tmp_path / "hub", made_clients, f"kills-{time.monotonic_ns()}")
        made.append(hub)
        return hub

    yield make
    cluster.up()
    for hub in made:
        try:
            hub.bench.api.delete("vhosts", hub.bench.vhost)
        except NotFound:
            pass
