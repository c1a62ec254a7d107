"""What the runner makes of a message that the robot has received."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from client.inboxes import Received
from client.messages import Summary
from ihm.parties import Party
from ihm.recette import run as rules
from ihm.recette.run import Run, Verdict
from ihm.recette.runner import Runner
from ihm.recette.store import Store
from ihm.robot.partner import Claim
from router.core.clients import Client
from tests.support.recette import EDITOR, PACK, ROBOT, case_of, new_run


class Played:
    """A runner with one run, whose first message waits for its acknowledgement."""

    def __init__(self, store: Store) -> None:
        self._around: Any = SimpleNamespace(packs={"v": PACK}, last_change=0)
        self._store = store
        Runner(store, self._around, self._around, self._around).start(new_run(case_of(("receive", "chest-case"))))

    @property
    def run(self) -> Run:
        return self._store.latest(EDITOR, 1)[0]

    def answer(self, step: str, publisher: str = EDITOR) -> Claim:
        read = Summary("application/json", distribution_id=f"{publisher}_{step}", distribution_kind="Ack")
        content = {"reference": {"distributionID": self.run.attempts[0].message_ids[0], "step": step}}
        received = Received("q", "ack", b"", read, False, False, 1, publisher=publisher)
        claim: Claim = self._around.script(Party(Client(ROBOT), "v", "v3", False), received, read, content)
        return claim


@pytest.fixture
def played(tmp_path: Path) -> Iterator[Played]:
    with closing(Store(tmp_path / "ihm.sqlite")) as store:
        yield Played(store)


def test_a_refusal_after_the_end_fails_the_run_if_it_is_the_editors(played: Played) -> None:
    played.answer("RECU")
    assert played.answer("ERREUR", "fr.health.other") is Claim.NONE
    assert played.run.is_closed and rules.verdict_of(played.run) is Verdict.RIGHT
    played.answer("ERREUR")
    assert rules.verdict_of(played.run) is Verdict.WRONG


def test_a_bug_ends_its_run_unfinished_and_does_not_reach_the_robot(
    played: Played, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(rules, "take", lambda *_: {}["Dupont"])
    played.answer("RECU")
    assert played.run.is_closed and rules.verdict_of(played.run) is Verdict.INCOMPLETE
    logged = capfd.readouterr().err
    assert "KeyError" in logged and "Dupont" not in logged + str(played.run.attempts[0].remarks)
