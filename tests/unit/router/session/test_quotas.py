"""Quotas in a pipeline: refusals, warnings, and the pause in which an inbox is measured."""

from typing import Any

import pytest
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Client, Naming, Ordering
from router.core.limits.parties import PARTIES_MAX
from router.core.limits.quota import QueueLimits, QueueMeasurement
from router.core.publishing.outcomes import Outcome
from router.core.publishing.waiting import AGAIN_SECONDS
from router.core.routing.delivery import Role, UndeliverableReason
from router.session.measuring import ANSWER_SECONDS, REFRESH_SECONDS
from tests.unit.router.core.making import (
    FIRE,
    SAMU,
    SAMU2,
    SDIS,
    EasyPack,
    body,
    error,
    published_by,
    rules,
    when,
)
from tests.unit.router.session.stage import Stage, identifiers, message
from tests.unit.router.session.two_vhosts import HERE, THERE, a_case, listed, rules_between, vehicle

SIZE_BYTES = 2048
QUOTA_MESSAGES, BATCH_MESSAGES, SHARED_MESSAGES = 64, 4, 4
LIMITS = QueueLimits(
    inbox_bytes=8 * QUOTA_MESSAGES * SIZE_BYTES,
    retry_bytes=8 * SHARED_MESSAGES * SIZE_BYTES,
    parked_bytes=8 * SHARED_MESSAGES * SIZE_BYTES,
)
INBOX = SDIS.inboxes[0]
STRICT = replace(SAMU, ordering=Ordering.STRICT)
ORDERINGS = pytest.mark.parametrize("sender", (SAMU, STRICT), ids=("relaxed", "strict"))


def stage_of(sender: Client = SAMU) -> Stage:
    stage = Stage(rules(EasyPack(), (sender, SAMU2, SDIS), limits=LIMITS))
    stage.pipeline()
    return stage


def sized(name: object, **changes: Any) -> bytes:
    return message(str(name), **changes).ljust(SIZE_BYTES)


def send(stage: Stage, messages: int = 1, **changes: Any) -> list[str]:
    """Send messages one by one, too slowly for backpressure. Return the kinds of their outputs."""
    before = len(stage.published)
    for _ in range(messages):
        stage.deliver(stage.pipelines[0], sized(len(stage.published), **changes))
        stage.confirm_all()
        stage.advance(0.01 + stage.broker.answer_seconds)
        stage.confirm_all()
    return stage.kinds[before:]


@pytest.fixture
def spent() -> Stage:
    """A stage on which SAMU has used its quota in the inbox of SDIS, which nobody reads."""
    stage = stage_of()
    stage.inbox(INBOX).lose_reader()
    assert send(stage, QUOTA_MESSAGES + 1)[-1] == "report"
    return stage


# ---- refusals ------------------------------------------------------------------------------------


@ORDERINGS
def test_messages_beyond_the_quota_of_an_unread_inbox_are_refused_as_unroutable_and_acked(
    sender: Client,
) -> None:
    stage = stage_of(sender)
    stage.inbox(INBOX).lose_reader()
    assert send(stage, QUOTA_MESSAGES + 3) == ["forward"] * QUOTA_MESSAGES + ["report"] * 3
    assert (stage.last.key, stage.last.code) == (SAMU.inbox("info"), 501)
    assert f"{SDIS.id} has not yet read in its queue {INBOX}" in stage.last.error["errorCause"]
    assert stage.acked_tags()[-1] == len(stage.received_from) == QUOTA_MESSAGES + 3


def test_many_times_the_quota_is_delivered_to_a_recipient_that_reads() -> None:
    stage = stage_of()
    assert set(send(stage, 10 * QUOTA_MESSAGES)) == {"forward"}
    assert (stage.warnings, stage.measuring.used_ratios) == ([], {})


def test_an_exhausted_quota_affects_no_other_recipient_and_no_other_sender(spent: Stage) -> None:
    assert set(send(spent, 20, recipient=SAMU2)) == {"forward"}
    spent.deliver(
        spent.pipeline(SAMU2.dispatch_queue), body(SAMU2, SDIS), key=SAMU2.publish_keys[0]
    )
    assert (spent.last.kind, spent.last.key) == ("forward", INBOX)


def test_a_sender_at_its_quota_can_send_again_once_the_recipient_has_read_a_message(
    spent: Stage,
) -> None:
    spent.advance(1.0)
    spent.inbox(INBOX).read(1)
    assert send(spent) == ["forward"]


