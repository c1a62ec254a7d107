"""The facts that the hub keeps about each report, to confirm that a printout is genuine. No I/O.

A report's id is a digest of its runs, whose own ids are random. Nobody can guess the id, and any
change to a run gives a different id (docs/reference/acceptance-book.md#confirming-a-report).
"""

from collections.abc import Sequence
from hashlib import sha256
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from web.sandbox.recette.book import Edition
from web.sandbox.recette.run import Run
from web.sandbox.recette.verdicts import Verdict, verdict_of, worst

_ID_DIGITS: Final = 20
_LABEL_CHARACTERS: Final = 120


class ReportedCase(Struct, frozen=True):
    """One run's line on a report's first page."""

    run_id: str
    label: str
    verdict: Verdict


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
    def verdict(self) -> Verdict:
        return worst(case.verdict for case in self.cases)


def confirmation_of(
    runs: Sequence[Run], cases_in_book: int | None, hub: str, now: float
) -> Confirmation:
    """Build the confirmation of a report about these runs.

    The id does not depend on the report's format or language.
    """
    # Resuming a run, or closing it, changes nothing that the report says.
    judged = [replace(run, changed_at=0.0, at=0, is_closed=False) for run in runs]
    digits = sha256(msgspec.json.encode([hub, judged])).hexdigest()[:_ID_DIGITS].upper()
    return Confirmation(
        id="-".join(digits[at : at + 4] for at in range(0, _ID_DIGITS, 4)),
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
            )
            for run in runs
        ],
    )
