"""The documents are whole as plain Markdown (docs/how-to/contributors/change-the-documents.md)."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from pathlib import Path
from urllib.parse import unquote

import pytest
from markdown_it import MarkdownIt
from markdown_it.token import Token

from docs.tables.pages import GENERATED, ROOT, TABLES, pages_with_tables, renew
from router.directory.file import read_directory
from router.settings.config import load_config

DOCS = ROOT / "docs"
PAGES = sorted([*ROOT.glob("*.md"), *DOCS.rglob("*.md")])
ONLY_FOR_SPHINX = re.compile(r"\A---|^ *(```\{|:::)|^\(.*\)=$|(^| )\{\w+\}`[^ ]", re.MULTILINE)


@cache
def parse(page: Path) -> list[Token]:
    return MarkdownIt().enable("table").parse(page.read_text("utf-8"))


def links_in(page: Path) -> Iterator[str]:
    for block in parse(page):
        for token in block.children or ():
            link = str(token.attrs.get("href") or token.attrs.get("src") or "")
            if link and ":" not in link:
                yield unquote(link)


def anchor_of(title: str) -> str:
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


@cache
def anchors_in(page: Path) -> set[str]:
    return {
        anchor_of(title.content)
        for opening, title in pairwise(parse(page))
        if opening.type == "heading_open"
    }


def sections_of(page: Path) -> Iterator[tuple[str, str]]:
    """Yield the title and the text of each section of the second level."""
    for section in page.read_text("utf-8").split("\n## ")[1:]:
        title, _, text = section.partition("\n")
        yield title, text


def target_of(page: Path, link: str) -> Path:
    return (page.parent / (link.partition("#")[0] or page.name)).resolve()


def is_alive(page: Path, link: str) -> bool:
    target = target_of(page, link)
    anchor = link.partition("#")[2]
    return target.exists() and (not anchor or anchor in anchors_in(target))


def with_tier(page: Path) -> object:
    """Leave to CI the one table that takes seconds, because it converts thousands of messages."""
    return pytest.param(page, marks=pytest.mark.ci if page.stem == "converted-values" else ())


@pytest.mark.parametrize(
    "page", [with_tier(page) for page in pages_with_tables()], ids=lambda page: page.name
)
def test_the_committed_tables_of_a_page_are_what_the_code_gives(page: Path) -> None:
    committed = page.read_text("utf-8")
    is_current = renew(committed) == committed
    assert is_current, f"{page.name} is stale: run `.venv/bin/python -m docs.tables`"


def test_each_generated_table_is_on_a_page() -> None:
    text = "".join(page.read_text("utf-8") for page in PAGES)
    assert {place["name"] for place in GENERATED.finditer(text)} == TABLES.keys()


def test_the_generator_imports_nothing_from_the_tests() -> None:
    for file in DOCS.rglob("*.py"):
        assert not re.search(r"(?m)^\s*(from|import) tests\b", file.read_text("utf-8")), file


def test_no_page_has_markup_that_only_sphinx_shows() -> None:
    assert [page for page in PAGES if ONLY_FOR_SPHINX.search(page.read_text("utf-8"))] == []


def test_each_link_leads_to_a_file_and_a_heading_that_exist() -> None:
    for page in PAGES:
        assert [link for link in links_in(page) if not is_alive(page, link)] == [], page


def test_each_break_is_one_line_that_links_to_an_upgrade_step_and_each_step_has_a_break() -> None:
    steps = {"an-older-site"}
    for title, text in sections_of(DOCS / "how-to/upgrade.md"):
        if title in ("Before the upgrade", "After the upgrade"):
            steps.update(map(anchor_of, re.findall(r"(?m)^### (.+)", text)))

    linked = set()
    for _, release in sections_of(ROOT / "CHANGELOG.md"):
        breaks = release.partition("### Breaks\n")[2].partition("\n#")[0]
        for line in breaks.strip().splitlines():
            anchors = re.findall(r"\]\(docs/how-to/upgrade\.md#([\w-]+)\)", line)
            assert line.startswith("- ") and anchors, line
            linked.update(anchors)
    assert linked == steps


def test_each_page_is_listed_in_the_index_or_in_a_group_of_guides() -> None:
    listed = {DOCS / "index.md"}
    for page in (DOCS / "index.md", *DOCS.glob("how-to/groups/*.md")):
        listed.update(target_of(page, link) for link in links_in(page))
    assert set(DOCS.rglob("*.md")) - listed == set()


@pytest.mark.ci
def test_each_page_and_section_that_the_code_cites_exists() -> None:
    citation = r"docs/[a-z0-9/-]+\.md(#[a-z0-9_-]+)?"
    search = ["git", "grep", "--no-index", "--exclude-standard", "-IhoE", citation]
    cited = set(subprocess.check_output(search, cwd=ROOT, text=True).split())
    assert [place for place in cited if not is_alive(ROOT / "README.md", place)] == []


def test_the_command_of_the_readmes_example_prints_what_the_readme_shows(tmp_path: Path) -> None:
    (example,) = (block.content for block in parse(ROOT / "README.md") if block.info == "console")
    command, _, shown = example.removeprefix("$ ").partition("\n")
    # The checkout's `./hubex` could reinstall the packages that the other tests are using.
    (tmp_path / "hubex").symlink_to(Path(sys.executable).with_name("hubex"))
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    in_english = os.environ | {"LC_ALL": "C.UTF-8"}
    done = subprocess.run(
        ["sh", "-c", command], cwd=tmp_path, env=in_english, capture_output=True, text=True
    )
    assert (done.returncode, done.stdout, done.stderr) == (1, shown, "")


def test_the_minimal_files_of_the_guide_for_an_existing_broker_load(tmp_path: Path) -> None:
    guide = parse(DOCS / "how-to/use-an-existing-broker.md")
    settings, directory = (block.content for block in guide if block.info == "toml")
    (tmp_path / "hubex.toml").write_text(settings)
    (tmp_path / "clients.toml").write_text(directory)
    config = load_config(tmp_path / "hubex.toml", {})
    assert len(read_directory(config.directory.file, config.ids)) == 2
