"""Whom the alerts name when a client floods, a quota fills, or no worker reads the dispatch
queues."""

from pathlib import Path
from typing import Any, Final

import pytest

from tests.unit.deploy.monitoring.cases import BYTES, CONSUMERS, HUB, QUOTA, SENT, VHOST
from tests.unit.deploy.monitoring.deployed import needs_monitoring
from tests.unit.deploy.monitoring.stories import Series, run

pytestmark = needs_monitoring
SCRAPE_SECONDS: Final = 15
FLOODER, SAMU = "fr.health.flooder", "fr.health.samu050"


def counter(per_second: int, scrapes: int = 20) -> str:
    """Return the values of a counter that rises from the first minute on, by default for five
    minutes."""
    step = per_second * SCRAPE_SECONDS
    return f"0x3 0+{step}x{scrapes} {step * scrapes}x170"


def sent_bytes(sender: str) -> str:
    return f'{BYTES}{{{VHOST},sender="{sender}"}}'


def sent(sender: str, outcome: str) -> str:
    return f'{SENT}{{{VHOST},sender="{sender}",editor="x",outcome="{outcome}"}}'


FLOODS: Final[dict[str, Series]] = {
    "valid messages, which a SAMU acknowledges until after the flood": {
        sent_bytes(FLOODER): counter(6_000_000),
        sent(FLOODER, "forwarded"): counter(2000),
        sent(SAMU, "forwarded"): counter(1000, scrapes=40),
    },
    "valid messages, whose acknowledgements the flooder does not read": {
        sent_bytes(FLOODER): counter(6_000_000),
        sent(SAMU, "over_quota"): counter(2000),
    },
    "one large message a second": {sent_bytes(FLOODER): counter(1_000_000)},
    "small invalid messages": {
        sent_bytes(FLOODER): counter(1000),
        sent(FLOODER, "refused"): counter(100),
    },
    "acknowledgements of nothing": {sent(FLOODER, "forwarded"): counter(2000)},
    "beside a large SAMU whose recipient does not read, and a single burst": {
        sent_bytes(FLOODER): counter(6_000_000),
        sent_bytes(SAMU): counter(40_000),
        sent(SAMU, "over_quota"): counter(60),
        sent_bytes("fr.health.burst"): counter(10_000_000, scrapes=1),
    },
}


@pytest.mark.parametrize("flood", FLOODS)
def test_the_flood_alert_names_only_the_flooder_within_75_seconds_and_resolves(
    flood: str, tmp_path: Path
) -> None:
    firing = 'ALERTS{alertname="HubClientFloods",alertstate="firing"}'
    named = [{"labels": f'{{sender="{FLOODER}"}}', "value": 1}]
    checks = [
        {"expr": f"max by (sender) ({firing})", "eval_time": "135s", "exp_samples": named},
        {
            "expr": f"max by (sender) (max_over_time({firing}[1h]))",
            "eval_time": "45m",
            "exp_samples": named,
        },
        {"expr": firing, "eval_time": "8m", "exp_samples": []},
    ]
    run(tmp_path, FLOODS[flood], promql_expr_test=checks)


def fires_alone(alert: str, labels: dict[str, str], summary: str) -> dict[str, Any]:
    """Return the check that an alert fires exactly once after five minutes, with these labels and
    words."""
    annotations = {"summary": summary, "runbook_url": f"#{alert.lower()}"}
    expected = {"exp_labels": {"vhost": "15-18"} | labels, "exp_annotations": annotations}
    return {"eval_time": "5m", "alertname": alert, "exp_alerts": [expected]}


@pytest.mark.parametrize(
    ("queue", "used", "severity", "summary"),
    [
        (
            "fr.health.b.in.message",
            0.5,
            "warning",
            f"Messages of {SAMU} on 15-18 that their recipient has not taken fill 50% of its "
            "quota in fr.health.b.in.message",
        ),
        (
            "fr.health.b.in.message",
            1,
            "critical",
            f"Messages of {SAMU} on 15-18 are refused: "
            "its quota is full of messages that their recipient has not"
            " taken, in fr.health.b.in.message",
        ),
        (
            "fr.health.b.in.ack",
            1,
            "warning",
            "fr.health.b does not read fr.health.b.in.ack on 15-18: "
            f"the answers of {SAMU} fill 100% of their quota",
        ),
    ],
)
def test_the_quota_alert_names_both_clients_and_alerts_the_on_call_only_for_refused_cases(
    queue: str, used: float, severity: str, summary: str, tmp_path: Path
) -> None:
    series = {f'{QUOTA}{{{VHOST},sender="{SAMU}",queue="{queue}"}}': f"{used}x200"}
    labels = {"sender": SAMU, "queue": queue, "severity": severity, "team": "partners"}
    run(tmp_path, series, alert_rule_test=[fires_alone("HubClientOverQuota", labels, summary)])


def test_many_dispatch_queues_without_a_consumer_make_one_alert_that_leaves_out_test_clients(
    tmp_path: Path,
) -> None:
    series = {
        f'{CONSUMERS}{{vhost="15-18",queue="dispatch.fr.health.c{number}"}}': "0x200"
        for number in range(30)
    }
    series[f'hubex_muted{{{HUB},sender="fr.health.c0",name="fr.health.c0"}}'] = "1x200"
    summary = (
        "No worker reads 29 of the dispatch queues of 15-18, such as dispatch.fr.health.c1:"
        " the messages of these clients wait"
    )
    labels = {"severity": "critical", "team": "hub"}
    run(tmp_path, series, alert_rule_test=[fires_alone("HubShardWithoutConsumer", labels, summary)])
