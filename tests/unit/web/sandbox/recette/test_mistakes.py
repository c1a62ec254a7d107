"""Tests that correct software passes each book, and that a mistake fails the right step.

The simulated software reads the book and the robot's messages, never what the hub says that it
expects. The published book cannot be shipped with hubex: HUBEX_PUBLISHED_BOOK names its
`test_cases.json`, with the examples anywhere below its folder.
"""

import os
import unicodedata
from collections.abc import Callable, Iterator
from copy import deepcopy
from datetime import UTC, datetime
from functools import cache, reduce
from itertools import combinations
from operator import getitem
from pathlib import Path
from typing import Any, Final

import orjson
import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from clientlib.compose import date_time
from tests.support.needs import optional
from tests.support.recette import (
    EDITOR,
    NOW,
    PACK,
    ROBOT,
    acknowledge,
    envelope_of,
    header_of,
    new_run,
    send,
    take,
    take_whole,
    without_cut,
)
from web.sandbox.recette import step_content
from web.sandbox.recette.book import OWN_BOOK, RecetteCase, RecetteStep, find_files, read_book
from web.sandbox.recette.run import Run
from web.sandbox.recette.values import (
    MAY_LIE_AHEAD,
    FieldPath,
    case_of,
    changed,
    family_of,
    is_within,
    leaves,
    moment_of,
    path_of,
    select,
)
from web.sandbox.recette.verdicts import RecetteVerdict, verdict_of, verdict_of_step

PUBLISHED: Final = os.environ.get("HUBEX_PUBLISHED_BOOK", "")
BOOKS: Final = (
    "ours",
    "ours, with its ids ignored",
    pytest.param("published", marks=optional(bool(PUBLISHED), "HUBEX_PUBLISHED_BOOK")),
)
WORDS: Final = {
    "patient": "patient",
    "note": "medicalNote",
    "resource": "resource",
    "requestId": "request",
}
HABITS: Final = ("trims", "retypes", "reorders", "xml")
STEP_SECONDS: Final = 90
"""How long the tester takes for each step."""

Content = dict[str, Any]
Mistake = Callable[[RecetteStep, Content, set[str]], Iterator[Content]]
"""A function that yields wrong variants of a correct message, given the ids of earlier steps."""


@cache
def cases_of(name: str) -> list[RecetteCase]:
    file = Path(PUBLISHED) if name == "published" else OWN_BOOK
    book, findings = read_book(
        name, file.read_bytes(), find_files(file.read_bytes(), file.parent), [PACK]
    )
    assert book is not None, findings

    def ignoring(step: RecetteStep) -> RecetteStep:
        return replace(step, ignored=(*(step.ignored or ()), *map(path_of, ids_in(step.content))))

    return [
        replace(each, steps=tuple(map(ignoring, each.steps))) if "ignored" in name else each
        for each in map(without_cut, book.cases)
    ]


def ids_in(content: Any) -> dict[FieldPath, str]:
    return {place: value for place, value in leaves(content) if family_of(place) in WORDS}


@cache
def right_messages(book: str, number: int) -> list[tuple[Content, set[str]]]:
    """Return each step's message as it should be, with the ids before it. Check that the robot
    keeps all ids."""
    run, own, found = new_run(cases_of(book)[number]), dict[str, str](), []
    times: dict[str, str] = {}
    for at, step in enumerate(run.case.steps):
        known = set(own.values())
        if (content := send(run, at, clock(at))) is None:
            content = dated(written(step, at, own), at, times)
            take(run, f"editor_{at}", content, clock(at))
        else:
            for (place, old), (_, new) in zip(leaves(step.content), leaves(content), strict=True):
                if family_of(place) not in ("", "organisation", "local", "free"):
                    assert own.setdefault("case" if family_of(place) == "case" else old, new) == new
        found.append((content, known))
    return found


