"""Which client wakes somebody, when and in which words: promtool runs all shipped rules at the
shipped interval."""

from pathlib import Path
from typing import Any, Final

import pytest

from router.core.protocol.overdue import Reason
from tests.unit.deploy.monitoring.cases import (
    BEHIND,
    CONSUMERS,
    HUB,
    PARKED,
    READY,
    SENT,
    SHARD,
    VHOST,
    returned,
    stuck,
    verdict,
)
from tests.unit.deploy.monitoring.deployed import ALERTMANAGER, needs_monitoring, tool
from tests.unit.deploy.monitoring.stories import Series, run

pytestmark = needs_monitoring
CLIENT: Final = "fr.health.essai"
PAGING: Final = 'ALERTS{alertstate="firing",severity="critical"}'
END: Final = " on 15-18. Telephone: 02 33 00 00 15"
WORDS: Final = {
    Reason.NOT_CONNECTED: "is not connected",
    Reason.LINK_DOWN: "is behind a link that is down or blocked",
    Reason.NOT_READING: "is connected and does not read its messages",
    Reason.NOT_ACKNOWLEDGING: "is connected and has not taken some messages",
    Reason.REJECTING: "is connected and has not taken some messages",
    Reason.BUSY: "is working through a backlog",
    Reason.UNKNOWN: "is late, and the broker does not say why",
}


def pages(seconds: int, summary: str, **more: str) -> dict[str, Any]:
    """Return the check that exactly one client is paged for at this time, in these words."""
    labels = {"client": CLIENT, "severity": "critical", "team": "partners"}
    alert = {
        "exp_labels": labels | {"vhost": "15-18", "fault": "unread"} | more,
        "exp_annotations": {"summary": summary, "runbook_url": "#hubclientwaiting"},
    }
    return {"eval_time": f"{seconds}s", "alertname": "HubClientWaiting", "exp_alerts": [alert]}


def ever_paged(*alerts: str) -> dict[str, Any]:
    """Return the check that these critical alerts fired within 45 minutes, and no other."""
    found = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in alerts]
    return {
        "expr": f"max by (alertname) (max_over_time({PAGING}[1h]))",
        "eval_time": "45m",
        "exp_samples": found,
    }


def test_each_reason_for_a_waiting_client_has_an_expected_alert_text() -> None:
    assert WORDS.keys() == set(Reason) - {
        Reason.SERVED,
        Reason.BLOCKED,
        Reason.LOST,
        Reason.ACK_REFUSED,
    }


@pytest.mark.parametrize("reason", WORDS)
def test_a_client_with_three_stuck_emergency_cases_alerts_the_on_call_at_once(
    reason: Reason, tmp_path: Path
) -> None:
    text = f"{CLIENT} {WORDS[reason]}: 3 did not get through{END}"
    run(
        tmp_path,
        {stuck(reason): "3x200"},
        alert_rule_test=[pages(0, text), pages(1800, text)],
        promql_expr_test=[ever_paged("HubClientWaiting")],
    )
    labels = ("alertname=HubClientWaiting", "severity=critical", "team=partners", "client=a")
    assert "pager" in tool(
        "amtool", "config", "routes", "test", "--config.file", ALERTMANAGER, *labels
    )


@pytest.mark.parametrize(
    ("fault", "words"),
    [
        ("rejected", "rejects its cases"),
        ("skipped", "has left messages unacknowledged"),
        ("unacknowledged", "does not acknowledge its messages"),
    ],
)
def test_the_waiting_client_alert_names_the_party_its_fault_and_a_missing_phone_number(
    fault: str, words: str, tmp_path: Path
) -> None:
    series = {stuck("link_down", fault, party="fr.x", phone=""): "2x200"}
    text = (
        f"fr.x behind {CLIENT} {words}: 2 did not get through on 15-18."
        " The directory has no telephone number for it"
    )
    run(tmp_path, series, alert_rule_test=[pages(0, text, fault=fault, party="fr.x")])


def test_a_client_status_without_an_outage_pages_nobody(tmp_path: Path) -> None:
    run(tmp_path, {verdict("not_connected"): "3x200"}, promql_expr_test=[ever_paged()])


