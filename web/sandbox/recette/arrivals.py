"""Finds the step to which a message of the vendor belongs, and ends that step. No I/O.

All times are epoch seconds.
"""

from typing import Any

from clientlib.acknowledge import RECEIVED
from clientlib.messages import USE_CASES, Summary, use_case_of
from router.core.protocol.message_ids import ERROR_STEP
from validators import Pack
from web.sandbox.recette import cuts
from web.sandbox.recette.judging import add_contradictions, judge_message
from web.sandbox.recette.run import MOST_REMARKS, Attempt, Run, Supplier, step_that_sent
from web.sandbox.recette.step_content import REFERENCES, reference_in
from web.sandbox.recette.story import envelope_faults
from web.sandbox.recette.values import (
    CASE,
    Value,
    ValueOutcome,
    case_of,
)


def wants(run: Run, content: dict[str, Any]) -> bool:
    """Return whether the vendor's content has the model and the case that the run expects next.

    An answer must not refer to any step but the one before the awaited step. A plain
    acknowledgement fits only a step that asks for one.
    """
    at = run.awaited
    if at is None:
        return False
    step = run.case.steps[at]
    if step.root not in content:
        return False
    if step.is_answer:
        is_about_another = step_that_sent(run, reference_in(content)) not in (None, at - 1)
        return not is_about_another and (_is_receipt(step.content) or not _is_receipt(content))
    case_id = case_of(content)
    return not case_id or run.ids.get(CASE, case_id) == case_id


def take(
    run: Run, read: Summary, envelope: dict[str, Any], pack: Pack, now: float, supplier: Supplier
) -> int | None:
    """Apply a message from the vendor to the run.

    Return the index of the step that the message belongs to, or None if it is no step's message.
    """
    distribution_id = read.distribution_id
    content = use_case_of(envelope)
    if (earlier := step_that_sent(run, distribution_id)) is not None:
        french = "Reçu deux fois, compté une fois."
        english = "It came twice, and counts once."
        run.attempts[earlier].remark(now, french, english, distribution_id)
        return earlier
    at = _corrected_step(run, content) or (run.awaited if wants(run, content) else None)
    if content.keys() & REFERENCES.keys():
        _take_answer(run, read, content, now, supplier, is_awaited=at is not None)
        answered = step_that_sent(run, reference_in(content))
        if at is None and answered is not None:
            add_contradictions(
                run.attempts[answered], envelope_faults(envelope, run.started_at, now)
            )
    elif at is None:
        _take_stray(run, distribution_id, content, now, supplier)
    if at is not None:
        attempt = run.attempts[at]
        attempt.message_ids = [distribution_id]
        attempt.supplier = supplier
        attempt.began_at = attempt.began_at or now
        attempt.sent_at = now
        attempt.ended_at = now
        judge_message(run, at, read, envelope, pack, now)
        _count_early_strays(run, attempt)
    return at


def note_sample(run: Run, distribution_id: str, now: float) -> None:
    """Tell the tester that a sample of the starter kit has come, and that it counts for nothing."""
    french = "Un exemple du kit est arrivé. Il ne compte pas comme une étape."
    english = "A sample of the kit came. It does not count as a step."
    run.waiting_attempt.remark(now, french, english, distribution_id)


def note_other_owner(run: Run, owner: Run, distribution_id: str, now: float) -> None:
    """Tell the tester why a message with the awaited model has gone to the run `owner`."""
    case_id = f"{owner.ids[CASE]:.300}"
    label = f"{owner.case.label:.120}"
    french = f"Le dossier {case_id} est celui du cas « {label} » : créez-en un autre."
    english = f"The case {case_id} belongs to the test case “{label}”: create another one."
    run.waiting_attempt.remark(now, french, english, distribution_id)


def _is_receipt(content: dict[str, Any]) -> bool:
    """Return whether a content is the plain acknowledgement that every message gets."""
    reference = content.get("reference")
    return (
        reference is not None
        and not reference.get("refused")
        and reference.get("step", RECEIVED) == RECEIVED
    )


def _corrected_step(run: Run, content: dict[str, Any]) -> int | None:
    """Return the index of a failed step that this acknowledgement corrects, or None.

    The step must have failed only because an earlier acknowledgement had another `reference.step`.
    For example, software may send INTEGRE (integrated) before the CONSULTE (viewed) that the book
    expects.
    """
    about = step_that_sent(run, reference_in(content))
    reference_step = content.get("reference", {}).get("step")
    if about is None or about + 1 == len(run.attempts):
        return None
    differences = [
        each for each in run.attempts[about + 1].values if each.kind is ValueOutcome.DIFFERENT
    ]
    is_correction = [(each.path, each.due) for each in differences] == [
        ("$.reference.step", reference_step)
    ]
    return about + 1 if is_correction and differences[0].received != ERROR_STEP else None


