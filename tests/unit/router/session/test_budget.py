"""Each client pays for what the hub publishes because of it. Beyond its budget it is refused, and nobody else is."""

import math

import msgspec
import pytest
from msgspec.structs import replace

from router import names
from router.core import decide as decide_module
from router.core.budget import BUSY_SECONDS, BUSY_SHARE, LEAST_BYTES, REFILL_SECONDS, SLOW_SECONDS, Budgets
from router.core.clients import BUDGET_BYTES, Ordering
from router.core.delivery import Delivery, Role, Untold
from router.core.overdue import Overdue, Reason
from router.core.waiting import AGAIN_SECONDS
from tests.unit.router.core.making import SAMU, SAMU2, SDIS, EasyPack, body, error, published_by, rules, when
from tests.unit.router.session.stage import KEY, Stage, message


def with_budget(messages: int, stage: Stage | None = None) -> Stage:
    """Return a stage on which SAMU can pay for so many small messages."""
    stage = stage or Stage()
    stage.replace_rules(rules(EasyPack(), (replace(SAMU, budget_bytes=messages * LEAST_BYTES), SAMU2, SDIS)))
    if not stage.pipelines:
        stage.pipeline()
    return stage


def passes(stage: Stage, count: int = 50) -> int:
    """Send so many small messages, and return how many were forwarded."""
    before = len(stage.published)
    stage.deliver(stage.pipelines[0], *(message(f"{before}-{at}") for at in range(count)))
    stage.confirm_all()
    return stage.kinds[before:].count("forward")


