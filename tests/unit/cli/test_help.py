"""The `--help` of every command reads well at 80 columns."""

import re
import shlex
from collections.abc import Iterator
from typing import Any

import pytest
import typer

from cli.app import assemble
from cli.parts.examples import EXAMPLES

HUBEX = typer.main.get_command(assemble([]))


def walk(name: str, command: Any) -> Iterator[tuple[str, Any]]:
    yield name, command
    for word, subcommand in getattr(command, "commands", {}).items():
        yield from walk(f"{name} {word}", subcommand)


COMMANDS = dict(walk("hubex", HUBEX))


@pytest.fixture(params=COMMANDS)
def name(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def shown(name: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> str:
    monkeypatch.setenv("COLUMNS", "80")
    assert HUBEX.main([*name.split()[1:], "--help"], "hubex", standalone_mode=False) == 0
    return capsys.readouterr().out


def test_the_command_line_help_shows_no_python_type_name(shown: str) -> None:
    assert not re.search(r"<(bool|str|int|float|path|list)|<\w+(\|\w+)+>|x[<>]=", shown)


def test_the_command_line_help_fits_80_columns_and_breaks_a_line_only_when_it_is_full(
    shown: str,
) -> None:
    lines = shown.splitlines()
    assert max(map(len, lines)) < 80
    for line, following in zip(lines, lines[1:], strict=False):
        continues_paragraph = line and following[:1].strip()
        continues_description = following.startswith("   ") and "  " in line.strip()
        if continues_paragraph or continues_description:
            assert len(f"{line} {following.split()[0]}") >= 80, line


def test_the_help_of_each_command_ends_with_one_example_that_the_command_accepts(
    name: str, shown: str
) -> None:
    _, example = shown.split("\nExample:\n")
    assert example.strip().startswith(f"{name} ")

    command: Any = HUBEX
    words = shlex.split(example)[1:]
    while words and words[0] in getattr(command, "commands", {}):
        command = command.commands[words.pop(0)]
    context = typer.Context(command, **command.context_settings)
    values, extra, _ = command.make_parser(context).parse_args(words)
    assert not extra or context.allow_extra_args
    assert all(values.get(parameter.name) for parameter in command.params if parameter.required)


def test_every_example_in_the_command_line_help_belongs_to_a_command() -> None:
    assert EXAMPLES.keys() == COMMANDS.keys()


def test_hubex_help_prints_the_same_as_the_help_option(
    name: str, shown: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert HUBEX.main(["help", *name.split()[1:]], "hubex", standalone_mode=False) == 0
    assert capsys.readouterr().out == shown
