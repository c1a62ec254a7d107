"""`hubex trace` and the web interface derive the same state of a message from its events."""

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from router.observe.events import ACTIONS, MessageEvent, message_event
from tests.support import seeds
from tests.unit.admin.trace.making import SAMU, SDIS, at, common, passed
from watch.state import State, statuses
from web.sandbox.messages.store import MessageStore

OTHER = "fr.health.samu770"


def sent(seconds: float, **more: Any) -> list[MessageEvent]:
    return passed("a_1", seconds, **more)


def answered(seconds: float, kind: str = "Ack", **says: Any) -> list[MessageEvent]:
    return passed(
        f"b_{seconds}", seconds, sender=SAMU, recipient=SDIS, kind=kind, references="a_1", **says
    )


def died(seconds: float) -> list[MessageEvent]:
    facts = common("a_1", status_code=500, reason="rejected", dead_in=f"{SAMU}.in.message")
    return [message_event("refused", at=at(seconds), **facts)]


def step(action: str, seconds: float, **more: Any) -> list[MessageEvent]:
    return [message_event(action, at=at(seconds), **common("a_1", **more))]


def failed_as(action: str, seconds: float) -> list[MessageEvent]:
    return step("received", seconds) + step(action, seconds)


HOUR = 3600
STORIES = {
    "noticed": (sent(0) + step("noticed", 60), State.DELIVERED),
    "noticed, acknowledged": (sent(0) + step("noticed", 60) + answered(50), State.ACKNOWLEDGED),
    "lost": (sent(0) + step("lost", 9), State.LOST),
    "parked, lost": (failed_as("parked", 0) + step("lost", 9, recipient=""), State.LOST),
    "lost, and acknowledged all the same": (
        sent(0) + step("lost", 9) + answered(8),
        State.ACKNOWLEDGED,
    ),
    "lost, sent again": (sent(0) + step("lost", 9) + sent(10), State.DELIVERED),
    "lost twice": (sent(0) + step("lost", 9) + sent(10) + step("lost", 11), State.LOST),
    "retried, sent again, retried": (
        failed_as("retried", 0) + sent(1, attempt=1) + failed_as("retried", 2),
        State.RETRIED,
    ),
    "refused, clock set back, corrected": (
        failed_as("refused", HOUR) + sent(1) + answered(2),
        State.ACKNOWLEDGED,
    ),
    "stored without a confirm, parked, acknowledged": (
        failed_as("parked", 9) + answered(2),
        State.ACKNOWLEDGED,
    ),
    "refused, and answered by a guess": (failed_as("refused", 0) + answered(1), State.REFUSED),
    "failed, sent again, parked": (
        sent(0) + answered(1, "Error") + failed_as("parked", 2),
        State.PARKED,
    ),
    "unanswered": (sent(0), State.DELIVERED),
    "acknowledged": (sent(0) + answered(1), State.ACKNOWLEDGED),
    "the answer's machine has a late clock": (sent(0) + answered(-1, "Error"), State.FAILED),
    "rejected": (sent(0) + died(1), State.REFUSED),
    "rejected, sent again": (sent(0) + died(1) + sent(2), State.DELIVERED),
    "rejected twice": (sent(0) + died(1) + sent(2) + died(3), State.REFUSED),
    "rejected, sent again, acknowledged": (
        sent(0) + died(1) + sent(2) + answered(3),
        State.ACKNOWLEDGED,
    ),
    "received, then failed": (
        sent(0) + answered(1) + answered(2, ack_step="ERREUR") + answered(3),
        State.FAILED,
    ),
    "failed, sent again": (
        sent(0) + answered(1) + answered(2, "Error") + sent(3, possible_duplicate=True),
        State.DELIVERED,
    ),
    "failed, sent again, acknowledged": (
        sent(0) + answered(1, "Error") + sent(2) + answered(3),
        State.ACKNOWLEDGED,
    ),
    "failed, duplicated by the hub": (
        sent(0) + answered(1, "Error") + sent(2, redelivered=True),
        State.FAILED,
    ),
    "acknowledged, sent again": (sent(0) + answered(1) + sent(2), State.ACKNOWLEDGED),
    "acknowledged, a copy died": (sent(0) + answered(1) + died(2), State.ACKNOWLEDGED),
    "a stranger used its id": (
        [
            *sent(0),
            message_event("refused", at=at(1), status_code=200, **common("a_1", client=OTHER)),
        ],
        State.DELIVERED,
    ),
}


