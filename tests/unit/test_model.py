"""The judge of the model test: it is independent of the hub, and each of its invariants can
fail."""

import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from tests.support.model.ledger import CANARY, Ledger, Sent, Violation
from tests.support.model.machine import Step, shrink
from tests.support.model.oracle import (
    FIRST,
    HOSTILE,
    INBOX_FULL,
    KIB,
    LOG,
    NEXSIS,
    READS_NO_REPORTS,
    SDIS,
    A,
    B,
    C,
    E,
    Inbox,
    Message,
)
from tests.support.model.words import (
    IN_TIME,
    LAG_SECONDS,
    LOSS,
    NOTICE,
    STANDING_SECONDS,
    TRACE,
    VERDICT,
    Words,
)
from tests.support.selection import ROOT

INBOX_OF_B, INBOX_OF_SDIS = Inbox(B, "v3", "message"), Inbox(SDIS, "fire", "message")
INFO_OF_A = Inbox(A, "v2", "info")


def send(
    ledger: Ledger, client: str = A, to: str = B, use_case: str = "RS-EDA", *facts: str
) -> Sent:
    identifier = str(len(ledger.sent))
    ledger.confirmed(Message(client, "v2", to, use_case), identifier, facts)
    return ledger.sent[identifier]


def test_the_test_oracle_imports_no_hub_code() -> None:
    code = (
        "import sys, tests.support.model.words; "
        "print(*{name.partition('.')[0] for name in sys.modules})"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert {name for name in done.stdout.split() if (ROOT / name).is_dir()} == {"tests"}


def test_the_test_oracle_keeps_a_message_outstanding_until_it_is_read() -> None:
    ledger = Ledger(FIRST)
    sent = send(ledger)
    assert (ledger.open(), ledger.due([INBOX_OF_B]), ledger.due([])) == ([sent], [sent], [])
    ledger.read(sent, INBOX_OF_B, 0, "RS-EDA", "", is_marked=False)
    assert ledger.open() == []


def test_the_test_oracle_rejects_a_duplicate_or_reordered_message_without_the_duplicate_flag() -> (
    None
):
    ledger = Ledger(FIRST)
    first, second = send(ledger), send(ledger)
    for is_marked in (False, True):
        ledger.read(second, INBOX_OF_B, 0, "RS-EDA", "", is_marked=is_marked)
    with pytest.raises(Violation, match="copies"):
        ledger.read(second, INBOX_OF_B, 0, "RS-EDA", "", is_marked=False)
    with pytest.raises(Violation, match="overtaking"):
        ledger.read(first, INBOX_OF_B, 0, "RS-EDA", "", is_marked=False)


def test_the_test_oracle_rejects_forbidden_deliveries_and_unjustified_refusals() -> None:
    ledger = Ledger(replace(FIRST, policy="no-cases-to-north"))
    with pytest.raises(Violation, match="forbidden"):
        ledger.read(send(ledger), INBOX_OF_B, 0, "RS-EDA", "", is_marked=False)
    with pytest.raises(Violation, match="patient"):
        ledger.read(send(ledger, A, SDIS), INBOX_OF_SDIS, 0, "RC-EDA", CANARY, is_marked=False)
    with pytest.raises(Violation, match="a report is true"):
        ledger.reported(send(ledger, A, SDIS), INFO_OF_A, 501, "")


def test_the_test_oracle_fails_when_patient_data_reaches_a_fire_service_hub_with_a_health_id() -> (
    None
):
    ledger = Ledger(FIRST)
    with pytest.raises(Violation, match="patient"):
        ledger.read(
            send(ledger, A, NEXSIS),
            Inbox(NEXSIS, "fire", "message"),
            0,
            "RC-EDA",
            CANARY,
            is_marked=False,
        )
    assert send(Ledger(FIRST.moved(NEXSIS, "v2")), A, NEXSIS).inboxes == {}


def test_the_test_oracle_expects_delivery_on_the_senders_vhost_if_the_recipient_reads_there() -> (
    None
):
    for receives in (("v2", "v3"), ("v3", "v2")):
        member = FIRST.moved(E, *receives).members[E]
        assert [member.route(vhost) for vhost in ("v2", "v3", "fire", "gps")] == [
            "v2",
            "v3",
            receives[-1],
            None,
        ]


def test_the_test_oracle_expects_a_declined_message_type_to_be_refused_after_conversion_too() -> (
    None
):
    for message in (Message(A, "v2", E, "RS-SR"), Message(SDIS, "fire", E, "RC-RI")):
        assert FIRST.verdict(message, None) == (None, (), {501})


def test_the_test_oracle_expects_a_refusal_in_the_log_if_the_sender_disabled_reports() -> None:
    ledger = Ledger(FIRST)
    ledger.confirmed(Message(NEXSIS, "fire", A, "RC-EDA", flaw="cut_json"), "0", ())
    (refused,), other = ledger.due([LOG]), send(ledger, A, "fr.health.nobody")
    with pytest.raises(Violation, match="where its sender reads"):
        ledger.reported(refused, Inbox(NEXSIS, "fire", "info"), 102, "")
    with pytest.raises(Violation, match="a report is true"):
        ledger.recorded(refused, READS_NO_REPORTS, 300, "")
    ledger.recorded(refused, READS_NO_REPORTS, 102, "")
    assert ledger.open() == [other]


def test_the_test_oracle_requires_the_log_line_of_a_report_even_after_a_worker_kill() -> None:
    ledger = Ledger(FIRST)
    ledger.confirmed(Message(NEXSIS, "fire", A, "RC-EDA", flaw="cut_json"), "0", ())
    ledger.worker_killed()
    assert len(ledger.due([LOG])) == 1


def test_the_test_oracle_fails_when_a_hub_report_is_only_logged_although_the_inbox_had_space() -> (
    None
):
    ledger = Ledger(FIRST)
    ledger.filled(Inbox(B, "v3", "info"))
    refused, case = send(ledger, A, "fr.health.nobody"), send(ledger)
    with pytest.raises(Violation, match="listens"):
        ledger.recorded(refused, INBOX_FULL, 501, "")
    with pytest.raises(Violation, match="listens"):
        ledger.recorded_notice(case, INBOX_FULL)
    ledger.filled(INFO_OF_A)
    assert ledger.unsettled() == [refused, case]  # neither may wait for room
    with pytest.raises(Violation, match="listens"):
        ledger.recorded(refused, READS_NO_REPORTS, 501, "")
    ledger.recorded(refused, INBOX_FULL, 501, "")
    ledger.recorded_notice(case, INBOX_FULL)
    assert (ledger.open(), ledger.unnoticed()) == ([case], [])


def test_oracle_fails_when_a_client_report_is_only_logged_although_the_inbox_had_space() -> None:
    ledger = Ledger(FIRST)
    ledger.filled(INFO_OF_A)
    for client, to in ((A, B), (C, A)):
        ledger.confirmed(Message(client, "v2", to, "RS-ERROR", "Error"), to, ())
    to_b, to_a = ledger.open()
    with pytest.raises(Violation, match="listens"):
        ledger.recorded_itself(to_b, INBOX_FULL)
    ledger.recorded_itself(to_a, INBOX_FULL)
    assert ledger.open() == [to_b]


def test_the_test_oracle_fails_when_the_hub_calls_a_nearly_empty_inbox_full() -> None:
    ledger, mistyped = Ledger(FIRST), Message(HOSTILE, "v3", "fr.health.nobody", "RS-DR")
    ledger.confirmed(mistyped, "first", ())
    with pytest.raises(Violation, match="listens"):
        ledger.recorded(ledger.sent["first"], INBOX_FULL, 501, "")
    for number in range(800):
        ledger.confirmed(mistyped, str(number), ())
    ledger.recorded(ledger.sent["799"], INBOX_FULL, 501, "")


def test_the_test_oracle_fails_when_a_message_is_refused_for_quota_while_its_recipient_reads() -> (
    None
):
    ledger = Ledger(FIRST)
    ledger.confirmed(Message(C, "v3", B, "RS-DR"), "large", (), 1024 * KIB)
    with pytest.raises(Violation, match="while its recipient reads"):
        ledger.reported(ledger.sent["large"], Inbox(C, "v3", "info"), 501, "reached your quota")


def test_the_test_oracle_fails_when_a_client_is_refused_for_the_quota_that_another_has_used() -> (
    None
):
    ledger = Ledger(FIRST)
    ledger.stopped_reading(B)
    ledger.confirmed(Message(HOSTILE, "v3", B, "RS-DR"), "large", (), 1024 * KIB)
    ledger.confirmed(Message(C, "v3", B, "RS-DR"), "small", (), KIB)
    with pytest.raises(Violation, match="its own quota"):
        ledger.reported(ledger.sent["small"], Inbox(C, "v3", "info"), 501, "reached your quota")
    ledger.reported(ledger.sent["large"], Inbox(HOSTILE, "v3", "info"), 501, "reached your quota")
    assert ledger.open() == [ledger.sent["small"]]


def test_the_test_oracle_rejects_parking_a_harmless_message_as_poison() -> None:
    ledger = Ledger(FIRST)
    ledger.confirmed(Message(HOSTILE, "v3", B, "RS-DR", poison=True), "poison", ())
    neighbours, cause = send(ledger), "it is parked (poison); it may still be delivered"
    with pytest.raises(Violation, match="delayed by a third"):
        ledger.reported(neighbours, INFO_OF_A, 500, cause)
    ledger.reported(ledger.sent["poison"], Inbox(HOSTILE, "v3", "info"), 500, cause)
    assert ledger.open() == [neighbours]


def test_the_test_oracle_requires_a_refused_error_report_to_be_parked() -> None:
    ledger = Ledger(FIRST)
    for to in (B, "fr.health.nobody"):
        ledger.confirmed(Message(A, "v2", to, "RS-ERROR", "Error"), to, ())
    good, refused = ledger.open()
    with pytest.raises(Violation, match="about a report"):
        ledger.reported(refused, INFO_OF_A, 501, "")
    with pytest.raises(Violation, match="parked as refused"):
        ledger.parked_as_refused(good)
    ledger.parked_as_refused(refused)
    assert ledger.open() == [good]


def test_the_test_oracle_rejects_a_delivery_that_lacks_the_sent_vehicle_status() -> None:
    ledger = Ledger(FIRST)
    with pytest.raises(Violation, match="swallowed"):
        ledger.read(
            send(ledger, A, SDIS, "RS-RI", "08:42"),
            INBOX_OF_SDIS,
            0,
            "RC-RI",
            "08:41",
            is_marked=False,
        )


def test_the_test_oracle_allows_parking_only_for_a_message_whose_own_inbox_is_full() -> None:
    ledger = Ledger(FIRST)
    ledger.filled(INBOX_OF_B)
    sent = [send(ledger, client, to) for client in (A, C) for to in (B, SDIS)]
    assert ledger.due([INBOX_OF_B, INBOX_OF_SDIS]) == [sent[1]]
    ledger.reported(sent[0], INFO_OF_A, 500, "it is parked")
    assert sent[0] in ledger.open()
    with pytest.raises(Violation, match="delayed by a third"):
        ledger.reported(sent[1], INFO_OF_A, 500, "it is parked")


def test_the_test_oracle_expects_exactly_one_overdue_notice_for_an_unacknowledged_case() -> None:
    ledger = Ledger(FIRST)
    case, untimed, declined = (
        send(ledger),
        send(ledger, use_case="RS-RI"),
        send(ledger, SDIS, B, "RC-EDA"),
    )
    assert ledger.unnoticed() == [case]
    for sent, inbox, is_final, invariant in (
        (untimed, INFO_OF_A, False, "deadline"),
        (declined, Inbox(SDIS, "fire", "info"), False, "wants it"),
        (case, Inbox(A, "v3", "info"), False, "where its sender reads"),
        (case, INFO_OF_A, True, "not final"),
    ):
        with pytest.raises(Violation, match=invariant):
            ledger.noticed(sent, inbox, "first", B, is_final=is_final)
    ledger.noticed(case, INFO_OF_A, "first", B, is_final=False)
    assert ledger.unnoticed() == [] and case in ledger.open()
    with pytest.raises(Violation, match="same id"):
        ledger.noticed(case, INFO_OF_A, "second", B, is_final=False)


# ---- the hub's words -----------------------------------------------------------------------------


class Scene:
    """B has long been connected and reading when A sends it a case."""

    def __init__(self) -> None:
        self.now = 0.0
        self.ledger, self.words = Ledger(FIRST), Words(lambda: self.now)
        self.words.present({(B, "v3")}, {(B, "v3")}, {INBOX_OF_B}, set())
        self.now = 100.0
        self.sent = send(self.ledger)
        self.words.published(self.sent, self.now)

    def read(self) -> None:
        self.ledger.read(self.sent, INBOX_OF_B, 0, "RS-EDA", "", is_marked=False)

    def acknowledge(self) -> None:
        self.words.acknowledged(self.sent)
        self.words.answered(self.sent.id, A)

    def pause(self) -> None:
        self.words.present({(B, "v3")}, {(B, "v3")}, set(), set())

    def hang_up(self) -> None:
        self.words.present(set(), set(), set(), set())

    def block(self) -> None:
        self.words.present(set(), set(), set(), {B})

    def restore(self) -> None:
        self.words.restored()

    def notice(self, sentence: str) -> None:
        self.words.check_notice(self.sent, f"En français. / {sentence}.")

    def verdict(self, reason: str, overdue: int = 0) -> None:
        self.words.check_verdict(B, ["v3"], reason, overdue)

    def trace(self, outcome: str, state: str = "") -> None:
        self.words.check_trace(
            {"distribution_id": self.sent.id, "outcome": outcome, "state": state}
        )


Act = Callable[[Scene], None]
AWAY = f"{B} is not connected, at least since 1970-01-01 00:0"


@pytest.mark.parametrize(
    ("invariant", "say", "make_true"),
    [
        (NOTICE, lambda scene: scene.notice(f"{AWAY}1:40 UTC"), Scene.hang_up),
        (
            NOTICE,
            lambda scene: scene.notice(f"{B} is connected and does not read its messages"),
            Scene.pause,
        ),
        (
            NOTICE,
            lambda scene: scene.notice(
                "The message is no longer in the inbox, and only an acknowledgement proves it"
            ),
            Scene.read,
        ),
        (LOSS, lambda scene: scene.words.check_loss(scene.sent, ""), Scene.restore),
        (VERDICT, lambda scene: scene.verdict("not_connected"), Scene.hang_up),
        (VERDICT, lambda scene: scene.verdict("not_reading"), Scene.pause),
        (VERDICT, lambda scene: scene.verdict("blocked"), Scene.block),
        (TRACE, lambda scene: scene.trace("acknowledged"), Scene.acknowledge),
        (
            TRACE,
            lambda scene: scene.trace("delivered", "delivered: its inbox is empty"),
            Scene.acknowledge,
        ),
        (TRACE, lambda scene: scene.trace("lost"), Scene.restore),
    ],
)
def test_the_test_oracle_rejects_a_hub_statement_about_something_that_has_not_happened(
    invariant: str, say: Act, make_true: Act
) -> None:
    scene = Scene()
    scene.now += 2
    with pytest.raises(Violation, match=invariant):
        say(scene)
    make_true(scene)
    say(scene)


@pytest.mark.parametrize(
    ("invariant", "say", "make_false"),
    [
        (IN_TIME, lambda scene: scene.notice("The message may still arrive"), Scene.acknowledge),
        (VERDICT, lambda scene: scene.verdict("not_acknowledging", 1), Scene.acknowledge),
        (VERDICT, lambda scene: scene.verdict("served"), Scene.hang_up),
    ],
)
def test_the_test_oracle_rejects_a_hub_statement_that_is_long_out_of_date(
    invariant: str, say: Act, make_false: Act
) -> None:
    untouched, changed = Scene(), Scene()
    make_false(changed)
    untouched.now = changed.now = changed.now + LAG_SECONDS + 1
    say(untouched)
    with pytest.raises(Violation, match=invariant):
        say(changed)


def test_the_test_oracle_tolerates_an_outdated_client_status_only_for_a_limited_time() -> None:
    scene = Scene()
    served, given_at = (B, ["v3"], "served", 0), scene.now
    assert scene.words.is_up_to_date(*served, at=scene.now)
    scene.hang_up()
    assert not scene.words.is_up_to_date(*served, at=scene.now + 1)
    scene.now += STANDING_SECONDS
    scene.words.check_verdict(*served, new_after=given_at)
    scene.now += LAG_SECONDS + 1
    with pytest.raises(Violation, match=VERDICT):
        scene.words.check_verdict(*served, new_after=given_at)


def test_the_test_oracle_rejects_an_overdue_notice_with_a_wrong_time_or_an_unknown_sentence() -> (
    None
):
    scene = Scene()
    scene.hang_up()
    scene.now += 2
    for sentence in (f"{AWAY}0:30 UTC", f"The message was taken for {B}"):
        with pytest.raises(Violation, match=NOTICE):
            scene.notice(sentence)


# ---- shrinking -----------------------------------------------------------------------------------


class BreaksAfterTwoSteps:
    """Plays any step. A story breaks one invariant if it has `block` and `replay`, and another one
    if it has only `block`."""

    def begin(self) -> None:
        self._played: set[str] = set()

    def __getattr__(self, name: str) -> Callable[[], None]:
        return lambda: self._played.add(name)

    def end(self) -> None:
        if "block" in self._played:
            raise Violation("first" if "replay" in self._played else "second", "")


def test_shrinking_keeps_only_the_steps_that_break_the_same_invariant() -> None:
    world: Any = BreaksAfterTwoSteps()
    steps = [*map(Step, ("ask_hub", "block", "expect_due", "cut_power", "replay", "expect_due"))]
    kept, _ = shrink(world, steps, Violation("first", ""))
    assert kept == [Step("block"), Step("replay")]
