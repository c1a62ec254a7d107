"""The state of one run of an acceptance test case, its transitions and its verdict. No I/O.

Invariant: this code ends a step only on evidence, which is an answer, a message or a timeout. It
never marks a value that only a tester can see on the software's screen.

All times are epoch seconds.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct

from clientlib.acknowledge import RECEIVED
from clientlib.messages import USE_CASES, Summary, use_case_of
from router.core.protocol.message_ids import ERROR_STEP
from validators import Pack
from web.sandbox.recette.book import MOST_PATH_CHARACTERS, MOST_SIZE, Case, Edition, Step
from web.sandbox.recette.comparison import Comparison, is_binding
from web.sandbox.recette.story import Story, abridged, envelope_faults, story_faults
from web.sandbox.recette.times import Time, times_written, too_early
from web.sandbox.recette.values import (
    CASE,
    ONE_STORY_SECONDS,
    Clock,
    FieldPath,
    Ids,
    Kind,
    Mark,
    Value,
    case_of,
    changed,
    family_of,
    id_key,
    is_within,
    latest_moment,
    leaves,
    moment_of,
    path_of,
    renew,
    select,
    size_of,
)

MOST_REMARKS: Final = 20
MOST_EXTRAS: Final = 50
MOST_SURPLUS_CHARACTERS: Final = 2000
"""How much longer than the expected value a received value may be before it is stored cut."""
MOST_SURPLUS_BYTES: Final = 10_000
"""A received content is kept for later steps only up to twice its file's size plus this margin."""
REFERENCES: Final[dict[str, FieldPath]] = {
    "reference": ("reference", "distributionID"),
    "error": ("error", "referencedDistributionID"),
}
_STAYS_IN_THE_FORCE: Final = (
    "$.createCase.additionalInformation",
    "$.error.errorCause",
    "$.error.errorCode.statusString",
    "$.error.sourceMessage",
)
"""The fields that the hub removes from a message between different kinds of service.

An example is a message from a health service to a fire service (docs/protocol.md#formats).
"""
_NOT_FINAL: Final = 500
_WITH_OWNER: Final = ("RS-EDA", "RS-EDA-MAJ")
_OWNER: Final = ("createCaseHealth", "owner")
_EMSI_EXERCISE: Final = (("emsi", "CONTEXT", "MODE"), "EXERCS")

Supplier = Literal["", "software", "page"]


class Verdict(StrEnum):
    """The result of a step, a case or a book, listed from worst to best.

    A case or a book gets the worst verdict of its parts.
    """

    WRONG = "non conforme"
    INCOMPLETE = "incomplet"
    UNSEEN = "sans contrôle visuel"
    """The hub found no error, but no tester looked at the software. Steps never get this."""
    CLOSE = "avec réserves"
    RIGHT = "conforme"


class Remark(Struct, frozen=True):
    """A note about an event that did not end its step. `text` is French, then English."""

    at: float
    text: tuple[str, str]
    distribution_id: str = ""
    case_id: str = ""
    """The case id of an unexpected message that came before the run knew its own case id."""


