"""Tests which steps the broker's counters blame for automatic acknowledgement."""

import pytest

from router.broker.listings import Counters, QueueReading
from router.core.directory.clients import Client
from tests.support.recette import EDITOR, NOW, case_of, new_run
from web.sandbox.connection.automatic_ack import Readings
from web.sandbox.recette.ack_check import COUNTED_SECONDS, Baseline, fail_steps

CLIENT = Client(EDITOR)


def counted(kind: str, ack: int = 0, get_no_ack: int = 0) -> Readings:
    return {("v", CLIENT.inbox(kind)): QueueReading((), Counters(ack, get_no_ack=get_no_ack))}


@pytest.mark.parametrize(
    ("before", "after", "seconds", "failed"),
    [
        (counted("message"), counted("message", get_no_ack=1), COUNTED_SECONDS, ["receive"]),
        (counted("ack"), counted("ack", get_no_ack=1), COUNTED_SECONDS, ["send"]),
        (counted("info"), counted("info", get_no_ack=1), COUNTED_SECONDS, []),
        (counted("message"), counted("message", get_no_ack=1), 1, []),
        (counted("message"), counted("message", ack=1, get_no_ack=1), COUNTED_SECONDS, []),
        (counted("ack", get_no_ack=1), counted("ack", get_no_ack=1), COUNTED_SECONDS, []),
        ({}, counted("message", get_no_ack=1), COUNTED_SECONDS, []),
        (counted("message"), {}, COUNTED_SECONDS, []),
    ],
    ids=[
        "message",
        "answer",
        "inbox without a step",
        "not yet counted",
        "mended",
        "before the run",
        "no baseline",
        "no reading",
    ],
)
def test_counters_fail_only_a_step_whose_inbox_was_read_without_any_basic_ack(
    before: Readings, after: Readings, seconds: float, failed: list[str]
) -> None:
    run = new_run(case_of(("receive", "chest-case"), ("send", "chest-request")))
    for attempt in run.attempts:
        attempt.ended_at = NOW
    baseline = Baseline(NOW - 1, before)
    assert fail_steps(run, CLIENT, baseline, after, NOW + seconds) is bool(failed)
    steps = zip(run.case.steps, run.attempts, strict=True)
    assert [step.type for step, attempt in steps if attempt.values] == failed
    assert not fail_steps(run, CLIENT, baseline, after, NOW + seconds)
