"""Acceptance books for tests, and runs without a broker."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import cycle, islice
from pathlib import Path
from typing import Any, Final

import msgspec
import orjson
from msgspec.structs import replace

from clientlib.compose import KIND_OF_ROOT, MessageIdentity, new_message
from clientlib.messages import summary
from router.settings.pack_folders import shipped_packs
from tests.support.pages import Guest
from validators import Lang, load_pack
from web.sandbox import stories
from web.sandbox.recette import arrivals, transitions, view
from web.sandbox.recette.book import Edition, RecetteCase, RecetteStep
from web.sandbox.recette.confirmation import confirmation_of
from web.sandbox.recette.run import Attempt, Run
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.view import models_in

EDITOR, ROBOT = "fr.health.samu940", "fr.health.robot"
PACK: Final = load_pack(shipped_packs() / "v3")
MODELS: Final = models_in(shipped_packs() / "v3")
NOW: Final = 1_791_000_000.0
"""3 October 2026. That is past, so a test that also reads the real clock fails at once."""
_CHEST: Final = (
    "case",
    "request",
    "answer",
    "team",
    "engaged",
    "arrived",
    "findings",
    "ecg",
    "update",
)


def story_content(name: str, sender: str = EDITOR, case_id: str = "") -> dict[str, Any]:
    """Return the content of a shipped story that is sent at `NOW`, whatever the real clock says."""
    return stories.content(name, sender, case_id, sent_at=datetime.fromtimestamp(NOW, UTC))


def write_public_book(folder: Path) -> Path:
    """Write a book of 14 cases and 126 steps as the published one is written: its files lie in a
    folder for each model and are named without it, empty cells are null, and 14 ignored paths are
    in no file.
    """
    categories: dict[str, list[dict[str, Any]]] = {}
    for number in range(14):
        steps = [*_steps(folder, number)]
        case = {"label": f"Histoire {number + 1:02d}", "description": None, "steps": steps}
        categories.setdefault("15-15" if number < 7 else "15-SMUR", []).append(case)
    book = folder / "test_cases.json"
    book.write_text(
        json.dumps(
            [{"categoryLabel": name, "testCases": cases} for name, cases in categories.items()]
        )
    )
    return book


def _steps(folder: Path, number: int) -> Iterator[dict[str, Any]]:
    sides = islice(
        cycle(["send"] * (1 + number % 3) + ["receive"] * (1 + number % 2)), number, None
    )
    for at, (name, side) in enumerate(zip(_CHEST, sides, strict=False)):
        model = stories.cards()[f"chest-{name}"]["model"]
        if number >= 7 and model in ("RS-DR", "RS-RR"):  # 15-SMUR does not carry them
            name, model = "arrived", "RS-SR"
        content = story_content(
            f"chest-{name}", "fr.health.samu770", f"fr.health.samu770.DRFR{number}"
        )
        file = folder / "examples" / model / f"{model}_histoire{number}.{at:02d}.json"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(content, ensure_ascii=False))
        ignored = [
            f"$.{next(iter(content))}.caseId",
            *["$.createCaseHealth.patient[0].idPat"] * (at == 0),
        ]
        step = {
            "id": f"{at + 1:02d}a",
            "type": side,
            "label": None,
            "description": f"Étape {at + 1}",
            "file": file.name,
        }
        overridden = (
            {"idOverrideProperties": ["$.createCaseHealth.owner"]}
            if (at, side) == (0, "receive")
            else {}
        )
        yield step | {"model": model, "ignoredProperties": ignored} | overridden


def new_run(case: RecetteCase, *, is_attended: bool = False, partner: str = ROBOT) -> Run:
    attempts = [Attempt() for _ in case.steps]
    edition = Edition("essai", "a" * 64, "b" * 64)
    run = Run(
        id="r1",
        client=EDITOR,
        partner=partner,
        vhost="v",
        pack="v3",
        edition=edition,
        number=0,
        case=case,
        attempts=attempts,
        started_at=NOW,
        timeout_seconds=60.0,
        is_attended=is_attended,
        people=["Marie"],
    )
    run.health_side = tuple(each for each in (EDITOR, partner) if each.startswith("fr.health."))
    return run


def case_of(*steps: tuple[str, str], **more: Any) -> RecetteCase:
    """Return a case of (type, story) steps. `more` goes to each step."""
    made = [
        RecetteStep(
            f"{at:02d}",
            side,
            "f",
            model=stories.cards()[name]["model"],
            content=_content(name),
            **more,
        )  # type: ignore[arg-type]
        for at, (side, name) in enumerate(steps, 1)
    ]
    return RecetteCase("15-15", "Essai", "", tuple(made))


def without_cut(case: RecetteCase) -> RecetteCase:
    """Return a case for the tests of how messages are judged, in which a cut plays no part."""
    return replace(case, steps=tuple(replace(step, cut=False) for step in case.steps))


def _content(name: str) -> dict[str, Any]:
    return story_content(name, "fr.health.samu770", "fr.health.samu770.DRFR1")


def send(run: Run, at: int, now: float = 0.0) -> dict[str, Any] | None:
    """Begin a step, as the runner does. Return what the robot sends in it, under the id
    `robot_<at>`."""
    content = transitions.begin(run, at, now or NOW)
    if content is not None:
        run.attempts[at].message_ids = [f"robot_{at}"]
        transitions.confirm(run, at, now or NOW)
    return content


def envelope_of(
    distribution_id: str,
    content: dict[str, Any],
    now: float = NOW,
    kind: str = "",
    status: str = "Actual",
) -> dict[str, Any]:
    """Return a whole message of the vendor, by default with the usual kind of its model."""
    kind = kind or KIND_OF_ROOT.get(next(iter(content)), "Report")
    identity = MessageIdentity(distribution_id, EDITOR, datetime.fromtimestamp(now, UTC))
    envelope: dict[str, Any] = orjson.loads(new_message(identity, ROBOT, kind, status, content))
    return envelope


def header_of(envelope: dict[str, Any]) -> dict[str, Any]:
    header: dict[str, Any] = envelope["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
    return header


def take_whole(run: Run, envelope: dict[str, Any], now: float = NOW) -> int | None:
    return arrivals.take(run, summary(orjson.dumps(envelope)), envelope, PACK, now, "software")


def take(
    run: Run,
    distribution_id: str,
    content: dict[str, Any],
    now: float = NOW,
    kind: str = "",
    status: str = "Actual",
) -> int | None:
    """Hand a use case of the vendor to a run, in a right envelope."""
    return take_whole(run, envelope_of(distribution_id, content, now, kind, status), now)


def report_of(*runs: Run, lang: Lang = "fr") -> view.View:
    """Return the JSON report of some runs."""
    issued = confirmation_of(runs, len(runs), "fr.health.hub", NOW)
    return view.summarise(
        [view.describe(run, MODELS, lang) for run in runs], issued, "https://hub.example"
    )


def acknowledge(run: Run, about: str, kind: str = "Ack", **more: Any) -> None:
    reference = {"distributionID": about, "step": "RECU"} | more
    take(run, f"ack_{about}_{reference['step']}", {"reference": reference}, NOW + 1, kind)


def let_time_pass(store: RunStore, run_id: str, seconds: float) -> None:
    """Move the end of a finished run into the past."""
    run = store.run(EDITOR, run_id)
    assert run is not None and run.ended_at
    run.ended_at -= seconds
    store.save(run)


def upload_book(guest: Guest, client: str, cases: dict[str, list[tuple[str, str]]]) -> None:
    """Upload a book with these cases, which are lists of (type, story) steps by their labels."""
    listed = [
        {
            "label": label,
            "steps": [
                {"id": str(number), "type": side, "file": story}
                for number, (side, story) in enumerate(steps, 1)
            ],
        }
        for label, steps in cases.items()
    ]
    book = orjson.dumps([{"categoryLabel": "15-15", "testCases": listed}])
    files = {story: orjson.dumps(_content(story)) for steps in cases.values() for _, story in steps}
    asked = {"name": "essai", "book": book, "files": files}
    guest.ask(f"/api/c/{client}/recette/books", msgspec.json.encode(asked))
