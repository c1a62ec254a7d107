"""Links within the repository: pages of `docs/` and their sections wherever they are cited, and the relative links of
markdown files."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
CODE = re.compile(r"^(```|~~~).*?^\1|`[^`\n]+`", re.MULTILINE | re.DOTALL)
CITED = re.compile(r"(?<![\w./-])docs/[\w-]+\.md(?:#[\w-]*)?")
LINKED = re.compile(r"\]\(\s*<?([^()<>\s]+)>?[^()]*\)|^\s*\[[^\]]+\]:\s+(\S+)", re.MULTILINE)
DEAD = ("gone.md", "#none")


def files(root: Path) -> Iterator[Path]:
    """All but what begins with a dot, and what Python makes."""
    for path in sorted(root.iterdir()):
        if path.name.startswith(".") or path.name == "__pycache__":
            continue
        if path.is_dir():
            yield from files(path)
        else:
            yield path


def anchors(text: str) -> set[str]:
    """Of a page's headings, as GitHub makes them."""
    found: set[str] = set()
    for heading in re.findall(r"^#{1,6}\s+(.+?)\s*#*$", re.sub(r"(?ms)^(```|~~~).*?^\1", "", text), re.MULTILINE):
        shown = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading)
        anchor = re.sub(r"[^\w\- ]", "", shown.lower()).replace(" ", "-")
        same = 0
        while (numbered := f"{anchor}-{same}" if same else anchor) in found:
            same += 1
        found.add(numbered)
    return found


def is_there(page: Path, anchor: str) -> bool:
    return page.exists() and (not anchor or page.suffix != ".md" or anchor in anchors(page.read_text()))


def dead_links(root: Path) -> list[str]:
    """Each as `file: link`."""
    found = []
    for path in files(root):
        text = path.read_bytes().decode(errors="replace")
        links = [(root, link) for link in CITED.findall(text)]
        if path.suffix == ".md":
            targets = (inline or below for inline, below in LINKED.findall(CODE.sub("", text)))
            links += [(path.parent, target) for target in targets if not re.match(r"[a-z]+:", target)]
        for folder, link in links:
            name, _, anchor = link.partition("#")
            if not is_there(folder / name if name else path, anchor):
                found.append(f"{path.relative_to(root)}: {link}")
    return found


def test_no_link_is_dead() -> None:
    assert dead_links(ROOT) == []


def test_dead_links_are_found(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    links = ("../code.py", "#page", "https://example.org/x", *DEAD)
    (tmp_path / "docs" / "page.md").write_text("# Page\n\n" + " ".join(f"[a link]({link})" for link in links))
    cited = ("page.md", "page.md#page", "page.md#other", "other.md")
    (tmp_path / "code.py").write_text("\n".join(f"# See docs/{name}." for name in cited))
    # Put together, or this file would cite them itself.
    page = f"docs/{cited[0]}"
    dead = [
        *(f"code.py: docs/{name}" for name in cited[2:]),
        *(f"{page}: {link}" for link in DEAD),
    ]
    assert dead_links(tmp_path) == dead


@pytest.mark.parametrize(
    ("heading", "anchor"),
    [
        ("## Silence and alarms", "silence-and-alarms"),
        ("### The `hub.events` stream, v2.0", "the-hubevents-stream-v20"),
        ("# A [link](there.md) – été", "a-link--été"),
        ("## Twice\n## Twice", "twice-1"),
        ("## snake_case - kept ##", "snake_case---kept"),
    ],
)
def test_anchors_are_those_of_github(heading: str, anchor: str) -> None:
    assert anchor in anchors(heading)


def test_a_comment_in_a_code_block_is_no_heading() -> None:
    assert anchors("```sh\n# not a heading\n```\n# One\n") == {"one"}
