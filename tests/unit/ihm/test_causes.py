"""One cause is one row, and each client that needs a call has one."""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from ihm import causes
from ihm.causes import BrokerView, Call, find_calls, find_causes, find_sender_calls
from router.broker.monitor import Node, QueueDepth
from router.core.clients import Client
from router.core.error_codes import Code
from router.core.overdue import Reason
from router.core.version import Content
from router.core.vhosts import PartnerLink
from router.status.health import Health, Part, PartKind, report
from router.status.members import member_parts
from router.status.nodes import Nodes
from watch.api import ClientDay, Inbox
from watch.daily import BY_BUDGET, BY_POLICY

PAGES = Path(causes.__file__).parent / "pages"
AWAY = BrokerView(error="cannot be reached", is_unreachable=True)
NO_WORKER = [
    Part(PartKind.HUB, "hubex", Health.DOWN, "no worker is ready"),
    *(Part(PartKind.REPLICA, f"worker {index}", Health.DOWN, "no broker") for index in range(2)),
]
NO_ROUTER = Part(PartKind.HUB, "hubex", Health.DOWN, "no answer")
NO_PORT = Part(PartKind.BALANCER, "b:5671", Health.DOWN, "no connection")


def degraded(kind: PartKind, name: str = "v", why: str = "bad") -> Part:
    return Part(kind, name, Health.DEGRADED, why)


def rows(*parts: Part, broker: BrokerView | None = None, watch: str = "") -> list[str]:
    passing, found = find_causes(report(parts), broker or BrokerView(), watch)
    return [passing, *(cause.kind for cause in found)]


def test_a_broker_that_is_down_is_one_row_and_hides_no_other_cause() -> None:
    unknown = [degraded(kind, why="not known: away") for kind in causes.ASK_THE_BROKER]
    parts = (*NO_WORKER, NO_PORT, degraded(PartKind.DIRECTORY), *unknown)
    assert rows(*parts, broker=AWAY, watch="hears nothing") == ["none", "broker"]
    assert rows(*parts, degraded(PartKind.FILE), broker=AWAY) == ["none", "broker", "file"]
    assert rows(NO_PORT, broker=AWAY) == ["none", "broker"], "frozen: the workers have not noticed yet"


def test_one_witness_does_not_make_the_broker_down() -> None:
    assert rows(broker=AWAY) == ["all", "management"]
    assert rows(NO_PORT) == ["some", "balancer"]
    assert rows(*NO_WORKER, watch="hears nothing") == ["none", "hub"]


def test_messages_pass_without_this_machines_router_if_another_one_reads() -> None:
    read = BrokerView(queues=(QueueDepth("dispatch.00", "v", consumers=1),))
    assert rows(NO_ROUTER, broker=read) == ["all", "hub"]
    assert rows(NO_ROUTER, broker=BrokerView(queues=(QueueDepth("dispatch.00", "v"),))) == ["none", "hub"]


def test_an_alarm_stops_all_messages_and_explains_the_queues() -> None:
    nodes = Nodes().parts([Node("rabbit@a", running=True, disk_free_alarm=True)], 0.0)
    assert rows(*nodes, degraded(PartKind.QUEUES), watch="hears nothing") == ["none", "alarm"]


def test_a_revocation_list_that_has_ended_is_not_taken_for_a_broker_that_is_down() -> None:
    ended = Part(PartKind.REVOCATION_LIST, "a.r0", Health.DOWN, "ended")
    assert rows(ended, NO_PORT) == ["some", "revocation list"]
    assert rows(ended, NO_PORT, *NO_WORKER) == ["none", "revocation list"]


def test_a_node_that_reports_nothing_gets_no_second_row_for_its_members() -> None:
    nodes = [Node(f"rabbit@{name}", running=True) for name in "abc"]
    members = list(member_parts(nodes, ["v"]))
    assert rows(*Nodes().parts(nodes, 0.0), *members) == ["all", "management"], "it has just started"
    assert rows(*(degraded(PartKind.NODE, node.name) for node in nodes), *members) == ["all", "broker node"]
    assert rows(*members) == ["all", "members"]


def test_parts_of_one_kind_share_a_row() -> None:
    assert rows(degraded(PartKind.QUEUES, "v"), degraded(PartKind.QUEUES, "w")) == ["some", "queues"]
    assert rows(degraded(PartKind.HUB), NO_WORKER[1]) == ["all", "replica"]
    assert rows(degraded(PartKind.WATCH), watch="no answer") == ["all", "watch"]


def test_a_broken_link_has_a_row_unless_it_is_among_the_calls() -> None:
    assert rows(degraded(PartKind.LINK), broker=BrokerView(not_sending=frozenset({"v"}))) == ["all"]
    assert rows(degraded(PartKind.LINK)) == ["some", "link"]


