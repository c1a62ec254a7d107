"""Which message ends a run of rejected cases, if its recipient takes it without an answer."""

import pytest

from tests.unit.watch.making import SAMU, event, take
from watch.outages import failing_runs
from watch.store import Store


def reject(store: Store, identifier: str, use_case: str) -> None:
    take(store, event(identifier, use_case=use_case))
    inbox = SAMU.inbox("message")
    take(store, event(identifier, action="refused", dead_in=inbox, reason="rejected"))


def notice_empty_inbox(store: Store) -> None:
    store.waiting.drop([each.rowid for each in store.waiting.all()], store.position().time.now)


@pytest.mark.parametrize("is_noticed_at_once", (True, False))
@pytest.mark.parametrize(
    ("first", "taken", "second", "is_failing"),
    [
        ("RS-DR", "RC-EDA", "RS-RR", False),
        ("RS-DR", "RS-EDA", "RS-DR", False),
        ("RS-DR", "RS-EDA-MAJ", "RS-RR", False),
        ("RC-EDA", "RS-EDA", "RC-EDA", False),
        ("RC-EDA", "EMSI", "RC-EDA", True),
        ("RS-EDA", "RS-SR", "RS-EDA", True),
        ("RS-EDA", "GEO-REQ", "RC-EDA", True),
        ("RS-EDA", "RS-URL", "RS-EDA", True),
    ],
)
def test_a_case_between_two_rejections_ends_their_run_but_a_status_or_a_link_does_not(
    store: Store, first: str, taken: str, second: str, is_failing: bool, is_noticed_at_once: bool
) -> None:
    take(store)  # event time begins to run at a worker's second batch
    reject(store, "1", first)
    take(store, event("2", use_case=taken))
    if is_noticed_at_once:
        notice_empty_inbox(store)
    reject(store, "3", second)
    notice_empty_inbox(store)
    runs = failing_runs(store.waiting.failures.all(), store.position().time.now)
    assert bool(runs) is is_failing


def test_a_case_that_was_taken_before_two_rejections_does_not_end_their_run(store: Store) -> None:
    take(store, event("1"))
    reject(store, "2", "RC-EDA")
    reject(store, "3", "RC-EDA")
    notice_empty_inbox(store)
    assert failing_runs(store.waiting.failures.all(), store.position().time.now)
