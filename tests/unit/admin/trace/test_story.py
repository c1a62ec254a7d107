"""Tests how a message's events are turned into its stages and its current state."""

from typing import Any

import msgspec
import pytest

from admin.trace.live import EventFilter
from admin.trace.story import (
    TracedMessage,
    client_status_text,
    describe,
    find_related_events,
    list_text,
    message_text,
)
from router.core.protocol.message_ids import redact as as_told
from router.core.protocol.overdue import Reason
from router.core.routing.delivery import UndeliverableReason
from router.observe.events import MessageEvent, message_event
from tests.unit.admin.trace.making import (
    BEGAN,
    SAMU,
    SDIS,
    Remembered,
    acknowledged,
    at,
    common,
    passed,
)
from watch.api import ClientStatus
from watch.state import statuses

INBOX = f"{SAMU}.in.message"


def story(identifier: str, *events: MessageEvent) -> list[TracedMessage]:
    return [*map(describe, statuses(find_related_events(Remembered(*events).find, identifier)))]


def only(*events: MessageEvent) -> TracedMessage:
    (message,) = story("a_1", *events)
    return message


def test_trace_shows_an_unacknowledged_message_as_put_into_its_inbox_with_parties_and_stages() -> (
    None
):
    message = only(*passed("a_1", case_id="c_1"))
    assert message.state == "put into its inbox; no acknowledgement"
    assert (message.sender, message.recipient, message.use_case, message.case_id) == (
        SDIS,
        SAMU,
        "createCase",
        "c_1",
    )
    taken, confirmed = message.stages
    assert (taken.what, taken.queue, taken.replica) == (
        "received and checked",
        "dispatch.a",
        "hub-1/worker-0",
    )
    assert (confirmed.what, confirmed.queue, confirmed.duration_ms) == (
        "forwarded and confirmed",
        INBOX,
        2.5,
    )
    assert (confirmed.at - BEGAN).total_seconds() == 0.0025, (
        "the delivery's time and how long it took"
    )


def test_trace_shows_the_same_stages_for_one_combined_event_as_for_two_events_in_older_logs() -> (
    None
):
    taken, forwarded = passed("a_1")
    taken = msgspec.structs.replace(taken, queue=f"dispatch.{SDIS}")
    alone = msgspec.structs.replace(forwarded, body_sha256=taken.body_sha256)
    assert only(alone) == only(taken, forwarded)


def test_the_trace_command_shows_the_fields_that_a_conversion_lost_and_filled() -> None:
    taken, forwarded = passed("a_1")
    forwarded = msgspec.structs.replace(
        forwarded,
        converted="v3 15-15 > v3 15-18",
        lost="patient, medicalNote",
        filled="location.country",
    )
    detail = only(taken, forwarded).stages[1].detail
    assert (
        detail
        == "converted to v3 15-15 > v3 15-18, lost: patient, medicalNote, filled: location.country"
    )


def test_a_part_of_a_split_message_is_traced_as_acknowledged_when_the_original_message_is() -> None:
    assert (
        story("a_1:hub-2", *passed("a_1:hub-2"), *acknowledged("a_1"))[0].outcome == "acknowledged"
    )


def test_the_trace_command_shows_the_acknowledgement_or_error_that_the_recipient_sent() -> None:
    message, answer = story("a_1", *passed("a_1"), *acknowledged("a_1"))
    assert message.state == "delivered and acknowledged (ack-of-a_1)"
    assert (answer.about, answer.kind) == ("a_1", "Ack")
    error = passed("e_1", 2.0, sender=SAMU, recipient=SDIS, kind="Error", references="a_1")
    assert story("a_1", *passed("a_1"), *error)[0].state == "answered with an error (e_1)"


@pytest.mark.parametrize(
    "says, state, detail",
    [
        ({"ack_refused": True}, "delivered and refused by its recipient", "says refused"),
        ({"ack_step": "ERREUR"}, "delivered and failed at its recipient", "says ERREUR"),
    ],
)
def test_the_trace_command_shows_a_negative_acknowledgement_even_among_positive_ones(
    says: dict[str, Any], state: str, detail: str
) -> None:
    """A negative acknowledgement is shown whatever the recipient sent before or after it."""
    taken, refusal = acknowledged("a_1", 2.0)
    for event in (taken, refusal):
        event.distribution_id = "no"
    refusal = msgspec.structs.replace(refusal, **says)
    received, later = (
        acknowledged("a_1"),
        passed("later", 3.0, sender=SAMU, recipient=SDIS, kind="Ack", references="a_1"),
    )
    message, _, answer, _ = story("a_1", *passed("a_1"), *received, taken, refusal, *later)
    assert message.state == f"{state} (no)"
    assert answer.stages[-1].detail == detail


