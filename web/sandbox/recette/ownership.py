"""Chooses the run to which a vendor's message belongs. No I/O. All times are epoch seconds.

A message goes to the run that it answers, or else to the run that owns its case. Only a message of
nobody's case goes to a run that merely waits for its model, and never to a paused one. A run owns
its case until another run opens it anew (docs/reference/acceptance-book.md#the-life-of-a-run).
"""

from collections.abc import Sequence
from typing import Any, Final

from web.sandbox.recette.arrivals import wants
from web.sandbox.recette.run import Run, step_that_sent
from web.sandbox.recette.step_content import reference_in
from web.sandbox.recette.values import CASE, case_of
from web.sandbox.recette.verdicts import is_fixed

IDLE_SECONDS: Final = 3600.0
"""The time without a change after which an attended run is paused."""


def is_idle(run: Run, now: float) -> bool:
    return run.is_attended and now - run.changed_at >= IDLE_SECONDS


def in_play(runs: Sequence[Run], now: float) -> list[Run]:
    """Return the runs that take messages of nobody's case. At most one of them is attended.

    `runs` are a client's runs with one robot, the most recently played first.
    """
    open_runs = [run for run in runs if not run.is_closed]
    last_attended = next((run for run in open_runs if run.is_attended), None)
    return [
        run
        for run in open_runs
        if run is last_attended or not run.is_attended
        if not (run.is_set_aside or run.ended_at or is_idle(run, now))
    ]


def choose(
    runs: Sequence[Run], distribution_id: str, kind: str, content: dict[str, Any], now: float
) -> Run | None:
    """Return the run that a message belongs to, or else a run that waits for another, or None.

    `runs` are as for `in_play`, followed by the closed runs that have its ids. `kind` is the
    message's distributionKind. The chosen run may have a fixed verdict.
    """
    ids = {distribution_id, reference_in(content)} - {""}
    case_id = case_of(content)
    owners = [run for run in runs if run.ids.get(CASE) == case_id]
    unfinished = [run for run in owners if not (run.ended_at or is_fixed(run, now))]
    changeable = [run for run in owners if not is_fixed(run, now)]
    playing = in_play(runs, now)
    waiting = [run for run in playing if wants(run, content)]
    # Only a message that opens a case can begin another run with an old id.
    may_be_new = kind == "Report" or not owners
    choices = (
        *(run for run in runs if any(step_that_sent(run, each) is not None for each in ids)),
        *(run for run in unfinished if wants(run, content)),
        *unfinished,
        *(run for run in waiting if may_be_new and _may_take_over(run, changeable)),
        *changeable,
        *(owners if waiting else ()),
        *(run for run in playing if not run.attempts[run.at].ended_at),
    )
    return next(iter(choices), None)


def _may_take_over(run: Run, finished_owners: Sequence[Run]) -> bool:
    """Return whether a run may use the case id of finished runs whose verdict is not fixed.

    A tester who plays a test case again may send the same case. A script may open each of its
    cases under one id.
    """
    return not run.is_attended or all(run.plays_same_case_as(owner) for owner in finished_owners)
