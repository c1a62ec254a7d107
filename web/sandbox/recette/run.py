"""One run of one case: what each event does to it, and its verdict. Pure; times are epoch seconds.

Law: the machine ends a step only on evidence (an answer, a message, the end of its time), and never
marks a value that only a person can see.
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
"""A run keeps so much more of a received value than was due."""
MOST_SURPLUS_BYTES: Final = 10_000
"""A use case that is so much larger than twice its file is left out of the story that a run
keeps."""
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
"""What the hub takes out of a message to another force (docs/protocol.md#formats)."""
_NOT_FINAL: Final = 500
_WITH_OWNER: Final = ("RS-EDA", "RS-EDA-MAJ")
_OWNER: Final = ("createCaseHealth", "owner")

Supplier = Literal["", "software", "page"]


class Verdict(StrEnum):
    """Of a step, a case or a book. The worst of its parts decides, in this order."""

    WRONG = "non conforme"
    INCOMPLETE = "incomplet"
    UNSEEN = "sans contrôle visuel"
    """Of a case or a book only: the hub has found no fault, and no person has looked at the
    software."""
    CLOSE = "avec réserves"
    RIGHT = "conforme"


class Remark(Struct, frozen=True):
    """Something that happened during a step and did not end it. `text` is French, then English."""

    at: float
    text: tuple[str, str]
    distribution_id: str = ""
    case_id: str = ""
    """Of a message that came before the run knew its own case."""


class Attempt(Struct):
    """What became of one step. `ended_at` is when the machine had judged it."""

    began_at: float = 0.0
    sent_at: float = 0.0
    ended_at: float = 0.0
    number: int = 1
    message_ids: list[str] = []
    """The distributionIDs of its message; one more each time that it is sent again."""
    answer_id: str = ""
    supplier: Supplier = ""
    """Who sent the editor's part: the message, or the answer to the robot's. A run of 1.0.0 does
    not know."""
    unconfirmed: str = ""
    """The robot's message, until the broker has confirmed it."""
    wrong_reference: str = ""
    ids: dict[str, str] = {}
    """Those that were first mentioned in this step."""
    values: list[Value] = []
    remarks: list[Remark] = []
    content: dict[str, Any] = {}
    """The use case that was sent in this step, abridged. Later steps are judged against it."""
    times: list[Time] = []
    """The times in that use case that were right."""
    status: str = ""
    """The distributionStatus of the editor's message."""

    def remark(
        self, now: float, french: str, english: str, distribution_id: str = "", case_id: str = ""
    ) -> None:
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
        if all(value.kind is not Kind.FAULT for value in self.values):
            self.values.insert(0, Value(path, Kind.FAULT, due, got, (french, english)))
        self.ended_at = self.ended_at or now


class Run(Struct):
    """A case that `client` plays with the robot `partner`. `at` is the index of the current step.

    A run that `is_attended` has a person, who marks values and goes to the next step; any other
    goes on by itself. One that `is_closed` takes no more messages.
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
    """As the tester names it."""
    connected_as: str = ""
    """As it names itself to the broker."""
    people: list[str] = []
    changed_at: float = 0.0
    health_side: tuple[str, ...] = ()
    """Those of `client` and `partner` that are of the health force."""

    @property
    def ids(self) -> Ids:
        return {
            key: value for attempt in reversed(self.attempts) for key, value in attempt.ids.items()
        }

    @property
    def awaited(self) -> int | None:
        """The step that takes the editor's next message. Its software may be ahead of the person
        who marks values."""
        for at in range(self.at, len(self.attempts)):
            if self.case.steps[at].type == "send" and not self.attempts[at].ended_at:
                return at
            if self.case.steps[at].type == "receive" and at > self.at:
                break
        return None

    @property
    def timed(self) -> list[tuple[Step, Attempt]]:
        """The steps whose time is running, also those that the person has left. A person may take
        any time to send."""
        return [
            (step, attempt)
            for step, attempt in zip(self.case.steps, self.attempts, strict=True)
            if attempt.began_at
            and not attempt.ended_at
            and (step.type == "receive" or not self.is_attended)
        ]


# ---- verdicts ------------------------------------------------------------------------------------


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    return min(verdicts, key=list(Verdict).index, default=Verdict.INCOMPLETE)


def verdict_of_value(value: Value, is_attended: bool) -> Verdict:
    if value.kind in (Kind.EQUAL, Kind.EXTRA):
        return Verdict.RIGHT
    if value.mark is Mark.CLOSE and value.comment.strip():
        return Verdict.CLOSE
    if value.kind is not Kind.SHOWN or value.mark is Mark.WRONG:
        return Verdict.WRONG
    is_open = value.mark is Mark.CLOSE or value.mark is Mark.NONE and is_attended
    return Verdict.INCOMPLETE if is_open else Verdict.RIGHT


def verdict_of_step(attempt: Attempt, is_attended: bool) -> Verdict:
    ended = Verdict.RIGHT if attempt.ended_at and attempt.supplier != "page" else Verdict.INCOMPLETE
    return worst((ended, *(verdict_of_value(value, is_attended) for value in attempt.values)))


def verdict_of(run: Run) -> Verdict:
    steps = worst(verdict_of_step(attempt, run.is_attended) for attempt in run.attempts)
    # A script that echoes the examples passes every step, so only a person can call a run
    # "conforme".
    return steps if run.is_attended else worst((steps, Verdict.UNSEEN))


# ---- the messages of a step ----------------------------------------------------------------------


def write(run: Run, at: int) -> tuple[dict[str, Any], dict[str, str]]:
    """Return a step's use case as its sender would write it now, and the ids that it mentions
    first."""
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
    """Return what a person looks for in the software, or must enter there. `content` is from
    `write`."""
    step = run.case.steps[at]
    known = run.ids
    fixed = _fixed(run, at)
    ignored = select(_ignored(run, step), step.content)
    written = dict(leaves(content))
    found = []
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
        found += [Value(path_of(place), Kind.SHOWN, written[place])] * is_shown
    checks = (
        Value(f"#{number}", Kind.SHOWN, why=(text, text))
        for number, text in enumerate(step.checks, 1)
    )
    return [*checks, *found]


def _fixed(run: Run, at: int) -> dict[FieldPath, str]:
    step = run.case.steps[at]
    fixed = _owners(run, step) | dict.fromkeys(select(step.overridden, step.content), run.partner)
    if step.is_answer and at and (before := run.attempts[at - 1].message_ids):
        fixed[REFERENCES[step.root]] = before[-1]
    return fixed


def _owners(run: Run, step: Step) -> dict[FieldPath, str]:
    """Return who has opened the case, at the place where a step names the owner that the case was
    opened with."""
    first = next((each for each in run.case.steps if case_of(each.content)), step)
    owner = first.content.get("createCaseHealth", {}).get("owner")
    if not owner or step.model not in _WITH_OWNER or step.content[step.root].get("owner") != owner:
        return {}
    is_overridden = _OWNER in select(first.overridden, first.content)
    if first.type == "send" and not is_overridden:
        return {(step.root, "owner"): run.client}
    # Else it hands the case over.
    is_the_robots = is_overridden or case_of(first.content).startswith(f"{owner}.")
    return {(step.root, "owner"): run.partner} if is_the_robots else {}


def _new_owner(run: Run, step: Step, content: dict[str, Any]) -> dict[FieldPath, str]:
    """Return the robot as the owner that is due, if the editor hands the case to somebody who is
    not in the story."""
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
    """Go to a step. If it has not begun and the robot sends in it, return the use case to send."""
    run.at, attempt = at, run.attempts[at]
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
    """Forget what became of a step. The robot will make the same ids again; those of the editor are
    learned anew."""
    old = run.attempts[at]
    run.attempts[at] = Attempt(number=old.number + bool(old.began_at))


def reopen(run: Run, at: int, now: float) -> dict[str, Any]:
    """Wait again for the acknowledgement of a step, whose marks stay. Return the use case to send
    once more."""
    attempt = run.attempts[at]
    attempt.values = [value for value in attempt.values if value.kind is not Kind.FAULT]
    attempt.began_at = now
    attempt.sent_at = 0.0
    attempt.ended_at = 0.0
    attempt.answer_id = ""
    attempt.wrong_reference, attempt.supplier, attempt.number = "", "", attempt.number + 1
    return write(run, at)[0]


def confirm(run: Run, at: int, now: float) -> None:
    """Record that the broker has the robot's message. Nobody acknowledges an acknowledgement or an
    error report."""
    attempt = run.attempts[at]
    attempt.unconfirmed, attempt.sent_at = "", attempt.sent_at or now
    if run.case.steps[at].is_answer:
        attempt.ended_at = attempt.ended_at or now


def expire(run: Run, now: float, hub_back_at: float) -> bool:
    """End the steps whose time is over, and return whether there was one. Time counts from the
    hub's return."""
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
    """Return the distributionID that an acknowledgement or an error report is about; "" for any
    other use case."""
    return next(
        (str(content[root].get(name, "")) for root, name in REFERENCES.values() if root in content),
        "",
    )


def step_that_sent(run: Run, distribution_id: str) -> int | None:
    """Return the index of the step whose message has this id, whoever sent it."""
    return next(
        (at for at, each in enumerate(run.attempts) if distribution_id in each.message_ids), None
    )


def wants(run: Run, content: dict[str, Any]) -> bool:
    """Return whether a use case from the editor is the awaited one, by its model and its case."""
    if (at := run.awaited) is None or (step := run.case.steps[at]).root not in content:
        return False
    if step.is_answer:
        is_about_another = step_that_sent(run, reference_in(content)) not in (None, at - 1)
        return not is_about_another and (_is_receipt(step.content) or not _is_receipt(content))
    case_id = case_of(content)
    return not case_id or run.ids.get(CASE, case_id) == case_id


def take(
    run: Run, read: Summary, envelope: dict[str, Any], pack: Pack, now: float, supplier: Supplier
) -> int | None:
    """Take a whole message from the editor. Return the index of the `send` step whose message it
    is, if any."""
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
    """Take the hub's error report about a message of the robot."""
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
    """Return whether a use case is the plain acknowledgement that every message gets."""
    reference = content.get("reference")
    return (
        reference is not None
        and not reference.get("refused")
        and reference.get("step", RECEIVED) == RECEIVED
    )


def _corrected_step(run: Run, content: dict[str, Any]) -> int | None:
    """Return the step that this acknowledgement corrects: its only difference is the `step` of an
    earlier one.

    Software may send INTEGRE before the CONSULTE that the book awaits.
    """
    about = step_that_sent(run, reference_in(content))
    said = content.get("reference", {}).get("step")
    if about is None or about + 1 == len(run.attempts):
        return None
    found = [each for each in run.attempts[about + 1].values if each.kind is Kind.DIFFERENT]
    is_it = [(each.path, each.due) for each in found] == [("$.reference.step", said)]
    return about + 1 if is_it and found[0].received != ERROR_STEP else None


def _take_answer(
    run: Run,
    read: Summary,
    content: dict[str, Any],
    now: float,
    supplier: Supplier,
    is_awaited: bool,
) -> None:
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
        # A second receipt is right for a second copy, and wrong if it stands for that of the
        # current step.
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
    attempt.answer_id, attempt.ended_at = attempt.answer_id or answer_id, attempt.ended_at or now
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
    """Take a message that no step asks for. It counts if the software sent it in the run's case."""
    model = USE_CASES.get(next(iter(content), ""), "?")
    at = run.awaited
    case_id = case_of(content)[:300] if supplier == "software" else ""
    if case_id and case_id == run.ids.get(CASE):
        # The step that had this model is the one whose message the partner now sees replaced.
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
    """Count the messages of the run's case that came before the message that named the case."""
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
    """Add contradictions to a step. A value that is already wrong is not blamed twice."""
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
    """Judge a message against the earlier steps, and keep it for the later ones."""
    attempt = run.attempts[at]
    due = run.case.steps[at].content
    earlier = [
        (step, each)
        for step, each in zip(run.case.steps[:at], run.attempts, strict=False)
        if each.content
    ]
    told = [(each.content, step.type == "send") for step, each in earlier]
    story = Story(told, [*(step.content for step, _ in earlier), due], pack, now)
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

    # A wrong id also makes a note speak of nobody, and a wrong code disowns its label. One line for
    # each is enough.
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
    """Return the distributionStatus that a step's message must have, or "" if either will do.

    A test system may call everything an exercise, but a case does not become one halfway."""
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
    fixed = _new_owner(run, step, content) | fixed
    comparison = Comparison(ids, fixed, _ignored(run, step), run.case.is_strict)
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