def test_trace_ignores_acknowledgements_that_the_hub_refused_or_that_involve_a_third_party() -> (
    None
):
    stranger = passed("x_1", 1.0, sender="fr.health.samu770", kind="Ack", references="a_1")
    taken, _ = acknowledged("a_1")
    facts = common("ack-of-a_1", SAMU, SDIS, kind="Ack", references="a_1")
    refused = message_event("refused", at=at(1), status_code=300, reason="INVALID_MESSAGE", **facts)
    elsewhere = passed(
        "x_2", 1.0, sender=SAMU, recipient="fr.health.samu770", kind="Ack", references="a_1"
    )
    for answer in (stranger, [taken, refused], elsewhere):
        assert story("a_1", *passed("a_1"), *answer)[0].state.startswith("put into")


def test_the_trace_command_accepts_acknowledgements_exchanged_through_a_partner_hub() -> None:
    """A partner hub sends and receives acknowledgements on behalf of the parties behind it."""
    hub, behind = "fr.fire.nexsis", "fr.fire.sdis33"
    asked = passed("a_1", sender=SAMU, recipient=hub, client=SAMU)
    answer = passed(
        "b_1", 1.0, sender=behind, recipient=SAMU, kind="Ack", references="a_1", client=hub
    )
    assert story("a_1", *asked, *answer)[0].state == "delivered and acknowledged (b_1)"
    asked = passed("a_1", sender=behind, recipient=SAMU, client=hub)
    answer = passed(
        "b_1", 1.0, sender=SAMU, recipient=hub, kind="Ack", references="a_1", client=SAMU
    )
    assert story("a_1", *asked, *answer)[0].state == "delivered and acknowledged (b_1)"


def test_the_trace_command_finds_a_message_and_its_acknowledgement_by_any_of_their_ids() -> None:
    lines = [
        *passed("a_1", case_id="c_1", message_id="m_1"),
        *passed("a_2", 2.0),
        *acknowledged("a_1"),
    ]
    for wanted in ("a_1", "m_1", "c_1", "ack-of-a_1"):
        assert [message.distribution_id for message in story(wanted, *lines)] == [
            "a_1",
            "ack-of-a_1",
        ], wanted
    logs = Remembered(*lines)
    find_related_events(logs.find, "a_1")
    assert logs.searches == 1, "a day's log is not read twice for what one look has found"


def test_the_trace_command_finds_a_message_with_a_free_text_id_by_its_hash() -> None:
    sentence = "fr.health.samu050_M. Dupont"
    lines = [*passed(as_told(sentence)), *passed("a_2", 2.0), *acknowledged(as_told(sentence))]
    assert [message.kind for message in story(sentence, *lines)] == ["Report", "Ack"]
    following = EventFilter(sentence, [])
    assert [
        line.kind
        for line in Remembered(*lines).find({"a_2", as_told(sentence)})
        if following.accept(line)
    ] == [
        "Report",
        "Report",
        "Ack",
        "Ack",
    ]


def test_the_trace_command_shows_a_dead_lettered_message_as_not_delivered() -> None:
    back = message_event("received", at=at(60), queue="hub.dead.inbox", **common("a_1"))
    told_500 = message_event(
        "refused",
        at=at(60),
        status_code=500,
        reason="expired",
        dead_in=INBOX,
        queue=f"{SDIS}.in.info",
        **common("a_1"),
    )
    message = only(*passed("a_1"), back, told_500)
    assert message.state == f"not delivered: expired in {INBOX}, its sender was told (500)"
    assert [stage.what for stage in message.stages[2:]] == [
        "came back from its inbox",
        "refused, report confirmed",
    ]
    assert message.stages[-1].detail == f"500 expired in {INBOX}"


def test_the_trace_command_shows_the_retry_parking_and_replay_stages_of_a_message() -> None:
    facts = common("a_1")
    up = [
        message_event("retried", at=at(0), queue="hub.retry.1s", reason="publish_nacked", **facts),
        message_event("received", at=at(1), queue="dispatch.unknown", **facts | {"attempt": 1}),
    ]
    park = message_event(
        "parked",
        at=at(1),
        queue="hub.parked",
        reason="publish_nacked",
        status_code=500,
        **facts | {"attempt": 1},
    )
    again = message_event("received", at=at(90), queue="dispatch.a", replayed=True, **facts)
    first, done = passed("a_1")
    assert only(first, up[0]).state == "waits for another try (publish_nacked)"
    assert only(first, *up).state == "in the router's hands"
    assert only(first, *up, park).state == "parked (publish_nacked)"
    done.at = at(90)
    message = only(first, *up, park, again, done)
    assert message.state.startswith("put into")
    assert [stage.what for stage in message.stages] == [
        "received and checked",
        "to be tried again",
        "came back for another try",
        "parked",
        "replayed and checked",
        "forwarded and confirmed",
    ]


