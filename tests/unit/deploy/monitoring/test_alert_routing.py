"""Every alert has its labels, its sentence and its runbook; Alertmanager sends each to whom it
should."""

import re
from typing import Any

import pytest

from cli.app import groups
from router.status.health import PartKind
from tests.unit.deploy.monitoring.deployed import (
    ALERTMANAGER,
    DEPLOY,
    PROMETHEUS,
    alerts,
    load,
    needs_monitoring,
    tool,
)

RUNBOOKS = (DEPLOY.parent / "docs" / "alerts.md").read_text(encoding="utf-8")
ENTRIES = dict(re.findall(r"^## (\w+)\n\n(.*?)(?=^##|\Z)", RUNBOOKS, re.MULTILINE | re.DOTALL))
KINDS = dict(re.findall(r"^### ([\w ]+)\n\n(.*?)(?=^##|\Z)", RUNBOOKS, re.MULTILINE | re.DOTALL))
PARTS = ("Means", "Look", "Fix", "Tell")
ALERTS = {alert["alert"] for alert in alerts()}
ROUTES = {
    ("critical", "hub"): "pager,hub",
    ("critical", "broker"): "pager,broker",
    ("critical", "partners"): "pager,partners",
    ("warning", "hub"): "hub",
    ("warning", "broker"): "broker",
    ("warning", "partners"): "partners",
    ("none", "hub"): "watchdog",
}

ASKED = {
    "router down": "HubRouterDown HubDown",
    "whatever part of health is not UP": "HubUnhealthy",
    "restart loop": "HubWorkerRestarts",
    "parked grows": "HubParkedGrows",
    "retry ladder in use": "HubRetryLadder",
    "dead letters from a recipient (client not consuming)": "HubDeadLetters",
    "a control room that is absent, hangs or does not acknowledge": (
        "HubClientWaiting HubClientsUnwatched"
    ),
    "`messages_dlx` > 0": "BrokerDeadLettersStuck",
    "events dropped": "HubWatchForgets",
    "a client that was connected all week is gone": "HubClientNotListening",
    "error ratio of one sender": "HubRefusals",
    "a client that floods, or whose recipient does not read": "HubClientFloods HubClientOverQuota",
    "p99": "HubDeliverySlow",
    "publish confirms slow": "HubConfirmsSlow",
    "disk": "BrokerDiskLow",
    "certificate expiring (30/7/1 days)": "HubCertificateEnds",
    "clock skew": "HubUnhealthy",
    "no traffic at all in office hours": "HubNoTraffic",
    "scrape down": "ScrapeDown",
    "a dead-man's switch": "Watchdog",
}
"""What must be alerted at least -> the alerts that tell it."""


def test_every_required_alert_is_defined() -> None:
    asked = {name for names in ASKED.values() for name in names.split()}
    assert asked <= ALERTS, asked - ALERTS


@pytest.mark.parametrize("rule", alerts(), ids=lambda rule: rule["alert"])
def test_every_alert_has_a_severity_a_team_a_summary_and_a_runbook(rule: dict[str, Any]) -> None:
    name, labels, annotations = rule["alert"], rule["labels"], rule["annotations"]
    assert labels.keys() == {"severity", "team"}
    assert (labels["severity"], labels["team"]) in ROUTES
    assert annotations.keys() == {"summary", "runbook_url"}
    anchor = '{{ $labels.kind | reReplaceAll " " "-" }}' if name == "HubUnhealthy" else name.lower()
    assert annotations["runbook_url"] == "{{ $externalLabels.runbooks }}#" + anchor
    said = dict(re.findall(r"^- \*\*(\w+):\*\* (.+)", ENTRIES[name], re.MULTILINE))
    assert tuple(said) == PARTS
    assert re.fullmatch(r"`[^`]+`", said["Look"]), "the first look is a command"


def test_runbook_entries_and_alerts_match_one_to_one() -> None:
    assert list(ENTRIES) and set(ENTRIES) == ALERTS
    distinct = {(rule["alert"], *sorted(rule["labels"].items())) for rule in alerts()}
    assert len(distinct) == len(alerts()), "two alerts of one name, severity and team"


def test_each_kind_of_health_component_has_a_runbook_entry() -> None:
    assert KINDS.keys() == set(PartKind), "docs/alerts.md, under HubUnhealthy"
    assert all("**Fix:**" in entry for entry in KINDS.values())


def test_every_command_of_the_hub_in_the_runbooks_exists() -> None:
    assert set(re.findall(r"hubex ([a-z]+) ", RUNBOOKS)) <= set(groups())


def test_prometheus_defines_the_external_label_used_in_runbook_links() -> None:
    assert load(PROMETHEUS / "prometheus.yml")["global"]["external_labels"]["runbooks"].startswith(
        "https://"
    )


@needs_monitoring
def test_amtool_accepts_the_alertmanager_configuration() -> None:
    tool("amtool", "check-config", ALERTMANAGER)


@needs_monitoring
@pytest.mark.parametrize("severity, team", ROUTES)
def test_alertmanager_routes_each_severity_and_team_to_the_right_receiver(
    severity: str, team: str
) -> None:
    name = "Watchdog" if severity == "none" else "Any"
    labels = (f"alertname={name}", f"severity={severity}", f"team={team}")
    said = tool("amtool", "config", "routes", "test", "--config.file", ALERTMANAGER, *labels)
    assert said.strip() == ROUTES[severity, team]


def test_inhibit_rules_name_existing_alerts_and_never_inhibit_their_own_source() -> None:
    for rule in load(ALERTMANAGER)["inhibit_rules"]:
        sources, targets = _named(rule["source_matchers"]), _named(rule["target_matchers"])
        assert sources and targets and not sources & targets


def test_the_alert_of_a_blind_prometheus_neither_inhibits_nor_is_inhibited() -> None:
    for rule in load(ALERTMANAGER)["inhibit_rules"]:
        named = _named(rule["source_matchers"]) | _named(rule["target_matchers"])
        assert "PrometheusBlind" in ALERTS - named


def _named(matchers: list[Any]) -> set[str]:
    """The alerts that a rule's first matcher, on alertname, takes; each of its words takes at least
    one."""
    name, value = re.split(r"\s*=~?\s*", matchers[0])
    assert name == "alertname"
    by_word = {
        word: {alert for alert in ALERTS if re.fullmatch(word, alert)}
        for word in value.strip('"').split("|")
    }
    assert all(by_word.values()), by_word
    return set().union(*by_word.values())


def test_the_watchdog_route_repeats_its_notification_at_every_one_minute_group_interval() -> None:
    """Alertmanager repeats only at a tick at which more than `repeat_interval` has passed."""
    (route,) = (
        each for each in load(ALERTMANAGER)["route"]["routes"] if each["receiver"] == "watchdog"
    )
    assert route["group_interval"] == "1m" and int(route["repeat_interval"].removesuffix("s")) < 60
