"""The facts that the hub keeps about each report, to confirm that a printout is genuine. No I/O.

A report's id is a digest of its runs, whose own ids are random. Nobody can guess the id, and any
change to a run gives a different id (docs/reference/acceptance-book.md#confirming-a-report).
"""

import re
from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from web.sandbox.recette.book import Edition
from web.sandbox.recette.run import Run
from web.sandbox.recette.verdicts import RecetteVerdict, is_fixed, verdict_of, worst

_ID_DIGITS: Final = 20
_LABEL_CHARACTERS: Final = 120


class ReportedCase(Struct, frozen=True):
    """One run's line on a report's first page."""

    run_id: str
    label: str
    verdict: RecetteVerdict
    is_provisional: bool = False
    """Whether the verdict could still change when the report was issued."""


class Confirmation(Struct, frozen=True):
    """The facts on a report's first page, without message contents or testers' names.

    `issued_at` is when the report was first requested, in epoch seconds.
    """

    id: str
    issued_at: float
    hub: str
    client: str
    software: list[str]
    edition: Edition
    cases_in_book: int | None
    cases: list[ReportedCase]

    @property
    def verdict(self) -> RecetteVerdict:
        return worst(case.verdict for case in self.cases)


class ConfirmationState(Struct, frozen=True):
    """What has become of a report's verdicts. Only fixed verdicts are confirmed."""

    waits_until: float
    """When the last provisional verdict is fixed: 0 if all are, infinity while a run is played."""
    changed: list[tuple[ReportedCase, RecetteVerdict]]
    """The cases that have another verdict now, with that verdict."""

    @property
    def is_overturned(self) -> bool:
        return not self.waits_until and any(case.is_provisional for case, _ in self.changed)


def report_id_in(typed: str) -> str:
    """Return a report's id as it is stored, however it was typed. Its whole address will do."""
    last_part = typed.partition("?")[0].rstrip("/ ").rpartition("/")[2]
    digits = re.sub("[^0-9A-Z]", "", last_part.upper())
    return "-".join(digits[at : at + 4] for at in range(0, len(digits), 4))


def _reported_facts(run: Run) -> dict[str, Any]:
    """Return a run without what resuming, pausing or ending it changes, which no report shows."""
    facts: dict[str, Any] = msgspec.to_builtins(replace(run, changed_at=0.0, at=0, is_closed=False))
    # Left out, not zeroed, so that a run which was stored without them keeps its report's id.
    del facts["ended_at"], facts["is_set_aside"]
    if not run.case.has_cut:
        for step, attempt in zip(facts["case"]["steps"], facts["attempts"], strict=True):
            del step["cut"], attempt["cut"], attempt["answered"]
    return facts


def confirmation_of(
    runs: Sequence[Run], cases_in_book: int | None, hub: str, now: float
) -> Confirmation:
    """Build the confirmation of a report about these runs.

    The id does not depend on the report's format or language.
    """
    judged = [_reported_facts(run) for run in runs]
    digits = sha256(msgspec.json.encode([hub, judged])).hexdigest()[:_ID_DIGITS]
    return Confirmation(
        id=report_id_in(digits),
        issued_at=now,
        hub=hub,
        client=runs[0].client,
        software=list(dict.fromkeys(run.software for run in runs if run.software)),
        edition=replace(runs[0].edition, guest=""),
        cases_in_book=cases_in_book,
        cases=[
            ReportedCase(
                run.id,
                f"{run.case.category} · {run.case.label}"[:_LABEL_CHARACTERS],
                verdict_of(run),
                is_provisional=not is_fixed(run, now),
            )
            for run in runs
        ],
    )
