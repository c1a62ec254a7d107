"""A message waits until it is answered, refused or dead-lettered, in any order of events."""

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from router.core.protocol.reference import Reference
from router.observe.events import MessageEvent
from tests.support import seeds
from tests.support.query_plans import lookups_of
from tests.unit.watch.making import HUB, NOW, SAMU, SDIS, answer, event, take, waiting_ids
from watch.process.store import Store
from watch.state import State, statuses
from watch.status import waiting
from watch.status.waiting import OVERTAKEN_SECONDS, WAITING_SECONDS, AcknowledgementWait

DEATH = {"action": "refused", "dead_in": SAMU.inbox("message")}
TO_PARTNER = {
    "sender": SAMU.id,
    "client": SAMU.id,
    "recipient": SDIS,
    "queue": HUB.inbox("message"),
}


@pytest.mark.parametrize("order", (1, -1))
def test_an_acknowledgement_from_any_vhost_stops_overdue_tracking_in_any_event_order(
    store: Store, order: int
) -> None:
    taken = take(
        store, *[event("1", inbox_vhost="w"), answer("1", NOW + 3, vhost="x")][::order], event("2")
    )
    assert taken.waits == [AcknowledgementWait("w", SAMU.id, NOW + 3, 3.0)]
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
def test_a_refusal_or_dead_letter_stops_overdue_tracking_until_the_message_is_resent(
    store: Store, end: MessageEvent, order: int
) -> None:
    assert take(store, *[event("1"), end][::order]).waits == [] and waiting_ids(store) == []
    take(store, event("1", NOW + 9))
    assert waiting_ids(store) == ["1"]


@pytest.mark.parametrize("action", ("retried", "parked"))
@pytest.mark.parametrize(
    ("end", "ids"),
    ((answer("1", kind="Error"), ["1"]), (event("1", NOW + 1, **DEATH), ["1"]), (answer("1"), [])),
)
def test_a_resent_message_that_is_retried_or_parked_is_tracked_again_unless_it_was_acknowledged(
    store: Store, end: MessageEvent, ids: list[str], action: str
) -> None:
    take(store, event("1"), end, event("1", NOW - 1, action))
    assert waiting_ids(store) == [], "an attempt before the delivery, from a slow worker"
    take(store, event("1", NOW + 9, action))
    assert waiting_ids(store) == ids


def test_a_consumed_message_answered_with_an_error_is_listed_as_failed_and_tracked_if_resent(
    store: Store,
) -> None:
    take(store, event("1", use_case="RS-RI"))
    store.waiting.drop([message.rowid for message in store.waiting.all()], 0.0)
    take(store, answer("1", NOW + 30, kind="Error"))
    assert [row[0] for row in store.waiting.failed()] == ["1"]
    take(store, event("1", NOW + 40, use_case="RS-RI"))
    assert waiting_ids(store) == ["1"]


def test_a_resent_message_is_not_tracked_if_its_acknowledgement_was_seen_first(
    store: Store,
) -> None:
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
def test_unrelated_events_do_not_stop_the_overdue_tracking_of_a_message(
    store: Store, other: MessageEvent
) -> None:
    take(store, event("1"), other)
    assert [(message.id, message.reader) for message in store.waiting.all()] == [("1", SAMU.id)]


@pytest.mark.parametrize("action", ("retried", "parked"))
def test_an_acknowledgement_stops_overdue_tracking_as_soon_as_the_hub_accepts_it(
    store: Store, action: str
) -> None:
    take(store, event("1"), answer("1", action=action))
    assert waiting_ids(store) == []


def test_overdue_tracking_follows_one_message_id_separately_for_each_recipient(
    store: Store,
) -> None:
    take(
        store,
        event("1"),
        event("1", recipient="fr.health.b", queue="fr.health.b.in.message"),
        answer("1"),
    )
    assert [message.reader for message in store.waiting.all()] == ["fr.health.b"]


@pytest.mark.parametrize("sender", (SDIS, HUB.id))
@pytest.mark.parametrize("order", (1, -1))
def test_an_error_report_from_a_partner_hub_replaces_the_overdue_notice(
    store: Store, sender: str, order: int
) -> None:
    report = answer("1", kind="Error", sender=sender, client=HUB.id, recipient=SAMU.id)
    take(store, *[event("1", **TO_PARTNER), report][::order])
    assert all(message.is_told for message in store.waiting.all())


