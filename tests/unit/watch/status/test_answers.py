"""A recipient that has answered is not reported as silent (docs/delivery/watch.md#overdue)."""

from router.core.protocol.reference import Reference
from router.names import REASON_REPORT_FAILED
from tests.unit.watch.making import answer, event, take, waiting_ids
from watch.process.store import Store
from watch.state import State, statuses

OF_THREE = answer("1", more_references=(Reference("2"), Reference("3", refused=True)))


def test_an_envelope_with_several_acknowledgements_marks_each_of_their_messages_as_answered(
    store: Store,
) -> None:
    take(store, *map(event, "1234"), OF_THREE)
    assert waiting_ids(store) == ["4"]
    assert [each[0] for each in store.waiting.failed()] == ["3"]


def test_the_history_of_each_message_shows_its_reply_when_one_envelope_answers_several(
    store: Store,
) -> None:
    take(store, *map(event, "123"), OF_THREE)
    for identifier, state in (("2", State.ACKNOWLEDGED), ("3", State.FAILED)):
        found = [each.event for each in store.index.find({identifier}).events]
        assert statuses(found)[0].state is state


def test_a_waiting_message_stores_the_code_of_a_refused_acknowledgement_only_from_its_recipient(
    store: Store,
) -> None:
    refused = {"action": "refused", "status_code": 300}
    take(
        store,
        *map(event, "123"),
        answer("1", **refused),
        answer("2", client="fr.health.other", **refused),
    )
    take(store, answer("3", action="retried", reason=REASON_REPORT_FAILED))
    assert {each.id: each.ack_refusal_code for each in store.waiting.all()} == {
        "1": 300,
        "2": 0,
        "3": 0,
    }


def test_an_envelope_beyond_the_rate_limit_keeps_only_its_replies_to_unacknowledged_messages(
    store: Store,
) -> None:
    take(store, *map(event, "12"))
    flood = answer(
        "1", more_references=(*(Reference(f"x{number}") for number in range(1000)), Reference("2"))
    )
    (kept,) = store.waiting.take([flood], 0.0, admit=lambda _: False).kept
    assert (waiting_ids(store), kept.more_references) == ([], (Reference("2"),))
