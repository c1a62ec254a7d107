"""Where is my message: one among many is found with its acknowledgement."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.hub import FENCE, A, Hub, S, wait_until
from tests.support.log_lines import read
from tests.support.messages import inner
from tests.support.policies import Policies

MESSAGES = 100
CLIENTS = (Client(A), Client(S, format=Format.JSON), Client(FENCE))


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    folder = tmp_path_factory.mktemp("hub")
    with Hub(cluster, folder, CLIENTS, vhost="trace") as running:
        running.apply()
        running.start()
        yield running
        running.remove()


@pytest.fixture(scope="module")
def sent(hub: Hub) -> None:
    """Many messages of S to A, each acknowledged by A; one more that is refused."""
    s, a = hub.party(S), hub.party(A)
    for number in range(1, MESSAGES + 1):
        s.publish(s.message(a, identifier=f"{S}_{number}"))
    assert s.amqp.confirm()
    for number, arrived in enumerate(a.take_many("message", MESSAGES), 1):
        about = json.loads(arrived.body)["distributionID"]
        a.publish(a.message(s, "Ack", identifier=f"{A}_{number}", about=about))
    assert a.amqp.confirm()
    s.take_many("ack", MESSAGES)
    refused = s.message(a, identifier=f"{S}_{MESSAGES + 1}")
    del inner(refused)["createCase"]["qualification"]
    s.send(refused)
    s.reported(300, f"{S}_{MESSAGES + 1}")
    wait_until(
        "the lines are written",
        lambda: len(hub.events("forwarded")) == 2 * MESSAGES and hub.events("refused"),
    )


def traced(hub: Hub, identifier: str, *options: str) -> list[dict[str, Any]]:
    done = hub.hubex("trace", identifier, "--json", "--config", str(hub.config), *options)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_the_trace_command_finds_a_message_together_with_its_acknowledgement(
    hub: Hub, sent: None
) -> None:
    identifier = f"{S}_1"  # also the beginning of other ids
    message, answer = traced(hub, identifier)
    assert message["distribution_id"] == identifier
    assert message["state"] == f"delivered and acknowledged ({answer['distribution_id']})"
    assert [stage["what"] for stage in message["stages"]] == [
        "received and checked",
        "forwarded and confirmed",
    ]
    assert (
        message["stages"][1]["queue"] == hub.party(A).inbox("message")
        and message["stages"][1]["duration_ms"] > 0
    )
    assert answer["about"] == identifier and answer["stages"][1]["queue"] == hub.party(S).inbox(
        "ack"
    )
    by_case = traced(hub, message["case_id"])
    assert message in by_case and answer in by_case


def test_the_trace_command_shows_the_cause_of_a_refusal_and_explains_an_unknown_id(
    hub: Hub, sent: None
) -> None:
    (message,) = traced(hub, f"{S}_{MESSAGES + 1}")
    assert message["state"] == "refused 300 INVALID_MESSAGE"
    assert message["stages"][-1]["queue"] == hub.party(S).inbox("info")
    assert "createCase.qualification: required field missing" in message["cause"]
    unknown = hub.hubex("trace", "fr.health.nobody_1", "--config", str(hub.config))
    alone, period, nothing = unknown.stderr.splitlines()
    assert unknown.returncode == 1 and period.startswith(f"hubex: searched {hub.log} from ")
    assert nothing == "hubex: no event has fr.health.nobody_1 in the period searched"
    assert alone.startswith("hubex: this machine only: `hubex watch` does not answer at ")


def test_the_trace_command_shows_that_a_message_expired_in_its_inbox(hub: Hub, sent: None) -> None:
    a, s = hub.party(A), hub.party(S)
    late = s.message(a)
    with Policies(hub) as policies:
        policies.change(a.inbox("message"), "hub-inbox", **{"message-ttl": 1})
        s.send(late)
        s.reported(500, late["distributionID"])
    hub.wait_event("refused", distribution_id=late["distributionID"])
    hub.wait_metric("hubex_dead_letters_total", 1, queue=a.inbox("message"))
    assert hub.metric("hubex_sender_messages_total", sender=S, outcome="dead_letter") == 1
    (message,) = traced(hub, late["distributionID"])
    assert (
        message["state"]
        == f"not delivered: expired in {a.inbox('message')}, its sender was told (500)"
    )
    assert [stage["what"] for stage in message["stages"]][2:] == [
        "came back from its inbox",
        "refused, report confirmed",
    ]


def test_trace_follow_fails_when_the_delivery_watch_is_not_running(hub: Hub, sent: None) -> None:
    done = hub.hubex("trace", f"{S}_1", "--follow", "--config", str(hub.config))
    assert (
        done.returncode == 2
        and done.stdout == ""
        and "`hubex watch` does not answer" in done.stderr
    )


def test_the_hub_log_contains_no_payload_values(hub: Hub, sent: None) -> None:
    text = hub.log.read_bytes()
    assert len(read(text)) > 2 * MESSAGES
    for value in (
        "Marché couvert",
        "Saint-Lô",
        "Chute de faible hauteur",
        "Accès difficile",
        "Cas d’essai",
    ):
        assert value.encode() not in text and json.dumps(value)[1:-1].encode() not in text


def test_the_trace_command_does_not_infer_delivery_from_an_empty_inbox(
    hub: Hub, sent: None
) -> None:
    """An acknowledgement, say: S has taken them all."""
    assert hub.admin.depth(hub.party(S).inbox("ack")) == 0
    assert traced(hub, f"{A}_1")[-1]["state"] == "put into its inbox"
