"""Right software passes each book, however it writes, and one seeded mistake is found at its step.

The software here reads the book and the robot's messages, never what the hub says that it awaits. The published book
is not ours to ship: HUBEX_PUBLISHED_BOOK names its `test_cases.json`, with the examples anywhere below its folder.
"""

import os
import unicodedata
from collections.abc import Callable, Iterator
from copy import deepcopy
from functools import cache, reduce
from itertools import combinations
from operator import getitem
from pathlib import Path
from typing import Any, Final

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ihm.recette import run as rules
from ihm.recette.book import OWN_BOOK, Case, Step, find_files, read_book
from ihm.recette.run import Verdict
from ihm.recette.values import Place, changed, family_of, is_within, leaves, moment_of, path_of, select
from tests.support.recette import EDITOR, PACK, ROBOT, acknowledge, new_run, send, take

PUBLISHED: Final = os.environ.get("HUBEX_PUBLISHED_BOOK", "")
BOOKS: Final = (
    "ours",
    "ours, with its ids ignored",
    pytest.param("published", marks=pytest.mark.skipif(not PUBLISHED, reason="no HUBEX_PUBLISHED_BOOK")),
)
WORDS: Final = {"patient": "patient", "note": "medicalNote", "resource": "resource", "requestId": "request"}
HABITS: Final = ("trims", "retypes", "reorders", "xml")

Content = dict[str, Any]
Mistake = Callable[[Step, Content, set[str]], Iterator[Content]]
"""Yields each way to get a right message wrong. The set has the ids of the earlier steps."""


@cache
def cases_of(name: str) -> list[Case]:
    file = Path(PUBLISHED) if name == "published" else OWN_BOOK
    book, findings = read_book(name, file.read_bytes(), find_files(file.read_bytes(), file.parent), [PACK])
    assert book is not None, findings

    def ignoring(step: Step) -> Step:
        return replace(step, ignored=(*(step.ignored or ()), *map(path_of, ids_in(step.content))))

    return [replace(each, steps=tuple(map(ignoring, each.steps))) if "ignored" in name else each for each in book.cases]


def ids_in(content: Any) -> dict[Place, str]:
    return {place: value for place, value in leaves(content) if family_of(place) in WORDS}


@cache
def right_messages(book: str, number: int) -> list[tuple[Content, set[str]]]:
    """Return each step's message as it should be, with the ids before it. Check that the robot keeps all ids."""
    run, own, found = new_run(cases_of(book)[number]), dict[str, str](), []
    for at, step in enumerate(run.case.steps):
        known = set(own.values())
        if (content := send(run, at)) is None:
            content = written(step, at, own)
            take(run, f"editor_{at}", content)
        else:
            for (place, old), (_, new) in zip(leaves(step.content), leaves(content), strict=True):
                if family_of(place) not in ("", "organisation", "local", "free"):
                    assert own.setdefault("case" if family_of(place) == "case" else old, new) == new
        found.append((content, known))
    return found


def written(step: Step, at: int, own: dict[str, str]) -> Content:
    news: dict[Place, str] = {rules.REFERENCES[step.root]: f"robot_{at - 1}"} if step.is_answer else {}
    for place, value in leaves(step.content):
        if (family := family_of(place)) in WORDS:  # each holds the case's number, and begins as the one before
            news[place] = own.setdefault(value, f"{EDITOR}.{WORDS[family]}.D1.1{'1' * len(own)}")
        elif family == "case":
            news[place] = own.setdefault("case", f"{EDITOR}.D1")
        elif family == "organisation":
            news[place] = EDITOR
        elif family:
            news[place] = value if family == "local" else own.get(value, value)
    content: Content = changed(step.content, news | dict.fromkeys(select(step.overridden, step.content), ROBOT))
    return content


def with_habits(content: Content, habits: set[str], is_strict: bool) -> Content:
    texts = {place: value for place, value in leaves(content) if isinstance(value, str)}
    if "trims" in habits:
        texts = {place: text.strip() for place, text in texts.items()}
    if "retypes" in habits and not is_strict:
        swapped = str.maketrans("'’\xa0", "’' ")
        texts = {place: unicodedata.normalize("NFD", text.translate(swapped)) for place, text in texts.items()}
    content = changed(content, texts)
    for body in content.values() if "reorders" in habits else ():
        body |= {name: each[::-1] for name, each in body.items() if isinstance(each, list) and ids_in(each)}
    if "xml" in habits:
        content = orjson.loads(PACK.xml.read_case(PACK.xml.write_case(orjson.dumps(content))).json)
    return content


