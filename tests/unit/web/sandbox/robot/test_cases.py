"""A robot follows a case's life, and sends no vehicle after a cancellation."""

from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any

import orjson
import pytest

from clientlib.inboxes import Received
from clientlib.messages import summary, use_case_of
from router.core.directory.clients import Client
from tests.support.robot import FLOODS, OTHER, ROBOT, answers_to, received
from tests.support.sandbox_events import line
from tests.unit.validators.support import pack
from web.sandbox import stories
from web.sandbox.messages.store import MessageStore
from web.sandbox.robot.partner import Behaviour, Robots

CASE = f"{OTHER}.EX1"
VEHICLES = ["RS-RI", "RS-SR"]
_tags = count(1)


def message(
    story: str,
    kind: str = "Report",
    *,
    version: str = "v3",
    guest: str = OTHER,
    case: str = CASE,
    status: str = "Exercise",
    sent_at: str = "",
    **fields: Any,
) -> Received:
    content = stories.content(story, guest, case)
    next(iter(content.values())).update(fields)
    envelope = orjson.loads(stories.wrap(content, pack(version), guest, ROBOT.id, kind, status))
    envelope["dateTimeSent"] = sent_at or envelope["dateTimeSent"]
    return received(guest, orjson.dumps(envelope), next(_tags))


def request_with(version: str = "v3", **fields: str) -> Received:
    """Return an RS-DR with its own field `status`, or with another `requestId`."""
    envelope = orjson.loads(message("chest-request", version=version).body)
    body = use_case_of(envelope)["resourcesRequest"]
    (body if "status" in fields else body["request"]).update(fields)
    assert pack(version).validate_message(orjson.dumps(envelope)).faults == ()
    return received(OTHER, orjson.dumps(envelope), next(_tags))


def closure(status: str = "CLOTURE") -> Received:
    return message("chest-update", "Update", qualification={"details": {"status": status}})


def told(bodies: list[bytes]) -> list[str]:
    """Return the models of all but the acknowledgements. An RS-RR is named by its answer."""
    return [
        use_case_of(orjson.loads(body))["resourcesResponse"]["response"]["answer"]
        if model == "RS-RR"
        else model
        for body in bodies
        if (model := summary(body).use_case) != "RC-REF"
    ]


