"""When a sender is told that its message is overdue, and what it is told (docs/delivery.md#overdue)."""

from typing import Any

import msgspec
import orjson
import pytest

from router import names
from router.core import outputs
from router.core.clients import Client, Format
from router.core.decide import decide
from router.core.decisions import Discard
from router.core.delivery import Role
from router.core.message_ids import redact
from router.core.overdue import (
    Deadline,
    Overdue,
    Reason,
    Situation,
    deadline_seconds,
    has_deadlines,
    judge,
    overdue_cause,
)
from tests.support.party import error_of
from tests.unit.router.conversions.making import pack
from tests.unit.router.core.making import NOW, decoded, delivery, report_for, rules

SENDER, RECIPIENT = "fr.fire.sdis", "fr.health.samu"


@pytest.mark.parametrize(
    ("facts", "first_at", "reason"),
    [
        ({"in_inbox": True, "unread_since": -500, "is_connected": False}, 10, Reason.NOT_CONNECTED),
        ({"in_inbox": True, "unread_since": 25, "is_connected": False}, 35, Reason.NOT_CONNECTED),
        ({"in_inbox": True, "unread_since": 55, "is_connected": False}, 60, Reason.NOT_CONNECTED),
        ({"in_inbox": True, "unread_since": -500}, 10, Reason.NOT_READING),
        ({"in_inbox": True, "unread_since": -500, "is_linked": True}, 10, Reason.LINK_DOWN),
        ({"in_inbox": True, "is_linked": True}, 60, Reason.LINK_DOWN),
        ({"in_inbox": False, "is_linked": True}, 65, Reason.TAKEN),
        ({"in_inbox": False, "is_linked": True, "unread_since": 1}, 65, Reason.LINK_DOWN),
        ({"in_inbox": True, "expires_at": 7}, 7.5, Reason.NOT_READING),
        ({"in_inbox": True}, 60, Reason.NOT_READING),
        ({"in_inbox": False}, 60, Reason.TAKEN),
        ({"in_inbox": False, "unread_since": 1, "is_connected": False}, 60, Reason.TAKEN),
        ({}, 60, Reason.UNKNOWN),
        ({"in_inbox": True, "acknowledges": False}, 60, Reason.NOT_READING),
    ],
)
def test_the_time_and_the_reason(facts: dict[str, Any], first_at: float, reason: Reason) -> None:
    case = Situation(delivered_at=0, deadline_at=60, **facts)
    assert (judge(case, first_at - 0.1), judge(case, first_at)) == (None, reason)


@pytest.mark.parametrize("in_inbox", (False, None))
def test_a_recipient_that_never_acknowledges_owes_nothing_for_what_it_took(in_inbox: bool | None) -> None:
    assert judge(Situation(0, 60, in_inbox, acknowledges=False), 1000) is None


def test_a_site_changes_the_default_deadlines() -> None:
    own = (Deadline("*", 0), Deadline("RS-*", 30), Deadline("RS-EDA", 5))
    assert [deadline_seconds(own, each) for each in ("RC-EDA", "RS-RI", "RS-EDA")] == [0, 30, 5]
    assert [deadline_seconds((), each) for each in ("RC-EDA", "RS-EDA", "RS-DR", "EMSI", "RS-RI")] == [60] * 4 + [0]
    assert [deadline_seconds((Deadline("*", 9),), each) for each in ("RC-REF", "RS-ERROR", "RS-RI")] == [0, 0, 9]
    assert has_deadlines(()) and has_deadlines(own) and not has_deadlines(own[:1])


def notice(reason: Reason, version: str, form: Format, now: float = NOW, sender: str = SENDER) -> outputs.Output:
    clients = (Client(SENDER, format=form, speaks_for=("fr.fire",)), Client(RECIPIENT, phone="02 33 00 00 15"))
    in_force = rules(pack(version), clients)
    body = msgspec.json.encode(Overdue("its-id", sender, RECIPIENT, reason, int(NOW)))
    headers = {names.HEADER_CLIENT: SENDER}
    given = delivery(body, "", role=Role.OVERDUE, exchange=names.OVERDUE, headers=headers)
    decision = decide(given, in_force, now)
    assert isinstance(decision, Discard) and decision.report is not None
    made = report_for(given, decision, in_force, now)
    assert made is not None
    return made


@pytest.mark.parametrize("reason", Reason)
@pytest.mark.parametrize("form", Format)
@pytest.mark.parametrize("version", ("v1", "v2", "v3"))
def test_a_notice_is_a_valid_500_that_is_not_final(version: str, form: Format, reason: Reason) -> None:
    made = notice(reason, version, form)
    text = made.body if form is Format.JSON else pack(version).xml.read_message(made.body).json
    error = error_of(orjson.loads(text))
    assert pack(version).check_message(text) == () and made.queue == f"{SENDER}.in.info"
    assert (error["errorCode"]["statusCode"], error["referencedDistributionID"]) == (500, "its-id")
    assert all(word in error["errorCause"] for word in (RECIPIENT, "may still arrive", "Téléphone : 02 33 00 00 15"))
    assert (decoded(made.first, made.last).headers or {})[names.HEADER_NOT_FINAL] is True


def test_a_repeated_notice_has_the_same_id_and_goes_to_the_sender_behind_a_partner() -> None:
    first, again = (
        orjson.loads(notice(reason, "v3", Format.JSON, now, "fr.fire.behind").body)
        for reason, now in ((Reason.NOT_CONNECTED, NOW), (Reason.TAKEN, NOW + 30))
    )
    assert first["distributionID"] == again["distributionID"]
    assert first["descriptor"]["explicitAddress"]["explicitAddressValue"] == "fr.fire.behind"


@pytest.mark.parametrize("reason", (Reason.TAKEN, Reason.UNKNOWN))
def test_a_notice_claims_only_that_no_acknowledgement_is_known(reason: Reason) -> None:
    text = overdue_cause(Overdue("its-id", SENDER, RECIPIENT, reason), "")
    assert "n'a pas trace d'un acquittement" in text and "has no record of an acknowledgement" in text


def test_a_notice_about_an_expired_message_says_so() -> None:
    overdue = Overdue("its-id", SENDER, RECIPIENT, Reason.NOT_READING, has_expired=True)
    assert "only if it was taken already: it has expired" in overdue_cause(overdue, "")


@pytest.mark.parametrize("case_id", ("", "fr.health.case-1"))
def test_a_notice_describes_a_message_whose_id_the_watch_does_not_know(case_id: str) -> None:
    known = Overdue("its-id", SENDER, RECIPIENT, Reason.TAKEN, use_case="RS-DR", case_id=case_id, delivered_at=90)
    hidden = msgspec.structs.replace(known, distributionID=redact("its id"))
    for language in overdue_cause(hidden, "").split(" / "):
        assert all(word in language for word in ("RS-DR", "1970-01-01 00:01:30 UTC", "SHA-256", case_id))
    assert ("Case:" in overdue_cause(hidden, "")) is bool(case_id) and "RS-DR" not in overdue_cause(known, "")


def test_a_client_cannot_ask_for_a_notice() -> None:
    body = msgspec.json.encode(Overdue("its-id", SENDER, RECIPIENT, Reason.TAKEN))
    given = delivery(body, headers={names.HEADER_CLIENT: SENDER})
    assert not isinstance(decide(given, rules(), NOW), Discard)
