"""What a cause silences, by a real Alertmanager: its own consequences, never what another machine
has to say."""

from pathlib import Path

import pytest

from tests.support.monitoring import silencing
from tests.support.waiting import wait_until
from tests.unit.deploy.monitoring.deployed import needs_monitoring

pytestmark = needs_monitoring
A, B = {"instance": "hub-1:9419"}, {"instance": "hub-2:9419"}
NODE, MEMBERS, REPLICA, QUEUES = (
    {"kind": kind} for kind in ("broker node", "members", "replica", "queues")
)

Alerts = dict[str, dict[str, str]]
STORIES: dict[str, tuple[Alerts, Alerts, Alerts]] = {
    "a router is down": (
        {"HubRouterDown": A},
        {"HubUnhealthy": REPLICA},
        {"HubWorkerRestarts": B, "HubShardWithoutConsumer": {}},
    ),
    "no worker anywhere": (
        {"HubDown": {}},
        {
            "HubRouterDown": A,
            "HubUnhealthy": QUEUES,
            "HubShardWithoutConsumer": {},
            "HubClientsUnwatched": {},
        },
        {"HubClientWaiting": {}},
    ),
    "no watch runs": (
        {"HubUnhealthy": {"kind": "watch"}},
        {"HubClientsUnwatched": {}},
        {"HubClientWaiting": {}},
    ),
    "no worker anywhere, and health knows why": (
        {"HubDown": {}},
        {"HubRouterDown": A},
        {"HubUnhealthy": NODE},
    ),
    "a broker node is down": (
        {"HubUnhealthy": NODE},
        {"ScrapeDown": {"job": "rabbitmq"}, "HubPublishesSilent": {}},
        {"HubWorkerRestarts": B, "HubShardWithoutConsumer": {}, "HubSuspectInboxes": {}},
    ),
    "the broker is down": (
        {"BrokerDown": {}},
        {"HubDown": {}, "HubUnhealthy": MEMBERS},
        {"NotificationsFail": {}},
    ),
}
"""Cause, what it silences, what it does not: alert -> its labels."""


@pytest.mark.parametrize("story", STORIES)
def test_a_root_cause_alert_inhibits_only_its_consequences(story: str, tmp_path: Path) -> None:
    cause, consequences, others = STORIES[story]
    alerts = [
        {"alertname": name} | labels for name, labels in (cause | consequences | others).items()
    ]
    with silencing(tmp_path) as silenced:
        wait_until("the consequences are silent", lambda: silenced(alerts) >= consequences.keys())
        assert silenced(alerts) == consequences.keys()
