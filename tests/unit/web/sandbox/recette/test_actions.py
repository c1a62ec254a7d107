"""Tests what a tester's actions do to acceptance runs, one by one and in random sequences."""

import itertools
import time
from contextlib import closing
from types import SimpleNamespace

import orjson
import pytest
from msgspec.structs import replace

from clientlib.inboxes import Received
from clientlib.messages import summary
from router.core.directory.clients import Client
from tests.support.recette import EDITOR, MODELS, PACK, ROBOT, case_of, envelope_of, new_run
from tests.support.seeds import chance
from web.sandbox.recette import actions, step_content, transitions, view
from web.sandbox.recette import runner as running
from web.sandbox.recette.actions import Action
from web.sandbox.recette.runner import Runner
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.values import CASE, changed, leaves
from web.sandbox.recette.values import case_of as case_id_of
from web.sandbox.recette.verdicts import Verdict, is_resumable, verdict_of
from web.shared.parties import Party
from web.shared.requests import ApiError

CASES = (
    case_of(("send", "chest-case"), ("receive", "chest-request"), ("send", "chest-answer")),
    case_of(("send", "chest-case"), ("send", "chest-update")),
    case_of(("receive", "chest-case"), ("send", "chest-request"), ("receive", "chest-answer")),
)


class Desk:
    """A tester and the tested software, before a runner whose messages are confirmed at once."""

    def __init__(self, store):
        self.store = store
        lists = SimpleNamespace(is_sent_by_page=lambda *_: False)
        self._around = SimpleNamespace(packs={"v": PACK}, last_change=0, lists=lists)
        self.runner = Runner(store, self._around, self._around, self._around)
        self._numbers = itertools.count()

    def run(self, run_id):
        return self.store.run(EDITOR, run_id)

    def start(self, number, replaces="", *, is_attended=True, case=None):
        run = new_run(case or CASES[number], is_attended=is_attended)
        run = replace(run, id=f"run{next(self._numbers)}", number=number, started_at=time.time())
        return self._confirm(self.runner.start(run, replaces))

    def act(self, run_id, action, step=0, **more):
        run = self.run(run_id)
        more = {"attempt": run.attempts[step].number} | more
        actions.apply(self.runner, run, Action(action, step, **more), "Marie")
        self._confirm(run)

    def _confirm(self, run):
        for at, attempt in enumerate(run.attempts):
            if attempt.unconfirmed:
                transitions.confirm(run, at, time.time())
                self.runner.save(run)
        return run.id

    def publish(self, content, kind="", status="Actual"):
        envelope = envelope_of(
            f"{EDITOR}_{next(self._numbers)}", content, time.time(), kind, status
        )
        read = summary(orjson.dumps(envelope))
        received = Received("q", "message", b"", read, False, False, 1, publisher=EDITOR)
        self._around.script(Party(Client(ROBOT), "v", "v3", False), received, read, envelope)

    def send(self, run_id, *, is_right=True):
        """Send the current step's message, in a new case if none is known. Return the case."""
        run = self.run(run_id)
        content = step_content.write(run, run.at)[0]
        if CASE not in run.ids:
            case_id = f"{EDITOR}.{next(self._numbers)}"
            places = [place for place, _ in leaves(content) if place[-1] == "caseId"]
            content = changed(content, dict.fromkeys(places, case_id))
        self.publish(content, "Report" if is_right else "Cancel")
        return case_id_of(content)

    def acknowledge(self, run_id, at, *, is_right=True):
        """Acknowledge the robot's message of a step, and rate its values. Return its case."""
        attempt = self.run(run_id).attempts[at]
        step = "RECU" if is_right else "ERREUR"
        self.publish({"reference": {"distributionID": attempt.message_ids[-1], "step": step}})
        self.act(run_id, "rest", at)
        return case_id_of(attempt.content)

    def play_through(self, run_id):
        for at, step in enumerate(self.run(run_id).case.steps):
            self.act(run_id, "go", at)
            self.send(run_id) if step.type == "send" else self.acknowledge(run_id, at)


@pytest.fixture
def desk(tmp_path):
    with closing(RunStore(tmp_path / "ihm.sqlite")) as store:
        yield Desk(store)


def test_going_to_an_earlier_step_leaves_the_run_at_its_current_step(desk):
    run_id = desk.start(0)
    desk.send(run_id)
    desk.act(run_id, "go", 1)
    desk.acknowledge(run_id, 1)
    desk.act(run_id, "go", 2)
    desk.act(run_id, "go", 0)
    desk.send(run_id)
    assert verdict_of(desk.run(run_id)) is Verdict.RIGHT


@pytest.mark.parametrize("action", ["go", "redo", "resend"])
def test_no_action_begins_a_step_beyond_the_next(desk, action):
    run_id = desk.start(2)
    before = desk.run(run_id)
    with pytest.raises(ApiError):
        desk.act(run_id, action, 2)
    assert desk.run(run_id) == before


def test_the_resumed_run_gets_the_message_although_the_other_has_changed_since(desk):
    first, second = desk.start(0), desk.start(1)
    assert desk.runner.is_paused(desk.run(first))
    desk.act(first, "resume")
    desk.act(second, "software", text="Régul 2")
    assert [desk.runner.is_paused(desk.run(each)) for each in (first, second)] == [False, True]
    assert desk.store.last_change(EDITOR, "current")[0] == first
    desk.send(first)
    assert [bool(desk.run(each).attempts[0].ended_at) for each in (first, second)] == [True, False]