class Attempt(Struct):
    """The progress and the result of one step. `ended_at` is when the hub judged the step."""

    began_at: float = 0.0
    sent_at: float = 0.0
    ended_at: float = 0.0
    number: int = 1
    message_ids: list[str] = []
    """The distributionIDs of the step's message. Each resend adds a new id."""
    answer_id: str = ""
    supplier: Supplier = ""
    """Whether the software or the page sent the vendor's message or answer in this step.

    The value is "" in runs that release 1.0.0 stored.
    """
    unconfirmed: str = ""
    """The body of the robot's message, kept until the broker has confirmed its publish."""
    wrong_reference: str = ""
    ids: dict[str, str] = {}
    """The ids that were first mentioned in this step, by `values.id_key`."""
    values: list[Value] = []
    remarks: list[Remark] = []
    content: dict[str, Any] = {}
    """The content sent in this step, with long texts cut. Later steps are checked against it."""
    times: list[Time] = []
    """The date-times in `content` that passed their checks."""
    status: str = ""
    """The distributionStatus of the vendor's message."""

    def remark(
        self, now: float, french: str, english: str, distribution_id: str = "", case_id: str = ""
    ) -> None:
        """Add a remark to the step, unless it already has the same one."""
        if all(
            (each.text[0], each.distribution_id) != (french, distribution_id)
            for each in self.remarks
        ):
            self.remarks = [
                *self.remarks,
                Remark(now, (french, english), distribution_id, case_id),
            ][-MOST_REMARKS:]

    def fail(
        self,
        now: float,
        french: str,
        english: str,
        path: str = "",
        due: Any = None,
        got: Any = None,
    ) -> None:
        """End the step with a failure that a tester cannot accept.

        If the step already has such a failure, the new one is not recorded.
        """
        if all(value.kind is not Kind.FAULT for value in self.values):
            self.values.insert(0, Value(path, Kind.FAULT, due, got, (french, english)))
        self.ended_at = self.ended_at or now


class Run(Struct):
    """One execution of a test case between `client` and the robot `partner`.

    `at` is the index of the current step. If the run `is_attended`, a tester marks values and moves
    to the next step; otherwise the run advances by itself. Once it `is_closed`, the run starts no
    more steps, but a late message can still change the verdict of an unattended run.
    """

    id: str
    client: str
    partner: str
    vhost: str
    pack: str
    edition: Edition
    number: int
    """The case's index in its book."""
    case: Case
    attempts: list[Attempt]
    started_at: float
    timeout_seconds: float
    is_attended: bool
    is_closed: bool = False
    at: int = 0
    software: str = ""
    """The name of the tested software, as the tester entered it."""
    connected_as: str = ""
    """The name that the tested software gave in its connection to the broker."""
    people: list[str] = []
    changed_at: float = 0.0
    health_side: tuple[str, ...] = ()
    """The ids, among `client` and `partner`, that belong to a health service."""

    @property
    def ids(self) -> Ids:
        """The id that this run uses for each id of the book, from all steps so far."""
        return {
            key: value for attempt in reversed(self.attempts) for key, value in attempt.ids.items()
        }

    @property
    def awaited(self) -> int | None:
        """The index of the step that expects the vendor's next message, or None.

        It may lie after the current step, because the software may be ahead of the tester.
        """
        for at in range(self.at, len(self.attempts)):
            if self.case.steps[at].type == "send" and not self.attempts[at].ended_at:
                return at
            if self.case.steps[at].type == "receive" and at > self.at:
                break
        return None

    @property
    def timed(self) -> list[tuple[Step, Attempt]]:
        """The steps whose timeout is running, including steps that the tester has left.

        In an attended run, a step in which the vendor sends has no timeout.
        """
        return [
            (step, attempt)
            for step, attempt in zip(self.case.steps, self.attempts, strict=True)
            if attempt.began_at
            and not attempt.ended_at
            and (step.type == "receive" or not self.is_attended)
        ]


# ---- verdicts ------------------------------------------------------------------------------------


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """Return the worst of these verdicts, or INCOMPLETE if there are none."""
    return min(verdicts, key=list(Verdict).index, default=Verdict.INCOMPLETE)


def verdict_of_value(value: Value, is_attended: bool) -> Verdict:
    """Return the verdict of one value, taking the tester's mark into account."""
    if value.kind in (Kind.EQUAL, Kind.EXTRA):
        return Verdict.RIGHT
    if value.mark is Mark.CLOSE and value.comment.strip():
        return Verdict.CLOSE
    if value.kind is not Kind.SHOWN or value.mark is Mark.WRONG:
        return Verdict.WRONG
    is_open = value.mark is Mark.CLOSE or value.mark is Mark.NONE and is_attended
    return Verdict.INCOMPLETE if is_open else Verdict.RIGHT