def _take_answer(
    run: Run,
    read: Summary,
    content: dict[str, Any],
    now: float,
    supplier: Supplier,
    is_awaited: bool,
) -> None:
    """Apply the vendor's acknowledgement or error report to the step that it refers to.

    The answer ends that step, or in a step with a cut the last answer does. A refusal also fails
    it, unless the next step asks for an answer and judges this one. `is_awaited` says that the
    answer is itself the message of a step.
    """
    answer_id = read.distribution_id
    about = reference_in(content)
    at = step_that_sent(run, about)
    current = run.attempts[run.at]
    if (
        at is None
        or run.case.steps[at].type == "send"
        or run.attempts[at].answer_id
        and _is_receipt(content)
    ):
        # A second acknowledgement is correct for a duplicate, but wrong if it was meant for the
        # current step. Keep its reference, to show it if the current step times out.
        current.wrong_reference = about[:300]
        if at is None and not is_awaited:
            current.remark(
                now,
                f"Votre logiciel a répondu à un message qui n'est pas de ce cas : {about:.300}.",
                f"Your software has answered a message outside this test case: {about:.300}.",
                answer_id,
            )
        return
    attempt = run.attempts[at]
    reference = content.get("reference", {})
    error = content.get("error")
    if run.case.steps[at].is_answer:
        french = "On ne répond ni à un acquittement ni à un rapport d'erreur."
        return attempt.remark(
            now, french, "Answer no acknowledgement and no error report.", answer_id
        )
    if attempt.ended_at and not attempt.answer_id:
        attempt.remark(
            now, "La réponse est arrivée trop tard.", "The answer came too late.", answer_id
        )
    if not attempt.answer_id and attempt.supplier != "page":
        attempt.supplier = supplier
    if not run.case.steps[at].cut or cuts.note_answer(attempt, about):
        attempt.answer_id = attempt.answer_id or answer_id
        attempt.ended_at = attempt.ended_at or now

    refusal = "Votre logiciel a refusé le message.", "Your software has refused the message."
    if supplier == "page":
        refusal = "Le message a été refusé par la page.", "The page has refused the message."
    is_error_due = any(
        (step.type, step.root) == ("send", "error") for step in run.case.steps[at + 1 : at + 2]
    )
    # The next step asks for this answer or for a refusal, and judges it.
    if is_awaited or is_error_due:
        return
    if error is not None:
        attempt.fail(now, *refusal, "$.error.errorCause", None, error["errorCause"][:2000])
    elif reference.get("refused"):
        attempt.fail(now, *refusal, "$.reference.refused", False, True)
    elif reference.get("step") == ERROR_STEP:
        attempt.fail(now, *refusal, "$.reference.step", RECEIVED, ERROR_STEP)
    elif read.distribution_kind != "Ack":  # the hub does not count it (docs/protocol.md)
        texts = (
            "Un acquittement a le distributionKind Ack.",
            "An acknowledgement has the distributionKind Ack.",
        )
        attempt.fail(now, *texts, "$.distributionKind", "Ack", read.distribution_kind)


def _take_stray(
    run: Run, distribution_id: str, content: dict[str, Any], now: float, supplier: Supplier
) -> None:
    """Handle a message that no step expects.

    The message fails a step if the software sent it in the run's case. Otherwise it gets a remark,
    as it does after the last step of an attended run: a tester may then go on using the case, for
    example to free its vehicle.
    """
    model = USE_CASES.get(next(iter(content), ""), "?")
    at = run.awaited
    case_id = case_of(content)[:300] if supplier == "software" else ""
    is_released = run.is_attended and run.attempts[-1].ended_at
    if case_id and case_id == run.ids.get(CASE) and not is_released:
        # Blame the last step with this model, because the new message replaces that step's.
        replaced = [
            attempt
            for step, attempt in zip(run.case.steps, run.attempts, strict=True)
            if (step.type, step.model) == ("send", model) and attempt.ended_at
        ]
        _add_surplus(replaced[-1] if replaced else run.attempts[run.at], distribution_id, model)
        if at is None or run.case.steps[at].model == model:
            return
    if at is None:
        texts = (
            f"Un {model} est arrivé, qui n'était pas attendu.",
            f"{model} came, and nothing was awaited.",
        )
    elif (due := run.case.steps[at].model) != model:
        texts = (
            f"Un {model} est arrivé ; nous attendons un {due}.",
            f"{model} came; we wait for {due}.",
        )
    else:
        other = case_of(content)[:300]
        own = run.ids[CASE]
        texts = (
            f"Un {model} du dossier {other} est arrivé, pas de {own}.",
            f"{model} came for {other}, not for {own}.",
        )
    run.waiting_attempt.remark(now, *texts, distribution_id, "" if CASE in run.ids else case_id)


def _count_early_strays(run: Run, attempt: Attempt) -> None:
    """Count as surplus the unexpected messages that came before the run knew its case id.

    Until then, the run could not tell whether they belonged to its emergency case.
    """
    for remark in attempt.remarks:
        if remark.case_id and remark.case_id == run.ids.get(CASE):
            _add_surplus(attempt, remark.distribution_id, "message")


def _add_surplus(attempt: Attempt, distribution_id: str, model: str) -> None:
    known = [value.received for value in attempt.values if value.kind is ValueOutcome.SURPLUS]
    if distribution_id[:300] not in known and len(known) < MOST_REMARKS:
        why = (
            f"Un {model} de ce dossier est arrivé, qu'aucune étape ne demande.",
            f"No step asks for this {model} of the case.",
        )
        attempt.values.append(
            Value(f"+{len(known) + 1}", ValueOutcome.SURPLUS, None, distribution_id[:300], why)
        )
