"""Tests that the overview shows one row for each root cause and each sender to telephone."""

import re
from pathlib import Path

import pytest

from router.broker.listings import QueueDepth
from router.broker.node_report import ListedNode
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.protocol.error_codes import Code
from router.core.protocol.overdue import Reason
from router.phrases import phrase_of
from router.status.health import Health, Part, PartKind, report
from router.status.members import member_parts
from router.status.nodes import Nodes
from router.status.reasons import Why
from watch.api import ClientDay
from watch.history.daily import BY_POLICY, BY_QUOTA, UNREAD_ANSWERS
from web.shared import causes
from web.shared.causes import BrokerView, find_causes, find_sender_calls

PAGES = Path(causes.__file__).parents[1] / "pages"
AWAY = BrokerView(error=phrase_of("cannot be reached"), is_unreachable=True)
NO_WORKER = [
    Part(PartKind.HUB, "hubex", Health.DOWN, "no worker is ready"),
    *(Part(PartKind.REPLICA, f"worker {index}", Health.DOWN, "no broker") for index in range(2)),
]
NO_ROUTER = Part(PartKind.HUB, "hubex", Health.DOWN, "no answer")
NO_PORT = Part(PartKind.BALANCER, "b:5671", Health.DOWN, "no connection")


def degraded(kind: PartKind, name: str = "v", why: str = "bad") -> Part:
    return Part(kind, name, Health.DEGRADED, why)


def rows(*parts: Part, broker: BrokerView | None = None, watch: str = "") -> list[str]:
    passing, found = find_causes(report(parts), broker or BrokerView(), phrase_of(watch))
    return [passing, *(cause.kind for cause in found)]


def test_the_overview_shows_a_broker_outage_as_one_row_and_keeps_unrelated_faults() -> None:
    unknown = [
        Part.of(kind, "v", Health.DEGRADED, Why.NOT_KNOWN(error="away"))
        for kind in causes.ASK_THE_BROKER
    ]
    parts = (*NO_WORKER, NO_PORT, degraded(PartKind.DIRECTORY), *unknown)
    assert rows(*parts, broker=AWAY, watch="hears nothing") == ["none", "broker"]
    assert rows(*parts, degraded(PartKind.FILE), broker=AWAY) == ["none", "broker", "file"]
    assert rows(NO_PORT, broker=AWAY) == ["none", "broker"], (
        "frozen: the workers have not noticed yet"
    )


def test_the_overview_blames_a_failed_api_balancer_or_router_alone_and_not_the_broker() -> None:
    assert rows(broker=AWAY) == ["all", "management"]
    assert rows(NO_PORT) == ["some", "balancer"]
    assert rows(*NO_WORKER, watch="hears nothing") == ["none", "hub"]


def test_with_its_own_router_down_the_overview_says_messages_pass_only_if_another_forwards() -> (
    None
):
    read = BrokerView(queues=(QueueDepth("dispatch.fr.health.a", "v", consumers=1),))
    assert rows(NO_ROUTER, broker=read) == ["unproven", "hub"], (
        "a frozen router is still a consumer"
    )
    assert find_causes(report([NO_ROUTER]), read, "", others_forward=True)[0] == "all"
    assert rows(
        NO_ROUTER, broker=BrokerView(queues=(QueueDepth("dispatch.fr.health.a", "v"),))
    ) == ["none", "hub"]


def test_the_overview_shows_a_broker_alarm_as_the_single_cause_of_stalled_queues() -> None:
    nodes = Nodes().parts([ListedNode("rabbit@a", running=True, disk_free_alarm=True)], 0.0)
    assert rows(*nodes, degraded(PartKind.QUEUES), watch="hears nothing") == ["none", "alarm"]


def test_the_overview_does_not_mistake_an_expired_revocation_list_for_a_broker_outage() -> None:
    ended = Part(PartKind.REVOCATION_LIST, "a.r0", Health.DOWN, "ended")
    assert rows(ended, NO_PORT) == ["some", "revocation list"]
    assert rows(ended, NO_PORT, *NO_WORKER) == ["none", "revocation list"]


def test_the_overview_shows_no_extra_queue_replica_row_for_an_unresponsive_node() -> None:
    nodes = [ListedNode(f"rabbit@{name}", running=True) for name in "abc"]
    members = list(member_parts(nodes, ["v"]))
    assert rows(*Nodes().parts(nodes, 0.0), *members) == ["all", "management"], (
        "it has just started"
    )
    assert rows(*(degraded(PartKind.NODE, node.name) for node in nodes), *members) == [
        "all",
        "broker node",
    ]
    assert rows(*members) == ["all", "members"]