def test_a_backlog_of_positions_causes_no_quota_refusal_of_cases_that_the_recipient_reads() -> None:
    stage = stage_of()
    inbox = stage.inbox(INBOX)
    inbox.keeps_up = False
    inbox.store(10, messages=10_000, is_position=True)
    for _ in range(3 * QUOTA_MESSAGES):
        assert send(stage) == ["forward"]
        inbox.read(1)
        stage.advance(2.0)
    assert stage.warnings == []


def test_messages_that_an_inbox_has_nacked_use_none_of_the_quota_there() -> None:
    stage = stage_of()
    stage.inbox(INBOX).lose_reader()
    stage.inbox(INBOX).store(100, messages=1000)
    for number in range(2 * QUOTA_MESSAGES):
        stage.advance(2.0)
        stage.deliver(stage.pipelines[0], sized(number))
        stage.confirm(stage.last.number, stored=False)
        stage.confirm_all()
    assert stage.kinds == ["forward", "retry"] * 2 * QUOTA_MESSAGES


@pytest.mark.parametrize("fault", ["no answer", "late answer", "empty answer"])
def test_the_quota_is_not_enforced_after_a_failed_inbox_depth_query_until_one_succeeds(
    spent: Stage, fault: str
) -> None:
    if fault == "late answer":
        spent.broker.answer_seconds = 2 * ANSWER_SECONDS
    else:
        spent.broker.distort = lambda _: None if fault == "no answer" else QueueMeasurement(0, 0)
    spent.advance(1.0)
    assert set(send(spent, 2 * BATCH_MESSAGES)) == {"forward"}
    spent.broker.answer_seconds, spent.broker.distort = 0.0, lambda depth: depth
    spent.advance(2 * ANSWER_SECONDS)
    assert send(spent, BATCH_MESSAGES + 1)[-1] == "report"


def test_a_crowded_inbox_reduces_a_senders_quota_and_its_size_is_rarely_queried() -> None:
    stage = stage_of()
    stage.inbox(INBOX).lose_reader()
    stage.inbox(INBOX).store(SIZE_BYTES, messages=7 * QUOTA_MESSAGES)
    half_of_free_room = QUOTA_MESSAGES // 2
    assert (
        half_of_free_room
        <= send(stage, QUOTA_MESSAGES).count("forward")
        <= half_of_free_room + BATCH_MESSAGES
    )
    assert stage.broker.size_questions == 1


def test_the_quota_also_applies_in_the_queue_of_unknown_routing_keys(spent: Stage) -> None:
    spent.deliver(spent.pipeline(names.UNKNOWN_QUEUE, Role.UNKNOWN), sized("a"))
    assert (spent.last.kind, spent.last.code) == ("report", 501)


def test_converted_vehicle_lists_use_the_target_inbox_quota_but_leave_space_for_cases() -> None:
    stage = Stage(replace(rules_between(HERE, THERE), limits=QueueLimits(inbox_bytes=8 * 20_000)))
    pipeline, inbox = stage.pipeline(), stage.inbox(FIRE.inboxes[0], "there")
    inbox.lose_reader()

    def is_relayed(payload: bytes) -> bool:
        stage.advance(1.0)
        stage.deliver(pipeline, payload)
        stage.catch_up()
        relayed, stage.relayed = stage.relayed, []
        for output in relayed:
            stage.answer(output, Outcome.CONFIRMED)
        stage.confirm_all()
        return bool(relayed)

    passed = [
        is_relayed(listed(str(number), vehicle("a", "DEPART", number))) for number in range(40)
    ]
    assert passed[0] and passed == sorted(passed, reverse=True)
    assert 20_000 <= inbox.size_bytes < 24_000 and stage.last.code == 501
    assert is_relayed(a_case("case"))
    assert (stage.acked_tags()[-1], stage.bugs) == (41, [])


# ---- what the operator sees ----------------------------------------------------------------------