def test_a_client_over_its_budget_is_refused_without_validation_while_others_are_served(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    stage = with_budget(10)
    assert passes(stage, 10) == 10
    with monkeypatch.context() as patched:
        patched.setattr(decide_module, "read_json", lambda *_: pytest.fail("checked"))
        stage.deliver(stage.pipelines[0], message("more"))
    assert (stage.last.key, stage.last.code, stage.last.about) == (SAMU.inbox("info"), 501, f"{SAMU.id}_more")
    assert "has spent its budget (40960 bytes a day)" in stage.last.error["errorCause"]
    stage.deliver(stage.pipelines[0], body(SAMU2, SDIS), key=SAMU2.publish_keys[0])
    assert stage.last.kind == "forward"


def test_a_client_budget_refills_at_a_steady_rate_up_to_its_maximum() -> None:
    stage = with_budget(10)
    assert passes(stage) == 10
    for _ in range(3):
        stage.now += REFILL_SECONDS * 0.101
        assert passes(stage) == 1
    stage.now += 7 * REFILL_SECONDS
    assert passes(stage) == 10


def decided(stage: Stage, count: int) -> list[str]:
    """Send so many messages at once, and return the kinds of their outputs."""
    before = len(stage.published)
    stage.deliver(stage.pipelines[0], *(message(f"{before}-{at}") for at in range(count)))
    while stage.flow.must_read:
        stage.resume()
    stage.confirm_all()
    return stage.kinds[before:]


@pytest.mark.parametrize("budgets", (1, 3))
def test_a_client_whose_messages_are_slow_to_check_is_refused_for_some_seconds(budgets: int) -> None:
    stage = with_budget(budgets * BUDGET_BYTES // LEAST_BYTES, Stage(decision_seconds=BUSY_SECONDS * 0.35))
    assert decided(stage, 3 * budgets + 1) == ["forward"] * 3 * budgets + ["report"]
    assert stage.last.code == 501 and "take longer to check than its budget" in stage.last.error["errorCause"]
    stage.deliver(stage.pipelines[0], body(SAMU2, SDIS), key=SAMU2.publish_keys[0])
    assert stage.last.kind == "forward"
    stage.now += 2 * budgets * BUSY_SECONDS / BUSY_SHARE
    assert decided(stage, 3 * budgets + 1) == ["forward"] * 3 * budgets + ["report"]


@pytest.mark.parametrize(("seconds", "without_processor"), [(0.9 * SLOW_SECONDS, False), (0.01, True)])
def test_fast_validation_and_waiting_for_a_cpu_do_not_use_up_the_time_budget_of_a_client(
    seconds: float, without_processor: bool
) -> None:
    stage = with_budget(2000, Stage(decision_seconds=seconds, without_processor=without_processor))
    assert set(decided(stage, 1000)) == {"forward"}


def test_raising_the_budget_of_a_client_takes_effect_at_once() -> None:
    stage = with_budget(10)
    assert passes(stage) == 10 and passes(with_budget(15, stage)) == 5


def test_a_large_message_is_refused_unless_the_remaining_budget_covers_its_size() -> None:
    stage, large = with_budget(10), message("x" * 5 * LEAST_BYTES)
    stage.deliver(stage.pipelines[0], large, large)
    assert stage.kinds == ["forward", "report"] and passes(stage) == 4


def test_invalid_messages_are_charged_to_the_budget_of_their_sender() -> None:
    stage = with_budget(10)
    stage.deliver(stage.pipelines[0], *[b"x"] * 7)
    stage.confirm_all()
    assert passes(stage) == 3


def test_an_acknowledgement_is_charged_to_the_budget_without_the_minimum_charge() -> None:
    """Or a flood would spend the budget of the recipient that acknowledges it."""
    stage, ack = with_budget(10), message("a", distributionKind="Ack")
    stage.deliver(stage.pipelines[0], *[ack] * 20, key=SAMU.publish_keys[1])
    assert stage.kinds == ["forward"] * 20


@pytest.mark.parametrize("retries", (0, 1, 3))
def test_a_message_that_ends_up_parked_is_charged_for_one_delivery_and_four_copies(retries: int) -> None:
    stage, large = with_budget(40), message("x" * 2 * LEAST_BYTES)
    stage.deliver(stage.pipelines[0], large)
    for _ in range(retries):
        stage.confirm(stage.last.number, stored=False)
        stage.confirm(stage.last.number)
        stage.consumed([stage.from_hub(stage.pipelines[0], large, headers=stage.last.headers)])
    while stage.last.kind != "park":
        stage.confirm(stage.last.number, stored=False)
    times = 5 if retries == len(names.RETRY_QUEUES) else 6  # a full retry queue was offered a copy too
    assert passes(stage) == 40 - math.ceil(times * len(large) / LEAST_BYTES)


def test_a_held_message_is_charged_once_however_often_a_full_inbox_nacks_it() -> None:
    stage = Stage()
    strict = replace(SAMU, ordering=Ordering.STRICT, budget_bytes=10 * LEAST_BYTES)
    stage.replace_rules(rules(EasyPack(), (strict, SAMU2, SDIS)))
    stage.deliver(stage.pipeline(), message("held"))
    for _ in range(30):
        stage.confirm(stage.last.number, stored=False)
        stage.now += AGAIN_SECONDS
        stage.try_held()
    stage.confirm_all()
    assert stage.kinds == ["forward"] * 31 and passes(stage) == 9


def test_charges_for_in_flight_messages_never_make_a_budget_negative() -> None:
    stage = with_budget(10)
    stage.deliver(stage.pipelines[0], message("x" * 9 * LEAST_BYTES))
    stage.confirm(1, stored=False)
    stage.confirm(2, stored=False)
    assert passes(stage) == 0
    stage.now += REFILL_SECONDS * 0.101
    assert passes(stage) == 1


@pytest.mark.parametrize("origin, kind", ((names.ORIGIN_CLIENT, "report"), (names.ORIGIN_REPLAY, "forward")))
def test_an_exhausted_budget_refuses_a_retry_but_not_an_operator_replay(origin: str, kind: str) -> None:
    stage = with_budget(1)
    passes(stage)
    stage.consumed([stage.from_hub(stage.pipelines[0], message("a"), headers={names.HEADER_ORIGIN: origin})])
    assert stage.last.kind == kind


def test_refused_error_reports_are_parked_only_within_the_budget() -> None:
    stage, late = with_budget(10), message("r", distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
    stage.deliver(stage.pipelines[0], *[late] * 100, key=SAMU.publish_keys[2])
    stage.confirm_all()
    assert 0 < sum(len(publish.body) for publish in stage.published) <= 10 * LEAST_BYTES / 4
    assert stage.unreported == [(SAMU.id, Untold.NOBODY)] * (100 - len(stage.published))


def test_error_reports_that_expire_in_their_dispatch_queue_are_parked_only_within_the_budget() -> None:
    stage, report = with_budget(10), message("r", distributionKind="Error", content=[error()])
    dead = stage.pipeline(role=Role.DEAD_SHARD, queue=names.DEAD_SHARD)
    headers = {"x-death": [{"reason": "expired", "queue": "dispatch.00"}]}
    stage.deliver(dead, *[report] * 100, key=SAMU.publish_keys[2], exchange=names.DEAD_SHARD, headers=headers)
    stage.confirm_all()
    assert 0 < sum(len(publish.body) for publish in stage.published) <= 10 * LEAST_BYTES / 4
    assert stage.unreported == [(SAMU.id, Untold.NOBODY)] * (100 - len(stage.published))


def test_a_recipient_that_rejects_messages_does_not_spend_their_senders_budget() -> None:
    stage = with_budget(10)
    assert passes(stage, 1) == 1
    dead = stage.pipeline(role=Role.DEAD_INBOX, queue=names.DEAD_INBOX)
    stage.deliver(dead, *[message("a")] * 20, exchange=names.DEAD_INBOX, headers=published_by())
    stage.confirm_all()
    assert {publish.code for publish in stage.published[1:]} == {500} and passes(stage) == 9


def test_parking_the_backlog_of_a_strict_order_client_is_limited_by_its_budget() -> None:
    """Or each head that the budget lets pass would take half a prefetch of messages into parking."""
    strict = replace(SAMU, ordering=Ordering.STRICT, budget_bytes=10 * LEAST_BYTES)
    stage = Stage(rules(EasyPack(), (strict, SDIS)))
    pipeline = stage.pipeline(prefetch=64)
    stage.deliver(pipeline, *(message(f"{at}") for at in range(40)))
    stage.confirm(1, stored=False)
    stage.confirm_all()
    parked_bytes = sum(len(publish.body) for publish in stage.published if publish.kind == "park")
    assert 0 < 4 * parked_bytes <= strict.budget_bytes
    assert (stage.last.code, stage.acked_tags()[-1]) == (501, 40)


def test_a_redelivered_message_over_budget_is_refused_without_parsing(monkeypatch: pytest.MonkeyPatch) -> None:
    stage = with_budget(1)
    passes(stage, 1)
    monkeypatch.setattr("router.core.budget.reference_id", lambda _: pytest.fail("decoded"))
    stage.deliver(stage.pipelines[0], message("a"), redelivered=True)
    assert (stage.last.code, stage.last.about) == (501, f"{SAMU.id}_a")


def test_the_client_budget_also_applies_in_the_queue_of_unknown_routing_keys() -> None:
    stage = with_budget(1)
    stage.deliver(stage.pipeline(-1, Role.UNKNOWN, names.UNKNOWN_QUEUE), message("a"), message("b"))
    assert stage.kinds == ["forward", "report"]


def test_slow_dead_letters_and_overdue_notices_are_not_charged_to_the_client_budget() -> None:
    stage = with_budget(2, Stage(decision_seconds=BUSY_SECONDS * 0.35))
    assert decided(stage, 1) == ["forward"]
    overdue_requests = stage.pipeline(role=Role.OVERDUE, queue=names.OVERDUE)
    request = msgspec.json.encode(Overdue(f"{SAMU.id}_a", SAMU.id, SDIS.id, Reason.NOT_ACKNOWLEDGING))
    stage.deliver(overdue_requests, *[request] * 5, key="", exchange=names.OVERDUE, headers=published_by())
    while stage.flow.must_read:
        stage.resume()
    assert stage.kinds.count("report") == 5 and decided(stage, 1) == ["forward"]


def test_repeated_attempts_of_a_held_message_neither_refill_nor_drain_the_client_budget() -> None:
    """It is decided by the time of its arrival, which is before that of the client's later messages."""
    budgets, client = Budgets(), replace(SAMU, budget_bytes=2 * LEAST_BYTES)
    directory = rules(EasyPack(), (client, SDIS)).directory
    for received_at in (REFILL_SECONDS, 0.0):
        delivery = Delivery("q", Role.DISPATCH, 1, False, names.ENTRANCE, KEY, b"", message("a"), received_at)
        assert budgets.refuse(delivery, directory) is None
