"""What the message of a step contains in one run, with that run's ids and dates. No I/O."""

from typing import Any, Final

from web.sandbox.recette.book import RecetteStep
from web.sandbox.recette.comparison import is_binding
from web.sandbox.recette.run import Run
from web.sandbox.recette.values import (
    CASE,
    ONE_STORY_SECONDS,
    Clock,
    FieldPath,
    Value,
    ValueOutcome,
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
)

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
_WITH_OWNER: Final = ("RS-EDA", "RS-EDA-MAJ")
OWNER: Final = ("createCaseHealth", "owner")


def write(run: Run, at: int, variant: str = "") -> tuple[dict[str, Any], dict[str, str]]:
    """Return a step's content as its sender would write it now, and the ids that are new in it.

    Each `variant` gets other new ids.
    """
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
    content = changed(
        renew(step.content, ids, step.type, author, run.id + variant, clock), fixed_values(run, at)
    )
    return content, {key: value for key, value in ids.items() if key not in known}


def values_to_show(run: Run, at: int, content: dict[str, Any]) -> list[Value]:
    """Return the values that a tester must find on the software's screen, or type in.

    `content` is the result of `write`.
    """
    step = run.case.steps[at]
    known = run.ids
    fixed = fixed_values(run, at)
    ignored = select(ignored_paths(run, step), step.content)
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
        value = Value(path_of(place), ValueOutcome.SHOWN, written[place])
        if is_shown:
            shown.append(value)
    return [*checks_of(step), *shown]


def checks_of(step: RecetteStep) -> list[Value]:
    """Return the statements of the book that a tester rates in a step."""
    return [
        Value(f"#{number}", ValueOutcome.SHOWN, why=(text, text))
        for number, text in enumerate(step.checks, 1)
    ]


def fixed_values(run: Run, at: int) -> dict[FieldPath, str]:
    """Return the values of a step that the run dictates in place of the book's, by path."""
    step = run.case.steps[at]
    fixed = _owners(run, step)
    for place in select(step.overridden, step.content):
        fixed[place] = f"hubex:{run.partner}" if place[-1:] == ("URI",) else run.partner
    if step.is_answer and at and (before := run.attempts[at - 1].message_ids):
        fixed[REFERENCES[step.root]] = before[-1]
    return fixed


def _owners(run: Run, step: RecetteStep) -> dict[FieldPath, str]:
    """Return the expected `owner` field of a step that repeats the case's first owner.

    The owner is the control room in charge of the emergency case.

    The book's owner stands for the client or for the robot, whichever owned the case when it was
    opened. The result is empty for any other step, and if the first owner is neither of the two.
    """
    first = next((each for each in run.case.steps if case_of(each.content)), step)
    owner = first.content.get("createCaseHealth", {}).get("owner")
    if not owner or step.model not in _WITH_OWNER or step.content[step.root].get("owner") != owner:
        return {}
    is_overridden = OWNER in select(first.overridden, first.content)
    if first.type == "send" and not is_overridden:
        return {(step.root, "owner"): run.client}
    # If the first owner is not the case's author, the first message hands the case over.
    is_the_robots = is_overridden or case_of(first.content).startswith(f"{owner}.")
    return {(step.root, "owner"): run.partner} if is_the_robots else {}


def new_owner(run: Run, step: RecetteStep, content: dict[str, Any]) -> dict[FieldPath, str]:
    """Expect the robot as `owner` if the vendor hands the case over to an unknown party."""
    place = step.root, "owner"
    if step.model not in _WITH_OWNER or is_within(place, select(step.ignored, step.content)):
        return {}
    due = step.content[step.root].get("owner")
    received = content[step.root].get("owner")
    is_stranger = id_key(place, due, "send") not in run.ids and received not in (due, run.client)
    return {place: run.partner} if is_stranger else {}


def ignored_paths(run: Run, step: RecetteStep) -> tuple[str | None, ...]:
    """Return the JSONPaths that the book ignores, and those that the hub removes on the way."""
    author, reader = (run.client, run.partner) if step.type == "send" else (run.partner, run.client)
    is_reduced = author in run.health_side and reader not in run.health_side
    return (*(step.ignored or ()), *(_STAYS_IN_THE_FORCE if is_reduced else ()))


def reference_in(content: dict[str, Any]) -> str:
    """Return the distributionID that an acknowledgement or an error report refers to, or ""."""
    return next(
        (str(content[root].get(name, "")) for root, name in REFERENCES.values() if root in content),
        "",
    )