def verdict_of_step(attempt: Attempt, is_attended: bool) -> Verdict:
    """Return a step's verdict.

    The verdict is the worst of its values' verdicts. It is at best incomplete if the step has not
    ended, or if the web page sent its message or answer in place of the vendor's software.
    """
    ended = Verdict.RIGHT if attempt.ended_at and attempt.supplier != "page" else Verdict.INCOMPLETE
    return worst((ended, *(verdict_of_value(value, is_attended) for value in attempt.values)))


def verdict_of(run: Run) -> Verdict:
    """Return the worst verdict of a run's steps. An unattended run gets UNSEEN at best."""
    steps = worst(verdict_of_step(attempt, run.is_attended) for attempt in run.attempts)
    # A script that echoes the examples passes every step, so only a person can call a run
    # "conforme".
    return steps if run.is_attended else worst((steps, Verdict.UNSEEN))


# ---- the messages of a step ----------------------------------------------------------------------


def write(run: Run, at: int) -> tuple[dict[str, Any], dict[str, str]]:
    """Return a step's content as its sender would write it now, and the ids that are new in it."""
    step = run.case.steps[at]
    known = run.ids
    moments = [latest_moment(each.content) for each in run.case.steps]
    latest = max(moments)
    own = moments[at]
    sent = [
        (moment, attempt.sent_at)
        for moment, earlier, attempt in zip(
            moments[:at], run.case.steps, run.attempts, strict=False
        )
        if moment and attempt.sent_at and "send" in (earlier.type, step.type)
    ]
    clock = Clock(run.started_at - (own if latest - own > ONE_STORY_SECONDS else latest), sent)
    ids = dict(known)
    author = run.client if step.type == "send" else run.partner
    content = changed(renew(step.content, ids, step.type, author, run.id, clock), _fixed(run, at))
    return content, {key: value for key, value in ids.items() if key not in known}


def values_to_show(run: Run, at: int, content: dict[str, Any]) -> list[Value]:
    """Return the values that a tester must find on the software's screen, or type in.

    `content` is the result of `write`.
    """
    step = run.case.steps[at]
    known = run.ids
    fixed = _fixed(run, at)
    ignored = select(_ignored(run, step), step.content)
    written = dict(leaves(content))
    shown = []
    for place, due in leaves(step.content):
        if (is_within(place, ignored) and not is_binding(place, fixed)) or moment_of(place, due):
            continue
        if step.type == "send":
            is_shown = place in fixed or not family_of(place) or id_key(place, due, "send") in known
        else:  # a screen has a code's label, and no technical id
            is_label_shown = (*place[:-1], "label") in written and not is_within(
                (*place[:-1], "label"), ignored
            )
            is_technical = family_of(place) not in ("", CASE) or place in REFERENCES.values()
            is_shown = not is_technical and not (place[-1] == "code" and is_label_shown)
        value = Value(path_of(place), Kind.SHOWN, written[place])
        if is_shown:
            shown.append(value)
    checks = (
        Value(f"#{number}", Kind.SHOWN, why=(text, text))
        for number, text in enumerate(step.checks, 1)
    )
    return [*checks, *shown]


def _fixed(run: Run, at: int) -> dict[FieldPath, str]:
    """Return the values of a step that the run dictates in place of the book's, by path."""
    step = run.case.steps[at]
    fixed = _owners(run, step)
    for place in select(step.overridden, step.content):
        fixed[place] = f"hubex:{run.partner}" if place[-1:] == ("URI",) else run.partner
    if step.is_answer and at and (before := run.attempts[at - 1].message_ids):
        fixed[REFERENCES[step.root]] = before[-1]
    return fixed


def _owners(run: Run, step: Step) -> dict[FieldPath, str]:
    """Return the expected `owner` field of a step that repeats the case's first owner.

    The owner is the control room in charge of the emergency case.

    The book's owner stands for the client or for the robot, whichever owned the case when it was
    opened. The result is empty for any other step, and if the first owner is neither of the two.
    """
    first = next((each for each in run.case.steps if case_of(each.content)), step)
    owner = first.content.get("createCaseHealth", {}).get("owner")
    if not owner or step.model not in _WITH_OWNER or step.content[step.root].get("owner") != owner:
        return {}
    is_overridden = _OWNER in select(first.overridden, first.content)
    if first.type == "send" and not is_overridden:
        return {(step.root, "owner"): run.client}
    # If the first owner is not the case's author, the first message hands the case over.
    is_the_robots = is_overridden or case_of(first.content).startswith(f"{owner}.")
    return {(step.root, "owner"): run.partner} if is_the_robots else {}