@pytest.mark.parametrize("backwards", [False, True])
@pytest.mark.parametrize("name", STORIES)
def test_the_trace_command_and_the_web_ui_derive_the_same_message_state_from_events(
    name: str, backwards: bool, tmp_path: Path
) -> None:
    events, state = STORIES[name]
    events = events[::-1] if backwards else events
    own = [
        each
        for each in statuses(events)
        if (each.subject.distribution_id, each.subject.client) == ("a_1", SDIS)
    ]
    assert [each.state for each in own] == [state]
    with closing(MessageStore(tmp_path / "history")) as message_store:
        for event in events:
            message_store.take([event])
        row = message_store.lists.message("v", SDIS, "a_1")
        assert row is not None and row.state == state


def test_resending_a_message_restarts_its_acknowledgement_deadline_only_if_delivery_failed() -> (
    None
):
    assert statuses(sent(0) + died(1) + sent(2))[0].delivered_at == at(2)
    assert statuses(sent(0) + step("lost", 1) + sent(2))[0].delivered_at == at(2)
    assert statuses(sent(0) + sent(2))[0].delivered_at == at(0)


def _step(action: str, seconds: int, is_answer: bool, more: dict[str, Any]) -> MessageEvent:
    facts = common("b_1", SAMU, SDIS, kind="Ack", references="a_1") if is_answer else common("a_1")
    return message_event(action, at=at(seconds), **facts | more)


STEPS = st.builds(
    _step,
    st.sampled_from(["forwarded", "forwarded", "forwarded", *ACTIONS]),
    st.integers(0, 3),  # few values, so that times are often equal
    st.booleans(),
    st.fixed_dictionaries(
        {},
        optional={
            "worker": st.just(1),
            "ack_refused": st.just(True),
            "redelivered": st.just(True),
            "attempt": st.just(1),
            "dead_in": st.just("q"),
            "inbox_vhost": st.just("w"),
        },
    ),
)


@st.composite
def reordered(draw: st.DrawFn) -> tuple[list[MessageEvent], list[MessageEvent]]:
    """Draw events of a message and its answers, and a shuffled copy with duplicates."""
    events = draw(st.lists(STEPS, min_size=1, max_size=8))
    return events, draw(
        st.permutations(events + draw(st.lists(st.sampled_from(events), max_size=4)))
    )


@given(reordered())
def test_message_state_does_not_depend_on_event_order_or_duplicates(
    both: tuple[list[MessageEvent], list[MessageEvent]],
) -> None:
    assert statuses(both[0]) == statuses(both[1])


@settings(max_examples=seeds.examples(40))
@given(reordered())
def test_the_web_ui_history_reaches_the_same_state_for_any_event_order_and_batching(
    both: tuple[list[MessageEvent], list[MessageEvent]],
) -> None:
    def stored(batches: list[list[MessageEvent]]) -> object:
        with (
            TemporaryDirectory() as folder,
            closing(MessageStore(Path(folder, "history"))) as message_store,
        ):
            for batch in batches:
                message_store.take(batch)
            row = message_store.lists.message("v", SDIS, "a_1")
            return row and row.state

    assert stored([both[0]]) == stored([[event] for event in both[1]])


def states_of(events: list[MessageEvent]) -> list[tuple[str, State]]:
    found = (each for each in statuses(events) if each.subject.distribution_id == "a_1")
    return [(each.subject.recipient, each.state) for each in found]


@pytest.mark.parametrize(
    ("action", "changes", "state"),
    [
        ("forwarded", {}, State.ACKNOWLEDGED),
        ("discarded", {"reason": "reads_no_reports", "kind": "Error"}, State.FAILED),
        ("refused", {}, State.DELIVERED),
        ("forwarded", {"sender": OTHER, "client": OTHER}, State.DELIVERED),
        ("forwarded", {"recipient": OTHER}, State.DELIVERED),
        ("forwarded", {"sender": OTHER}, State.ACKNOWLEDGED),
        ("forwarded", {"client": OTHER}, State.ACKNOWLEDGED),
        ("forwarded", {"distribution_id": "a_1"}, State.ACKNOWLEDGED),
    ],
    ids=str,
)
def test_only_an_accepted_answer_from_recipient_to_sender_marks_a_message_acknowledged_or_failed(
    action: str, changes: dict[str, str], state: State
) -> None:
    facts = common("b_1", SAMU, SDIS, kind="Ack", references="a_1") | changes
    assert states_of([*sent(0), message_event(action, at=at(1), **facts)])[0] == (SAMU, state)


def test_a_message_between_two_parties_of_one_client_can_be_acknowledged() -> None:
    facts = common("b_1", SAMU, SDIS, kind="Ack", references="a_1") | {"client": SDIS}
    events = [*sent(0), message_event("forwarded", at=at(1), **facts)]
    assert states_of(events) == [(SAMU, State.ACKNOWLEDGED)]


def test_one_message_id_has_a_state_of_its_own_for_each_recipient() -> None:
    events = sent(0) + step("refused", 1, recipient=OTHER)
    assert states_of(events) == [(SAMU, State.DELIVERED), (OTHER, State.REFUSED)]
