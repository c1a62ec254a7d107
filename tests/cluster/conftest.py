"""Three nodes behind a balancer."""

from collections.abc import Callable, Iterator

import pytest

from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from tests.support.hub import Hub
from tests.support.needs import HAPROXY, RABBITMQ, need
from tests.support.partner import linked_hub


@pytest.fixture(scope="package")
def three() -> Iterator[LocalCluster]:
    """Start three nodes with TLS behind a balancer. Tests break parts of it, so each test begins
    with `up`."""
    need(RABBITMQ)
    need(HAPROXY)
    with temporary_cluster(state_root(), "test3", Shape(3, lb=True, tls=True)) as running:
        yield running


@pytest.fixture
def hub_with_link(three: LocalCluster, make_hub: Callable[..., Hub]) -> Iterator[Hub]:
    with linked_hub(three, make_hub) as hub:
        yield hub
