"""The state of one run of an acceptance test case, as it is stored. No I/O.

All times are epoch seconds.
"""

from typing import Any, Final, Literal

from msgspec import Struct

from web.sandbox.recette.book import Edition, RecetteCase, RecetteStep
from web.sandbox.recette.times import Time
from web.sandbox.recette.values import (
    Ids,
    Value,
    ValueOutcome,
)

MOST_REMARKS: Final = 20
Supplier = Literal["", "software", "page"]


class Remark(Struct, frozen=True):
    """A note about an event that did not end its step. `text` is French, then English."""

    at: float
    text: tuple[str, str]
    distribution_id: str = ""
    case_id: str = ""
    """The case id of an unexpected message that came before the run knew its own case id."""


class Cut(Struct, frozen=True):
    """When the hub cut the software's connections, and how many they were."""

    at: float
    connections: int


class Attempt(Struct):
    """The progress and the result of one step. `ended_at` is when the hub judged the step."""

    began_at: float = 0.0
    sent_at: float = 0.0
    ended_at: float = 0.0
    number: int = 1
    message_ids: list[str] = []
    """The distributionIDs of the step's message. Each resend adds a new id.

    In a step with a cut, each id is that of another case.
    """
    answer_id: str = ""
    supplier: Supplier = ""
    """Whether the software or the page sent the vendor's message or answer in this step.

    The value is "" in a run that was stored without this field.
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
    cut: Cut | None = None
    answered: list[str] = []
    """In a step with a cut, those of `message_ids` that the vendor has answered."""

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
        if all(value.kind is not ValueOutcome.FAULT for value in self.values):
            self.values.insert(0, Value(path, ValueOutcome.FAULT, due, got, (french, english)))
        self.ended_at = self.ended_at or now


class Run(Struct):
    """One execution of a test case between `client` and the robot `partner`.

    `at` is the index of the step that is being played, whichever step a page shows. If the run
    `is_attended`, a tester marks values and moves to the next step; otherwise the run advances by
    itself. Once it `is_closed`, the run starts no more steps and no tester can change it.
    `verdicts.fixed_at` says until when a late message can.
    """

    id: str
    client: str
    partner: str
    vhost: str
    pack: str
    edition: Edition
    number: int
    """The case's index in its book."""
    case: RecetteCase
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
    ended_at: float = 0.0
    """When the last step was done and rated, or 0 while work is left."""
    is_set_aside: bool = False
    """Whether a tester has played another run with the same robot since this one."""

    @property
    def ids(self) -> Ids:
        """The id that this run uses for each id of the book, from all steps so far."""
        return {
            key: value for attempt in reversed(self.attempts) for key, value in attempt.ids.items()
        }

    @property
    def awaited(self) -> int | None:
        """The index of the step that expects the vendor's next message, or None.

        It may lie after the current step, because the software may be ahead of the tester. A step
        with a cut expects nothing before that cut.
        """
        for at in range(self.at, len(self.attempts)):
            if self.case.steps[at].type == "send" and not self.attempts[at].ended_at:
                is_early = self.case.steps[at].cut and self.attempts[at].cut is None
                return None if is_early else at
            if self.case.steps[at].type == "receive" and at > self.at:
                break
        return None

    @property
    def waiting_attempt(self) -> Attempt:
        """The attempt of the awaited step, or else of the current one."""
        return self.attempts[self.at if self.awaited is None else self.awaited]

    def plays_same_case_as(self, other: Run) -> bool:
        """Return whether both runs play the same test case of the same book."""
        return (self.edition.key, self.number) == (other.edition.key, other.number)

    def is_answered_by_next_step(self, at: int) -> bool:
        """Return whether the message of the step after `at` refers to the message of step `at`."""
        return any(step.is_answer for step in self.case.steps[at + 1 : at + 2])

    @property
    def timed(self) -> list[tuple[RecetteStep, Attempt]]:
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


def step_that_sent(run: Run, distribution_id: str) -> int | None:
    """Return the index of the step whose message has this id, whoever sent it, or None."""
    return next(
        (at for at, each in enumerate(run.attempts) if distribution_id in each.message_ids), None
    )
