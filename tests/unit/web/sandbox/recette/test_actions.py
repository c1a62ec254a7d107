"""Tests what a tester's actions do to acceptance runs, one by one and in random sequences."""

import itertools
import time
from contextlib import closing
from types import SimpleNamespace

import orjson
import pytest
from msgspec.structs import replace

from clientlib.inboxes import Received
from clientlib.messages import summary, use_case_of
from router.core.directory.clients import Client
from router.settings.pack_folders import shipped_packs
from tests.support.recette import (
    EDITOR,
    MODELS,
    PACK,
    ROBOT,
    case_of,
    envelope_of,
    let_time_pass,
    new_run,
)
from tests.support.seeds import chance
from web.sandbox import stories
from web.sandbox.recette import actions, step_content, transitions, view
from web.sandbox.recette.actions import StepAction
from web.sandbox.recette.ownership import IDLE_SECONDS
from web.sandbox.recette.runner import Runner
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.values import CASE, changed, leaves
from web.sandbox.recette.values import case_of as case_id_of
from web.sandbox.recette.verdicts import (
    LATE_SECONDS,
    RecetteVerdict,
    is_fixed,
    is_resumable,
    verdict_of,
)
from web.sandbox.specs.samples import new_case_number, sample_message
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
        config = SimpleNamespace(packs=SimpleNamespace(folder=shipped_packs()))
        self._around = SimpleNamespace(packs={"v": PACK}, last_change=0, lists=lists, config=config)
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
        actions.apply(self.runner, run, StepAction(action, step, **more), "Marie")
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

    def refuse(self, run_id, at):
        about = self.run(run_id).attempts[at].message_ids[-1]
        self.publish({"reference": {"distributionID": about, "step": "ERREUR"}})

    def send_unasked(self, run_id, story):
        """Send a message in a run's case, which no step asks for."""
        self.publish(stories.content(story, EDITOR, self.run(run_id).ids[CASE]), "Update")

    def result_of(self, number):
        key = new_run(CASES[number]).edition.key
        return self.store.last_runs(EDITOR)[key, number].id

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
    assert verdict_of(desk.run(run_id)) is RecetteVerdict.RIGHT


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
    desk.store.save(replace(run, changed_at=time.time() - IDLE_SECONDS - 1))
    assert desk.runner.is_paused(desk.run(run.id))
    desk.act(run.id, "resume")
    assert not desk.runner.is_paused(desk.run(run.id))


def test_a_step_that_is_played_again_discards_the_later_steps(desk):
    desk.play_through(run_id := desk.start(1))
    desk.act(run_id, "redo", 0)
    desk.send(run_id)
    run = desk.run(run_id)
    assert verdict_of(run) is RecetteVerdict.INCOMPLETE
    assert [(each.number, bool(each.ended_at)) for each in run.attempts] == [(2, True), (2, False)]


def test_a_resent_message_discards_only_a_step_that_answers_it(desk):
    desk.play_through(plain := desk.start(2))
    desk.act(plain, "resend", 0)
    desk.acknowledge(plain, 0)
    assert verdict_of(desk.run(plain)) is RecetteVerdict.RIGHT

    receive = CASES[2].steps[0]
    content = {"reference": {"distributionID": "x", "step": "CONSULTE"}}
    answer = replace(receive, type="send", model="RC-REF", content=content)
    answered = desk.start(3, case=replace(CASES[2], steps=(receive, answer)))
    desk.act(answered, "rest")
    desk.act(answered, "go", 1)
    desk.publish(step_content.write(desk.run(answered), 1)[0])
    assert verdict_of(desk.run(answered)) is RecetteVerdict.RIGHT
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
    assert desk.run(first).is_closed and verdict_of(desk.run(first)) is RecetteVerdict.RIGHT


def test_a_message_goes_to_the_run_that_owns_its_case_and_not_to_one_that_wants_its_model(desk):
    paused, played = desk.start(1), desk.start(0)
    desk.send(played)
    before = desk.run(paused)
    desk.send_unasked(played, "chest-case")
    assert desk.run(paused) == before and verdict_of(desk.run(played)) is RecetteVerdict.WRONG


def test_a_paused_run_takes_only_messages_of_its_own_case(desk):
    desk.send(begun := desk.start(1))
    desk.act(begun, "go", 1)
    fresh, given_up = desk.start(0), desk.start(2)
    desk.act(given_up, "close")
    before = desk.run(fresh)
    desk.send(fresh)
    desk.send(begun)
    assert desk.run(fresh) == before and desk.runner.is_paused(before)
    assert verdict_of(desk.run(begun)) is RecetteVerdict.RIGHT


