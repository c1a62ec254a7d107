"""The README is short, its commands exist, and the tables of docs/ are those of the code. `.venv/bin/python -m
tests.unit.test_readme` writes the tables anew."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest
import typer

from cli.app import assemble
from router.core.clients import Client
from router.observe.catalogue import BY_NAME, METRICS
from router.settings.config import config_reference, load_config

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
README_MAX_BYTES = 8_192
FOLDERS = [path.name for path in ROOT.iterdir() if path.is_dir() and not path.name.startswith(".")]
KEYS = {key for key, _, _ in config_reference()}
COMMANDS = vars(typer.main.get_command(assemble([])))["commands"]
PAGES = [ROOT / "README.md", *sorted(DOCS.glob("*.md")), *sorted((ROOT / "deploy").glob("*/README.md"))]


def configuration_table() -> str:
    rows = "".join(f"| `{key}` | `{default}` | {meaning} |\n" for key, default, meaning in config_reference())
    return "| key | default | meaning |\n| --- | --- | --- |\n" + rows


def metrics_table() -> str:
    rows = (f"| `{it.name}` | {it.kind} | {', '.join(it.labels) or 'none'} | {it.meaning} |\n" for it in METRICS)
    return "| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n" + "".join(rows)


TABLES = {"configuration.md": configuration_table, "metrics.md": metrics_table}


def with_table(page: str, table: str) -> str:
    """The page with this table in the place of its first one."""
    return re.sub(r"(?:^\|.*\n)+", lambda _: table, page, count=1, flags=re.MULTILINE)


@pytest.mark.parametrize("name", TABLES)
def test_a_table_is_that_of_the_code(name: str) -> None:
    page = (DOCS / name).read_text(encoding="utf-8")
    assert page == with_table(page, TABLES[name]()), "write it anew: .venv/bin/python -m tests.unit.test_readme"


def test_every_key_of_a_client_is_shown() -> None:
    page = (DOCS / "configuration.md").read_text(encoding="utf-8")
    shown = tomllib.loads(page.partition("```toml\n")[2].partition("```")[0])
    assert set(shown["client"][0]) == set(Client.__struct_fields__)


def test_the_configuration_to_start_from_is_read() -> None:
    assert load_config(ROOT / "deploy" / "kubernetes" / "example" / "hubex.toml", {}).broker.has_tls


def test_the_readme_is_short_and_begins_with_a_command() -> None:
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    assert len(text.encode()) <= README_MAX_BYTES
    assert "./hubex demo" in "".join(text.splitlines(keepends=True)[:20])


PLAYBOOK_SETTINGS = {
    name for file in ROOT.glob("deploy/ansible/**/*.yml") for name in re.findall(r"(hubex_\w+):", file.read_text())
}


def in_code(text: str) -> Iterator[str]:
    """What a page shows as code: each line of a block, each span."""
    for block, span in re.findall(r"^ *```\w*\n(.*?)^ *```|`([^`]+)`", text, re.MULTILINE | re.DOTALL):
        yield from block.splitlines() or [" ".join(span.split())]


def is_dead(code: str) -> bool:
    """Whether it looks like a command of the hub, a path, a configuration key or a metric, and there is none."""
    if command := re.match(r"(?:\$ |\./)?hubex ([a-z]+)(?: ([a-z]+)\b)?", code):
        name, part = command.groups()
        return name not in COMMANDS or bool(part) and part not in getattr(COMMANDS[name], "commands", {part})
    if re.fullmatch(r"[\w.-]+/[\w./-]*", code) and code.partition("/")[0] in FOLDERS:
        return not (ROOT / code).exists()
    if code in PLAYBOOK_SETTINGS or code.endswith(".pem"):
        return False
    # Queues are called hub.… too.
    if re.fullmatch(r"(?!hub\.)[a-z]+\.[a-z_]+", code) and code.partition(".")[0] in {
        key.partition(".")[0] for key in KEYS
    }:
        return code not in KEYS
    return re.fullmatch(r"hubex_[a-z_]+[a-z]", code) is not None and code not in BY_NAME


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_what_a_page_names_exists(page: Path) -> None:
    assert [code for code in in_code(page.read_text(encoding="utf-8")) if is_dead(code)] == []


def test_what_does_not_exist_is_found() -> None:
    dead = ["hubex fly", "./hubex parked eat 1", "deploy/gone", "http.gate", "hubex_miles_total"]
    alive = [
        "hubex demo --once",
        "$ hubex parked list",
        "docs/delivery.md",
        "http.port",
        "hubex_workers_live",
        "hub.log",
    ]
    page = "".join(f"`{code}` " for code in alive) + "\n```sh\n" + "".join(f"{code}\n" for code in dead) + "```\n"
    assert [code for code in in_code(page) if is_dead(code)] == dead


if __name__ == "__main__":
    for name, table in TABLES.items():
        page = DOCS / name
        page.write_text(with_table(page.read_text(encoding="utf-8"), table()), encoding="utf-8")