@pytest.mark.parametrize(
    ("last", "state"),
    [
        (
            message_event(
                "refused", at=at(1), status_code=300, reason="INVALID_MESSAGE", **common("a_1")
            ),
            "refused 300 INVALID_MESSAGE",
        ),
        (
            message_event("discarded", at=at(1), reason="dead_report", **common("a_1")),
            "discarded (dead_report)",
        ),
        (
            message_event(
                "expired", at=at(1), reason="parked_expired", distribution_id="a_1", client=SDIS
            ),
            "expired while it was parked",
        ),
    ],
)
def test_the_trace_command_derives_the_final_state_of_a_message_from_its_last_event(
    last: MessageEvent, state: str
) -> None:
    message = only(passed("a_1")[0], last)
    assert message.state == state and message.sender == SDIS


def test_trace_output_lists_every_stage_and_has_no_control_characters() -> None:
    text = message_text(only(*passed("a_1", case_id="c\x1b[2J\n1")))
    assert "\x1b" not in text and len(text.splitlines()) == 4 + 2 * 2
    assert f"{SDIS} → {SAMU}" in text and "2.5 ms" in text and "2026-01-02 03:04:05.002Z" in text


def test_the_trace_command_shows_the_cause_of_a_refusal_in_english() -> None:
    refused = message_event(
        "refused", at=at(1), status_code=300, cause="$.a : absent. / $.a: missing.", **common("a_1")
    )
    assert message_text(only(refused)).splitlines()[2] == "  $.a: missing."
    assert only(refused, *passed("a_1", 2.0)).cause == "", "it was corrected and sent again"


def test_trace_shows_the_code_and_cause_reported_for_a_message_forwarded_with_parts_left_out() -> (
    None
):
    told = {"status_code": 600, "cause": "Sans lui. / Without it.", "queue": INBOX}
    (message,) = [
        *map(describe, statuses([message_event("forwarded", at=at(9), **common("a_1") | told)]))
    ]
    assert (message.cause, message.unreported, message.stages[0].detail) == (
        told["cause"],
        "",
        "600",
    )


def recorded(action: str, seconds: float, identifier: str = "a_1", **fields: Any) -> MessageEvent:
    untold = {
        "unreported": UndeliverableReason.INBOX_FULL,
        "unreported_to": SDIS,
        "status_code": 500,
        "cause": "Non. / No.",
    }
    return message_event(action, at=at(seconds), **common(identifier) | untold | fields)


@pytest.mark.parametrize(
    ("event", "state", "what"),
    [
        (
            recorded("refused", 9, status_code=300, reason="INVALID_MESSAGE"),
            "refused 300 INVALID_MESSAGE",
            "(300)",
        ),
        (
            recorded("refused", 9, reason="expired", dead_in=INBOX),
            f"not delivered: expired in {INBOX}, its sender was not told",
            "(500)",
        ),
        (recorded("parked", 9, reason="poison", queue="hub.parked"), "parked (poison)", "(500)"),
        (recorded("expired", 9), "expired while it was parked", "(500)"),
        (
            recorded("unreported", 9),
            "put into its inbox; no acknowledgement",
            "that it is overdue (500)",
        ),
        (
            recorded("forwarded", 9, status_code=600, queue=INBOX),
            "put into its inbox; no acknowledgement",
            "what was left out (600)",
        ),
    ],
)
def test_trace_shows_the_code_and_cause_of_an_undelivered_report_and_why_it_was_not_sent(
    event: MessageEvent, state: str, what: str
) -> None:
    message = only(*passed("a_1"), event)
    sentence = f"{SDIS} was not told {what}: its info inbox was full"
    assert (message.state, message.cause, message.unreported) == (state, "Non. / No.", sentence)
    assert message.stages[-1].detail.endswith("report only recorded (inbox_full)")
    for text in (message_text(message), list_text(message)):
        assert (
            sentence in " ".join(text.split())
            and "was told" not in text
            and "report confirmed" not in text
        )


def test_the_trace_command_shows_an_undelivered_client_error_report_on_both_messages() -> None:
    way = {"sender": SAMU, "client": SAMU, "recipient": SDIS, "kind": "Error", "references": "a_1"}
    report = recorded(
        "discarded", 1, "e_1", reason="reads_no_reports", status_code=300, cause="", **way
    )
    case, own = story("a_1", *passed("a_1"), report)
    assert case.state == "answered with an error (e_1)"
    assert (
        case.unreported == own.unreported == f"{SDIS} was not told (300): its info inbox was full"
    )
    assert (
        own.state == "only recorded, put into no inbox"
        and "reads_no_reports" not in message_text(own)
    )


