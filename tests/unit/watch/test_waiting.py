"""A message waits until its recipient answers or the hub gives it up, in whatever order the workers report that."""

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from router.observe.events import MessageEvent
from tests.unit.watch.making import HUB, NOW, SAMU, SDIS, answer, event, take, waiting_ids
from watch import waiting
from watch.state import State, statuses
from watch.store import Store
from watch.waiting import WAITING_SECONDS, Wait

DEATH = {"action": "refused", "dead_in": SAMU.inbox("message")}
TO_PARTNER = {"sender": SAMU.id, "client": SAMU.id, "recipient": SDIS, "queue": HUB.inbox("message")}


@pytest.mark.parametrize("order", (1, -1))
def test_an_acknowledgement_from_any_vhost_ends_the_wait_in_any_order(store: Store, order: int) -> None:
    taken = take(store, *[event("1", inbox_vhost="w"), answer("1", NOW + 3, vhost="x")][::order], event("2"))
    assert taken.waits == [Wait("w", SAMU.id, NOW + 3, 3.0)]
    assert take(store, event("1", NOW + 4), answer("1", NOW + 5)).waits == [], "a repetition"
    assert waiting_ids(store) == ["2"]


@pytest.mark.parametrize("order", (1, -1))
@pytest.mark.parametrize(
    "end",
    (
        answer("1", kind="Error"),
        answer("1", ack_refused=True),
        answer("1", ack_step="ERREUR"),
        event("1", NOW + 1, **DEATH),
    ),
)
def test_a_refusal_or_a_death_ends_the_wait_until_the_message_is_sent_again(
    store: Store, end: MessageEvent, order: int
) -> None:
    assert take(store, *[event("1"), end][::order]).waits == [] and waiting_ids(store) == []
    take(store, event("1", NOW + 9))
    assert waiting_ids(store) == ["1"]


@pytest.mark.parametrize("action", ("retried", "parked"))
@pytest.mark.parametrize(
    ("end", "ids"), ((answer("1", kind="Error"), ["1"]), (event("1", NOW + 1, **DEATH), ["1"]), (answer("1"), []))
)
def test_a_message_that_is_sent_again_waits_also_if_it_finds_its_inbox_full(
    store: Store, end: MessageEvent, ids: list[str], action: str
) -> None:
    take(store, event("1"), end, event("1", NOW - 1, action))
    assert waiting_ids(store) == [], "an attempt before the delivery, from a slow worker"
    take(store, event("1", NOW + 9, action))
    assert waiting_ids(store) == ids


def test_a_message_that_fails_after_it_left_its_inbox_is_found_and_waits_when_sent_again(store: Store) -> None:
    take(store, event("1", use_case="RS-RI"))
    store.waiting.drop([message.rowid for message in store.waiting.all()], 0.0)
    take(store, answer("1", NOW + 30, kind="Error"))
    assert [row[0] for row in store.waiting.failed()] == ["1"]
    take(store, event("1", NOW + 40, use_case="RS-RI"))
    assert waiting_ids(store) == ["1"]


def test_the_acknowledgement_of_a_message_that_was_sent_again_may_be_ahead_of_it(store: Store) -> None:
    take(store, event("1"), answer("1", kind="Error"), answer("1", NOW + 10), event("1", NOW + 9))
    assert waiting_ids(store) == []


@pytest.mark.parametrize(
    "other",
    (
        answer("1", sender="fr.health.other", client="fr.health.other"),
        answer("1", recipient="fr.fire.other"),
        answer("1", action="refused"),
        answer("1", action="parked", reason="report_refused"),
        event("1", action="refused"),
        event("1", action="refused", client="fr.health.other"),
        event("1", action="retried"),
        event("1", action="expired", recipient=""),
        event("1", action="lost"),
    ),
)
def test_nothing_else_ends_a_wait_in_an_inbox(store: Store, other: MessageEvent) -> None:
    take(store, event("1"), other)
    assert [(message.id, message.reader) for message in store.waiting.all()] == [("1", SAMU.id)]


@pytest.mark.parametrize("action", ("retried", "parked"))
def test_an_answer_counts_once_the_hub_has_accepted_it(store: Store, action: str) -> None:
    take(store, event("1"), answer("1", action=action))
    assert waiting_ids(store) == []


def test_one_id_waits_for_each_of_its_recipients(store: Store) -> None:
    take(store, event("1"), event("1", recipient="fr.health.b", queue="fr.health.b.in.message"), answer("1"))
    assert [message.reader for message in store.waiting.all()] == ["fr.health.b"]


@pytest.mark.parametrize("sender", (SDIS, HUB.id))
@pytest.mark.parametrize("order", (1, -1))
def test_the_report_of_a_partner_hub_takes_the_place_of_the_notice(store: Store, sender: str, order: int) -> None:
    report = answer("1", kind="Error", sender=sender, client=HUB.id, recipient=SAMU.id)
    take(store, *[event("1", **TO_PARTNER), report][::order])
    assert all(message.is_told for message in store.waiting.all())


@pytest.mark.parametrize("order", (1, -1))
def test_a_partner_hub_that_acknowledges_in_its_own_name_leaves_the_notice_due(store: Store, order: int) -> None:
    take(store, *[event("1", **TO_PARTNER), answer("1", sender=HUB.id, client=HUB.id, recipient=SAMU.id)][::order])
    assert [message.is_told for message in store.waiting.all()] == [False]


