"""What a tester can do in an attended run.

Invariant: a run moves only by these actions, and only one step forward or back to a step that has
begun. An action that is sent twice, as by a double click or a second tab, has its effect once.
"""

import time
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from web.sandbox.recette import transitions
from web.sandbox.recette.run import Attempt, Run
from web.sandbox.recette.runner import Runner
from web.sandbox.recette.values import Mark, ValueOutcome
from web.sandbox.recette.verdicts import is_fixed
from web.shared.requests import ApiError

_ACCEPTABLE: Final = (ValueOutcome.DIFFERENT, ValueOutcome.CONTRADICTION, ValueOutcome.SURPLUS)
"""The kinds of failed values that a tester may accept by giving a reason."""
MOVES: Final = ("resume", "go", "redo", "resend")
"""The actions after which messages are exchanged."""


class StepAction(Struct, forbid_unknown_fields=True):
    """A tester's request about the step with the index `step`."""

    action: Literal["resume", "go", "redo", "resend", "mark", "rest", "software", "close"]
    step: Annotated[int, Meta(ge=0)] = 0
    attempt: int | None = None
    """The attempt `number` that the tester sees, so that an action never hits a later attempt."""
    path: str = ""
    mark: Mark = Mark.NONE
    text: Annotated[str, Meta(max_length=1000)] = ""


def apply(runner: Runner, run: Run, asked: StepAction, name: str) -> None:
    """Apply the action of the tester `name` to a run, and store it. Raises ApiError (404, 409)."""
    is_over = run.is_closed or is_fixed(run, time.time())
    if asked.action == "close" and is_over:
        return
    if asked.action != "close" and (is_over or not run.is_attended):
        raise ApiError(
            409, "Ce passage ne peut plus être modifié.", "This run can no longer be changed."
        )
    if asked.step >= len(run.attempts):
        raise ApiError(404, "Ce cas n'a pas cette étape.", "This case has no such step.")
    run.people = list(dict.fromkeys((*run.people, name)))
    match asked.action:
        case "mark" | "rest":
            _mark(run.attempts[asked.step], asked, name)
            run.ended_at = 0.0  # the last step lasts as long as the tester rates values
        case "software":
            run.software = asked.text[:200]
        case "close":
            run.is_closed = True
        case "go":
            _go_on(runner, run, asked.step)
        case "redo" | "resend":
            _repeat(runner, run, asked)
    if asked.action in MOVES:
        runner.play(run)
    else:
        runner.save(run)


def _go_on(runner: Runner, run: Run, step: int) -> None:
    """Begin the step after the current one. A step that the run has reached needs nothing."""
    if step > run.at + 1:
        raise ApiError(409, "Les étapes se jouent dans l'ordre.", "The steps are played in order.")
    if step > run.at:
        runner.go_to(run, step)


def _repeat(runner: Runner, run: Run, asked: StepAction) -> None:
    """Play a step again ("redo"), or only send the robot's message once more ("resend")."""
    attempt = run.attempts[asked.step]
    if asked.attempt not in (None, attempt.number):
        return  # it has been repeated since the tester saw it
    if not attempt.began_at:
        raise ApiError(409, "Cette étape n'a pas commencé.", "This step has not begun.")
    if asked.action == "redo":
        transitions.reset(run, asked.step)
        runner.go_to(run, asked.step)
    elif run.case.steps[asked.step].cut:
        raise ApiError(409, "Recommencez plutôt cette étape.", "Start this step over instead.")
    elif run.case.steps[asked.step].type == "receive":
        runner.send_again(run, asked.step)
    else:
        raise ApiError(
            409, "Ce message vient de votre logiciel.", "This message comes from your software."
        )


def _mark(attempt: Attempt, asked: StepAction, name: str) -> None:
    """Store a tester's judgement ("mark") of one value that the software must display.

    A tester may also mark a failed value of the kinds in `_ACCEPTABLE`, but never as correct. The
    action "rest" marks as correct all displayed values that have no mark yet. Raises ApiError (409)
    if the value cannot be marked so, or the step has been redone or resent meanwhile.
    """
    if asked.action == "rest":
        chosen = [
            value for value in attempt.values if value.kind is ValueOutcome.SHOWN and not value.mark
        ]
    else:
        markable = (
            (ValueOutcome.SHOWN, *_ACCEPTABLE)
            if asked.mark is not Mark.RIGHT
            else (ValueOutcome.SHOWN,)
        )
        chosen = [
            value for value in attempt.values if value.kind in markable and value.path == asked.path
        ]
    if asked.attempt != attempt.number or not chosen and asked.action == "mark":
        raise ApiError(
            409, "Cette valeur ne peut pas être marquée ainsi.", "This value cannot be marked so."
        )
    for value in chosen:
        value.mark = Mark.RIGHT if asked.action == "rest" else asked.mark
        value.marked_by = name
        value.comment = asked.text if value.mark in (Mark.CLOSE, Mark.WRONG) else ""
