"""What a cause silences, by a real Alertmanager: its own consequences, never what another machine
has to say."""

import re
import shlex
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.support.monitoring import fire, mute_alertmanager, silencing
from tests.support.waiting import wait_until
from tests.unit.deploy.monitoring.deployed import DEPLOY, needs_monitoring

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


def test_the_guides_command_silences_the_page_about_one_room_and_no_other(tmp_path: Path) -> None:
    guide = (DEPLOY.parent / "docs" / "alerts.md").read_text().partition("## Silence a room")[2]
    command = re.search(r"amtool .*\\\n.*", guide)[0].replace("\\\n", "")
    command = re.sub(r"(?<=--start )\S+", f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}", command)
    rooms = ("fr.health.samu500", "fr.health.samu5000")
    with mute_alertmanager(tmp_path) as address:
        subprocess.run(shlex.split(command.replace("http://127.0.0.1:9093", address)), check=True)
        alerts = fire(
            address, [{"alertname": "HubClientWaiting", "client": each} for each in rooms]
        )
    silenced = [each["labels"]["client"] for each in alerts if each["status"]["silencedBy"]]
    assert silenced == ["fr.health.samu500"]