@pytest.mark.parametrize("kind", [*PartKind, causes.BROKER, causes.ALARM, causes.MANAGEMENT])
def test_each_kind_has_a_french_and_an_english_sentence(kind: str) -> None:
    texts = r",\s+".join(['"([^"]+)"', '"[^"]*"'] * 2)
    found = re.search(rf'^  "{kind}": \[{texts}\]', (PAGES / "health.js").read_text(), re.MULTILINE)
    assert found and found[1] != found[2], "add it to KINDS in ihm/pages/health.js"


def test_each_reason_for_a_call_and_each_refusal_has_its_words() -> None:
    reasons = Reason.NOT_CONNECTED, Reason.NOT_READING, Reason.LINK_DOWN, causes.IS_BLOCKED, causes.NOT_ACKNOWLEDGING
    names = [
        *(f"call {reason}" for reason in reasons),
        *(f"refusal {cause}" for cause in (*Code, BY_POLICY, BY_BUDGET)),
    ]
    names += [
        f"{text} {why}" for text in ("call", "sent", "advice") for why in (causes.OVER_BUDGET, causes.NOT_LISTENING)
    ]
    assert [name for name in names if f'"{name}": [' not in (PAGES / "texts.js").read_text()] == []


A = Client("fr.health.a", vhosts=("v",), phone="15")
LATE = Inbox("v", A.id, cases=3, overdue=2, overdue_delivered_at=7.0)


def calls(
    inbox: Inbox | None, client: Client = A, *, messages: int = 5, consumers: int = 1, connected: bool = True
) -> list[Call]:
    queues = tuple(QueueDepth(client.inbox("message"), vhost, messages, consumers) for vhost in client.vhosts)
    broker = BrokerView(frozenset({("v", client.id)} if connected else ()), queues)
    links = (PartnerLink(client.id, "host", "v", "", ""),) if client.speaks_for else ()
    return find_calls(Content((client,), links=links), broker, inbox and [inbox])


def test_an_absent_client_has_its_time_its_cases_and_its_number() -> None:
    absent = replace(LATE, absent_since=5.0)
    assert calls(absent, connected=False) == [Call(A.id, "15", False, "not_connected", (), 5.0, 5, 3, 2)]
    assert calls(absent, connected=False, messages=0)[0].cases == 0, "it took them before it went"
    assert calls(None, connected=False) == [Call(A.id, "15", False, "not_connected", (), None, 5, None, None)]


def test_the_reason_of_a_call() -> None:
    found = [
        calls(LATE, replace(A, blocked=True), connected=False),
        calls(LATE, replace(A, speaks_for=("fr.fire",)), connected=False),
        calls(LATE, consumers=0),
        calls(replace(LATE, held=5)),
        calls(replace(LATE, held=6)),
    ]
    reasons = ["blocked", "link_down", "not_reading", "not_reading", "not_acknowledging"]
    assert [call.reason for (call,) in found] == reasons
    assert calls(Inbox("v", A.id, cases=1)) == calls(LATE, replace(A, acknowledges=False)) == []


def test_a_partner_that_reads_its_inboxes_itself_is_not_called_about_the_link_that_fetches() -> None:
    fetching = PartnerLink(A.id, "host", "v", "", "", way="fetch")
    broker = BrokerView(queues=(QueueDepth(A.inbox("message"), "v", 5),))
    assert [call.reason for call in find_calls(Content((A,), links=(fetching,)), broker, None)] == ["not_connected"]


def test_a_client_has_one_call_that_names_the_vhosts_only_if_others_work() -> None:
    both, nothing = replace(A, vhosts=("v", "w")), Inbox("v", A.id)
    assert [(call.vhosts, call.messages) for call in calls(nothing, both, connected=False)] == [((), 10)]
    assert [call.vhosts for call in calls(nothing, both)] == [("w",)]
    assert calls(nothing, replace(both, receives=("v",)), messages=0) == []


@pytest.mark.parametrize(
    ("seconds", "reports", "found"),
    [
        (59, 9, [("over_budget", 7), ("not_listening", 3)]),
        (59, 0, [("over_budget", 7)]),
        (60, 9, [("not_listening", 3)]),
        (900, 9, []),
    ],
)
def test_a_sender_is_called_until_its_flood_has_ended_and_it_has_read_its_reports(
    seconds: int, reports: int, found: list[tuple[str, int]]
) -> None:
    day = ClientDay(A.id, 0, 0, 0, 0, {BY_BUDGET: 7, "300": 1}, 0, None, None, 3, 100.0, 100.0)
    broker = BrokerView(queues=(QueueDepth(A.inbox("info"), "v", reports), QueueDepth(A.inbox("info"), "w", 0)))
    made = find_sender_calls(Content((A,)), broker, {A.id: day}, 100.0 + seconds)
    assert [(call.reason, call.count) for call in made] == found
