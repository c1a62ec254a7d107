"""Clients that the directory does not know yet: their messages wait for a version that does, and
keep their order."""

from typing import Any

import pytest
from msgspec import structs

from router import names
from router.core.directory.clients import Client, Naming, Ordering
from router.core.publishing.waiting import AGAIN_SECONDS, HELD_MAX_SECONDS
from router.core.routing.decisions import Rules
from router.core.routing.delivery import Role
from router.session.flow import TURN_SECONDS
from tests.unit.router.core.making import CLIENTS, SDIS, EasyPack, body, rules
from tests.unit.router.session.stage import SHARED_QUEUE, Stage, identifiers, message

IN_OUT, FLAT = Client("fr.health.new"), Client("fr.health.new", naming=Naming.FLAT)
NEW = IN_OUT.id
NAMINGS = pytest.mark.parametrize("client", (IN_OUT, FLAT), ids=("in-out", "flat"))


def known(*clients: Client) -> Rules:
    return rules(EasyPack(), clients=(*CLIENTS, *clients))


def sent(*names_of: str, **changes: Any) -> list[bytes]:
    return [body(NEW, SDIS, distributionID=f"{NEW}_{name}", **changes) for name in names_of]


@pytest.fixture
def stage() -> Stage:
    made = Stage(known())
    made.pipeline(SHARED_QUEUE, prefetch=16)
    return made


def wait(stage: Stage, seconds: float) -> None:
    stage.now += seconds
    stage.wall += seconds
    stage.try_held()


@NAMINGS
def test_messages_of_an_unknown_client_are_delivered_in_order_once_the_directory_adds_it(
    stage: Stage, client: Client
) -> None:
    (pipeline,), key = stage.pipelines, client.publish_keys[0]
    stage.deliver(pipeline, *sent("a", "b"), key=key)
    stage.deliver(pipeline, message("x"))
    assert identifiers(stage.published) == ["x"], "others pass"
    stage.confirm(1)
    assert stage.acked == [(1, 3, False)]
    wait(stage, AGAIN_SECONDS)
    stage.deliver(pipeline, *sent("c"), key=key)
    assert len(stage.published) == 1 and pipeline.inputs.held == 3 and len(stage.held_up) == 1
    stage.replace_rules(known(client))
    stage.deliver(pipeline, *sent("d"), key=key)
    assert identifiers(stage.published) == ["x", "a", "b", "c", "d"]
    assert not any(publish.possible_duplicate for publish in stage.published), (
        "none of them may have a copy, or was overtaken"
    )
    stage.confirm_all()
    assert stage.acked[1:] == [(1, 5, True)]
    assert [delivery.tag for delivery in stage.received_from] == [3, 1, 2, 4, 5]
    assert (
        stage.shared.sizes.pending_bytes
        == stage.shared.sizes.unsettled_bytes
        == len(pipeline.waiting.sequences)
        == 0
    )


@pytest.mark.parametrize("how", ("blocked", "not writable"))
def test_messages_keep_their_order_when_their_client_is_added_while_routing_is_paused(
    stage: Stage, how: str
) -> None:
    (pipeline,), key = stage.pipelines, IN_OUT.publish_keys[0]
    stage.deliver(pipeline, *sent("a", "b"), key=key)
    if how == "blocked":
        stage.block()
    else:
        stage.flow.writable = False
    stage.replace_rules(known(IN_OUT))
    stage.deliver(pipeline, *sent("c"), key=key)
    assert stage.published == []
    stage.flow.writable = True
    stage.block(False)
    assert identifiers(stage.published) == ["a", "b", "c"]


def test_messages_held_for_an_unknown_client_are_published_only_once_after_it_is_added() -> None:
    """A second publish would have no body, because the body is freed after the first."""
    stage = Stage(known(), decision_seconds=2 * TURN_SECONDS)
    pipeline = stage.pipeline(SHARED_QUEUE)
    stage.deliver(pipeline, *sent("a", "b"), key=IN_OUT.publish_keys[0])
    stage.deliver(pipeline, message("x"), message("y"))
    assert stage.again == 1, "the turn is over: nothing is decided until the loop has read"
    wait(stage, AGAIN_SECONDS)
    stage.replace_rules(known(IN_OUT))
    stage.replace_rules(known(IN_OUT))
    for _ in range(10):
        stage.resume()
    assert sorted(identifiers(stage.published)) == ["a", "b", "x", "y"]
    stage.confirm_all()
    assert (
        stage.shared.sizes.pending_bytes == stage.shared.sizes.unsettled_bytes == 0
        and stage.failures == []
    )


def test_releasing_the_backlog_of_a_newly_added_client_yields_to_the_event_loop() -> None:
    stage = Stage(known(), decision_seconds=TURN_SECONDS)
    stage.deliver(stage.pipeline(SHARED_QUEUE), *sent(*"abcd"), key=IN_OUT.publish_keys[0])
    stage.replace_rules(known(IN_OUT))
    for at in range(1, 5):
        assert identifiers(stage.published) == list("abcd")[:at]
        stage.resume()
    assert len(stage.published) == 4


def test_strict_order_applies_at_once_to_the_held_messages_of_a_newly_added_client(
    stage: Stage,
) -> None:
    (pipeline,), key = stage.pipelines, IN_OUT.publish_keys[0]
    stage.deliver(pipeline, *sent("a", "b"), key=key)
    stage.replace_rules(known(structs.replace(IN_OUT, ordering=Ordering.STRICT)))
    stage.deliver(pipeline, *sent("c"), key=key)
    assert identifiers(stage.published) == ["a"]
    stage.confirm(1, stored=False)
    wait(stage, AGAIN_SECONDS)
    assert identifiers(stage.published) == ["a", "a"]
    stage.confirm_all()
    assert identifiers(stage.published) == ["a", "a", "b", "c"] and stage.acked_tags() == [1, 2, 3]


