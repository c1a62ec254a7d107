"""Three nodes behind a balancer."""

from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from tests.support.needs import HAPROXY, RABBITMQ, need


@pytest.fixture(scope="package")
def three() -> Iterator[LocalCluster]:
    """Start three nodes with TLS behind a balancer. Tests break parts of it, so each test begins
    with `up`."""
    need(RABBITMQ)
    need(HAPROXY)
    with temporary_cluster(state_root(), "test3", Shape(3, lb=True, tls=True)) as running:
        yield running