def written(step: RecetteStep, at: int, own: dict[str, str]) -> Content:
    news: dict[FieldPath, str] = (
        {step_content.REFERENCES[step.root]: f"robot_{at - 1}"} if step.is_answer else {}
    )
    for place, value in leaves(step.content):
        # Each holds the case's number, and begins as the one before.
        if (family := family_of(place)) in WORDS:
            news[place] = own.setdefault(value, f"{EDITOR}.{WORDS[family]}.D1.1{'1' * len(own)}")
        elif family == "case":
            news[place] = own.setdefault("case", f"{EDITOR}.D1")
        elif family == "organisation":
            news[place] = EDITOR
        elif family:
            news[place] = value if family == "local" else own.get(value, value)
    for place in select(step.overridden, step.content):
        news[place] = f"hubex:{ROBOT}" if place[-1] == "URI" else ROBOT
    content: Content = changed(step.content, news)
    return content


def clock(at: int) -> float:
    return NOW + STEP_SECONDS * at


def as_text(seconds: float) -> str:
    return date_time(datetime.fromtimestamp(seconds, UTC))


def times_in(content: Content) -> dict[FieldPath, float]:
    moments = {
        place: moment_of(place, value)
        for place, value in leaves(content)
        if place[-1] not in MAY_LIE_AHEAD
    }
    return {place: moment.timestamp() for place, moment in moments.items() if moment}


def dated(content: Content, at: int, known: dict[str, str]) -> Content:
    """Give the real time to each date that is new in this step; known dates keep their value."""
    values, times = dict(leaves(content)), times_in(content)
    newest_first = sorted(times, key=times.__getitem__, reverse=True)
    news = {
        place: known.setdefault(values[place], as_text(clock(at) - min(rank, 20)))
        for rank, place in enumerate(newest_first)
    }
    result: Content = changed(content, news)
    return result


def with_habits(content: Content, habits: set[str], is_strict: bool) -> Content:
    texts = {place: value for place, value in leaves(content) if isinstance(value, str)}
    if "trims" in habits:
        texts = {place: text.strip() for place, text in texts.items()}
    if "retypes" in habits and not is_strict:
        swapped = str.maketrans("'’\xa0", "’' ")
        texts = {
            place: unicodedata.normalize("NFD", text.translate(swapped))
            for place, text in texts.items()
        }
    content = changed(content, texts)
    for body in content.values() if "reorders" in habits else ():
        body |= {
            name: each[::-1]
            for name, each in body.items()
            if isinstance(each, list) and ids_in(each)
        }
    if "xml" in habits:
        content = orjson.loads(PACK.xml.read_file(PACK.xml.write_case(content))[0].json)
    return content


def played(
    book: str, number: int, habits: set[str], wrong: dict[int, Content], last: int | None = None
) -> Run:
    """Play a case up to the step `last`, or to its end. `wrong` replaces the use cases of some
    steps."""
    run = new_run(cases_of(book)[number])
    for at, step in enumerate(run.case.steps[: None if last is None else last + 1]):
        if send(run, at, clock(at)) is None:
            content = with_habits(
                wrong.get(at) or right_messages(book, number)[at][0], habits, run.case.is_strict
            )
            take(run, f"editor_{at}", content, clock(at), step.distribution_kind, step.status)
        elif not step.is_answer:
            acknowledge(run, f"robot_{at}")
    return run


def failed_steps(run: Run) -> list[int]:
    begun = ((at, attempt) for at, attempt in enumerate(run.attempts) if attempt.began_at)
    return [
        at for at, attempt in begun if verdict_of_step(attempt, False) is not RecetteVerdict.RIGHT
    ]


def without(content: Content, place: FieldPath) -> Content:
    copy: Any = deepcopy(content)
    parent = reduce(getitem, place[:-1], copy)
    del parent[place[-1]]
    return without(copy, place[:-1]) if parent == [] else dict(copy)  # XML has no empty list


def swap_two_ids(step: RecetteStep, content: Content, known: set[str]) -> Iterator[Content]:
    ids = ids_in(content)
    for one, other in combinations(ids, 2):
        # Two ids that are both new, and named once, are as good either way round.
        is_bound = ids[one] in known or [*ids.values()].count(ids[one]) > 1
        if is_bound and ids[one] != ids[other] and family_of(one) == family_of(other):
            swapped = changed(content, {one: ids[other], other: ids[one]})
            # Else it is another order.
            if reduce(getitem, one[:-1], swapped) != reduce(getitem, other[:-1], content):
                yield swapped
    for place, value in ids.items():
        others = (
            each for each in sorted(known - {value}) if f".{WORDS[family_of(place)]}." in each
        )
        yield from (changed(content, {place: other}) for other in others)


