"""Judges a vendor's message against its step's file and the earlier steps. No I/O.

Invariant: this code never marks a value that only a tester can see on the software's screen.
"""

from typing import Any, Final

import msgspec

from clientlib.messages import Summary, use_case_of
from router.core.protocol.message_ids import ERROR_STEP
from validators import Pack
from web.sandbox.recette.book import MOST_PATH_CHARACTERS, MOST_SIZE
from web.sandbox.recette.comparison import Comparison
from web.sandbox.recette.run import Attempt, Run
from web.sandbox.recette.step_content import (
    OWNER,
    REFERENCES,
    fixed_values,
    ignored_paths,
    new_owner,
    reference_in,
)
from web.sandbox.recette.story import Story, abridged, envelope_faults, story_faults
from web.sandbox.recette.times import Time, too_early
from web.sandbox.recette.values import (
    Value,
    ValueOutcome,
    id_key,
    leaves,
    path_of,
    size_of,
)

MOST_EXTRAS: Final = 50
MOST_SURPLUS_CHARACTERS: Final = 2000
"""How much longer than the expected value a received value may be before it is stored cut."""
MOST_SURPLUS_BYTES: Final = 10_000
"""A received content is kept for later steps only up to twice its file's size plus this margin."""
_EMSI_EXERCISE: Final = (("emsi", "CONTEXT", "MODE"), "EXERCS")


def judge_message(
    run: Run, at: int, read: Summary, envelope: dict[str, Any], pack: Pack, now: float
) -> None:
    """Judge the vendor's message as that of step `at`, and store the results in the step."""
    attempt = run.attempts[at]
    content = use_case_of(envelope)
    if size_of(content) > MOST_SIZE:
        attempt.fail(now, "Ce message a trop de valeurs.", "This message has too many values.")
        return
    comparison = _compare(run, at, read, content)
    add_contradictions(attempt, envelope_faults(envelope, run.started_at, now))
    _judge_in_story(run, at, content, comparison, pack, now)


def add_contradictions(attempt: Attempt, found: list[Value]) -> None:
    """Add contradictions to a step, except for values that have already failed."""
    blamed = {
        value.path
        for value in attempt.values
        if value.kind in (ValueOutcome.DIFFERENT, ValueOutcome.CONTRADICTION)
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

    vendors: list[Time] = []
    robots: list[Time] = []
    for step, earlier_attempt in earlier:
        of_author = vendors if step.type == "send" else robots
        of_author.extend(earlier_attempt.times)
    why = (
        "Cette heure précède une heure qu'elle suit dans le cahier.",
        "This time precedes one that it follows in the book.",
    )
    for time in too_early([*comparison.times], vendors, robots):
        faults.append(
            Value(
                path_of(time.place), ValueOutcome.CONTRADICTION, None, comparison.times[time], why
            )
        )

    # A wrong id also leaves a note without its patient, and a wrong code no longer matches its
    # label. Report each such mistake only once.
    different = [value for value in attempt.values if value.kind is ValueOutcome.DIFFERENT]
    labels = {value.path.removesuffix(".code") + ".label" for value in different}
    named = [value.received for value in different]
    add_contradictions(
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
    fixed = fixed_values(run, at)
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
    if fixed.get(OWNER) == run.client:  # the same organisation may own vehicles later
        ids.setdefault(id_key(OWNER, due[step.root]["owner"], "send"), run.client)
    if read.status == "Exercise" and _EMSI_EXERCISE in leaves(content):
        fixed.update([_EMSI_EXERCISE])  # a test system may send everything as an exercise
    fixed = new_owner(run, step, content) | fixed
    comparison = Comparison(ids, fixed, ignored_paths(run, step), run.case.is_strict, step.optional)
    values = comparison.compare(due, content)
    attempt.status = read.status
    status_due = _status_due(run, at)
    if status_due:
        kind = ValueOutcome.EQUAL if read.status == status_due else ValueOutcome.DIFFERENT
        values.insert(0, Value("$.distributionStatus", kind, status_due, read.status))
    if read.distribution_kind not in step.right_kinds:
        values.insert(
            0,
            Value(
                "$.distributionKind",
                ValueOutcome.DIFFERENT,
                step.distribution_kind,
                read.distribution_kind,
            ),
        )
    unasked = sorted(
        (value for value in values if value.due is None),
        key=lambda value: value.kind is ValueOutcome.EXTRA,
    )
    kept = *(value for value in values if value.due is not None), *unasked[:MOST_EXTRAS]
    surplus = [value for value in attempt.values if value.kind is ValueOutcome.SURPLUS]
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
