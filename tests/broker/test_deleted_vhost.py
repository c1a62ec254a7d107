"""Links do not depend on the vhost that a node has started first.

See docs/concepts/broker.md#the-state-of-a-shovel.
"""

from collections.abc import Callable, Iterator

import pytest

from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from tests.support.hub import Hub
from tests.support.listening import free_port
from tests.support.needs import RABBITMQ
from tests.support.partner import edit_link, linked_hub, wait_for_link

pytestmark = pytest.mark.needs(RABBITMQ)


@pytest.fixture
def cluster() -> Iterator[LocalCluster]:
    """A node that has booted with one vhost, which was then deleted."""
    with temporary_cluster(state_root(), "test-vhost", Shape(tls=True)) as own:
        own.ctl("add_vhost", "retired")
        own.nodes[0].stop()
        own.up()
        own.ctl("delete_vhost", "retired")
        yield own


def test_a_changed_link_leaves_its_former_address_after_a_vhost_was_deleted(
    cluster: LocalCluster, make_hub: Callable[..., Hub]
) -> None:
    with linked_hub(cluster, make_hub) as hub:
        edit_link(hub, host="127.0.0.1", port=free_port())
        hub.apply()
        wait_for_link(hub, "DEGRADED")