def test_the_trace_command_shows_an_overdue_notice_as_a_stage_without_changing_the_state() -> None:
    notice = message_event(
        "noticed", at=at(60), reason="not_reading", status_code=500, **common("a_1")
    )
    message = only(*passed("a_1"), notice)
    assert (message.state, message.stages[-1].what) == (
        "put into its inbox; no acknowledgement",
        "overdue, sender told",
    )
    assert message.stages[-1].detail == "500, its recipient is connected and does not read"


def test_the_trace_command_shows_whether_the_sender_of_a_lost_message_was_notified() -> None:
    told = only(
        *passed("a_1"),
        message_event("lost", at=at(9), reason="lost", status_code=500, **common("a_1")),
    )
    untold = only(*passed("a_1"), recorded("lost", 9))
    assert (
        told.state.endswith("has lost data: its sender was told to send it again (500)")
        and told.outcome == "lost"
    )
    assert (
        untold.state.endswith("was not told")
        and untold.stages[-1].what == "broker lost data, sender not told"
    )
    assert "deliver" not in message_text(told) + message_text(untold)


def test_the_trace_command_shows_a_refused_copy_of_an_acknowledged_message() -> None:
    refused = message_event(
        "refused", at=at(9), status_code=300, cause="Non. / No.", **common("a_1")
    )
    message = story("a_1", *passed("a_1"), *acknowledged("a_1"), refused)[0]
    assert (
        message.state == "delivered and acknowledged (ack-of-a_1), but another copy was refused"
        and message.cause
    )


def test_trace_output_fits_80_columns_without_breaking_ids() -> None:
    identifier, case = f"{SDIS}_6ac45e32-803f-48c4-a7b6-e0f0d0ad3d69", f"{SDIS}.EX2026-000417"
    events = [
        *passed(identifier, case_id=case, lost=", ".join(["patient"] * 20)),
        *acknowledged(identifier),
    ]
    text = message_text(story(identifier, *events)[0])
    assert (
        max(map(len, text.splitlines())) <= 80
        and f"ack-of-{identifier}" in text
        and f"case {case}" in text
    )


@pytest.mark.parametrize(
    "reason", [reason for reason in Reason if reason not in (Reason.LOST, Reason.ACK_REFUSED)]
)
def test_the_status_text_of_an_overdue_client_fits_80_columns(reason: Reason) -> None:
    verdict = ClientStatus(
        client=SAMU,
        reason=reason,
        vhosts=("15-15_v3", "15-nexsis_v1.9", "15-smur_v1.7"),
        since=90,
        messages=None,
        cases=12345,
        overdue=12345,
        phone="15",
        is_test=True,
    )
    assert max(
        map(len, client_status_text(verdict).splitlines())
    ) <= 80 and "(test client)" in client_status_text(verdict)


def test_the_status_text_of_an_overdue_client_gives_reason_vhost_backlog_and_phone_number() -> None:
    assert client_status_text(
        ClientStatus(
            client=SAMU,
            reason=Reason.NOT_READING,
            vhosts=("v",),
            since=90,
            messages=3,
            cases=2,
            overdue=1,
            phone="02 33 00 00 15",
        )
    ).splitlines() == [
        f"{SAMU}: is connected and does not read",
        "  vhost v  at least since 1970-01-01 00:01:30Z",
        "  1 message overdue, 2 cases not acknowledged, 3 messages in its inbox",
        "  telephone 02 33 00 00 15",
    ]


def test_the_trace_command_drops_the_undelivered_report_warning_once_the_message_is_resent() -> (
    None
):
    message = only(recorded("refused", 1), *passed("a_1", 2))
    assert (message.unreported, message.cause) == ("", "")


def test_trace_shows_an_undelivered_overdue_notice_without_hiding_a_later_acknowledgement() -> None:
    notice = recorded("unreported", 60)
    assert (
        story("a_1", *passed("a_1"), notice, *acknowledged("a_1", 70))[0].outcome == "acknowledged"
    )
    assert only(notice).state == "overdue, and nothing else is known"


def test_the_trace_list_shows_the_refusal_cause_when_sender_and_recipient_are_unknown() -> None:
    event = recorded("refused", 0, status_code=102)
    event.sender, event.recipient, event.cause = "", "", "illisible / unreadable"
    line = list_text(only(event)).splitlines()[1]
    assert line.startswith("  refused 102") and line.endswith(": unreadable")


def test_the_trace_command_says_that_the_recipient_of_a_message_over_quota_does_not_read() -> None:
    (refused,) = only(recorded("refused", 0, status_code=501, over_quota=True)).stages
    assert "over quota: its recipient does not read" in refused.detail


def test_the_list_of_the_trace_command_shows_that_its_times_are_utc() -> None:
    event = recorded("forwarded", 0)
    assert list_text(only(event)).startswith(f"{event.at:%Y-%m-%d %H:%M:%S}Z  ")