def test_the_overview_groups_health_faults_of_one_kind_in_one_row() -> None:
    assert rows(degraded(PartKind.QUEUES, "v"), degraded(PartKind.QUEUES, "w")) == [
        "some",
        "queues",
    ]
    assert rows(degraded(PartKind.HUB), NO_WORKER[1]) == ["all", "replica"]
    assert rows(degraded(PartKind.WATCH), watch="no answer") == ["all", "watch"]


def test_the_overview_shows_a_broken_link_unless_its_partner_is_already_listed() -> None:
    assert find_causes(report([degraded(PartKind.LINK)]), BrokerView(), "", {"v"}) == ("all", [])
    assert rows(degraded(PartKind.LINK)) == ["some", "link"]


@pytest.mark.parametrize("kind", [*PartKind, causes.BROKER, causes.ALARM, causes.MANAGEMENT])
def test_each_kind_of_health_component_has_a_french_and_an_english_text(kind: str) -> None:
    texts = r",\s+".join(['"([^"]+)"', '"[^"]*"'] * 2)
    source = re.sub(r'" \+\s+"', "", (PAGES / "health.js").read_text())  # joins long texts
    found = re.search(rf'^  "{kind}": \[\s*{texts},?\s*\]', source, re.MULTILINE)
    assert found and found[1] != found[2], "add it to KINDS in web/pages/health.js"


def test_each_client_problem_and_refusal_code_has_a_text_in_the_web_ui() -> None:
    names = [
        *(f"call {reason}" for reason in Reason if reason not in (Reason.LOST, Reason.ACK_REFUSED)),
        *(f"refusal {cause}" for cause in (*Code, BY_POLICY, BY_QUOTA, UNREAD_ANSWERS)),
    ]
    names += [
        f"{text} {why}"
        for text in ("call", "sent", "advice")
        for why in (causes.OVER_QUOTA, UNREAD_ANSWERS, causes.NOT_LISTENING)
    ]
    texts = (PAGES / "overview" / "texts.js").read_text()
    assert [name for name in names if f'"{name}": [' not in texts] == []


A = Client("fr.health.a", vhosts=("v",), phone="15")


@pytest.mark.parametrize(
    ("seconds", "reports", "found"),
    [
        (59, 9, [("over_quota", 7), ("not_listening", 3)]),
        (59, 0, [("over_quota", 7)]),
        (60, 9, [("not_listening", 3)]),
        (900, 9, []),
    ],
)
def test_the_overview_lists_a_flooding_sender_until_it_stops_and_reads_its_reports(
    seconds: int, reports: int, found: list[tuple[str, int]]
) -> None:
    day = ClientDay(
        client=A.id,
        connected_seconds=0,
        observed_seconds=0,
        sent=0,
        received=0,
        refused={BY_QUOTA: 7, "300": 1},
        acknowledged=0,
        median_seconds=None,
        p95_seconds=None,
        unreported=3,
        over_quota_at=100.0,
        not_listening_at=100.0,
    )
    broker = BrokerView(
        queues=(QueueDepth(A.inbox("info"), "v", reports), QueueDepth(A.inbox("info"), "w", 0))
    )
    made = find_sender_calls(Content((A,)), broker, {A.id: day}, 100.0 + seconds)
    assert [(call.reason, call.count) for call in made] == found


def test_the_overview_names_the_recipient_for_a_quota_problem_but_not_for_unread_answers() -> None:
    other = Client("fr.health.b", vhosts=("v",), phone="16")
    refused = {BY_QUOTA: 7, UNREAD_ANSWERS: 5}
    day = ClientDay(
        client=A.id,
        connected_seconds=0,
        observed_seconds=0,
        sent=0,
        received=0,
        refused=refused,
        acknowledged=0,
        median_seconds=None,
        p95_seconds=None,
        unreported=0,
        over_quota_at=100.0,
        not_listening_at=None,
        over_quota_recipient=other.id,
        unread_answers_at=99.0,
    )
    assert find_sender_calls(Content((A, other)), BrokerView(), {A.id: day}, 110.0) == [
        causes.SenderCall(
            client=A.id,
            phone="15",
            is_test=False,
            reason="over_quota",
            count=7,
            last_at=100.0,
            recipient=other.id,
            recipient_phone="16",
        ),
        causes.SenderCall(A.id, "15", False, "unread_answers", 5, 99.0),
    ]
