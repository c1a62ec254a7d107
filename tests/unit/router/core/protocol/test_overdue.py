"""Tests the deadlines and the texts of overdue notices (docs/delivery/watch.md#overdue)."""

import msgspec
import orjson
import pytest

from router import names
from router.core.directory.clients import Client, Format
from router.core.protocol.message_ids import redact
from router.core.protocol.overdue import (
    Deadline,
    Overdue,
    Reason,
    deadline_seconds,
    has_deadlines,
    overdue_cause,
)
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Discard, Forward
from router.core.routing.delivery import Role
from tests.support.messages import message
from tests.support.party import error_of
from tests.unit.router.conversions.making import pack
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    SAMU2,
    body,
    decoded,
    delivery,
    from_hub,
    reference,
    report_for,
    rules,
)

SENDER, RECIPIENT = "fr.fire.sdis", "fr.health.samu"
VERDICTS = [
    reason for reason in Reason if reason not in (Reason.SERVED, Reason.LOST, Reason.ACK_REFUSED)
]


def test_configured_acknowledgement_deadlines_override_the_defaults() -> None:
    own = (Deadline("*", 0), Deadline("RS-*", 30), Deadline("RS-EDA", 5))
    assert [deadline_seconds(own, each) for each in ("RC-EDA", "RS-RI", "RS-EDA")] == [0, 30, 5]
    assert [
        deadline_seconds((), each) for each in ("RC-EDA", "RS-EDA", "RS-DR", "EMSI", "RS-RI")
    ] == [60] * 4 + [0]
    assert [
        deadline_seconds((Deadline("*", 9),), each) for each in ("RC-REF", "RS-ERROR", "RS-RI")
    ] == [0, 0, 9]
    assert has_deadlines(()) and has_deadlines(own) and not has_deadlines(own[:1])


def asked(
    request: bytes, version: str = "v3", form: Format = Format.JSON, now: float = NOW
) -> outputs.Output:
    clients = (
        Client(SENDER, format=form, speaks_for=("fr.fire",)),
        Client(RECIPIENT, phone="02 33 00 00 15"),
    )
    in_force = rules(pack(version), clients)
    given = delivery(
        request,
        "",
        role=Role.OVERDUE,
        exchange=names.OVERDUE,
        headers={names.HEADER_CLIENT: SENDER},
    )
    given.decision = decision = decide(given, in_force, now)
    assert isinstance(decision, Discard) and decision.report is not None
    made = report_for(given, decision, in_force, now)
    assert made is not None
    return made


def notice(
    reason: Reason, version: str, form: Format, now: float = NOW, sender: str = SENDER
) -> outputs.Output:
    return asked(
        msgspec.json.encode(Overdue("its-id", sender, RECIPIENT, reason, int(NOW))),
        version,
        form,
        now,
    )


@pytest.mark.parametrize("reason", VERDICTS)
@pytest.mark.parametrize("form", Format)
@pytest.mark.parametrize("version", ("v1", "v2", "v3"))
def test_an_overdue_notice_is_a_valid_report_with_the_dead_letter_code_and_marked_not_final(
    version: str, form: Format, reason: Reason
) -> None:
    made = notice(reason, version, form)
    text = made.body if form is Format.JSON else pack(version).xml.read_message(made.body).json
    error = error_of(orjson.loads(text))
    assert pack(version).validate_message(text).faults == () and made.queue == f"{SENDER}.in.info"
    assert (error["errorCode"]["statusCode"], error["referencedDistributionID"]) == (500, "its-id")
    assert all(
        word in error["errorCause"]
        for word in (RECIPIENT, "may still arrive", "Téléphone : 02 33 00 00 15")
    )
    assert (decoded(made.first, made.last).headers or {})[names.HEADER_NOT_FINAL] is True