def test_the_case_of_a_finished_run_is_no_step_of_another_test_case_which_says_why(desk):
    desk.play_through(finished := desk.start(1))
    waiting = desk.start(0)
    desk.send_unasked(finished, "chest-case")
    attempt = desk.run(waiting).attempts[0]
    assert not attempt.ended_at and "belongs to the test case" in attempt.remarks[0].text[1]
    assert verdict_of(desk.run(finished)) is RecetteVerdict.RIGHT


@pytest.mark.parametrize(("number", "is_attended"), [(1, True), (0, False)])
def test_a_replay_or_a_script_may_open_the_case_of_a_finished_run_again(desk, number, is_attended):
    desk.play_through(finished := desk.start(1))
    case_id = desk.run(finished).ids[CASE]
    second = desk.start(number, is_attended=is_attended)
    desk.publish(stories.content("chest-case", EDITOR, case_id))
    assert desk.run(second).ids[CASE] == case_id


@pytest.mark.parametrize(
    ("seconds", "verdict"),
    [(LATE_SECONDS / 2, RecetteVerdict.WRONG), (LATE_SECONDS, RecetteVerdict.RIGHT)],
)
@pytest.mark.parametrize("is_replayed", [False, True])
def test_a_refusal_counts_for_ten_minutes_after_the_last_step(desk, seconds, verdict, is_replayed):
    desk.play_through(run_id := desk.start(2))
    if is_replayed:
        desk.start(2)
    let_time_pass(desk.store, run_id, seconds)
    desk.refuse(run_id, 0)
    assert verdict_of(desk.run(run_id)) is verdict


def test_a_tester_can_change_a_finished_run_only_until_its_verdict_is_fixed(desk):
    desk.play_through(run_id := desk.start(1))
    desk.act(run_id, "redo", 1)
    assert not is_fixed(desk.run(run_id), time.time() + LATE_SECONDS)
    desk.send(run_id)
    let_time_pass(desk.store, run_id, LATE_SECONDS)
    with pytest.raises(ApiError):
        desk.act(run_id, "redo", 1)


@pytest.mark.parametrize("is_right", [True, False])
def test_a_case_keeps_its_last_result_until_a_new_run_is_played_to_its_end(desk, is_right):
    desk.play_through(first := desk.start(1))
    desk.send(given_up := desk.start(1), is_right=False)
    assert desk.result_of(1) == first
    desk.act(given_up, "close")
    assert desk.result_of(1) == first and is_fixed(desk.run(given_up), time.time())
    desk.send(last := desk.start(1), is_right=is_right)
    desk.act(last, "go", 1)
    desk.send(last)
    assert desk.result_of(1) == last


def test_only_a_run_that_was_closed_before_its_end_is_listed_as_given_up(desk):
    desk.act(given_up := desk.start(0), "close")
    desk.send(finished := desk.start(1), is_right=False)
    desk.act(finished, "go", 1)
    desk.send(finished)
    desk.act(finished, "close")
    desk.start(2)
    desk.runner.start(replace(new_run(CASES[0]), id="skipped", number=3, is_closed=True))
    results = desk.store.last_runs(EDITOR).values()
    assert len(results) == 4 and desk.store.given_up(EDITOR, results) == {given_up}


def test_an_answer_to_a_message_of_no_step_gets_a_remark_that_says_so(desk):
    run_id = desk.start(0)
    desk.publish({"reference": {"distributionID": f"{ROBOT}_1", "step": "RECU"}})
    (remark,) = desk.run(run_id).attempts[0].remarks
    assert remark.text[1].endswith(f"answered a message outside this test case: {ROBOT}_1.")


def test_a_sample_of_the_kit_is_no_step_unless_the_vendor_has_changed_it(desk):
    run_id = desk.start(0)
    (case,) = (each for each in PACK.manifest.use_cases if each.model == "RS-EDA")
    sample = sample_message(MODELS, PACK, case, EDITOR, ROBOT, new_case_number())
    desk.publish(content := use_case_of(orjson.loads(sample)))
    attempt = desk.run(run_id).attempts[0]
    assert not attempt.ended_at and "kit" in attempt.remarks[0].text[1]
    content["createCaseHealth"]["location"]["city"]["name"] = "Ailleurs"
    desk.publish(content)
    assert desk.run(run_id).attempts[0].ended_at