def _new_owner(run: Run, step: Step, content: dict[str, Any]) -> dict[FieldPath, str]:
    """Expect the robot as `owner` if the vendor hands the case over to an unknown party."""
    place = step.root, "owner"
    if step.model not in _WITH_OWNER or is_within(place, select(step.ignored, step.content)):
        return {}
    due = step.content[step.root].get("owner")
    received = content[step.root].get("owner")
    is_stranger = id_key(place, due, "send") not in run.ids and received not in (due, run.client)
    return {place: run.partner} if is_stranger else {}


def _ignored(run: Run, step: Step) -> tuple[str | None, ...]:
    author, reader = (run.client, run.partner) if step.type == "send" else (run.partner, run.client)
    is_reduced = author in run.health_side and reader not in run.health_side
    return (*(step.ignored or ()), *(_STAYS_IN_THE_FORCE if is_reduced else ()))


# ---- events --------------------------------------------------------------------------------------


def begin(run: Run, at: int, now: float) -> dict[str, Any] | None:
    """Make step `at` the current step, and return the content that the robot must now send.

    Return None if the step has already begun, or if the vendor is the sender.
    """
    run.at = at
    attempt = run.attempts[at]
    if attempt.began_at:
        return None
    attempt.began_at = now
    if run.case.steps[at].type == "send":
        return None
    content, attempt.ids = write(run, at)
    attempt.values = values_to_show(run, at, content)
    attempt.content = abridged(content)
    attempt.times = times_written(run.case.steps[at].content, content)
    return content


def reset(run: Run, at: int) -> None:
    """Discard the result of a step, so that it can be done again.

    The robot will generate the same ids again, and the vendor's ids are learned anew.
    """
    old = run.attempts[at]
    run.attempts[at] = Attempt(number=old.number + bool(old.began_at))


def reopen(run: Run, at: int, now: float) -> dict[str, Any]:
    """Prepare to resend the robot's message of a step, and return its content.

    The step waits for an acknowledgement again. The tester's marks are kept.
    """
    attempt = run.attempts[at]
    attempt.values = [value for value in attempt.values if value.kind is not Kind.FAULT]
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


def expire(run: Run, now: float, hub_back_at: float) -> bool:
    """Fail the steps whose timeout has passed, and return whether any step ended.

    A timeout starts again at `hub_back_at`, the time when the hub last recovered from an outage. A
    step does not time out while the broker has not confirmed the robot's message.
    """
    seconds = f"{run.timeout_seconds:g} s"
    timed = run.timed
    for step, attempt in timed:
        if (
            attempt.unconfirmed
            or now - max(attempt.began_at, attempt.sent_at, hub_back_at) < run.timeout_seconds
        ):
            continue
        if step.type == "send":
            attempt.fail(
                now,
                f"Aucun {step.model} reçu en {seconds}.",
                f"No {step.model} came within {seconds}.",
            )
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


def reference_in(content: dict[str, Any]) -> str:
    """Return the distributionID that an acknowledgement or an error report refers to, or ""."""
    return next(
        (str(content[root].get(name, "")) for root, name in REFERENCES.values() if root in content),
        "",
    )