def test_a_repeated_overdue_notice_keeps_its_id_and_addresses_the_original_sender() -> None:
    first, again = (
        orjson.loads(notice(reason, "v3", Format.JSON, now, "fr.fire.behind").body)
        for reason, now in ((Reason.NOT_CONNECTED, NOW), (Reason.NOT_ACKNOWLEDGING, NOW + 30))
    )
    assert first["distributionID"] == again["distributionID"]
    assert first["descriptor"]["explicitAddress"]["explicitAddressValue"] == "fr.fire.behind"


@pytest.mark.parametrize("reason", (Reason.NOT_ACKNOWLEDGING, Reason.UNKNOWN))
def test_an_overdue_notice_says_that_the_hub_has_no_record_of_an_acknowledgement(
    reason: Reason,
) -> None:
    text = overdue_cause(Overdue("its-id", SENDER, RECIPIENT, reason), "")
    assert (
        "n'a pas trace d'un acquittement" in text and "has no record of an acknowledgement" in text
    )


@pytest.mark.parametrize(
    ("reason", "words"),
    [
        (Reason.NOT_CONNECTED, "is not connected, at least since 1970-01-01 00:01:30 UTC"),
        (Reason.BLOCKED, "is not connected, at least since 1970-01-01 00:01:30 UTC"),
        (
            Reason.LINK_DOWN,
            f"The link to {RECIPIENT} is down or blocked, at least since 1970-01-01 00:01:30 UTC",
        ),
        (Reason.NOT_READING, "is connected and does not read"),
        (Reason.NOT_ACKNOWLEDGING, "is connected. The hub has no record"),
    ],
)
def test_an_overdue_notice_gives_its_reason_and_never_claims_the_message_was_consumed(
    reason: Reason, words: str
) -> None:
    text = overdue_cause(Overdue("its-id", SENDER, RECIPIENT, reason, 90), "")
    assert words in text and "taken" not in text


@pytest.mark.parametrize("has_expired", (False, True))
@pytest.mark.parametrize("reason", VERDICTS)
def test_an_overdue_notice_asks_the_sender_to_resend_a_message_that_has_left_the_inbox(
    reason: Reason, has_expired: bool
) -> None:
    text = overdue_cause(
        Overdue("its-id", SENDER, RECIPIENT, reason, has_expired=has_expired, has_left=True), ""
    )
    assert "no longer in the inbox" in text and "send it again" in text and "arrive" not in text


@pytest.mark.parametrize("recipient", (RECIPIENT, ""))
def test_broker_data_loss_gives_a_final_dead_letter_report_that_asks_the_sender_to_resend(
    recipient: str,
) -> None:
    made = asked(msgspec.json.encode(Overdue("its-id", SENDER, recipient, Reason.LOST)))
    error = error_of(orjson.loads(made.body))
    assert (
        pack("v3").validate_message(made.body).faults == ()
        and error["errorCode"]["statusCode"] == 500
    )
    assert names.HEADER_NOT_FINAL not in (decoded(made.first, made.last).headers or {})
    text = error["errorCause"]
    assert all(
        word in text
        for word in ("lost data", "no record of an acknowledgement", "Send it again", recipient)
    )
    assert not [word for word in ("arrive", "deliver", " .") if word in text]


def test_a_data_loss_report_has_a_stable_id_that_differs_from_that_of_the_overdue_notice() -> None:
    def report_id(reason: Reason, delivered_at: int, now: float) -> str:
        request = Overdue("its-id", SENDER, RECIPIENT, reason, delivered_at=delivered_at)
        return str(
            orjson.loads(asked(msgspec.json.encode(request), now=now).body)["distributionID"]
        )

    assert report_id(Reason.LOST, 1, NOW) == report_id(Reason.LOST, 1, NOW + 30)
    assert (
        len(
            {
                report_id(Reason.LOST, 1, NOW),
                report_id(Reason.LOST, 2, NOW),
                report_id(Reason.UNKNOWN, 1, NOW),
            }
        )
        == 3
    )