def test_a_remark_from_before_a_resend_says_that_it_is_of_an_earlier_attempt(desk):
    run = desk.run(desk.start(2))
    transitions.expire(run, time.time() + run.timeout_seconds, 0.0)
    desk.runner.save(run)
    desk.acknowledge(run.id, 0)

    def remarks():
        step = view.describe(desk.run(run.id), MODELS, "en")["steps"][0]
        return [(each["text"], each["is_of_earlier_attempt"]) for each in step["remarks"]]

    assert remarks() == [("The answer came too late.", False)]
    desk.act(run.id, "resend", 0)
    desk.acknowledge(run.id, 0)
    assert remarks() == [("In an earlier attempt: The answer came too late.", True)]


class Notebook:
    """What the tester knows of one run: its current step, and the last attempt of each step."""

    def __init__(self, number):
        self.steps = CASES[number].steps
        self.at = 0
        self.attempts = {}  # by step: (whether it was right, its case id)
        self.is_fixed = False

    @property
    def is_finished(self):
        return len(self.attempts) == len(self.steps)

    def fail(self, step):
        self.attempts[step] = False, self.attempts[step][1]

    @property
    def is_right(self):
        rights = [is_right for is_right, _ in self.attempts.values()]
        cases = {case_id for _, case_id in self.attempts.values()}
        return rights == [True] * len(self.steps) and len(cases) == 1


@pytest.mark.parametrize("end", ["given up", "fixed", "finished"])
def test_an_update_of_an_earlier_runs_case_does_not_begin_the_next_run(desk, end):
    earlier = desk.start(1)
    if end == "given up":
        desk.send(earlier)
        desk.act(earlier, "close")
    else:
        desk.play_through(earlier)
    if end == "fixed":
        let_time_pass(desk.store, earlier, 3 * LATE_SECONDS)
    waiting = desk.start(1)
    desk.send_unasked(earlier, "chest-case")
    run = desk.run(waiting)
    assert CASE not in run.ids and not run.attempts[0].ended_at
    assert "create another one" in run.attempts[0].remarks[-1].text[1]


def go_on_after_the_end(desk, random, run_id, notes):
    """Let time pass after a finished run, or send one more message of its case."""
    action = random.choice(["wait", "refuse", "unasked", "unasked"])
    received = [at for at, step in enumerate(notes.steps) if step.type == "receive"]
    if action == "wait":
        let_time_pass(desk.store, run_id, LATE_SECONDS)
        notes.is_fixed = True
    elif action == "refuse" and received:
        desk.refuse(run_id, step := random.choice(received))
        if not notes.is_fixed:
            notes.fail(step)
    else:
        desk.send_unasked(run_id, "chest-case")


def play_at_random(desk, random, run_id, notes):
    """Do one thing that a tester or the software may do, and note it down."""
    step = random.randint(0, notes.at)
    is_right = random.random() < 0.85
    action = random.choice(["look", "resume", "redo", "resend", "again", *["next", "work"] * 5])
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
    elif action == "again" and notes.steps[0].type == "send" and 0 in notes.attempts:
        # The other run that begins with this model may be waiting for it, paused or not.
        desk.send_unasked(run_id, "chest-case")
        if len(notes.steps) - 1 not in notes.attempts:
            notes.fail(0)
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
    desk, seed, scale, monkeypatch
):
    ticks = itertools.count(time.time(), 0.001)  # no verdict is fixed because the machine is slow
    monkeypatch.setattr("time.time", lambda: next(ticks))
    random = chance(seed)
    runs = {number: (desk.start(number), Notebook(number)) for number in range(len(CASES))}
    # One run begins as right. The other two both wait for the same model.
    run_id, notes = runs[2]
    desk.play_through(run_id)
    notes.at = len(notes.steps) - 1
    notes.attempts = dict.fromkeys(range(len(notes.steps)), (True, desk.run(run_id).ids[CASE]))
    for _ in range(scale(250, 2500)):
        for run_id, notes in runs.values():
            assert (verdict_of(desk.run(run_id)) is RecetteVerdict.RIGHT) == notes.is_right
            assert is_fixed(desk.run(run_id), time.time()) == notes.is_fixed
        number = random.choice(list(runs))
        run_id, notes = runs[number]
        if random.random() < (0.3 if notes.is_fixed else 0.02):
            runs[number] = desk.start(number, replaces=run_id), Notebook(number)
        elif notes.is_fixed or notes.is_finished and random.random() < 0.5:
            go_on_after_the_end(desk, random, run_id, notes)
        else:
            play_at_random(desk, random, run_id, notes)