@pytest.mark.parametrize("version", ("v1", "v2", "v3"))
@pytest.mark.parametrize("by_kind", (True, False), ids=("Cancel", "ANNULEE"))
def test_a_cancelled_request_gets_an_acknowledgement_and_no_vehicle(
    version: str, by_kind: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    cancel = (
        message("chest-request", "Cancel", version=version)
        if by_kind
        else request_with(version, status="ANNULEE")
    )
    sent = answers_to([request_with(version), cancel], monkeypatch, version=version)
    assert [summary(body).use_case for body in sent] == ["RC-REF", "RS-RR", "RC-REF"]
    alone = answers_to([cancel], monkeypatch, version=version)
    assert [summary(body).use_case for body in alone] == ["RC-REF"]


@pytest.mark.parametrize("robot", (ROBOT, Client("fr.fire.robot")), ids=("SAMU", "SDIS"))
@pytest.mark.parametrize(
    "ending",
    (
        lambda: message("fire-call", "Cancel"),
        lambda: message("chest-request", "Cancel"),
        lambda: message("fall-request", "Cancel"),
        lambda: message("fall-request", "Update", CONTEXT={"MSGTYPE": "CANCEL"}),
        closure,
    ),
    ids=("case", "request", "EMSI", "MSGTYPE", "closure"),
)
def test_a_vehicle_that_is_under_way_does_not_arrive_after_a_cancellation(
    robot: Client, ending: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent = answers_to([message("fire-call")], monkeypatch, once_left=[ending()], client=robot)
    assert told(sent) == ["RS-RI" if robot.is_health else "RC-RI"]


@pytest.mark.parametrize(
    "other",
    (
        lambda: message("chest-update", "Update"),
        lambda: message("chest-update", "Cancel"),
        lambda: message("chest-case", "Update"),
        lambda: message("chest-case", "Cancel", case=f"{OTHER}.EX2"),
        lambda: message("chest-case", "Cancel", guest=FLOODS),
        lambda: message("chest-case", "Cancel", status="Actual"),
    ),
    ids=("update", "cancelled update", "whole update", "other case", "other guest", "real case"),
)
def test_other_messages_neither_stop_nor_repeat_the_vehicles_of_a_case(
    other: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert told(answers_to([message("chest-case")], monkeypatch, once_left=[other()])) == VEHICLES


def test_the_cancellation_of_one_request_leaves_the_vehicles_of_another(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    second = f"{OTHER}.request.2"
    life = [request_with(), request_with(requestId=second), message("chest-request", "Cancel")]
    sent = answers_to([message("chest-case"), *life], monkeypatch)
    assert told(sent) == ["ACCEPTEE", "ACCEPTEE", *VEHICLES]
    assert second.encode() in sent[-2]


@pytest.mark.parametrize("version", ("v1", "v2", "v3"))
def test_a_request_in_a_cancelled_case_is_refused(
    version: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    life = [message("fall", kind, version=version) for kind in ("Report", "Cancel", "Update")]
    sent = answers_to([*life, request_with(version)], monkeypatch, version=version)
    assert told(sent) == ["REFUSEE"]


def test_what_is_asked_again_after_its_end_gets_vehicles(monkeypatch: pytest.MonkeyPatch) -> None:
    cases = [message("chest-case", kind) for kind in ("Report", "Cancel", "Report")]
    assert told(answers_to(cases, monkeypatch)) == VEHICLES
    requests = [message("chest-request", kind) for kind in ("Report", "Cancel", "Report")]
    assert told(answers_to(requests, monkeypatch)) == ["ACCEPTEE", "ACCEPTEE", *VEHICLES]
    reopened = [closure(), request_with(), closure("ACTIF"), request_with()]
    assert told(answers_to(reopened, monkeypatch)) == ["REFUSEE", "ACCEPTEE", *VEHICLES]


@pytest.mark.parametrize("story", ("chest-case", "chest-request"))
def test_a_cancellation_holds_against_a_duplicate_and_against_the_message_that_it_overtook(
    story: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, cancel = message(story), message(story, "Cancel")
    again = received(OTHER, first.body, next(_tags))
    assert "RS-RI" not in told(answers_to([first, cancel, again], monkeypatch))
    overtaken = message(story, sent_at="2026-01-12T15:00:00+01:00")
    assert told(answers_to([cancel, overtaken], monkeypatch)) == []


@pytest.mark.parametrize(
    ("kinds", "expected"),
    [
        (("Report", "Cancel"), ["REFUSEE"]),
        (("Report", "Cancel", "Report"), ["ACCEPTEE", *VEHICLES]),
    ],
)
def test_the_end_of_a_case_outlasts_a_restart(
    kinds: tuple[str, ...], expected: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(MessageStore(tmp_path / "history")) as message_store:
        answers_to(
            [message("chest-case", kind) for kind in kinds],
            monkeypatch,
            message_store=message_store,
        )
        after = [message("chest-case", "Update"), request_with()]
        assert told(answers_to(after, monkeypatch, message_store=message_store)) == expected


def test_a_cancellation_that_the_robot_has_refused_leaves_the_case_open(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cancel = message("chest-case", "Cancel")
    react = Robots._react

    async def refuse_only_it(robots: Robots, robot: Any, each: Received) -> None:
        robots.behaviours[OTHER] = Behaviour.REFUSES if each is cancel else Behaviour.ANSWERS
        await react(robots, robot, each)

    monkeypatch.setattr(Robots, "_react", refuse_only_it)
    sent = answers_to([message("chest-case"), cancel, request_with()], monkeypatch)
    assert told(sent) == ["ACCEPTEE", *VEHICLES]


def test_a_refused_cancellation_is_not_obeyed_after_a_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cancel = message("chest-case", "Cancel")
    identifier = cancel.read.distribution_id
    refusal: dict[str, Any] = {"kind": "Ack", "references": identifier, "ack_refused": True}
    with closing(MessageStore(tmp_path / "history")) as message_store:
        answers_to([message("chest-case"), cancel], monkeypatch, message_store=message_store)
        message_store.take(
            [
                line(identifier, "forwarded", OTHER, sender=OTHER, recipient=ROBOT.id),
                line("no", "forwarded", ROBOT.id, 2.0, sender=ROBOT.id, recipient=OTHER, **refusal),
            ]
        )
        sent = answers_to([request_with()], monkeypatch, message_store=message_store)
    assert told(sent) == ["ACCEPTEE", *VEHICLES]
