"""Which message ends a run of rejected cases, and which errors make one."""

import pytest

from tests.unit.watch.making import NOW, SAMU, answer, event, take
from watch.process.store import Store
from watch.status.failures import READER_ROWS_MAX, DeliveredCase
from watch.status.late_errors import LateErrors
from watch.status.outages import failing_runs
from watch.status.waiting import WaitingTable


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


def play(store, verdicts, delay_seconds=0, gap_seconds=5, first=0, **fields):
    """Acknowledge a case every few seconds, and send an error for each `x` after a delay."""
    last = gap_seconds * len(verdicts) + 3 * delay_seconds + 30
    for second in range(last):
        events = []
        for number, verdict in enumerate(verdicts):
            name = str(first + number)
            if second == gap_seconds * number:
                events += [event(name, **fields), answer(name)]
            if second == gap_seconds * number + delay_seconds and verdict == "x":
                events.append(answer(name, NOW + 2, kind="Error"))
        take(store, *events)
        notice_empty_inbox(store)
    runs = failing_runs(store.waiting.failures.all(), store.position().time.now)
    return sum(each.messages for run in runs.values() for each in run)


@pytest.mark.parametrize("delay_seconds", [0, 3, 40, 200])
@pytest.mark.parametrize(
    ("verdicts", "failing"),
    [
        ("xxxxxxxx", 8),
        ("..xx", 2),
        ("x.xxx", 3),
        ("...x....", 0),
        ("...x", 0),
        ("x.x.x.x", 0),
        ("xxx.", 0),
    ],
)
def test_cases_that_are_acknowledged_and_then_fail_are_a_run_until_one_does_not_fail(
    store, verdicts, failing, delay_seconds
):
    take(store)
    assert play(store, verdicts, delay_seconds) == failing


@pytest.mark.parametrize("fields", [{"exercise": True}, {"use_case": "RS-SR"}])
def test_late_errors_about_exercises_or_statuses_make_no_run(store, fields):
    take(store)
    assert play(store, "xxxx", **fields) == 0


def test_a_run_of_late_errors_outlasts_a_restart_of_the_watch(store):
    take(store)
    play(store, "xxx", 2)
    store.waiting = WaitingTable(store.database)
    assert play(store, "x", 2, first=3) == 4


def runs_over_time(store, delays):
    """Acknowledge a case each 15 s, fail it after its delay, and yield whether a run lasts."""
    take(store)
    for second in range(15 * len(delays)):
        events = []
        for number, delay_seconds in enumerate(delays):
            if second == 15 * number:
                events += [event(str(number)), answer(str(number))]
            if delay_seconds is not None and second == 15 * number + delay_seconds:
                events.append(answer(str(number), NOW + 2, kind="Error"))
        take(store, *events)
        notice_empty_inbox(store)
        yield bool(failing_runs(store.waiting.failures.all(), store.position().time.now))


def test_two_bad_cases_among_good_ones_are_no_run_when_the_older_error_comes_last(store):
    assert not any(runs_over_time(store, [315, *[None] * 19, 0, *[None] * 30]))


def test_a_run_of_errors_with_quick_and_slow_delays_is_steady(store):
    assert all(list(runs_over_time(store, [0, 100, 5, 45, 0, 120] * 8))[200:])


def test_invented_recipients_behind_a_partner_hub_keep_no_more_probations_than_failures(store):
    failures = store.waiting.failures
    late_errors = LateErrors(failures)
    for number in range(READER_ROWS_MAX + 500):
        case = DeliveredCase(str(number), "vhost", "partner", f"room{number}", "RC-EDA", number)
        late_errors.note_taken(case, number, is_acknowledged=True)
        late_errors.note_error("partner", case.key, number)
    late_errors.judge(2000)
    failures.trim(2000)
    late_errors.trim()
    assert len(late_errors._probations) == READER_ROWS_MAX


def test_a_run_of_late_errors_outlasts_a_trim(store):
    take(store)
    play(store, "xxx", 2)
    store.waiting.trim(store.position().time.now)
    assert play(store, "x", 2, first=3) == 4
