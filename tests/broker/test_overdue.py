"""A sender gets one notice with the true reason, and its message still arrives
(docs/delivery/watch.md#overdue)."""

import json
import time
from collections.abc import Callable, Iterator

import pytest

from clientlib.messages import use_case_of
from router.core.directory.clients import Client, Format
from router.core.protocol.message_ids import redact
from router.core.protocol.overdue import Deadline, Reason
from tests.support.hub import FENCE, Hub
from tests.support.messages import in_seconds
from tests.support.party import error_of
from tests.support.waiting import wait_until
from tests.support.watch import Watch, health_of

HERE, THERE = "overdue", "overdue-15-18"
SENDER, DECLINES = "fr.health.sends", "fr.health.declines"
ABSENT, HUNG, BEHIND, TAKES, ANSWERS, NEVER, NEVER_HUNG = (
    f"fr.health.r{number}" for number in range(7)
)
ELSEWHERE, PARTNER = "fr.fire.elsewhere", "fr.fire.partner"
DEADLINE_SECONDS = 25
PHONE = "02 33 00 00 15"
CLIENTS = (
    *(Client(each, vhosts=(HERE,)) for each in (SENDER, HUNG, BEHIND, TAKES, ANSWERS, FENCE)),
    Client(ABSENT, vhosts=(HERE,), phone=PHONE),
    Client(DECLINES, vhosts=(HERE,), notices=False),
    *(Client(each, vhosts=(HERE,), acknowledges=False) for each in (NEVER, NEVER_HUNG)),
    Client(ELSEWHERE, format=Format.JSON, vhosts=(THERE,)),
    Client(PARTNER, format=Format.JSON, vhosts=(HERE,), speaks_for=("fr.fire",)),
)
CUT_LINK = {
    "client": PARTNER,
    "host": "127.0.0.1",
    "port": 1,
    "vhost": HERE,
    "ca_file": "/no",
    "certificate_file": "/no",
}


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    others = [{"name": THERE, "pack": "v3"}]
    deadlines = [Deadline("RC-EDA", DEADLINE_SECONDS)]
    made = make_hub(CLIENTS, vhost=HERE, other_vhosts=others, links=[CUT_LINK], deadlines=deadlines)
    made.start()
    return made


@pytest.fixture
def watch(hub: Hub) -> Iterator[Watch]:
    made = Watch(hub)
    yield made
    made.kill()
    print(hub.tail())


@pytest.mark.ci
def test_a_sender_gets_one_warning_with_the_correct_reason_for_each_unacknowledged_case(
    hub: Hub, watch: Watch
) -> None:
    wait_until(
        "health says that no watch runs",
        lambda: health_of(hub, "watch").startswith("DEGRADED none runs"),
    )
    watch.spawn()
    wait_until("health has the watch", lambda: health_of(hub, "watch") == "UP")
    sender, declines, answers = hub.party(SENDER), hub.party(DECLINES), hub.party(ANSWERS)
    for client_id in (HUNG, NEVER_HUNG, ANSWERS):
        party = hub.party(client_id)
        party.amqp.consume(party.inbox("message"), 100)
    for to in (BEHIND, NEVER_HUNG):
        declines.send(declines.message(to))
    bodies = {
        to: sender.message(to)
        for to in (ANSWERS, NEVER, TAKES, ABSENT, HUNG, ELSEWHERE, "fr.fire.far", BEHIND)
    }
    bodies[ABSENT]["distributionID"] += " Mme Durand"
    for to, body in bodies.items():
        if to == BEHIND:
            body["dateTimeExpires"] = in_seconds(9)
        sender.send(body)
        if to == ANSWERS:
            assert (arrived := answers.amqp.next()) is not None
            answers.amqp.ack(arrived)
            answers.send(answers.message(sender, "Ack", about=body["distributionID"]))
        elif to in (NEVER, TAKES):
            hub.party(to).take("message")
    expected = {
        ABSENT: "is not connected, at least since",
        BEHIND: "is not connected",
        ELSEWHERE: "is not connected",
        "fr.fire.far": "The link to fr.fire.far is down",
        HUNG: "is connected and does not read",
        TAKES: (
            "is connected. The hub has no record of an acknowledgement. "
            "The message is no longer in the inbox"
        ),
    }
    recipients = {redact(body["distributionID"]): to for to, body in bodies.items()}
    causes: dict[str, str] = {}
    while causes.keys() < expected.keys():
        arrived = sender.take("info", 120)
        error = error_of(json.loads(arrived.body))
        to = recipients[error["referencedDistributionID"]]
        assert to in expected and to not in causes, error
        assert (error["errorCode"]["statusCode"], arrived.headers["x-hub-not-final"]) == (500, True)
        causes[to] = error["errorCause"]
    hub.party(HUNG).close()
    assert {to: words in causes[to] for to, words in expected.items()} == dict.fromkeys(
        expected, True
    ), causes
    assert PHONE in causes[ABSENT] and "Telephone" not in causes[HUNG]
    case_id = use_case_of(bodies[ABSENT])["createCase"]["caseId"]
    assert "the RC-EDA message that passed the hub at 20" in causes[ABSENT]
    assert f"Case: {case_id}." in causes[ABSENT] and "Case" not in causes[HUNG]
    # Although its sender declines notices.
    watch.wait_verdict(NEVER_HUNG, Reason.NOT_READING, overdue=1)
    watch.wait_verdict(TAKES, Reason.NOT_ACKNOWLEDGING, overdue=1, messages=0)
    assert watch.wait_verdict(ABSENT, Reason.NOT_CONNECTED, overdue=1, messages=1).phone == PHONE
    for client_id in (ANSWERS, NEVER):
        watch.wait_verdict(client_id, Reason.SERVED, overdue=0)

    # The next notice comes behind any that the restarted watch would repeat, or send for the
    # others.
    watch.kill()
    watch.spawn()
    sender.send(last := sender.message(ABSENT))
    assert (
        error_of(json.loads(sender.take("info", 120).body))["referencedDistributionID"]
        == last["distributionID"]
    )
    assert declines.amqp.get(declines.inbox("info")) is None
    for to in (ABSENT, HUNG, ELSEWHERE):
        assert (
            json.loads(hub.party(to).take("message").body)["distributionID"]
            == bodies[to]["distributionID"]
        )
    assert hub.events("notice", level="error") == []


@pytest.mark.parametrize("away", ("router", "watch"))
def test_the_sender_gets_no_overdue_notice_while_the_acknowledgement_is_queued_in_the_hub(
    hub: Hub, watch: Watch, away: str
) -> None:
    """The deadline passes while the router is away with the acknowledgement in its queue, or while
    the watch is away and the acknowledgement comes late.
    """
    watch.start()
    sender, answers = hub.party(SENDER), hub.party(ANSWERS)
    answers.amqp.consume(answers.inbox("message"), 100)
    bodies = [sender.message(answers) for _ in range(51)]
    for body in bodies:
        sender.send(body)
        assert (arrived := answers.amqp.next()) is not None
        answers.amqp.ack(arrived)
    hub.stop() if away == "router" else watch.kill()
    time.sleep(DEADLINE_SECONDS + 5)
    for body in bodies[:-1]:
        answers.send(answers.message(sender, "Ack", about=body["distributionID"]))
    if away == "router":
        hub.start()
    sender.take_many("ack", len(bodies) - 1)
    if away == "watch":
        watch.spawn()
    error = error_of(json.loads(sender.take("info", 120).body))
    assert error["referencedDistributionID"] == bodies[-1]["distributionID"]
    assert "is connected. The hub has no record of an acknowledgement" in error["errorCause"]