def change_a_value(step: RecetteStep, content: Content, known: set[str]) -> Iterator[Content]:
    ignored = select(step.ignored, content)
    for place, value in leaves(content):
        is_free = is_within(place, ignored) or moment_of(place, value) or family_of(place)
        if not is_free or place[-1] == "owner" or (value in known and family_of(place) in WORDS):
            if isinstance(value, str):
                other: Any = f"{value}1"
            elif isinstance(value, bool):
                other = not value
            else:
                other = value + 1
            yield changed(content, {place: other})


def answer_no_request(step: RecetteStep, content: Content, known: set[str]) -> Iterator[Content]:
    for place, value in ids_in(content).items():
        if place[-1] == "requestId" and value in known:
            yield from (changed(content, {place: f"{ROBOT}.request.none"}), without(content, place))


def drop_an_element(step: RecetteStep, content: Content, known: set[str]) -> Iterator[Content]:
    ignored = select(step.ignored, content) | select(step.optional, content)
    needed = [
        place
        for place, _ in leaves(content)
        if not is_within(place, ignored) or family_of(place) in WORDS
    ]
    elements = (
        place[: at + 1]
        for place in needed
        for at, part in enumerate(place)
        if isinstance(part, int)
    )
    yield from (without(content, place) for place in dict.fromkeys(elements))


@cache
def all_of(book: str, mistake: Mistake) -> list[tuple[int, int, Content]]:
    """Return each variant of a mistake that the schemas accept, with its case and step indexes."""
    variants = []
    for number, case in enumerate(cases_of(book)):
        for at, step in enumerate(case.steps):
            if step.type != "send":
                continue
            for wrong in mistake(step, *right_messages(book, number)[at]):
                if not PACK.use_cases[step.root].validate(wrong[step.root]).faults:
                    variants.append((number, at, wrong))
    return variants


def wrong_times(book: str) -> Iterator[tuple[int, int, Content]]:
    """Yield messages with one wrong time: tomorrow, or two hours before the run.

    The second kind is used only for a step's newest time, if that is also the case's newest so far.
    """
    for number, at, right in sent_steps(book):
        steps = cases_of(book)[number].steps
        times = times_in(steps[at].content)
        for place in times:
            if place[-1] not in ("OCC_DATIME", "DATIME"):  # EMSI may foresee an event
                yield number, at, changed(right, {place: as_text(NOW + 86_400)})
        earlier = [seconds for step in steps[:at] for seconds in times_in(step.content).values()]
        if times and earlier and max(times.values()) > max(earlier):
            too_early = clock(0) - 7200 - (max(earlier) - min(earlier))
            yield (
                number,
                at,
                changed(right, {max(times, key=times.__getitem__): as_text(too_early)}),
            )


def extra_fields(book: str) -> Iterator[tuple[int, int, Content]]:
    """Add a field that the step lacks: it closes the case, cancels the request, or changes the
    priority or owner."""
    for number, at, right in sent_steps(book):
        steps = cases_of(book)[number].steps
        said = {place[1:]: value for step in steps[:at] for place, value in leaves(step.content)}
        extras: dict[FieldPath, str] = {
            ("qualification", "details", "status"): "CLOTURE",
            ("status",): "ANNULEE",
        }
        if (priority := ("qualification", "details", "priority")) in said:
            extras[priority] = "P3" if said[priority] != "P3" else "P0"
        if ("owner",) in said:
            extras["owner",] = "fr.health.samu999"
        for path, value in extras.items():
            place, wrong = (steps[at].root, *path), deepcopy(right)
            is_free = any(
                place[:length] in select(steps[at].ignored, {place[0]: nested(path, value)})
                for length in range(5)
            )
            if place not in dict(leaves(right)) and said.get(path) != value and not is_free:
                reduce(lambda parent, name: parent.setdefault(name, {}), place[:-1], wrong)[
                    place[-1]
                ] = value
                yield number, at, wrong


