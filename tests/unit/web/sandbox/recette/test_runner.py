"""Tests how the acceptance runner handles received messages and timeouts."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import orjson
import pytest
from msgspec.structs import replace

from clientlib.inboxes import Received
from clientlib.messages import Summary, summary
from router.core.directory.clients import Client
from router.settings.pack_folders import shipped_packs
from router.status.health import Health
from router.tasks import cancel_all
from tests.support.recette import (
    EDITOR,
    PACK,
    ROBOT,
    case_of,
    envelope_of,
    let_time_pass,
    new_run,
    report_of,
    send,
)
from web.sandbox import stories
from web.sandbox.recette import arrivals, report
from web.sandbox.recette import runner as running
from web.sandbox.recette.run import Run
from web.sandbox.recette.runner import Runner
from web.sandbox.recette.store import OPEN_MAX_BYTES, OPEN_MAX_RUNS, RunStore
from web.sandbox.recette.values import ValueOutcome
from web.sandbox.recette.verdicts import LATE_SECONDS, RecetteVerdict, verdict_of
from web.sandbox.robot.partner import Claim
from web.shared.parties import Party


class Played:
    """A runner with one run, in whose only step the vendor must "send" or "receive" a case."""

    def __init__(self, store: RunStore, side: str, *, is_attended: bool = False) -> None:
        self._around: Any = SimpleNamespace(
            packs={"v": PACK},
            config=SimpleNamespace(packs=SimpleNamespace(folder=shipped_packs()), http=None),
            trouble_of=lambda _: "",
            last_change=0,
            lists=SimpleNamespace(is_sent_by_page=lambda *_: False),
        )
        self._store = store
        case = case_of((side, "chest-case"))
        run = replace(new_run(case, is_attended=is_attended), started_at=time.time())
        self.restart()
        self.runner.start(run)

    def restart(self) -> None:
        self.runner = Runner(self._store, self._around, self._around, self._around)

    @property
    def run(self) -> Run:
        return self._store.latest(EDITOR, 1)[0]

    def answer(self, step: str, publisher: str = EDITOR) -> Claim:
        read = Summary(
            "application/json", distribution_id=f"{publisher}_{step}", distribution_kind="Ack"
        )
        content = {
            "reference": {"distributionID": self.run.attempts[0].message_ids[0], "step": step}
        }
        envelope = envelope_of(read.distribution_id, content, time.time())
        received = Received("q", "ack", b"", read, False, False, 1, publisher=publisher)
        claim: Claim = self._around.script(
            Party(Client(ROBOT), "v", "v3", False), received, read, envelope
        )
        return claim

    def send_status(self, distribution_id: str, case_id: str) -> Claim:
        return self.send(distribution_id, stories.content("chest-arrived", EDITOR, case_id))

    def send(self, distribution_id: str, content: dict[str, Any]) -> Claim:
        envelope = envelope_of(distribution_id, content, time.time())
        read = summary(orjson.dumps(envelope))
        received = Received("q", "message", b"", read, False, False, 1, publisher=EDITOR)
        claim: Claim = self._around.script(
            Party(Client(ROBOT), "v", "v3", False), received, read, envelope
        )
        return claim


@pytest.fixture
def store(tmp_path: Path) -> Iterator[RunStore]:
    with closing(RunStore(tmp_path / "ihm.sqlite")) as store:
        yield store


@pytest.fixture
def played(store: RunStore) -> Played:
    return Played(store, "receive")


@pytest.mark.parametrize(
    ("side", "story"), [("send", "fire-call"), ("send", "technical"), ("receive", "chest-case")]
)
def test_an_open_acceptance_run_notes_an_unrelated_message_and_leaves_the_answer_to_the_robot(
    store: RunStore, side: str, story: str
) -> None:
    played = Played(store, side, is_attended=True)
    assert played.send("unrelated", stories.content(story, EDITOR)) is Claim.NONE
    assert [each.distribution_id for each in played.run.attempts[0].remarks] == ["unrelated"]
    assert verdict_of(played.run) is RecetteVerdict.INCOMPLETE


def test_an_open_acceptance_run_claims_and_fails_a_wrong_message_for_its_step(
    store: RunStore,
) -> None:
    played = Played(store, "send", is_attended=True)
    content = stories.content("chest-case", EDITOR)
    content["createCaseHealth"]["location"]["city"]["name"] = "Ailleurs"
    assert played.send("wrong", content) is Claim.ACKNOWLEDGE
    values = played.run.attempts[0].values
    assert "Ailleurs" in [each.received for each in values if each.kind is ValueOutcome.DIFFERENT]


def test_an_unclaimed_message_counts_as_surplus_once_the_acceptance_run_learns_its_case(
    store: RunStore,
) -> None:
    played = Played(store, "send", is_attended=True)
    assert played.send_status("early", f"{EDITOR}.1") is Claim.NONE
    played.send("case", stories.content("chest-case", EDITOR, f"{EDITOR}.1"))
    values = played.run.attempts[0].values
    assert [each.received for each in values if each.kind is ValueOutcome.SURPLUS] == ["early"]


def test_a_late_negative_acknowledgement_from_the_client_fails_a_finished_acceptance_run(
    played: Played,
) -> None:
    played.answer("RECU")
    assert played.answer("ERREUR", "fr.health.other") is Claim.NONE
    assert played.run.is_closed and verdict_of(played.run) is RecetteVerdict.UNSEEN
    played.answer("ERREUR")
    assert verdict_of(played.run) is RecetteVerdict.WRONG


def test_a_surplus_message_about_the_same_emergency_case_fails_a_finished_acceptance_run(
    played: Played,
) -> None:
    played.answer("RECU")
    assert played.send_status("elsewhere", f"{EDITOR}.other") is Claim.NONE
    assert verdict_of(played.run) is RecetteVerdict.UNSEEN
    assert played.send_status("surplus", played.run.ids["case"]) is Claim.ACKNOWLEDGE
    assert verdict_of(played.run) is RecetteVerdict.WRONG


def test_no_message_changes_an_unattended_run_ten_minutes_after_its_end(
    played: Played, store: RunStore
) -> None:
    played.answer("RECU")
    let_time_pass(store, played.run.id, LATE_SECONDS)
    fixed = played.run
    played.send_status("surplus", fixed.ids["case"])
    played.answer("ERREUR")
    assert played.run == fixed


def test_an_internal_error_ends_the_acceptance_run_as_incomplete_without_leaking_payload(
    played: Played, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(arrivals, "take", lambda *_: {}["Dupont"])
    played.answer("RECU")
    assert played.run.is_closed and verdict_of(played.run) is RecetteVerdict.INCOMPLETE
    logged = capfd.readouterr().err
    assert "KeyError" in logged and "Dupont" not in logged + str(played.run.attempts[0].remarks)


async def until_a_change(runner: Runner) -> None:
    more, playing = runner.more, asyncio.create_task(runner.run())
    try:
        await asyncio.wait_for(more.wait(), 60)
    finally:
        await cancel_all(playing)


@pytest.mark.parametrize("outage", ["router", "pages", ""])
def test_the_report_names_an_outage_during_which_a_step_waited_for_its_acknowledgement(
    played: Played, store: RunStore, monkeypatch: pytest.MonkeyPatch, outage: str
) -> None:
    run = played.run
    run.attempts[0].unconfirmed = ""
    store.save(run)
    if outage == "router":
        down = SimpleNamespace(health=Health.DOWN, parts=())
        monkeypatch.setattr(running, "TICK_SECONDS", 0.001)
        monkeypatch.setattr(running, "fetch_health", lambda _: down)
        asyncio.run(until_a_change(played.runner))
    elif outage == "pages":
        played.restart()
    played.answer("RECU")
    page = report.as_html(report_of(played.run, lang="en"), "en")
    assert page.count("The hub had an outage during this step.") == bool(outage)
    assert verdict_of(played.run) is RecetteVerdict.UNSEEN


def test_a_restarted_acceptance_runner_expires_overdue_steps_and_loads_idle_runs_only_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(running, "TICK_SECONDS", 0.001)
    monkeypatch.setattr(
        running, "fetch_health", lambda _: SimpleNamespace(health=Health.UP, parts=())
    )
    monkeypatch.setattr("tests.support.recette.NOW", time.time())
    case = case_of(("receive", "chest-request"), ("send", "chest-answer"))
    left, at_rest = (
        replace(new_run(case, is_attended=True), id=name, changed_at=time.time()) for name in "ab"
    )
    left.timeout_seconds = 0.01
    for run, at in ((left, 0), (left, 1), (at_rest, 1)):
        send(run, at)
    around = Mock(last_change=0, trouble_of=lambda _: "")
    with closing(RunStore(tmp_path / "ihm.sqlite")) as store:
        store.save(left)
        store.save(at_rest)
        watched = Mock(wraps=store)
        asyncio.run(until_a_change(Runner(watched, around, around, around)))
        verdicts = {run.id: verdict_of(run) for run in store.open_runs(EDITOR)}
        assert verdicts == {"a": RecetteVerdict.WRONG, "b": RecetteVerdict.INCOMPLETE}
    assert (
        not watched.open_since.called
        and [call.args for call in watched.run.call_args_list].count((EDITOR, "b")) == 1
    )


def test_the_runner_closes_a_finished_run_that_was_stored_without_its_end(
    store: RunStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(running, "TICK_SECONDS", 0.001)
    run = new_run(case_of(("send", "chest-case")), is_attended=True)
    run.attempts[0].ended_at = run.changed_at = time.time() - LATE_SECONDS
    store.save(run)
    around = Mock(last_change=0)
    asyncio.run(until_a_change(Runner(store, around, around, around)))
    (closed,) = store.latest(EDITOR, 1)
    assert closed.is_closed and closed.ended_at == run.changed_at


def test_the_oldest_acceptance_runs_of_a_client_are_closed_above_the_count_or_size_limit(
    tmp_path: Path,
) -> None:
    run = new_run(case_of(("send", "chest-arrived")))
    with closing(RunStore(tmp_path / "ihm.sqlite")) as store:
        store.save(replace(run, client="other"))
        for number in range(OPEN_MAX_RUNS + 1):
            store.save(replace(run, id=str(number), changed_at=number))
        assert store.open_runs(EDITOR)[-1].id == "1"
        store.save(replace(run, id="1", changed_at=999, software="x" * OPEN_MAX_BYTES))
        assert store.open_ids() == {("other", run.id)}
