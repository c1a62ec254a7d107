"""What a cause silences, by a real Alertmanager: its own consequences, never what another machine has to say."""

from pathlib import Path

import pytest

from tests.support.monitoring import silencing
from tests.support.waiting import wait_until
from tests.unit.deploy.monitoring.deployed import needs_monitoring

pytestmark = needs_monitoring
A, B = "hub-1:9419", "hub-2:9419"
NODE, OTHER_NODE = "node-1:15692", "node-2:15692"
OF_B = {"HubConnectionDown": B, "HubWorkerRestarts": B, "HubWorkerMissing": B, "HubShardWithoutConsumer": OTHER_NODE}

STORIES: dict[str, tuple[dict[str, str], dict[str, str], dict[str, str]]] = {
    "a router is down": ({"HubRouterDown": A}, {"HubConnectionDown": A, "HubWorkerRestarts": A}, OF_B),
    "a router has no worker": ({"HubNoActiveWorker": A}, {"HubConnectionDown": A}, OF_B),
    "no worker anywhere": (
        {"HubDown": ""},
        {"HubRouterDown": A, "HubNoActiveWorker": B, "HubShardWithoutConsumer": NODE, "HubWatchBlind": "hub-1:9439"},
        {"HubInboxWithoutConsumer": NODE, "BrokerNodeDown": NODE},
    ),
    "a broker node is down": (
        {"BrokerNodeDown": NODE},
        {"ScrapeDown": NODE},
        OF_B | {"HubSuspectInboxes": "", "HubConfirmsSlow": "", "BrokerNodesApart": OTHER_NODE},
    ),
    "a node's disk is full": (
        {"BrokerDiskAlarm": NODE},
        {"BrokerDiskLow": NODE, "HubConnectionBlocked": A},
        {"BrokerDiskFills": OTHER_NODE},
    ),
}
"""Cause, what it silences, what it does not: alert -> its instance."""


@pytest.mark.parametrize("story", STORIES)
def test_a_cause_silences_its_consequences_only(story: str, tmp_path: Path) -> None:
    cause, consequences, others = STORIES[story]
    alerts = [
        {"alertname": name} | ({"instance": instance} if instance else {})
        for name, instance in [*cause.items(), *consequences.items(), *others.items()]
    ]
    with silencing(tmp_path) as silenced:
        wait_until("the consequences are silent", lambda: silenced(alerts) >= consequences.keys())
        assert silenced(alerts) == consequences.keys()
