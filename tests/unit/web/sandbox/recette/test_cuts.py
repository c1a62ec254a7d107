"""Tests the rules of a step with a cut. tests/browser/test_recette_cuts.py makes real cuts."""

import json

import pytest

from clientlib.messages import summary
from router.core.directory.clients import Client
from tests.support.recette import (
    EDITOR,
    MODELS,
    NOW,
    PACK,
    acknowledge,
    case_of,
    envelope_of,
    new_run,
    story_content,
    take,
)
from web.sandbox.recette import arrivals, cuts, step_content, transitions, values, view
from web.sandbox.recette.book import read_book
from web.sandbox.recette.run import Run
from web.sandbox.recette.verdicts import RecetteVerdict, verdict_of

IDS = [f"robot_{number}" for number in range(cuts.CASES)]


def begun(side: str) -> Run:
    run = new_run(case_of((side, "chest-case"), cut=True))
    assert transitions.begin(run, 0, NOW) is None
    return run


def sent_across_a_cut() -> Run:
    run = begun("receive")
    run.attempts[0].message_ids = [*IDS]
    cuts.note_cut(run.attempts[0], 2, NOW)
    transitions.confirm(run, 0, NOW)
    return run


def fault_of(run: Run) -> str:
    assert verdict_of(run) is RecetteVerdict.WRONG
    return run.attempts[0].values[0].why[1]


def test_the_robot_sends_twenty_different_valid_cases() -> None:
    run = begun("receive")
    contents = [*cuts.contents(run, 0, cuts.BEFORE_CUT), *cuts.contents(run, 0, cuts.AFTER_CUT)]
    assert len({values.case_of(each) for each in contents}) == 20
    for root, body in (each.popitem() for each in contents):
        assert PACK.use_cases[root].validate(body).faults == ()


def test_the_step_passes_with_the_last_acknowledgement_and_duplicates_count_once() -> None:
    run = sent_across_a_cut()
    for each in (*IDS[1:], *IDS[1:]):
        acknowledge(run, each)
    assert verdict_of(run) is RecetteVerdict.INCOMPLETE
    acknowledge(run, IDS[0])
    assert verdict_of(run) is RecetteVerdict.UNSEEN


@pytest.mark.parametrize(
    ("answered", "words"),
    [
        (IDS[1:], "for 1 of the 20 cases. All came before the cut"),
        (IDS[:10], "for 10 of the 20 cases. Your software must connect again"),
    ],
)
def test_missing_acknowledgements_fail_the_step_with_their_likely_cause(
    answered: list[str], words: str
) -> None:
    run = sent_across_a_cut()
    for each in answered:
        acknowledge(run, each)
    assert transitions.expire(run, NOW + 61, 0)
    assert words in fault_of(run)


def test_one_refusal_among_the_acknowledgements_fails_the_step() -> None:
    run = sent_across_a_cut()
    for each in IDS:
        acknowledge(run, each, refused=each == IDS[3])
    assert "refused" in fault_of(run)


def test_one_acknowledgement_by_the_page_leaves_the_step_incomplete() -> None:
    run = sent_across_a_cut()
    envelope = envelope_of("by-page", {"reference": {"distributionID": IDS[0]}})
    arrivals.take(run, summary(json.dumps(envelope).encode()), envelope, PACK, NOW, "page")
    for each in IDS[1:]:
        acknowledge(run, each)
    assert run.attempts[0].ended_at and verdict_of(run) is RecetteVerdict.INCOMPLETE


@pytest.mark.parametrize("side", ["send", "receive"])
def test_a_cut_that_finds_no_connection_fails_the_step(side: str) -> None:
    run = begun(side)
    cuts.note_cut(run.attempts[0], 0, NOW)
    assert "no connection" in fault_of(run)
    assert not cuts.is_due_in(run) and run.attempts[0].cut is None


def test_a_message_counts_only_after_the_cut_and_the_time_limit_begins_there() -> None:
    run = begun("send")
    assert "awaited" not in view.describe(run, MODELS, "en")["steps"][0]
    assert take(run, "early", story_content("chest-case", EDITOR, f"{EDITOR}.EARLY")) is None
    assert not transitions.expire(run, NOW + 100, 0)
    cuts.note_cut(run.attempts[0], 1, NOW + 100)
    assert not transitions.expire(run, NOW + 159, 0)
    assert take(run, "in-time", step_content.write(run, 0)[0]) == 0
    assert verdict_of(run) is RecetteVerdict.UNSEEN


@pytest.mark.parametrize(
    ("own_logins", "other_logins", "is_refused"),
    [((), (), False), (("a", "b"), ("b",), True), ((), (EDITOR,), True), (("a",), ("b",), False)],
)
def test_a_client_is_cut_only_if_no_other_client_has_one_of_its_logins(
    own_logins: tuple[str, ...], other_logins: tuple[str, ...], is_refused: bool
) -> None:
    own = Client(EDITOR, test=True, logins=own_logins)
    other = Client("fr.health.samu010", logins=other_logins)
    assert bool(cuts.why_not(own, [own, other])) == is_refused


@pytest.mark.parametrize("stories", [("chest-case", "chest-update"), ("technical",)])
def test_a_book_is_refused_if_a_cut_is_beside_another_step_or_has_no_case(
    stories: tuple[str, ...],
) -> None:
    steps = [{"id": each, "type": "receive", "file": each, "cut": True} for each in stories]
    text = json.dumps([{"categoryLabel": "a", "testCases": [{"label": "b", "steps": steps}]}])
    files = {each: json.dumps(story_content(each)).encode() for each in stories}
    book, (finding,) = read_book("x", text.encode(), files, [PACK])
    assert book is None and "`cut`" in finding.text