def test_one_quota_warning_is_logged_before_the_first_refusal_even_between_depth_queries() -> None:
    stage = stage_of()
    stage.inbox(INBOX).lose_reader()
    assert set(send(stage, QUOTA_MESSAGES // 2 + 1)) == {"forward"}
    assert stage.warnings == [((SAMU.id, "", INBOX), 0.5)]
    send(stage, QUOTA_MESSAGES)
    stage.advance(60.0)
    assert len(stage.warnings) == 1
    assert stage.measuring.used_ratios == {(SAMU.id, "", INBOX): 1.0}


def test_the_quota_gauge_clears_and_depth_queries_stop_once_the_recipient_reads_again(
    spent: Stage,
) -> None:
    """The sender need not send for that. A second outage gives a second warning."""
    spent.inbox(INBOX).regain_reader()
    spent.advance(REFRESH_SECONDS)
    assert spent.measuring.used_ratios == {}
    questions = spent.broker.depth_questions
    spent.advance(600.0)
    assert spent.broker.depth_questions == questions

    spent.inbox(INBOX).lose_reader()
    send(spent, QUOTA_MESSAGES)
    assert len(spent.warnings) == 2


def test_the_quota_gauge_recovers_after_a_failed_inbox_depth_query_without_new_messages(
    spent: Stage,
) -> None:
    spent.broker.distort = lambda _: None
    spent.advance(REFRESH_SECONDS)
    spent.broker.distort = lambda depth: depth
    spent.advance(REFRESH_SECONDS)
    assert spent.measuring.used_ratios == {(SAMU.id, "", INBOX): 1.0}


# ---- the pause -----------------------------------------------------------------------------------


def paused(sender: Client = SAMU) -> Stage:
    """Return a stage on which "a" to "d" are published, and "e", "f" and a repeated "e" wait for a
    measurement."""
    stage = stage_of(sender)
    stage.broker.answer_seconds = 0.1
    stage.deliver(stage.pipelines[0], *map(sized, "abcdefe"))
    if sender is STRICT:
        stage.confirm_all()
    assert identifiers(stage.published) == list("abcd") and stage.pipelines[0].is_paused
    return stage


@ORDERINGS
def test_pausing_to_query_an_inbox_depth_changes_neither_the_order_nor_the_duplicate_flags(
    sender: Client,
) -> None:
    stage = paused(sender)
    stage.deliver(stage.pipelines[0], sized("g"))
    stage.try_held()
    assert len(stage.published) == 4
    stage.advance(1.0)
    stage.confirm_all()
    assert identifiers(stage.published) == list("abcdefeg")
    assert [publish.possible_duplicate for publish in stage.published] == [False] * 6 + [
        True,
        False,
    ]
    assert [delivery.tag for delivery in stage.received_from] == list(range(1, 9))
    assert stage.acked_tags()[-1] == 8 and not any(stage.shared.sizes.by_state)


def test_a_duplicate_that_triggers_an_inbox_depth_query_keeps_its_duplicate_flag() -> None:
    stage = stage_of()
    stage.deliver(stage.pipelines[0], *map(sized, "abcda"))
    assert len(stage.measures) == 1 and stage.last.possible_duplicate


def test_the_depth_of_an_inbox_is_queried_only_after_its_pending_publishes_are_confirmed() -> None:
    """The confirms and the depth come on different connections."""
    stage = stage_of()
    stage.awaits_confirms = True
    stage.deliver(stage.pipelines[0], *map(sized, "abcde"))
    stage.advance(0.1)
    assert (len(stage.published), stage.broker.depth_questions) == (4, 0)
    stage.confirm_all()
    stage.advance(0.01)
    assert len(stage.published) == 5


def test_an_inbox_that_does_not_confirm_pauses_its_sender_for_a_second_only() -> None:
    stage = stage_of()
    stage.awaits_confirms = True
    stage.deliver(stage.pipelines[0], *map(sized, "abcde"), sized("f", recipient=SAMU2))
    stage.advance(ANSWER_SECONDS + 0.01)
    assert identifiers(stage.published) == list("abcdef")


def test_pausing_to_query_the_depth_of_an_inbox_delays_no_other_client() -> None:
    stage = paused()
    stage.deliver(
        stage.pipeline(SAMU2.dispatch_queue), body(SAMU2, SDIS), key=SAMU2.publish_keys[0]
    )
    assert stage.last.about == f"{SAMU2.id}_1"


def test_turning_off_strict_order_during_an_inbox_depth_query_keeps_the_message_order() -> None:
    stage = paused(STRICT)
    stage.replace_rules(rules(EasyPack(), (SAMU, SAMU2, SDIS), limits=LIMITS))
    stage.advance(1.0)
    assert identifiers(stage.published) == list("abcdefe")


@ORDERINGS
@pytest.mark.parametrize("how", ["stop", "hand-over"])
def test_a_drain_during_an_inbox_depth_query_ends_at_once_and_leaves_messages_unacked(
    sender: Client, how: str
) -> None:
    stage = paused(sender)
    if how == "stop":
        stage.stop()
    else:
        stage.leave(stage.pipelines[0])
    stage.confirm_all()
    assert len(stage.pipelines[0].inputs) == 0
    stage.advance(1.0)
    assert identifiers(stage.published) == list("abcd")
    assert max(stage.acked_tags()) == 4 and not any(stage.shared.sizes.by_state)


@ORDERINGS
def test_messages_stay_in_order_when_a_channel_is_lost_during_an_inbox_depth_query(
    sender: Client,
) -> None:
    stage = paused(sender)
    stage.confirm_all()
    pipeline = stage.pipelines[0]
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    stage.deliver(pipeline, *map(sized, "efe"), redelivered=True)
    stage.advance(1.0)
    stage.confirm_all()
    assert identifiers(stage.published) == list("abcdefe")
    assert stage.acked_tags()[-1] == 3 and not any(stage.shared.sizes.by_state)


def test_a_held_strict_order_message_stays_first_when_its_retries_query_the_inbox_depth() -> None:
    stage = stage_of(STRICT)
    stage.deliver(stage.pipelines[0], sized("a"), sized("b"))
    for _ in range(20):
        stage.confirm(stage.last.number, stored=False)
        stage.advance(AGAIN_SECONDS)
        stage.try_held()
    stage.confirm_all()
    assert identifiers(stage.published) == ["a"] * 21 + ["b"]
    assert stage.measures and set(stage.kinds) == {"forward"}


# ---- retry queues and parking --------------------------------------------------------------------


def nacked(stage: Stage, recipient: Client = SDIS) -> list[str]:
    """Send a message that its inbox nacks. Return the kinds of the outputs that follow."""
    stage.deliver(stage.pipelines[0], sized(len(stage.published), recipient=recipient))
    before = len(stage.published)
    stage.confirm(stage.last.number, stored=False)
    stage.confirm_all()
    return stage.kinds[before:]


def test_nacked_messages_are_parked_above_the_retry_quota_and_refused_above_parking_quota() -> None:
    stage = stage_of()
    outcomes = [nacked(stage) for _ in range(2 * SHARED_MESSAGES + 2)]
    assert (
        outcomes
        == [["retry"]] * SHARED_MESSAGES + [["park", "report"]] * SHARED_MESSAGES + [["report"]] * 2
    )
    assert stage.acked_tags()[-1] == len(outcomes)
    assert nacked(stage, recipient=SAMU2) == ["retry"]


def test_the_parking_quota_is_exported_and_is_freed_when_an_operator_empties_the_queue() -> None:
    stage = stage_of()
    stage.inbox(names.PARKED).lose_reader()
    for _ in range(2 * SHARED_MESSAGES):
        nacked(stage)
    stage.advance(60.0)
    assert stage.measuring.used_ratios == {(SAMU.id, "", names.PARKED): 1.0}
    assert stage.warnings == [((SAMU.id, "", names.PARKED), 1.0)]
    stage.inbox(names.PARKED).read()
    stage.advance(2 * REFRESH_SECONDS)
    assert stage.measuring.used_ratios == {}


def test_refused_error_reports_share_one_quota_in_parking_whatever_recipients_they_name() -> None:
    stage = stage_of()
    recipients = [SDIS.id, SAMU2.id, *(f"fr.health.invented{number}" for number in range(8))] * 3
    late = {"distributionKind": "Error", "content": [error()], "dateTimeExpires": when(-1)}
    reports = [sized("r", recipient=recipient, **late) for recipient in recipients]
    stage.deliver(stage.pipelines[0], *reports, key=SAMU.publish_keys[2])
    stage.confirm_all()
    assert stage.kinds == ["park"] * SHARED_MESSAGES
    assert stage.unreported == [(SAMU.id, UndeliverableReason.NOBODY)] * (
        len(reports) - SHARED_MESSAGES
    )
    assert [nacked(stage) for _ in range(SHARED_MESSAGES + 1)][-1] == ["park", "report"]


def test_error_reports_that_expire_in_their_dispatch_queue_share_one_quota_in_parking() -> None:
    stage = stage_of()
    dead = stage.pipeline(names.DEAD_SHARD, Role.DEAD_SHARD)
    reports = [
        sized("r", recipient=each, distributionKind="Error", content=[error()])
        for each in (SDIS, SAMU2) * 10
    ]
    headers = {"x-death": [{"reason": "expired", "queue": SAMU.dispatch_queue}]}
    stage.deliver(
        dead, *reports, key=SAMU.publish_keys[2], exchange=names.DEAD_SHARD, headers=headers
    )
    stage.confirm_all()
    assert stage.kinds == ["park"] * SHARED_MESSAGES
    assert stage.unreported == [(SAMU.id, UndeliverableReason.NOBODY)] * (
        len(reports) - SHARED_MESSAGES
    )


def test_retried_dead_letters_do_not_use_the_retry_quota_of_their_sender() -> None:
    stage = stage_of()
    stage.not_running.add(SAMU.inbox("info"))
    dead = stage.pipeline(names.DEAD_INBOX, Role.DEAD_INBOX)
    stage.deliver(dead, *[sized("a")] * 20, exchange=names.DEAD_INBOX, headers=published_by())
    stage.confirm(20, pipeline=dead, multiple=True, stored=False)
    stage.confirm_all()
    assert stage.kinds == ["report"] * 20 + ["retry"] * 20
    assert nacked(stage) == ["retry"]


# ---- the senders behind a partner hub ------------------------------------------------------------

PARTNER = Client("fr.fire.partner", naming=Naming.FLAT, speaks_for=("fr.fire",))


@pytest.fixture
def partner_stage() -> Stage:
    stage = Stage(rules(None, (PARTNER, SAMU, SAMU2), limits=LIMITS))
    stage.pipeline(PARTNER.dispatch_queue)
    return stage


def relay(stage: Stage, text: bytes, *, is_nacked: bool = False) -> str:
    """Publish as the partner hub, and return the party that the message counts against."""
    stage.deliver(stage.pipelines[0], text.ljust(SIZE_BYTES), key=PARTNER.id)
    if is_nacked:
        stage.advance(0.01 + stage.broker.answer_seconds)
        stage.confirm(stage.last.number, stored=False)
    stage.confirm_all()
    return stage.received_from[-1].party


def test_all_senders_of_a_partner_hub_take_at_most_half_of_a_retry_queue_and_of_parking(
    partner_stage: Stage,
) -> None:
    for number, recipient in enumerate((SAMU, SAMU2) * 25):
        relay(partner_stage, body(f"fr.fire.sdis{number}", recipient), is_nacked=True)
    half = LIMITS.parked_bytes // SIZE_BYTES // 2
    assert (partner_stage.kinds.count("retry"), partner_stage.kinds.count("park")) == (half, half)


def test_refused_reports_of_many_senders_leave_their_partner_hub_room_to_park_a_case(
    partner_stage: Stage,
) -> None:
    late: dict[str, Any] = {"distributionKind": "Error", "dateTimeExpires": when(-1)}
    for number in range(50):
        relay(partner_stage, body(f"fr.fire.sdis{number}", SAMU, content=[error()], **late))
    assert partner_stage.kinds == ["park"] * 14
    for _ in range(SHARED_MESSAGES + 1):
        relay(partner_stage, body("fr.fire.honest", SAMU), is_nacked=True)
    assert partner_stage.kinds[-2:] == ["park", "report"]


def test_only_a_well_formed_id_in_a_parsed_message_names_a_party(partner_stage: Stage) -> None:
    too_long = "fr.fire." + "x" * 3000
    for sender in ("fr.fire.Jean Dupont", "fr.fire.Dupont:01/02/1960", "fr.fire.", too_long):
        assert relay(partner_stage, body(sender, SAMU)) == ""
    assert relay(partner_stage, body("fr.fire.sdis-50", SAMU)[:-1]) == ""
    assert relay(partner_stage, body("fr.fire.sdis-50", SAMU)) == "fr.fire.sdis-50"


def test_refused_messages_of_invented_senders_leave_an_honest_sender_its_own_quota(
    partner_stage: Stage,
) -> None:
    for number in range(PARTIES_MAX):
        relay(partner_stage, body(f"fr.fire.x{number}", SAMU, dateTimeExpires=when(-1)))
    assert relay(partner_stage, body("fr.fire.sdis-50", SAMU)) == "fr.fire.sdis-50"
