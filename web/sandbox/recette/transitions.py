"""Begins, repeats and times out the steps of a run. No I/O. All times are epoch seconds.

Invariant: a step ends here only on evidence, which is the broker's confirm, the hub's error report
or a timeout. `arrivals` handles the vendor's messages.
"""

from typing import Any, Final

from clientlib.language import split_cause
from web.sandbox.recette import cuts
from web.sandbox.recette.run import Attempt, Run, step_that_sent
from web.sandbox.recette.step_content import checks_of, values_to_show, write
from web.sandbox.recette.story import abridged
from web.sandbox.recette.times import times_written
from web.sandbox.recette.values import (
    ValueOutcome,
)

_NOT_FINAL: Final = 500
_OUTAGE: Final = (
    "Le hub a été interrompu pendant cette étape. Cette attente n'est pas due au logiciel : "
    "le délai est reparti de zéro à la reprise.",
    "The hub had an outage during this step. That wait is not due to the software: "
    "the time limit began anew afterwards.",
)


def begin(run: Run, at: int, now: float) -> dict[str, Any] | None:
    """Make step `at` the current step, and return the content that the robot must now send.

    Return None if the step has already begun, if the vendor is the sender, or if the step has a
    cut, whose messages `cutting` sends.
    """
    run.at = at
    attempt = run.attempts[at]
    if attempt.began_at:
        return None
    attempt.began_at = now
    if run.case.steps[at].type == "send":
        return None
    if run.case.steps[at].cut:
        attempt.values = checks_of(run.case.steps[at])
        return None
    content, attempt.ids = write(run, at)
    attempt.values = values_to_show(run, at, content)
    attempt.content = abridged(content)
    attempt.times = times_written(run.case.steps[at].content, content)
    return content


def reset(run: Run, first: int) -> None:
    """Discard the results of a step and of all later steps, so that they can be played again.

    The later steps were written and judged with the ids, values and times of this one.
    The robot will generate the same ids again, and the vendor's ids are learned anew.
    """
    run.attempts[first:] = [
        Attempt(number=old.number + bool(old.began_at)) for old in run.attempts[first:]
    ]


def reopen(run: Run, at: int, now: float) -> dict[str, Any]:
    """Prepare to resend the robot's message of a step, and return its content.

    The step waits for an acknowledgement again. The tester's marks are kept, and so are the later
    steps, because the content stays the same. But if the next step answers this very message, the
    run goes back to this step.
    """
    if run.is_answered_by_next_step(at):
        reset(run, at + 1)
        run.at = at
    attempt = run.attempts[at]
    attempt.values = [value for value in attempt.values if value.kind is not ValueOutcome.FAULT]
    attempt.began_at = now
    attempt.sent_at = 0.0
    attempt.ended_at = 0.0
    attempt.answer_id = ""
    attempt.wrong_reference = ""
    attempt.supplier = ""
    attempt.number += 1
    return write(run, at)[0]


def confirm(run: Run, at: int, now: float) -> None:
    """Note that the broker has confirmed the robot's message of a step.

    If the message is an acknowledgement or an error report, the step ends, as no answer will come.
    """
    attempt = run.attempts[at]
    attempt.unconfirmed = ""
    attempt.sent_at = attempt.sent_at or now
    if run.case.steps[at].is_answer:
        attempt.ended_at = attempt.ended_at or now


def note_outage(attempt: Attempt, hub_back_at: float) -> None:
    """Add a remark to a waiting step if the hub was last down after the step began.

    Otherwise the step's duration would pass for the software's delay.
    """
    if attempt.began_at < hub_back_at:
        # With the message's id, an outage after a resend gets a remark of its own.
        attempt.remark(hub_back_at, *_OUTAGE, next(reversed(attempt.message_ids), ""))


def expire(run: Run, now: float, hub_back_at: float) -> bool:
    """Fail the steps whose timeout has passed, and return whether any step ended.

    A timeout starts again at `hub_back_at`, the time when the hub last recovered from an outage. A
    step does not time out while the broker has not confirmed the robot's message, nor before a
    cut.
    """
    seconds = f"{run.timeout_seconds:g} s"
    timed = run.timed
    for step, attempt in timed:
        cut_at = attempt.cut.at if attempt.cut else 0.0
        waited = now - max(attempt.began_at, attempt.sent_at, cut_at, hub_back_at)
        if attempt.unconfirmed or cuts.is_due(step, attempt) or waited < run.timeout_seconds:
            continue
        note_outage(attempt, hub_back_at)
        if step.type == "send":
            attempt.fail(
                now,
                f"Aucun {step.model} reçu en {seconds}.",
                f"No {step.model} came within {seconds}.",
            )
        elif step.cut:
            attempt.fail(now, *cuts.missing_answers(attempt, seconds))
        elif attempt.wrong_reference:
            texts = (
                "L'acquittement désigne un autre message.",
                "The acknowledgement names another message.",
            )
            attempt.fail(
                now,
                *texts,
                "$.reference.distributionID",
                attempt.message_ids[-1],
                attempt.wrong_reference,
            )
        else:
            attempt.fail(
                now, f"Aucun acquittement en {seconds}.", f"No acknowledgement within {seconds}."
            )
    return any(attempt.ended_at for _, attempt in timed)


def take_report(run: Run, error: dict[str, Any], now: float) -> None:
    """Apply the hub's error report about one of the robot's messages to that message's step.

    A report with the code 500 only adds a remark, because the message may still arrive. Any other
    report fails the step.
    """
    if (at := step_that_sent(run, error["referencedDistributionID"])) is None:
        return
    french, english = split_cause(error["errorCause"])
    if error["errorCode"]["statusCode"] == _NOT_FINAL:  # it may arrive, or have arrived
        run.attempts[at].remark(now, f"Le hub signale : {french}", f"The hub reports: {english}")
    else:
        run.attempts[at].fail(
            now, f"Le hub ne l'a pas remis : {french}", f"The hub has not delivered it: {english}"
        )
