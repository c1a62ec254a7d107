"""A link can be changed while its partner is silent (docs/alerts.md#link)."""

import signal
from collections.abc import Callable, Iterator

import pytest

from deploy.local import LocalCluster
from tests.support.hub import Hub, started
from tests.support.partner import (
    FIRE,
    edit_link,
    linked_hub,
    next_case_at_the_partner,
    send_case,
    wait_for_link,
)
from tests.support.relay import Relay
from tests.support.waiting import wait_until


@pytest.fixture
def hub(tls_cluster: LocalCluster, make_hub: Callable[..., Hub]) -> Iterator[Hub]:
    with linked_hub(tls_cluster, make_hub) as made:
        yield made


@pytest.fixture
def old_host(hub: Hub) -> Iterator[Relay]:
    """The partner's machine that the link uses. It is silent, and the file names another."""
    cluster = hub.cluster
    with Relay(target_host=cluster.address) as relay:
        relay.target = cluster.amqp_port
        edit_link(hub, host="127.0.0.1", port=relay.port)
        assert "waiting" not in hub.apply()
        case = send_case(hub)
        assert next_case_at_the_partner(cluster) == case
        inbox = FIRE.inbox("message")
        wait_until("the shovel has settled it", lambda: not messages_in(hub, inbox))
        relay.is_silent = True
        edit_link(hub, host=cluster.address, port=cluster.amqp_port)
        yield relay


def messages_in(hub: Hub, queue: str) -> int:
    """Count the ready and the unacknowledged messages, without the delay of the API's figures."""
    (node,) = hub.cluster.nodes
    listed = node.tool("rabbitmqctl", "-q", "list_queues", "-p", hub.vhost, "name", "messages")
    return int(dict(line.split() for line in listed.splitlines())[queue])


@pytest.mark.usefixtures("old_host")
def test_one_apply_moves_a_link_away_from_a_silent_host_and_the_held_case_crosses(hub: Hub) -> None:
    case = send_case(hub)
    assert "waiting up to 4 minutes" in hub.apply()
    assert next_case_at_the_partner(hub.cluster) == case
    wait_for_link(hub, "UP")
    assert "nothing to change" in hub.apply()


@pytest.mark.parametrize("stop", (signal.SIGINT, signal.SIGTERM), ids=("Ctrl-C", "SIGTERM"))
def test_an_interrupted_apply_names_the_cure_which_brings_the_link_back(
    hub: Hub, old_host: Relay, stop: signal.Signals
) -> None:
    config = ("--config", str(hub.config))
    case = send_case(hub)
    with started("topology", "apply", *config) as apply:
        assert apply.stdout is not None
        assert any(line.startswith("waiting up to") for line in apply.stdout)
        apply.send_signal(stop)
        assert f"    hubex clients block {FIRE.id}" in apply.stdout.read().splitlines()
        assert apply.wait() == 130

    old_host.cut()
    for verb in ("block", "unblock"):
        done = hub.hubex("clients", verb, FIRE.id, *config)
        assert done.returncode == 0, done.stderr
    assert next_case_at_the_partner(hub.cluster) == case
    wait_for_link(hub, "UP")
