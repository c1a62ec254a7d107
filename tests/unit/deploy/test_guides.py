"""Every path, command, option and playbook setting that a document names exists."""

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import typer
import yaml

from cli.app import assemble

ROOT = Path(__file__).parents[3]
PAGES = sorted(
    [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "deploy").glob("*.md")]
)
TOP_FOLDERS = "|".join(
    each.name for each in ROOT.iterdir() if each.is_dir() and each.name[0].isalpha()
)
PATH = re.compile(rf"(?<![\w/.~$:*-])(?:{TOP_FOLDERS})/[\w./*-]*[\w*]")
MADE_BY_THE_READER = (
    "build/",
    "bench/results",
)
COMMAND = re.compile(r"(?:^|[ (;'\"]|\./)hubex ([a-z][^|;&#>`\n]*)", re.M)


def code_in(text: str) -> Iterator[str]:
    """Yield the blocks of commands, and all that stands between backticks."""
    yield from (
        block.replace("\\\n", " ")
        for block in re.findall(r"(?ms)^ *```(?:sh|console)\n(.*?)^ *```$", text)
    )
    prose = re.sub(r"(?ms)^ *```.*?^ *```$", "", text)
    yield from (" ".join(span.split()) for span in re.findall(r"`([^`]+)`", prose))


def missing_paths(text: str) -> list[str]:
    named = (path for code in code_in(text) for path in PATH.findall(code))
    return [
        path
        for path in named
        if not path.startswith(MADE_BY_THE_READER) and not list(ROOT.glob(path))
    ]


@cache
def command_line() -> Any:
    return typer.main.get_command(assemble([]))


def unknown_words(text: str) -> list[str]:
    """Return each `hubex` command whose subcommand or option does not exist."""
    unknown = []
    for line in (line for code in code_in(text) for line in COMMAND.findall(code)):
        command, words = command_line(), line.split()
        while words and hasattr(command, "commands") and re.fullmatch("[a-z]+", words[0]):
            command = command.commands.get(words.pop(0))
        if command is None:
            unknown.append(line)
        elif not command.context_settings.get("ignore_unknown_options"):
            known = {
                name for each in command.params for name in (*each.opts, *each.secondary_opts)
            } | {"--help"}
            unknown += [
                line for option in re.findall(r"(?<!\S)--[a-z0-9-]+", line) if option not in known
            ]
    return unknown


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_a_document_names_only_paths_commands_and_options_that_exist(page: Path) -> None:
    text = page.read_text()
    assert missing_paths(text) == []
    assert unknown_words(text) == []


def test_the_document_check_detects_a_moved_file_an_unknown_command_and_an_unknown_option() -> None:
    text = (
        "```sh\npip install -r deploy/ansible/gone.lock\nhubex pki gone\n```\nRun `hubex "
        "health --gone`."
    )
    assert missing_paths(text) == ["deploy/ansible/gone.lock"]
    assert unknown_words(text) == ["pki gone", "health --gone"]


def test_the_guides_name_only_settings_that_the_playbook_has() -> None:
    ansible = ROOT / "deploy" / "ansible"
    known = set(yaml.safe_load((ansible / "hubex" / "defaults" / "main.yml").read_text()))
    known |= set(re.findall(r"hubex_\w+", (ansible / "inventory.yml").read_text()))
    guides = "".join(page.read_text() for page in (ROOT / "docs" / "how-to").glob("*.md"))
    named = set(re.findall(r"(?<![\w.])hubex_[a-z_]+", guides))
    metrics = set(
        re.findall(r"hubex_\w+", (ROOT / "router" / "observe" / "catalogue.py").read_text())
    )
    assert named - known - metrics == set()


def test_the_guide_to_adding_a_client_uses_a_vhost_that_a_new_hub_has() -> None:
    found = re.search(
        r"hubex clients add \S+ --vhost (\S+)", (ROOT / "docs/how-to/add-a-client.md").read_text()
    )
    assert (
        found
        and f'name = "{found[1]}"' in (ROOT / "deploy/kubernetes/example/clients.toml").read_text()
    )
