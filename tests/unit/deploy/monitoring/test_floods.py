"""Whom the alerts name when a client floods, a quota fills, or no worker reads the dispatch
queues."""

from pathlib import Path
from typing import Any, Final

import pytest

from tests.unit.deploy.monitoring.cases import CONSUMERS, HUB, QUOTA, READY, SENT, VHOST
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


def sent(sender: str, outcome: str = "forwarded", traffic: str = "case") -> str:
    return f'{SENT}{{{VHOST},sender="{sender}",traffic="{traffic}",outcome="{outcome}"}}'


HARMLESS_FLOODS: Final[dict[str, Series]] = {
    "positions, which a SAMU acknowledges until after the flood": {
        sent(FLOODER, traffic="position"): counter(2000),
        sent(SAMU, traffic="answer"): counter(1000, scrapes=40),
    },
    "small invalid messages": {sent(FLOODER, "refused"): counter(100)},
    "acknowledgements of nothing": {sent(FLOODER, traffic="answer"): counter(2000)},
    "beside a large SAMU whose recipient does not read, and the backlog of an outage": {
        sent(FLOODER, traffic="position"): counter(2000),
        sent(SAMU, "over_quota", "position"): counter(60),
        sent("fr.health.back", traffic="position"): counter(2000, scrapes=8),
    },
}


@pytest.mark.parametrize("flood", HARMLESS_FLOODS)
def test_a_flood_that_delays_no_case_gets_a_warning_that_names_only_the_flooder_and_resolves(
    flood: str, tmp_path: Path
) -> None:
    firing = 'ALERTS{alertname="HubClientFloods",alertstate="firing"}'
    named = [{"labels": f'{{sender="{FLOODER}",severity="warning"}}', "value": 1}]
    ever = f"max by (sender, severity) (max_over_time({firing}[1h]))"
    checks = [
        {"expr": ever, "eval_time": "5m", "exp_samples": named},
        {"expr": ever, "eval_time": "45m", "exp_samples": named},
        {"expr": firing, "eval_time": "8m", "exp_samples": []},
    ]
    run(tmp_path, HARMLESS_FLOODS[flood], promql_expr_test=checks)


@pytest.mark.parametrize(
    ("flooding", "unread", "paged_at"),
    [("1x8 0x100", "0.05x100", "45s"), ("1x100", "0x100", "195s"), ("1x9 0x100", "0.05 0x100", "")],
    ids=("it piles up", "it does not end", "a burst that is read at once"),
)
def test_a_flood_of_cases_pages_and_names_the_party_behind_the_hub_but_a_short_burst_does_not(
    flooding: str, unread: str, paged_at: str, tmp_path: Path
) -> None:
    labels = {"sender": "fr.health.fire", "party": "fr.fire.sdis76", "queue": f"{SAMU}.in.message"}
    pairs = ",".join(f'{name}="{value}"' for name, value in labels.items())
    series = {f"hubex_flooding{{{VHOST},{pairs}}}": flooding, f"{QUOTA}{{{VHOST},{pairs}}}": unread}
    summary = (
        f"fr.fire.sdis76 floods {SAMU}.in.message on 15-18: "
        "other cases for that recipient may wait behind its messages"
    )
    check = fires_alone(
        "HubClientFloods", labels | {"severity": "critical", "team": "hub"}, summary
    )
    check |= {"eval_time": paged_at} if paged_at else {"exp_alerts": []}
    run(tmp_path, series, alert_rule_test=[check])


def fires_alone(alert: str, labels: dict[str, str], summary: str) -> dict[str, Any]:
    """Return the check that an alert fires exactly once after five minutes, with these labels and
    words."""
    annotations = {"summary": summary, "runbook_url": f"#{alert.lower()}"}
    expected = {"exp_labels": {"vhost": "15-18"} | labels, "exp_annotations": annotations}
    return {"eval_time": "5m", "alertname": alert, "exp_alerts": [expected]}


@pytest.mark.parametrize(
    ("depths", "party", "is_paged"),
    [
        ("0x3 90000x100", "fr.fire.sdis76", True),
        ("0x3 90000x7 0x100", "fr.fire.sdis76", False),
        ("0x3 2000x100", "fr.fire.sdis76", False),
        ("0x3 90000x100", "", False),
    ],
    ids=("cases wait", "gone in two minutes", "passes in seconds", "a sender of positions only"),
)
def test_positions_that_hold_up_cases_in_a_dispatch_queue_page_and_name_their_sender(
    depths: str, party: str, is_paged: bool, tmp_path: Path
) -> None:
    queue = f"dispatch.{FLOODER}"
    of_party = f',party="{party}"' if party else ""
    series = {
        f'{READY}{{{VHOST},queue="{queue}"}}': depths,
        f'{SENT}{{{VHOST},sender="{FLOODER}",traffic="position"{of_party}}}': counter(1000),
    }
    labels = {"sender": FLOODER, "client": FLOODER, "queue": queue}
    summary = (
        f"Any case that {FLOODER} sends on 15-18 waits behind up to 90000 messages in its dispatch"
        f" queue. The most frequent are position messages of {party}"
    )
    check = fires_alone(
        "HubShardBacklog", labels | {"severity": "critical", "team": "hub"}, summary
    )
    check["eval_time"] = "3m"
    run(tmp_path, series, alert_rule_test=[check if is_paged else check | {"exp_alerts": []}])


def test_the_quota_warning_names_the_sender_and_the_inbox(tmp_path: Path) -> None:
    queue = "fr.health.b.in.message"
    series = {f'{QUOTA}{{{VHOST},sender="{SAMU}",queue="{queue}"}}': "1x200"}
    labels = {"sender": SAMU, "queue": queue, "severity": "warning", "team": "partners"}
    summary = f"Messages of {SAMU} wait in {queue} on 15-18, and fill 100% of their quota"
    run(tmp_path, series, alert_rule_test=[fires_alone("HubClientOverQuota", labels, summary)])


def test_the_quota_warning_about_unread_answers_does_not_name_the_client_that_answered(
    tmp_path: Path,
) -> None:
    queue = "fr.health.b.in.ack"
    series = {f'{QUOTA}{{{VHOST},sender="{SAMU}",queue="{queue}"}}': "0.5x200"}
    labels = {"queue": queue, "severity": "warning", "team": "partners"}
    summary = (
        f"fr.health.b does not read {queue} on 15-18: "
        "the answers of one sender fill 50% of their quota"
    )
    run(tmp_path, series, alert_rule_test=[fires_alone("HubClientOverQuota", labels, summary)])


@pytest.mark.parametrize(
    ("name", "summary"),
    [
        ("party", "Messages of fr.x failed on 15-18, and it was not told"),
        (
            "recipient",
            "fr.x may not have a message that it was sent on 15-18, and the sender was not told",
        ),
    ],
)
def test_the_page_about_an_undeliverable_report_names_the_sending_party_or_the_recipient(
    name: str, summary: str, tmp_path: Path
) -> None:
    series = {f'hubex_unreported_total{{{VHOST},sender="fr.health.fire",{name}="fr.x"}}': "1x200"}
    labels = {"sender": "fr.health.fire", name: "fr.x", "severity": "critical", "team": "hub"}
    run(tmp_path, series, alert_rule_test=[fires_alone("HubReportsUndeliverable", labels, summary)])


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
