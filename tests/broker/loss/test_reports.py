"""An `info` inbox nacks when it is full, and when it is not running. Only the first makes the hub
record a report."""

from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.amqp import Amqp
from tests.support.hub import MIB, Hub, wait_until
from tests.support.tls import secret_of

HOME, AWAY = "reports-home", "reports-away"
HERE = Client("fr.health.samu010", vhosts=(HOME,))
THERE = Client("fr.health.samu020", vhosts=(HOME, AWAY), receives=(AWAY,))
"""It sends on one vhost and reads on the other, so the hub publishes its reports on another
connection."""
NOBODY = "fr.health.nobody"


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    others = ({"name": AWAY, "pack": "v3"},)
    limits = {"inbox_max_bytes": 4096, "disk_budget_bytes": 4096 * MIB}
    with Hub(
        cluster,
        tmp_path_factory.mktemp("hub"),
        (HERE, THERE),
        vhost=HOME,
        other_vhosts=others,
        topology=limits,
    ) as made:
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()
        made.remove()


@pytest.mark.parametrize(
    "client, vhost", ((HERE, HOME), (THERE, AWAY)), ids=("its own vhost", "another vhost")
)
def test_an_error_report_is_retried_while_its_inbox_is_down_and_just_logged_if_it_is_full(
    hub: Hub, client: Client, vhost: str
) -> None:
    cluster, sender, info = hub.cluster, hub.party(client.id), client.inbox("info")
    member = f"quorum_queues, {{'{vhost}_{info}', node()}}"
    cluster.ctl("eval", f"ra:stop_server({member}).")
    try:
        sender.send(first := sender.message(NOBODY))
        hub.wait_event("retried", distribution_id=first["distributionID"], reason="report_failed")
    finally:
        cluster.ctl("eval", f"ra:restart_server({member}).")
    with Amqp(
        cluster.address, cluster.amqp_port, vhost, client.id, secret_of(cluster, client.id)
    ) as reader:
        report = reader.take(info, 90.0)
        assert report is not None and first["distributionID"].encode() in report.body
        assert hub.metric("hubex_unreported_total", sender=client.id) == 0

        def is_recorded() -> bool:
            sender.send(sender.message(NOBODY))
            return bool(hub.events("refused", unreported="inbox_full", unreported_to=client.id))

        wait_until("a report to the full inbox is recorded", is_recorded)
    retried = {event["distribution_id"] for event in hub.events("retried", client=client.id)}
    assert retried == {first["distributionID"]}
