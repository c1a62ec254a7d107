"""The verdicts of values, steps and runs (docs/reference/acceptance-book.md). No I/O."""

from collections.abc import Iterable
from enum import StrEnum
from math import inf
from typing import Final

from web.sandbox.recette.run import Attempt, Run
from web.sandbox.recette.values import (
    Mark,
    Value,
    ValueOutcome,
)

LATE_SECONDS: Final = 600.0
"""How long after a run's end its verdict can still change."""


class RecetteVerdict(StrEnum):
    """The result of a step, a case or a book, listed from worst to best.

    A case or a book gets the worst verdict of its parts.
    """

    WRONG = "non conforme"
    INCOMPLETE = "incomplet"
    UNSEEN = "sans contrôle visuel"
    """The hub found no error, but no tester looked at the software. Steps never get this."""
    CLOSE = "avec réserves"
    RIGHT = "conforme"


def worst(verdicts: Iterable[RecetteVerdict]) -> RecetteVerdict:
    """Return the worst of these verdicts, or INCOMPLETE if there are none."""
    return min(verdicts, key=list(RecetteVerdict).index, default=RecetteVerdict.INCOMPLETE)


def verdict_of_value(value: Value, is_attended: bool) -> RecetteVerdict:
    """Return the verdict of one value, taking the tester's mark into account."""
    if value.kind in (ValueOutcome.EQUAL, ValueOutcome.EXTRA):
        return RecetteVerdict.RIGHT
    if value.mark is Mark.CLOSE and value.comment.strip():
        return RecetteVerdict.CLOSE
    if value.kind is not ValueOutcome.SHOWN or value.mark is Mark.WRONG:
        return RecetteVerdict.WRONG
    is_open = value.mark is Mark.CLOSE or value.mark is Mark.NONE and is_attended
    return RecetteVerdict.INCOMPLETE if is_open else RecetteVerdict.RIGHT


def verdict_of_step(attempt: Attempt, is_attended: bool) -> RecetteVerdict:
    """Return a step's verdict.

    The verdict is the worst of its values' verdicts. It is at best incomplete if the step has not
    ended, or if the web page sent its message or answer in place of the vendor's software.
    """
    ended = (
        RecetteVerdict.RIGHT
        if attempt.ended_at and attempt.supplier != "page"
        else RecetteVerdict.INCOMPLETE
    )
    return worst((ended, *(verdict_of_value(value, is_attended) for value in attempt.values)))


def verdict_of(run: Run) -> RecetteVerdict:
    """Return the worst verdict of a run's steps. An unattended run gets UNSEEN at best."""
    steps = worst(verdict_of_step(attempt, run.is_attended) for attempt in run.attempts)
    # A script that echoes the examples passes every step, so only a person can call a run
    # "conforme".
    return steps if run.is_attended else worst((steps, RecetteVerdict.UNSEEN))


def is_finished(run: Run) -> bool:
    """Return whether a run has no step left to play, and none for a tester to rate."""
    if not all(attempt.ended_at for attempt in run.attempts):
        return False
    return not run.is_attended or all(
        verdict_of_step(attempt, is_attended=True) is not RecetteVerdict.INCOMPLETE
        for attempt in run.attempts
    )


def is_resumable(run: Run) -> bool:
    """Return whether a tester can go on with a run that has steps left to play or to rate."""
    return run.is_attended and not run.is_closed and not is_finished(run)


def is_given_up(run: Run) -> bool:
    """Return whether a run was closed before its end. A skipped run has never begun."""
    return run.is_closed and not run.ended_at and bool(run.attempts[0].began_at)


def fixed_at(run: Run) -> float:
    """Return the time from which nothing changes a run's verdict, or infinity while it is played.

    A run that was given up has its fixed verdict at once.
    """
    if run.ended_at:
        return run.ended_at + LATE_SECONDS
    return 0.0 if run.is_closed else inf


def is_fixed(run: Run, now: float) -> bool:
    return fixed_at(run) <= now