def test_an_idle_run_is_paused_until_it_is_resumed(desk):
    run = desk.run(desk.start(0))
    desk.store.save(replace(run, changed_at=time.time() - running.IDLE_SECONDS - 1))
    assert desk.runner.is_paused(desk.run(run.id))
    desk.act(run.id, "resume")
    assert not desk.runner.is_paused(desk.run(run.id))


def test_a_step_that_is_played_again_discards_the_later_steps(desk):
    desk.play_through(run_id := desk.start(1))
    desk.act(run_id, "redo", 0)
    desk.send(run_id)
    run = desk.run(run_id)
    assert verdict_of(run) is Verdict.INCOMPLETE
    assert [(each.number, bool(each.ended_at)) for each in run.attempts] == [(2, True), (2, False)]


def test_a_resent_message_discards_only_a_step_that_answers_it(desk):
    desk.play_through(plain := desk.start(2))
    desk.act(plain, "resend", 0)
    desk.acknowledge(plain, 0)
    assert verdict_of(desk.run(plain)) is Verdict.RIGHT

    receive = CASES[2].steps[0]
    content = {"reference": {"distributionID": "x", "step": "CONSULTE"}}
    answer = replace(receive, type="send", model="RC-REF", content=content)
    answered = desk.start(3, case=replace(CASES[2], steps=(receive, answer)))
    desk.act(answered, "rest")
    desk.act(answered, "go", 1)
    desk.publish(step_content.write(desk.run(answered), 1)[0])
    assert verdict_of(desk.run(answered)) is Verdict.RIGHT
    desk.act(answered, "resend", 0)
    assert (desk.run(answered).at, desk.run(answered).attempts[1].ended_at) == (0, 0)


@pytest.mark.parametrize("action", ["redo", "resend"])
def test_a_step_is_repeated_once_for_a_double_click(desk, action):
    run_id = desk.start(2)
    for _ in range(2):
        desk.act(run_id, action, attempt=1)
    assert desk.run(run_id).attempts[0].number == 2


def test_an_unfinished_run_is_given_up_only_if_the_tester_names_it(desk):
    desk.send(first := desk.start(0))
    assert desk.start(0) == first
    desk.start(0, is_attended=False)
    assert is_resumable(desk.run(first))
    assert desk.start(0, replaces=first) != first
    assert desk.run(first).is_closed and not is_resumable(desk.run(first))


def test_a_finished_run_is_closed_by_the_next_run_of_its_case(desk):
    desk.play_through(first := desk.start(1))
    assert desk.start(1) != first
    assert desk.run(first).is_closed and verdict_of(desk.run(first)) is Verdict.RIGHT


class Notebook:
    """What the tester knows of one run: its current step, and the last attempt of each step."""

    def __init__(self, number):
        self.steps = CASES[number].steps
        self.at = 0
        self.attempts = {}  # by step: (whether it was right, its case id)

    @property
    def is_right(self):
        rights = [is_right for is_right, _ in self.attempts.values()]
        cases = {case_id for _, case_id in self.attempts.values()}
        return rights == [True] * len(self.steps) and len(cases) == 1


def play_at_random(desk, random, run_id, notes):
    """Do one thing that a tester or the software may do, and note it down."""
    step = random.randint(0, notes.at)
    is_right = random.random() < 0.85
    action = random.choice(["look", "resume", "redo", "resend", *["next", "work"] * 4])
    if action == "look":
        view.describe(desk.run(run_id), MODELS, "fr")
        desk.act(run_id, "go", step)
    elif action == "resume":
        desk.act(run_id, "resume")
    elif action == "redo":
        desk.act(run_id, "redo", step)
        notes.at = step
        notes.attempts = {at: each for at, each in notes.attempts.items() if at < step}
    elif action == "resend" and notes.steps[step].type == "receive":
        desk.act(run_id, "resend", step)
        notes.attempts[step] = is_right, desk.acknowledge(run_id, step, is_right=is_right)
    elif action == "next" and notes.at + 1 < len(notes.steps):
        if notes.at in notes.attempts or random.random() < 0.1:  # the second skips a step
            notes.at += 1
            desk.act(run_id, "go", notes.at)
    elif action == "work" and notes.at not in notes.attempts:
        if desk.runner.is_paused(desk.run(run_id)):
            desk.act(run_id, "resume")
        if notes.steps[notes.at].type == "send":
            case_id = desk.send(run_id, is_right=is_right)
        else:
            case_id = desk.acknowledge(run_id, notes.at, is_right=is_right)
        notes.attempts[notes.at] = is_right, case_id


@pytest.mark.parametrize("seed", range(6))
def test_a_run_is_right_exactly_if_the_last_attempt_of_each_step_is_right_and_of_one_case(
    desk, seed, scale
):
    random = chance(seed)
    runs = {number: (desk.start(number), Notebook(number)) for number in range(len(CASES))}
    outcomes = set()
    for _ in range(scale(250, 2500)):
        number = random.choice(list(runs))
        if random.random() < 0.02:
            runs[number] = desk.start(number, replaces=runs[number][0]), Notebook(number)
        else:
            play_at_random(desk, random, *runs[number])
        for run_id, notes in runs.values():
            assert (verdict_of(desk.run(run_id)) is Verdict.RIGHT) == notes.is_right
            outcomes.add(notes.is_right)
    assert outcomes == {True, False}