@NAMINGS
def test_messages_of_an_unknown_client_are_parked_and_reported_after_a_minute(
    stage: Stage, client: Client
) -> None:
    (pipeline,), key = stage.pipelines, client.publish_keys[0]
    stage.deliver(pipeline, *sent("a", "b"), key=key)
    for _ in range(int(HELD_MAX_SECONDS / AGAIN_SECONDS) - 1):
        wait(stage, AGAIN_SECONDS)
    assert stage.published == []
    wait(stage, AGAIN_SECONDS)
    stage.confirm_all()
    assert stage.kinds == ["park", "report"] * 2 and identifiers(stage.published) == [
        "a",
        "a",
        "b",
        "b",
    ]
    for copy, report in zip(stage.published[::2], stage.published[1::2], strict=True):
        assert copy.headers[names.HEADER_REASON] == names.REASON_UNKNOWN_KEY
        assert (report.key, report.code) == (client.inbox("info"), 500)
        assert names.REASON_UNKNOWN_KEY in report.error["errorCause"]
    assert (
        stage.acked_tags() == [1, 2]
        and stage.shared.sizes.pending_bytes == stage.shared.sizes.unsettled_bytes == 0
    )
    stage.deliver(pipeline, *sent("c"), key=key)
    assert len(stage.published) == 4 and pipeline.inputs.held == 1, (
        "the next one waits for a minute of its own"
    )


def test_messages_of_an_unknown_client_are_parked_once_they_exceed_half_the_prefetch(
    stage: Stage,
) -> None:
    (pipeline,) = stage.pipelines
    stage.deliver(pipeline, *sent(*"abcdefgh"), key=IN_OUT.publish_keys[0])
    assert stage.published == []
    stage.deliver(pipeline, *sent("i"), key=IN_OUT.publish_keys[0])
    stage.deliver(pipeline, message("x"))
    assert [(one.kind, *identifiers([one])) for one in stage.published] == [
        ("park", "a"),
        ("forward", "x"),
    ]
    stage.confirm_all()
    assert identifiers(one for one in stage.published if one.kind == "park") == list("abcdefghi")
    assert identifiers(one for one in stage.published if one.kind == "report") == list("abcdefghi")
    assert sorted(stage.acked_tags()) == [*range(1, 11)]


def test_adding_a_client_while_its_messages_are_being_parked_delivers_the_rest(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], *sent("a", "b", "c"), key=IN_OUT.publish_keys[0])
    wait(stage, HELD_MAX_SECONDS / 2)
    wait(stage, HELD_MAX_SECONDS / 2)
    assert stage.kinds == ["park"]
    stage.replace_rules(known(IN_OUT))
    stage.confirm_all()
    assert [(one.kind, *identifiers([one])) for one in stage.published] == [
        ("park", "a"),
        ("forward", "b"),
        ("forward", "c"),
        ("report", "a"),
    ]
    assert stage.acked_tags()[-1] == 3


@NAMINGS
def test_dead_letters_of_an_unknown_client_are_reported_once_the_directory_adds_it(
    stage: Stage, client: Client
) -> None:
    """Another worker already knew the client, and forwarded the message."""
    pipeline = stage.pipeline(names.DEAD_INBOX, Role.DEAD_INBOX)
    headers = {
        names.HEADER_CLIENT: NEW,
        "x-death": [{"reason": "rejected", "queue": SDIS.inboxes[0]}],
    }
    stage.deliver(
        pipeline, *sent("a", "b"), key=SDIS.inboxes[0], exchange=names.DEAD_INBOX, headers=headers
    )
    assert stage.published == [] and pipeline.inputs.held == 2
    stage.replace_rules(known(client))
    assert [(one.key, one.code, one.about) for one in stage.published] == [
        (client.inbox("info"), 500, f"{NEW}_a"),
        (client.inbox("info"), 500, f"{NEW}_b"),
    ]
    stage.confirm_all()
    assert (
        stage.acked_tags(pipeline) == [2]
        and stage.shared.sizes.pending_bytes == stage.shared.sizes.unsettled_bytes == 0
    )


def test_held_messages_of_an_unknown_client_are_left_for_redelivery_when_their_channel_closes(
    stage: Stage,
) -> None:
    (pipeline,) = stage.pipelines
    stage.deliver(pipeline, *sent("a", "b"), key=IN_OUT.publish_keys[0])
    stage.leave(pipeline)
    assert len(pipeline.inputs) == 0 and stage.shared.sizes.pending_bytes == 0
    stage.replace_rules(known(IN_OUT))
    assert stage.published == []
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    stage.deliver(pipeline, *sent("a", "b"), key=IN_OUT.publish_keys[0], redelivered=True)
    assert identifiers(stage.published) == ["a", "b"] and all(
        one.possible_duplicate for one in stage.published
    )


def test_adding_a_client_during_a_broker_alarm_delivers_its_messages_not_yet_parked(
    stage: Stage,
) -> None:
    """The client's next message is ready, but waits for the resource alarm to end."""
    stage.deliver(stage.pipelines[0], *sent("a", "b"), key=IN_OUT.publish_keys[0])
    while not stage.published:
        wait(stage, AGAIN_SECONDS)
    stage.block()
    stage.confirm_all()
    stage.replace_rules(known(IN_OUT))
    stage.block(False)
    stage.confirm_all()
    assert (stage.kinds[0], stage.last.kind, identifiers([stage.last])) == (
        "park",
        "forward",
        ["b"],
    )
    assert stage.acked_tags() == [1, 2] and stage.bugs == []