def nested(path: FieldPath, value: Any) -> Any:
    return {path[0]: nested(path[1:], value)} if path else value


def sent_steps(book: str) -> list[tuple[int, int, Content]]:
    """Return each right message of the vendor that is part of a case, with the indexes of its case
    and its step."""
    return [
        (number, at, right_messages(book, number)[at][0])
        for number, case in enumerate(cases_of(book))
        for at, step in enumerate(case.steps)
        if step.type == "send" and case_of(step.content)
    ]


@pytest.mark.parametrize("habits", [(), *zip(HABITS), HABITS], ids="+".join)
@pytest.mark.parametrize("book", BOOKS)
def test_correct_client_software_passes_every_acceptance_step_in_any_writing_style(
    book: str, habits: tuple[str, ...]
) -> None:
    for number, case in enumerate(cases_of(book)):
        assert failed_steps(played(book, number, set(habits), {})) == [], case.label


@pytest.mark.ci
@pytest.mark.parametrize(
    "mistake", [swap_two_ids, change_a_value, answer_no_request, drop_an_element]
)
@pytest.mark.parametrize("book", BOOKS)
def test_an_injected_mistake_fails_exactly_its_acceptance_step(
    book: str, mistake: Mistake, scale: Callable[[int, int], int]
) -> None:
    @settings(max_examples=scale(60, 5000))
    @given(st.sampled_from(all_of(book, mistake)), st.sets(st.sampled_from(HABITS)))
    def is_found(seeded: tuple[int, int, Content], habits: set[str]) -> None:
        number, at, wrong = seeded
        assert failed_steps(played(book, number, habits, {at: wrong}, at)) == [at]

    is_found()


@pytest.mark.parametrize("dates", ["the book's", "the example's"])
@pytest.mark.parametrize("book", BOOKS)
def test_client_software_that_copies_the_dates_of_the_book_or_example_passes_every_acceptance_step(
    book: str, dates: str
) -> None:
    for number, case in enumerate(cases_of(book)):
        run = new_run(case)
        for at, step in enumerate(case.steps):
            if send(run, at) is None:
                source = step.content if dates == "the book's" else step_content.write(run, at)[0]
                times = {place: value for place, value in leaves(source) if moment_of(place, value)}
                content = changed(right_messages(book, number)[at][0], times)
                take(run, f"editor_{at}", content, kind=step.distribution_kind, status=step.status)
            elif not step.is_answer:
                acknowledge(run, f"robot_{at}")
        assert failed_steps(run) == [], case.label


@pytest.mark.ci
@pytest.mark.parametrize("mistakes", [wrong_times, extra_fields])
@pytest.mark.parametrize("book", BOOKS)
def test_an_injected_contradiction_of_earlier_messages_fails_exactly_its_acceptance_step(
    book: str,
    mistakes: Callable[[str], Iterator[tuple[int, int, Content]]],
    scale: Callable[[int, int], int],
) -> None:
    valid = [
        each
        for each in mistakes(book)
        for root, body in each[2].items()
        if not PACK.use_cases[root].validate(body).faults
    ]

    @settings(max_examples=scale(60, 5000))
    @given(st.sampled_from(valid), st.sets(st.sampled_from(HABITS)))
    def is_found(seeded: tuple[int, int, Content], habits: set[str]) -> None:
        number, at, wrong = seeded
        assert failed_steps(played(book, number, habits, {at: wrong}, at)) == [at]

    is_found()


