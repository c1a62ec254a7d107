"""A hub that cannot see who consumes what: messages flow all the same, and it says why."""

from pathlib import Path

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.hub import A2, A, Hub, wait_until
from tests.support.secret_files import secret_file

CLIENTS = (Client(A), Client(A2))
QUEUES = len(CLIENTS) + 6
"""The clients' dispatch queues, and those of the hub's own queues that workers consume."""


def consumers_of(hub: Hub) -> int:
    return sum(
        each["consumer_tag"].startswith("hubex.")
        for each in hub.management.get("consumers", hub.vhost)
    )


def test_workers_without_management_api_access_eventually_subscribe_to_all_queues(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    wrong = {"password_file": secret_file(tmp_path, "wrong")}
    Hub(cluster, tmp_path, CLIENTS, vhost="unseen").bench.apply()
    with Hub(
        cluster, tmp_path, CLIENTS, vhost="unseen", monitor=wrong, workers={"count": 3}
    ) as hub:
        hub.start()
        a, a2 = hub.party(A), hub.party(A2)
        a2.receives(a.send(a.message(a2)))
        wait_until(
            "every worker is subscribed to every queue", lambda: consumers_of(hub) == 3 * QUEUES
        )
        hub.wait_event("notice", name="consumers_unread")
        assert "hubex-monitor" in hub.events("notice", name="consumers_unread")[0]["text"]
        assert "wrong" not in hub.log.read_text()
        a2.receives(a.send(a.message(a2)))
        assert hub.stop() == 0
        hub.remove()