def test_the_ids_in_a_request_for_an_overdue_notice_are_logged_unchanged() -> None:
    ids = redact("its id"), "fr.fire.sdis é", "fr.health.samu é"
    facts = asked(msgspec.json.encode(Overdue(*ids, Reason.UNKNOWN))).delivery.decision.facts
    assert (facts.distribution_id, facts.sender, facts.recipient) == ids


def test_an_overdue_notice_says_when_the_message_has_expired() -> None:
    overdue = Overdue("its-id", SENDER, RECIPIENT, Reason.NOT_READING, has_expired=True)
    assert "only if it was taken already: it has expired" in overdue_cause(overdue, "")


@pytest.mark.parametrize("case_id", ("", "fr.health.case-1"))
def test_an_overdue_notice_gives_type_time_and_case_of_a_message_only_if_its_id_is_redacted(
    case_id: str,
) -> None:
    known = Overdue(
        "its-id",
        SENDER,
        RECIPIENT,
        Reason.NOT_ACKNOWLEDGING,
        use_case="RS-DR",
        case_id=case_id,
        delivered_at=90,
    )
    hidden = msgspec.structs.replace(known, distributionID=redact("its id"))
    for language in overdue_cause(hidden, "").split(" / "):
        assert all(
            word in language for word in ("RS-DR", "1970-01-01 00:01:30 UTC", "SHA-256", case_id)
        )
    assert ("Case:" in overdue_cause(hidden, "")) is bool(case_id) and "RS-DR" not in overdue_cause(
        known, ""
    )


def test_a_client_cannot_forge_a_request_for_an_overdue_notice() -> None:
    body = msgspec.json.encode(Overdue("its-id", SENDER, RECIPIENT, Reason.NOT_ACKNOWLEDGING))
    given = delivery(body, headers={names.HEADER_CLIENT: SENDER})
    assert not isinstance(decide(given, rules(), NOW), Discard)


def test_an_overdue_notice_gives_no_connection_state_for_a_service_behind_a_partner_hub() -> None:
    made = asked(
        msgspec.json.encode(Overdue("its-id", SENDER, "fr.fire.behind", Reason.NOT_ACKNOWLEDGING))
    )
    text = error_of(orjson.loads(made.body))["errorCause"]
    assert "no record of an acknowledgement by fr.fire.behind" in text and "connect" not in text


@pytest.mark.parametrize(
    ("deadlines", "use_case"), (((), "RC-EDA"), ((Deadline("RC-EDA", 0),), "RC-REF"))
)
def test_a_case_gets_its_acknowledgement_deadline_even_if_it_is_not_first_in_the_envelope(
    deadlines: tuple[Deadline, ...], use_case: str
) -> None:
    contents = [reference(), *message(SAMU.id, SAMU2.id)["content"]]
    decision = decide(
        delivery(body(SAMU, SAMU2, content=contents)), rules(deadlines=deadlines), NOW
    )
    assert isinstance(decision, Forward) and decision.facts.use_case == use_case


@pytest.mark.parametrize("speaks_for", ((), ("fr.police",)))
def test_a_retried_message_keeps_its_not_final_header_only_if_a_partner_hub_sent_it(
    speaks_for: tuple[str, ...],
) -> None:
    in_force = rules(clients=(msgspec.structs.replace(SAMU, speaks_for=speaks_for), SAMU2))
    retried = outputs.retry(
        delivery(body(SAMU, SAMU2), headers={names.HEADER_NOT_FINAL: True}), "nacked", NOW
    )
    assert retried is not None
    back = from_hub(retried.body, headers=decoded(retried.first, retried.last).headers)
    assert isinstance(decision := decide(back, in_force, NOW), Forward)
    made = outputs.forward(back, decision, in_force, NOW)
    assert (names.HEADER_NOT_FINAL in decoded(made.first, made.last).headers) == bool(speaks_for)