def step_that_sent(run: Run, distribution_id: str) -> int | None:
    """Return the index of the step whose message has this id, whoever sent it, or None."""
    return next(
        (at for at, each in enumerate(run.attempts) if distribution_id in each.message_ids), None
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
            _add_contradictions(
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
        if size_of(content) > MOST_SIZE:
            attempt.fail(now, "Ce message a trop de valeurs.", "This message has too many values.")
        else:
            comparison = _compare(run, at, read, content)
            _add_contradictions(attempt, envelope_faults(envelope, run.started_at, now))
            _judge_in_story(run, at, content, comparison, pack, now)
        _count_early_strays(run, attempt)
    return at


def take_report(run: Run, error: dict[str, Any], now: float) -> None:
    """Apply the hub's error report about one of the robot's messages to that message's step.

    A report with the code 500 only adds a remark, because the message may still arrive. Any other
    report fails the step.
    """
    if (at := step_that_sent(run, error["referencedDistributionID"])) is None:
        return
    french, _, english = error["errorCause"].partition(" / ")
    english = english or french
    if error["errorCode"]["statusCode"] == _NOT_FINAL:  # it may arrive, or have arrived
        run.attempts[at].remark(now, f"Le hub signale : {french}", f"The hub reports: {english}")
    else:
        run.attempts[at].fail(
            now, f"Le hub ne l'a pas remis : {french}", f"The hub has not delivered it: {english}"
        )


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
    differences = [each for each in run.attempts[about + 1].values if each.kind is Kind.DIFFERENT]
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

    The answer ends that step. A refusal also fails it, unless the next step asks for an answer and
    judges this one. `is_awaited` says that the answer is itself the message of a step.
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
                f"Une réponse désigne {about:.300}.",
                f"An answer names {about:.300}.",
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
    attempt.supplier = attempt.supplier if attempt.answer_id else supplier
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

    The message fails a step if the software sent it in the run's case. Otherwise it gets a remark.
    """
    model = USE_CASES.get(next(iter(content), ""), "?")
    at = run.awaited
    case_id = case_of(content)[:300] if supplier == "software" else ""
    if case_id and case_id == run.ids.get(CASE):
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
    run.attempts[run.at if at is None else at].remark(
        now, *texts, distribution_id, "" if CASE in run.ids else case_id
    )


def _count_early_strays(run: Run, attempt: Attempt) -> None:
    """Count as surplus the unexpected messages that came before the run knew its case id.

    Until then, the run could not tell whether they belonged to its emergency case.
    """
    for remark in attempt.remarks:
        if remark.case_id and remark.case_id == run.ids.get(CASE):
            _add_surplus(attempt, remark.distribution_id, "message")


def _add_surplus(attempt: Attempt, distribution_id: str, model: str) -> None:
    known = [value.received for value in attempt.values if value.kind is Kind.SURPLUS]
    if distribution_id[:300] not in known and len(known) < MOST_REMARKS:
        why = (
            f"Un {model} de ce dossier est arrivé, qu'aucune étape ne demande.",
            f"No step asks for this {model} of the case.",
        )
        attempt.values.append(
            Value(f"+{len(known) + 1}", Kind.SURPLUS, None, distribution_id[:300], why)
        )


def _add_contradictions(attempt: Attempt, found: list[Value]) -> None:
    """Add contradictions to a step, except for values that have already failed."""
    blamed = {
        value.path for value in attempt.values if value.kind in (Kind.DIFFERENT, Kind.CONTRADICTION)
    }
    for value in found[:MOST_EXTRAS]:
        if value.path not in blamed:
            blamed.add(value.path)
            attempt.values.append(_shortened(value))


def _judge_in_story(
    run: Run, at: int, content: dict[str, Any], comparison: Comparison, pack: Pack, now: float
) -> None:
    """Check a message against the earlier steps, and store its content for the later steps."""
    attempt = run.attempts[at]
    due = run.case.steps[at].content
    earlier = [
        (step, each)
        for step, each in zip(run.case.steps[:at], run.attempts, strict=False)
        if each.content
    ]
    sent = [(each.content, step.type == "send") for step, each in earlier]
    story = Story(sent, [*(step.content for step, _ in earlier), due], pack, now)
    faults = story_faults(story, content, comparison.extras)

    editors = [time for step, each in earlier if step.type == "send" for time in each.times]
    robots = [time for step, each in earlier if step.type == "receive" for time in each.times]
    why = (
        "Cette heure précède une heure qu'elle suit dans le cahier.",
        "This time precedes one that it follows in the book.",
    )
    for time in too_early([*comparison.times], editors, robots):
        faults.append(
            Value(path_of(time.place), Kind.CONTRADICTION, None, comparison.times[time], why)
        )

    # A wrong id also leaves a note without its patient, and a wrong code no longer matches its
    # label. Report each such mistake only once.
    different = [value for value in attempt.values if value.kind is Kind.DIFFERENT]
    labels = {value.path.removesuffix(".code") + ".label" for value in different}
    named = [value.received for value in different]
    _add_contradictions(
        attempt, [each for each in faults if each.received not in named and each.path not in labels]
    )
    wrong_values = [fault.received for fault in faults]
    attempt.times = [time for time, text in comparison.times.items() if text not in wrong_values]
    kept = abridged(content)
    is_small = (
        len(msgspec.json.encode(kept)) <= 2 * len(msgspec.json.encode(due)) + MOST_SURPLUS_BYTES
    )
    attempt.content = kept if is_small else {}


def _status_due(run: Run, at: int) -> str:
    """Return the distributionStatus that a step's message must have, or "" if any is allowed.

    A test system may send everything as an exercise, but the status must not change within a case.
    """
    step = run.case.steps[at]
    if step.status == "Exercise":
        return step.status
    earlier = (
        attempt.status
        for other, attempt in zip(run.case.steps[:at], run.attempts, strict=False)
        if attempt.status and other.status == step.status and not other.is_answer
    )
    return "" if step.is_answer else next(earlier, "")


def _compare(run: Run, at: int, read: Summary, content: dict[str, Any]) -> Comparison:
    """Compare the vendor's message with a step's file, and store the results in the step."""
    step = run.case.steps[at]
    attempt = run.attempts[at]
    known = run.ids
    fixed = _fixed(run, at)
    if (
        step.is_answer
        and at
        and (about := reference_in(content)) in run.attempts[at - 1].message_ids
    ):
        fixed[REFERENCES[step.root]] = about
    ids = dict(known)
    due = step.content
    if content.get("reference", {}).get("refused") and due["reference"].get("step") != ERROR_STEP:
        due = {"reference": {"refused": False} | due["reference"]}  # a refusal is no harmless extra
    if fixed.get(_OWNER) == run.client:  # the same organisation may own vehicles later
        ids.setdefault(id_key(_OWNER, due[step.root]["owner"], "send"), run.client)
    if read.status == "Exercise" and _EMSI_EXERCISE in leaves(content):
        fixed.update([_EMSI_EXERCISE])  # a test system may send everything as an exercise
    fixed = _new_owner(run, step, content) | fixed
    comparison = Comparison(ids, fixed, _ignored(run, step), run.case.is_strict, step.optional)
    values = comparison.compare(due, content)
    attempt.status = read.status
    status_due = _status_due(run, at)
    if status_due:
        kind = Kind.EQUAL if read.status == status_due else Kind.DIFFERENT
        values.insert(0, Value("$.distributionStatus", kind, status_due, read.status))
    if read.distribution_kind not in step.right_kinds:
        values.insert(
            0,
            Value(
                "$.distributionKind", Kind.DIFFERENT, step.distribution_kind, read.distribution_kind
            ),
        )
    unasked = sorted(
        (value for value in values if value.due is None), key=lambda value: value.kind is Kind.EXTRA
    )
    kept = *(value for value in values if value.due is not None), *unasked[:MOST_EXTRAS]
    surplus = [value for value in attempt.values if value.kind is Kind.SURPLUS]
    attempt.values = [*map(_shortened, kept), *surplus]
    attempt.ids = {key: value for key, value in ids.items() if key not in known}
    return comparison


def _shortened(value: Value) -> Value:
    text = (
        value.received
        if isinstance(value.received, str)
        else msgspec.json.encode(value.received).decode()
    )
    if len(text) > (most := len(str(value.due)) + MOST_SURPLUS_CHARACTERS):
        value.received = f"{text[:most]}…"
    value.path = value.path[:MOST_PATH_CHARACTERS]
    return value