@pytest.mark.parametrize("order", (1, -1))
def test_an_acknowledgement_in_the_name_of_a_partner_hub_does_not_cancel_the_overdue_notice(
    store: Store, order: int
) -> None:
    take(
        store,
        *[event("1", **TO_PARTNER), answer("1", sender=HUB.id, client=HUB.id, recipient=SAMU.id)][
            ::order
        ],
    )
    assert [message.is_told for message in store.waiting.all()] == [False]


def test_a_sender_that_missed_the_error_reply_of_its_recipient_still_gets_an_overdue_notice(
    store: Store,
) -> None:
    recorded = answer(
        "1", kind="Error", action="discarded", reason="reads_no_reports", unreported="inbox_full"
    )
    take(store, event("1"), recorded)
    assert [(message.is_told, message.inbox_vhost) for message in store.waiting.all()] == [
        (False, "")
    ]


@pytest.mark.parametrize("action", ("noticed", "unreported"))
def test_a_duplicate_of_an_overdue_message_causes_no_second_notice_to_its_sender(
    store: Store, action: str
) -> None:
    take(store, event("1"), event("1", action=action), event("1", NOW + 5))
    assert [message.is_told for message in store.waiting.all()] == [True]


@pytest.mark.parametrize("recipient", (SAMU.id, ""))
@pytest.mark.parametrize(
    ("end", "readers"), (("forwarded", [SAMU.id]), ("refused", []), ("expired", []))
)
def test_a_parked_message_is_tracked_without_an_inbox_until_it_is_forwarded_refused_or_expired(
    store: Store, recipient: str, end: str, readers: list[str]
) -> None:
    take(store, event("1", action="parked", recipient=recipient, sender=SDIS if recipient else ""))
    assert [message.reader for message in store.waiting.all()] == [""]
    take(store, event("1", action=end))
    assert [message.reader for message in store.waiting.all()] == readers


@pytest.mark.parametrize(
    ("reason", "status_code", "ids"),
    (("report_refused", 300, []), ("poison", 0, []), ("poison", 500, ["1"])),
)
def test_a_message_parked_without_parsing_is_tracked_only_if_its_sender_was_told_that_it_is_parked(
    store: Store, reason: str, status_code: int, ids: list[str]
) -> None:
    take(
        store,
        event(
            "1",
            action="parked",
            kind="",
            recipient="",
            sender="",
            reason=reason,
            status_code=status_code,
        ),
    )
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


@settings(max_examples=seeds.examples(150))
@given(st.lists(STEPS, max_size=7))
def test_overdue_tracking_and_the_trace_command_agree_on_whether_a_message_is_unacknowledged(
    steps: list[Any],
) -> None:
    events = [event("1"), *(step(NOW + 1 + at) for at, step in enumerate(steps))]
    with (
        TemporaryDirectory() as folder,
        closing(Store(Path(folder, "w"), may_create=True)) as store,
    ):
        take(store, *events)
        (state,) = (each.state for each in statuses(events) if each.subject.distribution_id == "1")
        assert (waiting_ids(store) == ["1"]) == (state is State.DELIVERED)


def test_storing_an_event_is_not_slower_when_many_recipients_or_senders_share_its_id(
    store: Store,
) -> None:
    with lookups_of(store.database) as lookups:
        hostile = answer(
            "1", kind="Error", sender=HUB.id, client=HUB.id, recipient="fr.health.other"
        )
        refused = event("1", action="refused", recipient="")
        store.waiting.take([event("1", **TO_PARTNER), hostile, refused, answer("1")], 0.0)
        store.waiting.take([event("2"), event("2", action="refused"), answer("2")], 0.0)
    assert {"waiting", "ended"} <= {lookup.table for lookup in lookups}
    for lookup in lookups:
        has_sender = not lookup.columns.isdisjoint({"sender", "client"})
        has_recipient = not lookup.columns.isdisjoint({"recipient", "reader"})
        if lookup.table == "failure":
            assert has_recipient, lookup
        elif lookup.columns != {"rowid"}:
            assert "key" in lookup.columns and has_sender and has_recipient, lookup


def test_an_acknowledgement_sent_to_a_partner_hub_stops_overdue_tracking_for_the_original_sender(
    store: Store,
) -> None:
    take(store, event("1"), answer("1", recipient=HUB.id))
    assert waiting_ids(store) == []