def failed_steps(book: str, number: int, habits: set[str], wrong: dict[int, Content]) -> list[int]:
    """Play a case, up to the step whose message is in `wrong` if there is one."""
    run = new_run(cases_of(book)[number])
    steps = run.case.steps[: min(wrong) + 1 if wrong else None]
    for at, step in enumerate(steps):
        if send(run, at) is None:
            content = with_habits(wrong.get(at) or right_messages(book, number)[at][0], habits, run.case.is_strict)
            take(run, f"editor_{at}", content, kind=step.distribution_kind, status=step.status)
        elif not step.is_answer:
            acknowledge(run, f"robot_{at}")
    return [at for at in range(len(steps)) if rules.verdict_of_step(run.attempts[at], False) is not Verdict.RIGHT]


def without(content: Content, place: Place) -> Content:
    copy: Any = deepcopy(content)
    parent = reduce(getitem, place[:-1], copy)
    del parent[place[-1]]
    return without(copy, place[:-1]) if parent == [] else dict(copy)  # XML has no empty list


def swap_two_ids(step: Step, content: Content, known: set[str]) -> Iterator[Content]:
    ids = ids_in(content)
    for one, other in combinations(ids, 2):
        # Two ids that are both new, and named once, are as good either way round.
        is_bound = ids[one] in known or [*ids.values()].count(ids[one]) > 1
        if is_bound and ids[one] != ids[other] and family_of(one) == family_of(other):
            swapped = changed(content, {one: ids[other], other: ids[one]})
            if reduce(getitem, one[:-1], swapped) != reduce(getitem, other[:-1], content):  # else it is another order
                yield swapped
    for place, value in ids.items():
        others = (each for each in sorted(known - {value}) if f".{WORDS[family_of(place)]}." in each)
        yield from (changed(content, {place: other}) for other in others)


def change_a_value(step: Step, content: Content, known: set[str]) -> Iterator[Content]:
    ignored = select(step.ignored, content)
    for place, value in leaves(content):
        is_free = is_within(place, ignored) or moment_of(place, value) or family_of(place)
        if not is_free or place[-1] == "owner" or (value in known and family_of(place) in WORDS):
            other = f"{value}1" if isinstance(value, str) else not value if isinstance(value, bool) else value + 1
            yield changed(content, {place: other})


def answer_no_request(step: Step, content: Content, known: set[str]) -> Iterator[Content]:
    for place, value in ids_in(content).items():
        if place[-1] == "requestId" and value in known:
            yield from (changed(content, {place: f"{ROBOT}.request.none"}), without(content, place))


def drop_an_element(step: Step, content: Content, known: set[str]) -> Iterator[Content]:
    ignored = select(step.ignored, content)
    needed = [place for place, _ in leaves(content) if not is_within(place, ignored) or family_of(place) in WORDS]
    elements = (place[: at + 1] for place in needed for at, part in enumerate(place) if isinstance(part, int))
    yield from (without(content, place) for place in dict.fromkeys(elements))


@cache
def all_of(book: str, mistake: Mistake) -> list[tuple[int, int, Content]]:
    """Return each such mistake that the models let through, with the indexes of its case and its step."""
    return [
        (number, at, wrong)
        for number, case in enumerate(cases_of(book))
        for at, step in enumerate(case.steps)
        if step.type == "send"
        for wrong in mistake(step, *right_messages(book, number)[at])
        if not PACK.check_case(step.root, wrong[step.root], "$")
    ]


@pytest.mark.parametrize("habits", [(), *zip(HABITS), HABITS], ids="+".join)
@pytest.mark.parametrize("book", BOOKS)
def test_correct_client_software_passes_every_acceptance_step_in_any_writing_style(
    book: str, habits: tuple[str, ...]
) -> None:
    for number, case in enumerate(cases_of(book)):
        assert failed_steps(book, number, set(habits), {}) == [], case.label


@pytest.mark.parametrize("mistake", [swap_two_ids, change_a_value, answer_no_request, drop_an_element])
@pytest.mark.parametrize("book", BOOKS)
def test_an_injected_mistake_fails_exactly_its_acceptance_step(
    book: str, mistake: Mistake, scale: Callable[[int, int], int]
) -> None:
    @settings(max_examples=scale(60, 5000), deadline=None)
    @given(st.sampled_from(all_of(book, mistake)), st.sets(st.sampled_from(HABITS)))
    def is_found(seeded: tuple[int, int, Content], habits: set[str]) -> None:
        number, at, wrong = seeded
        assert failed_steps(book, number, habits, {at: wrong}) == [at]

    is_found()