def test_a_recorded_error_report_leaves_the_notice_due_and_blames_no_recipient(store: Store) -> None:
    recorded = answer("1", kind="Error", action="discarded", reason="reads_no_reports", unreported="inbox_full")
    take(store, event("1"), recorded)
    assert [(message.is_told, message.inbox_vhost) for message in store.waiting.all()] == [(False, "")]


@pytest.mark.parametrize("action", ("noticed", "unreported"))
def test_a_message_still_waits_after_its_notice_and_a_copy_brings_no_second_one(store: Store, action: str) -> None:
    take(store, event("1"), event("1", action=action), event("1", NOW + 5))
    assert [message.is_told for message in store.waiting.all()] == [True]


@pytest.mark.parametrize("recipient", (SAMU.id, ""))
@pytest.mark.parametrize(("end", "readers"), (("forwarded", [SAMU.id]), ("refused", []), ("expired", [])))
def test_a_parked_message_waits_in_no_inbox_until_its_next_outcome(
    store: Store, recipient: str, end: str, readers: list[str]
) -> None:
    take(store, event("1", action="parked", recipient=recipient, sender=SDIS if recipient else ""))
    assert [message.reader for message in store.waiting.all()] == [""]
    take(store, event("1", action=end))
    assert [message.reader for message in store.waiting.all()] == readers


@pytest.mark.parametrize(
    ("reason", "status_code", "ids"), (("report_refused", 300, []), ("poison", 0, []), ("poison", 500, ["1"]))
)
def test_an_error_report_that_is_parked_undecoded_waits_for_nothing(
    store: Store, reason: str, status_code: int, ids: list[str]
) -> None:
    take(store, event("1", action="parked", kind="", recipient="", sender="", reason=reason, status_code=status_code))
    assert waiting_ids(store) == ids


STEPS = st.sampled_from(
    (
        lambda at: event("1", at),
        lambda at: event("1", at, redelivered=True),
        lambda at: event("1", at, **DEATH),
        lambda at: event("1", at, "noticed"),
        lambda at: answer("1", at),
        lambda at: answer("1", at, ack_refused=True),
    )
)


@settings(max_examples=150, deadline=None)
@given(st.lists(STEPS, max_size=7))
def test_a_message_waits_exactly_while_trace_says_that_it_has_no_answer(steps: list[Any]) -> None:
    events = [event("1"), *(step(NOW + 1 + at) for at, step in enumerate(steps))]
    with TemporaryDirectory() as folder, closing(Store(Path(folder, "w"), may_create=True)) as store:
        take(store, *events)
        (state,) = (each.state for each in statuses(events) if each.subject.distribution_id == "1")
        assert (waiting_ids(store) == ["1"]) == (state is State.DELIVERED)


def test_an_event_costs_the_same_whatever_its_id(store: Store) -> None:
    """Counts the steps of SQLite's virtual machine, which a busy machine does not change."""

    def cost(identifier: str) -> int:
        steps = []
        store.database.set_progress_handler(lambda: steps.append(1), 1)
        hostile = answer(identifier, kind="Error", sender=HUB.id, client=HUB.id, recipient="fr.health.other")
        refused = event(identifier, action="refused", recipient="")
        store.waiting.take([event(identifier, **TO_PARTNER), hostile, refused, answer(identifier)], 0.0)
        return len(steps)

    take(store, *(event("same", **TO_PARTNER | {"recipient": f"fr.fire.r{number}"}) for number in range(2000)))
    assert cost("same") <= 1.2 * cost("fresh")


def test_an_event_costs_the_same_however_many_senders_behind_a_partner_have_used_its_id(store: Store) -> None:
    def cost(identifier: str) -> int:
        steps = []
        store.database.set_progress_handler(lambda: steps.append(1), 1)
        store.waiting.take([event(identifier), event(identifier, action="refused"), answer(identifier)], 0.0)
        return len(steps)

    take(store, *(event("same", sender=f"fr.fire.s{number}") for number in range(2000)))
    assert cost("same") <= 1.2 * cost("fresh")


def test_an_answer_to_a_partner_hub_ends_the_wait_of_the_sender_behind_it(store: Store) -> None:
    take(store, event("1"), answer("1", recipient=HUB.id))
    assert waiting_ids(store) == []


def test_the_client_with_the_most_messages_makes_room_and_old_ones_go(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(waiting, "ROWS_MAX", 3)
    take(store, event("own", **TO_PARTNER), *(event(f"flood-{number}") for number in range(5)))
    take(store, *(answer(f"nothing-{number}") for number in range(9)))
    assert store.waiting.trim(1.0) == 3 and waiting_ids(store) == ["flood-3", "flood-4", "own"]
    assert store.database.execute("SELECT count(*) FROM ended").fetchone() == (3,)
    assert store.waiting.trim(WAITING_SECONDS + 9) == 0 and waiting_ids(store) == []
    assert store.database.execute("SELECT * FROM ended").fetchall() == []


def test_messages_that_failed_at_their_recipient_are_kept(store: Store) -> None:
    take(store, event("1"), answer("1", ack_refused=True), answer("2", kind="Error"), event("2"))
    take(store, event("3"), answer("3"), answer("made up", kind="Error"))
    assert [row[0] for row in store.waiting.failed()] == ["2", "1"]


def test_a_new_message_never_gets_the_row_number_of_one_that_was_judged_late(store: Store) -> None:
    take(store, event("late"))
    (late,) = store.waiting.all()
    take(store, answer("late"), event("new"))
    store.waiting.set_told(late)
    assert [(message.id, message.is_told) for message in store.waiting.all()] == [("new", False)]
