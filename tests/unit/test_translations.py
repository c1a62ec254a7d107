"""The French pages say what their English sources say
(docs/how-to/contributors/change-the-documents.md)."""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.unit.validators.support import pack

DOCS = Path(__file__).parents[2] / "docs"
MARKER = re.compile(r"^<!-- (translates|summarises) (\S+)#(\S+) (\w+) -->\n", re.MULTILINE)
FENCE = re.compile(r"^```.*?^```$", re.MULTILINE | re.DOTALL)
WHOLLY_TRANSLATED = (
    "protocol.md",
    "how-to/editors/run-the-acceptance-book.md",
    "how-to/editors/test-with-the-robot.md",
    "how-to/editors/test-in-ci.md",
)


class Passage(NamedTuple):
    """A French text, from its marker to the next one."""

    page: str
    relation: str
    source: str
    anchor: str
    digest: str
    french: str

    @property
    def english(self) -> str:
        return sections(self.source)[self.anchor]


def sections(page: str) -> dict[str, str]:
    """Return each section of a page by its anchor. A section ends at the next heading of any
    level."""
    text = (DOCS / page).read_text("utf-8")
    without_code = FENCE.sub(lambda found: " " * len(found[0]), text)
    headings = list(re.finditer(r"^#+ (.*)", without_code, re.MULTILINE))
    ends = [heading.start() for heading in headings[1:]] + [len(text)]
    return {
        re.sub(r"[^\w -]", "", heading[1].lower()).replace(" ", "-"): text[heading.start() : end]
        for heading, end in zip(headings, ends, strict=True)
    }


def passages() -> Iterator[Passage]:
    for page in sorted(DOCS.glob("fr/*.md")):
        parts = MARKER.split(page.read_text("utf-8"))[1:]
        for start in range(0, len(parts), 5):
            yield Passage(page.name, *parts[start : start + 5])


def digest_of(english: str, french: str) -> str:
    """Return a digest that changes with any word of either text, but not with the ends of lines."""
    return hashlib.sha256(" ".join(f"{english} {french}".split()).encode()).hexdigest()[:8]


def facts_in(text: str) -> Counter[str]:
    """Count what no translation changes: blocks of code without their comments, code spans, and
    numbers."""
    blocks = [re.sub(r"(?m)(^| +)# .*", "", block) for block in FENCE.findall(text)]
    prose = re.sub(r"]\([^)]*\)", "]", " ".join(FENCE.sub("", text).split()))
    return Counter([*blocks, *re.findall(r"`[^`]+`|\d+", prose)])


def count_items(text: str) -> int:
    return len(re.findall(r"^(?:- |\d+\. |\|)", text, re.MULTILINE))


PASSAGES = list(passages())
each_passage = pytest.mark.parametrize(
    "passage", PASSAGES, ids=lambda each: f"{each.page}:{each.anchor}"
)


@each_passage
def test_a_french_passage_and_its_source_have_not_changed_since_they_were_compared(
    passage: Passage,
) -> None:
    digest = digest_of(passage.english, passage.french)
    assert passage.digest == digest, (
        f"docs/{passage.source}#{passage.anchor} or its French in docs/fr/{passage.page} "
        "has changed. "
        f"Make both say the same, then replace {passage.digest} by {digest} in the French page."
    )


@each_passage
def test_a_translation_keeps_numbers_code_and_list_items_and_a_summary_invents_no_number(
    passage: Passage,
) -> None:
    if passage.relation == "translates":
        assert facts_in(passage.french) == facts_in(passage.english)
        assert count_items(passage.french) == count_items(passage.english)
    else:
        assert set(filter(str.isdigit, facts_in(passage.french))) <= set(facts_in(passage.english))


@pytest.mark.parametrize("source", WHOLLY_TRANSLATED)
def test_each_section_of_the_documentation_for_client_vendors_has_a_french_translation(
    source: str,
) -> None:
    translated = {
        each.anchor for each in PASSAGES if each.source == source and each.relation == "translates"
    }
    assert translated == set(sections(source))


def test_the_translation_checksum_changes_with_a_word_of_either_language_but_not_a_newline() -> (
    None
):
    digest = digest_of("Declare nothing.", "Ne déclarez rien.")
    assert digest_of("Declare\nnothing.", "Ne déclarez rien.") == digest
    assert digest_of("Declare queues.", "Ne déclarez rien.") != digest
    assert digest_of("Declare nothing.", "Déclarez tout.") != digest


def test_the_sample_messages_in_the_french_tutorial_are_valid() -> None:
    blocks = FENCE.findall((DOCS / "fr/echange.md").read_text("utf-8"))
    case, acknowledgement = (
        block.removeprefix("```json").removesuffix("```").encode() for block in blocks
    )
    assert (
        pack().validate_message(case).faults
        == pack().validate_message(acknowledgement).faults
        == ()
    )
    assert json.loads(case)["distributionID"].encode() in acknowledgement
