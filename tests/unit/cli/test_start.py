"""Each call of `hubex` loads only what it needs."""

import subprocess
import sys

import pytest

from cli.app import groups

PROGRAM = """
import atexit, sys
atexit.register(lambda: print("\\nloaded:", *sys.modules))
from cli.app import main
main()
"""


def started(*arguments: str) -> tuple[str, set[str]]:
    """Return what a call prints, and the modules that it has loaded."""
    command = [sys.executable, "-c", PROGRAM, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    shown, _, modules = done.stdout.partition("\nloaded:")
    return shown + done.stderr, set(modules.split())


def commands_among(modules: set[str]) -> list[str]:
    return [name for name in groups() if f"cli.{name}" in modules]


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ((), "Run the hub's router."),
        (("--help",), "Run the hub's router."),
        (("help",), "Run the hub's router."),
        (("--version",), "hubex "),
        (("tarce",), "Did you mean 'trace'"),
        (("--nothing",), "No such option"),
    ],
)
def test_a_call_without_a_command_loads_none(arguments: tuple[str, ...], words: str) -> None:
    shown, modules = started(*arguments)
    assert words in shown
    assert commands_among(modules) == []
    assert len(modules) < (500 if "rich" in modules else 250), "typer shows errors with rich"


@pytest.mark.parametrize("arguments", [("help", "watch"), ("--", "watch", "-h", "run")])
def test_a_command_is_loaded_alone_wherever_it_stands(arguments: tuple[str, ...]) -> None:
    shown, modules = started(*arguments)
    assert "Run the watch" in shown and "--config" in shown
    assert commands_among(modules) == ["watch"]


@pytest.mark.parametrize(
    ("command", "unneeded"),
    [
        ("report", "validators rich aiormq starlette asyncio"),
        ("trace", "rich aiormq starlette asyncio cryptography"),
        ("health", "rich aiormq starlette asyncio cryptography"),
    ],
)
def test_a_command_starts_without_the_slow_imports(command: str, unneeded: str) -> None:
    _, modules = started(command, "--help")
    assert commands_among(modules) == [command]
    assert modules.isdisjoint(unneeded.split())