@pytest.mark.parametrize("book", BOOKS)
def test_an_injected_surplus_message_fails_its_acceptance_run(
    book: str, scale: Callable[[int, int], int]
) -> None:
    @settings(max_examples=scale(60, 2000))
    @given(st.sampled_from(sent_steps(book)), st.data())
    def is_found(seeded: tuple[int, int, Content], data: st.DataObject) -> None:
        number, at, surplus = seeded
        steps = cases_of(book)[number].steps
        # Before a step with the same model, the surplus message would be taken for that step's.
        moments = [
            last
            for last in range(at, len(steps))
            if steps[at].model not in [each.model for each in steps[last + 1 : last + 2]]
        ]
        run = played(book, number, set(), {}, data.draw(st.sampled_from(moments)))
        assert take(run, "surplus", surplus) is None
        assert len(failed_steps(run)) == 1 and verdict_of(run) is RecetteVerdict.WRONG

    is_found()


def test_the_shipped_book_ignores_only_ids_of_the_client_in_what_the_client_sends() -> None:
    steps = [step for case in cases_of("ours") for step in case.steps if step.type == "send"]
    ignored = {str(path).split(".", 2)[2] for step in steps for path in step.ignored or ()}
    assert ignored == {
        "additionalInformation.customMap[*].key",
        "context.ressourceFinessGeo",
        "context.ressourceFinessLegal",
        "context.ressourceStructure",
        "document[*].url",
        "initialAlert.callTaker.controlRoom",
        "initialAlert.callTaker.organization",
        "messageId",
        "recipient[*].name",
        "referenceVersion",
        "regulator.regulatorEmail",
        "sender.URI",
        "sender.name",
    }


@pytest.mark.parametrize(
    ("field", "right", "wrong"),
    [
        (("resourcesStatus", "state", "availability"), None, True),
        (("geoPositionsUpdate", "position", 0, "coord", "lat"), 46.14, 5.2935),
        (("geoPositionsUpdate", "position", 0, "speed"), None, 26),
        (("emsi", "CONTEXT", "MODE"), "ACTUAL", "EXERCS"),
        (("rpis", "orientation", "destination", "finess"), None, "010000009"),
    ],
)
def test_an_optional_field_fails_its_acceptance_step_only_if_it_is_sent_with_a_wrong_value(
    field: FieldPath, right: Any, wrong: Any
) -> None:
    number, at = next(
        (number, at)
        for number, case in enumerate(cases_of("ours"))
        for at, step in enumerate(case.steps)
        if field in select(step.optional, step.content)
    )
    content, _ = right_messages("ours", number)[at]
    accepted = without(content, field) if right is None else changed(content, {field: right})
    assert failed_steps(played("ours", number, set(), {at: accepted}, at)) == []
    refused = changed(content, {field: wrong})
    assert failed_steps(played("ours", number, set(), {at: refused}, at)) == [at]


WRONG_HEADERS: Final = {
    "messageId": f"{EDITOR}_other",
    "sender": {"name": "samu999", "URI": "hubex:fr.health.samu999"},
    "recipient": [{"name": "samu999", "URI": "hubex:fr.health.samu999"}],
    "sentAt": as_text(NOW - 7200),
    "kind": "Cancel",
    "status": "Exercise",
}


@pytest.mark.parametrize("book", BOOKS)
def test_a_header_field_that_contradicts_the_envelope_fails_exactly_its_acceptance_step(
    book: str, scale: Callable[[int, int], int]
) -> None:
    steps = [
        (number, at) for number, case in enumerate(cases_of(book)) for at in range(len(case.steps))
    ]

    @settings(max_examples=scale(60, 2000))
    @given(st.sampled_from(steps), st.sampled_from(sorted(WRONG_HEADERS)))
    def is_found(seeded: tuple[int, int], field: str) -> None:
        number, at = seeded
        run = played(book, number, set(), {}, at - 1)
        step = run.case.steps[at]
        if send(run, at, clock(at)) is None:
            content, kind = right_messages(book, number)[at][0], step.distribution_kind
        else:
            assume(not step.is_answer)
            content, kind = {"reference": {"distributionID": f"robot_{at}", "step": "RECU"}}, "Ack"
        envelope = envelope_of("editor_wrong", content, clock(at), kind, step.status)
        assume(header_of(envelope)[field] != WRONG_HEADERS[field])
        header_of(envelope)[field] = WRONG_HEADERS[field]
        take_whole(run, envelope, clock(at))
        assert failed_steps(run) == [at]

    is_found()