def test_pending_messages_are_evicted_from_the_heaviest_client_first_and_expire_with_age(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(waiting, "ROWS_MAX", 3)
    take(store, event("own", **TO_PARTNER), *(event(f"flood-{number}") for number in range(5)))
    take(store, *(answer(f"nothing-{number}") for number in range(9)))
    assert store.waiting.trim(1.0) == 3 and waiting_ids(store) == ["flood-3", "flood-4", "own"]
    assert store.database.execute("SELECT count(*) FROM ended").fetchone() == (3,)
    assert store.waiting.trim(WAITING_SECONDS + 9) == 0 and waiting_ids(store) == []
    assert store.database.execute("SELECT * FROM ended").fetchall() == []


@pytest.mark.parametrize(
    "lesser", [{"use_case": "GEO-POS"}, {"use_case": "RS-SR"}, {"exercise": True}]
)
def test_an_overfull_tracking_table_drops_real_cases_last(
    store: Store, monkeypatch: pytest.MonkeyPatch, lesser: dict
) -> None:
    monkeypatch.setattr(waiting, "CLIENT_ROWS_MAX", 2)
    take(
        store,
        event("own", **TO_PARTNER),
        event("case"),
        *(event(f"at-{n}", **lesser) for n in range(3)),
    )
    assert store.waiting.trim(1.0) == 2 and waiting_ids(store) == ["at-2", "case", "own"]


def test_a_flood_of_replies_does_not_make_the_watch_forget_an_acknowledged_message(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(waiting, "ROWS_MAX", 3)
    take(store, event("1"), answer("1"), *(answer(f"nothing-{number}") for number in range(9)))
    store.waiting.trim(1.0)
    take(store, event("1", NOW + 60))
    assert waiting_ids(store) == []


def test_an_acknowledgement_refused_for_quota_still_stops_overdue_tracking_of_its_message(
    store: Store,
) -> None:
    take(
        store,
        event("1"),
        event("2"),
        answer("1", action="refused", over_quota=True),
        answer("2", action="refused"),
    )
    assert waiting_ids(store) == ["2"]


def test_messages_that_their_recipient_answered_with_a_refusal_or_an_error_are_listed(
    store: Store,
) -> None:
    take(store, event("1"), answer("1", ack_refused=True), answer("2", kind="Error"), event("2"))
    take(store, event("3"), answer("3"), answer("made up", kind="Error"))
    assert [row[0] for row in store.waiting.failed()] == ["2", "1"]


def test_marking_an_already_answered_message_as_notified_does_not_mark_a_newer_message(
    store: Store,
) -> None:
    take(store, event("late"))
    (late,) = store.waiting.all()
    take(store, answer("late"), event("new"))
    store.waiting.set_notified(late)
    assert [(message.id, message.is_told) for message in store.waiting.all()] == [("new", False)]


def test_a_resent_message_is_tracked_even_if_its_event_precedes_the_first_dead_letter(
    store: Store,
) -> None:
    take(store, event("1"), event("1", NOW + 2), event("1", NOW + 1, **DEATH))
    assert [message.at for message in store.waiting.all()] == [NOW + 2]
    take(store, event("1", NOW + 3, **DEATH))
    assert waiting_ids(store) == []


@pytest.mark.parametrize("kind", ("Ack", "Error", "Report", ""))
def test_a_waiting_message_stores_the_error_code_of_a_refused_reply_of_any_kind(
    store: Store, kind: str
) -> None:
    take(store, event("1"), answer("1", action="refused", kind=kind, status_code=300))
    assert [message.ack_refusal_code for message in store.waiting.all()] == [300]


def test_an_acknowledgement_that_its_inbox_dead_letters_does_not_count_as_refused_by_the_hub(
    store: Store,
) -> None:
    take(store, event("1"), answer("1", **DEATH, status_code=500))
    assert [message.ack_refusal_code for message in store.waiting.all()] == [0]


@pytest.mark.parametrize(("action", "left"), (("forwarded", []), ("parked", ["1"])))
def test_an_undecoded_dead_letter_stops_the_tracking_of_a_delivered_but_not_a_parked_message(
    store: Store, action: str, left: list[str]
) -> None:
    take(store, event("1", action=action), event("1", NOW + 1, recipient="", sender="", **DEATH))
    assert waiting_ids(store) == left


def test_a_redelivery_by_the_broker_is_not_taken_for_a_resent_message(store: Store) -> None:
    take(store, event("1"), event("1", NOW + 2, redelivered=True), event("1", NOW + 1, **DEATH))
    assert waiting_ids(store) == []


def test_a_failed_message_is_not_tracked_again_when_the_broker_only_redelivers_it(
    store: Store,
) -> None:
    take(store, event("1"), answer("1", kind="Error"), event("1", NOW + 9, redelivered=True))
    assert waiting_ids(store) == []


def test_a_waiting_message_keeps_its_lifetime_and_its_route(store: Store) -> None:
    take(store, event("1", life_ms=1500, inbox_vhost="w"), event("2", sender=""))
    newer, older = store.waiting.all()
    assert (older.life_seconds, older.vhost, older.inbox_vhost) == (1.5, "v", "w")
    assert (newer.sender, newer.inbox_vhost, newer.is_told) == (HUB.id, "v", False)


def test_an_error_report_from_another_party_of_a_partner_hub_does_not_cancel_the_overdue_notice(
    store: Store,
) -> None:
    report = answer("1", kind="Error", sender="fr.fire.other", client=HUB.id, recipient=SAMU.id)
    take(store, event("1", **TO_PARTNER), report)
    assert [message.is_told for message in store.waiting.all()] == [False]


def test_a_parked_message_is_still_tracked_when_a_worker_receives_it_again(store: Store) -> None:
    take(store, event("1", action="parked"), event("1", NOW + 1, "received"))
    assert waiting_ids(store) == ["1"]


@pytest.mark.parametrize(
    "other",
    (event("1", NOW + 1, "refused"), event("1", NOW + 1, "expired")),
    ids=("refused", "expired"),
)
def test_a_refusal_or_expiry_outside_an_inbox_does_not_move_the_deadline_to_a_resent_copy(
    store: Store, other: MessageEvent
) -> None:
    take(store, event("1"), event("1", NOW + 2), other)
    assert [message.at for message in store.waiting.all()] == [NOW]


def test_a_dead_lettered_message_whose_resent_copy_is_parked_is_not_tracked_as_in_an_inbox(
    store: Store,
) -> None:
    take(store, event("1"), event("1", NOW + 2, "parked"), event("1", NOW + 1, **DEATH))
    assert [message for message in store.waiting.all() if message.reader] == []


@pytest.mark.parametrize(
    ("seconds", "ids"), ((OVERTAKEN_SECONDS - 1, []), (OVERTAKEN_SECONDS, ["1"]))
)
def test_a_message_resent_long_after_a_refusal_is_tracked_even_if_its_clock_is_behind(
    store: Store, seconds: float, ids: list[str]
) -> None:
    store.waiting.take([event("1"), answer("1", NOW + 1, kind="Error")], 100.0)
    store.waiting.take([event("1", NOW + 1)], 100.0 + seconds)
    assert waiting_ids(store) == ids


def test_messages_skipped_by_the_rate_limit_are_counted_only_if_delivered_and_not_positions(
    store: Store,
) -> None:
    events = [event("1", exercise=True), event("3", use_case="GEO-POS")]
    events.append(event("2", action="parked", exercise=True))
    followed = store.waiting.take(events, 0.0, lambda _: False)
    assert (followed.untracked, followed.kept, waiting_ids(store)) == (1, [], [])


@pytest.mark.parametrize("admitted", ((False, True), (True, False)))
def test_an_answer_to_several_untracked_messages_is_dropped_if_any_part_exceeds_the_rate_limit(
    store: Store, admitted: tuple[bool, bool]
) -> None:
    verdicts = iter(admitted)
    both = answer("1", more_references=(Reference("2"),))
    assert store.waiting.take([both], 0.0, lambda _: next(verdicts)).kept == []


def test_a_sender_that_loops_behind_a_partner_hub_evicts_only_its_own_waiting_messages(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("watch.status.waiting.CLIENT_ROWS_MAX", 3)
    take(store, event("honest"), *(event(f"loop{n}", sender="fr.fire.loops") for n in range(5)))
    assert store.waiting.trim(0.0) == 3
    assert waiting_ids(store) == ["honest", "loop3", "loop4"]