ABSENT: Final = stuck("not_connected")
UNSTEADY: Final[dict[str, Series]] = {
    "two watches": {ABSENT: "3x200", stuck("not_connected", instance="hub-2:9439"): "3x200"},
    "the reason changes": {
        ABSENT: "stale stale 3 3 " * 50,
        stuck("not_reading"): "3 3 stale stale " * 50,
    },
    "another watch takes over": {
        ABSENT: "3x2 stale",
        stuck("not_connected", instance="hub-2:9439"): "_x3 3x200",
    },
    "the watch is away again and again": {
        ABSENT: "3 stale _x4 3 3 " * 25,
        BEHIND: "0 stale _x4 0 0 " * 25,
    },
    "the API fails again and again": {
        ABSENT: "3 stale _x4 3 3 " * 25,
        verdict("unknown"): "_ 0x4 stale _ " * 25,
    },
    "a restarted watch answers before it judges": {
        ABSENT: "3 3 stale _ _ _ 3x200",
        BEHIND: "0 0 stale _ 0x200",
    },
    "a new watch needs a minute to judge": {
        ABSENT: "3x19 stale _x9 3x200",
        BEHIND: "0x19 stale _x4 0x200",
    },
}


@pytest.mark.long
@pytest.mark.parametrize("story", UNSTEADY)
def test_the_waiting_client_alert_fires_continuously_despite_unsteady_metrics(
    story: str, tmp_path: Path
) -> None:
    # Each evaluation of 30 minutes.
    always = [{"labels": f'{{client="{CLIENT}"}}', "value": 121}]
    count = f'sum by (client) (count_over_time({PAGING[:-1]},alertname="HubClientWaiting"}}[1h]))'
    run(
        tmp_path,
        UNSTEADY[story],
        alert_rule_test=[pages(105, f"{CLIENT} is not connected: 3 did not get through{END}")],
        promql_expr_test=[{"expr": count, "eval_time": "30m", "exp_samples": always}],
    )


BY_ITS_SENDER: Final = f'{VHOST},sender="{CLIENT}"'
ITS_DOING: Final[list[tuple[str, Series]]] = [
    ("HubReportsUndeliverable", {f"hubex_unreported_total{{{BY_ITS_SENDER}}}": "0+1x200"}),
    ("HubClientFloods", {f'hubex_flooding{{{BY_ITS_SENDER},queue="x.in.message"}}': "1x200"}),
    ("HubShardWithoutConsumer", {f"{CONSUMERS}{{{SHARD}}}": "0x200"}),
    (
        "HubParkedGrows",
        {
            f'{SENT}{{{BY_ITS_SENDER},traffic="case",outcome="parked"}}': "1+1x200",
            f"{READY}{{{PARKED}}}": "1+1x200",
        },
    ),
    (
        "HubCertificateEnds",
        {f'hubex_certificate_expires_seconds{{{HUB},use="client",name="its-login"}}': "9000x200"},
    ),
    ("HubUnhealthy", {f'hubex_health{{{HUB},kind="link",name="{CLIENT} (15-18)"}}': "1x200"}),
]


@pytest.mark.long
@pytest.mark.parametrize("is_muted", [False, True])
@pytest.mark.parametrize("alert, series", ITS_DOING)
def test_alerts_caused_by_a_client_reach_the_on_call_unless_that_client_is_muted(
    alert: str, series: Series, is_muted: bool, tmp_path: Path
) -> None:
    muted = {
        f'hubex_muted{{{HUB},sender="{CLIENT}",name="{name}"}}': f"{is_muted:d}x200"
        for name in ("its-login", f"{CLIENT}.in.message")
    }
    muted[f'hubex_muted{{{HUB},sender="another",name="another"}}'] = "1x200"
    run(
        tmp_path, series | muted, promql_expr_test=[ever_paged() if is_muted else ever_paged(alert)]
    )


def test_returned_reports_and_unknown_recipients_do_not_page_as_a_missing_inbox(
    tmp_path: Path,
) -> None:
    series = {
        returned("forward"): "0x200",
        returned("report"): "0+1x200",
        returned("notice"): "0+1x200",
        f'hubex_messages_refused_total{{{VHOST},code="501"}}': "0+1x200",
    }
    run(tmp_path, series, promql_expr_test=[ever_paged()])
