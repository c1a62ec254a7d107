"""`hubex topology` up to the broker: what ends it before, in one line."""

import sys

import pytest

from cli import app as command_line
from tests.support.shell import Shell

COMMANDS = ("plan", "apply")


@pytest.mark.parametrize(
    "name, text, told",
    [
        ("hubex.toml", "[brocker]", "brocker: unknown key"),
        ("clients.toml", "[[client]", "clients.toml: is not TOML"),
        ("clients.toml", "version = 'x'", "clients.toml: version: is text"),
    ],
)
def test_topology_commands_report_an_invalid_file_in_one_line_and_exit_with_the_usage_status(
    shell: Shell, name: str, text: str, told: str
) -> None:
    (shell.folder / name).write_text(text)
    for command in COMMANDS:
        code, out, err = shell("topology", command)
        assert (
            (code, out) == (2, [])
            and err.startswith("hubex: ")
            and told in err
            and err.count("\n") == 1
        )


def test_topology_commands_suggest_fetching_the_directory_file_from_the_broker_if_missing(
    shell: Shell,
) -> None:
    shell.directory.unlink()
    for command in COMMANDS:
        code, _, err = shell("topology", command)
        assert (
            code == 2
            and "clients.toml: does not exist; allowed: --take writes it" in err
            and err.count("\n") == 1
        )


def test_topology_commands_report_an_unreachable_broker_in_one_line(shell: Shell) -> None:
    before = shell.directory.read_bytes()
    for command in COMMANDS:
        code, _, err = shell("topology", command)
        assert code == 2 and "cannot be reached" in err and err.count("\n") == 1
    assert shell.directory.read_bytes() == before


def test_the_options_to_merge_and_to_replace_the_client_directory_are_mutually_exclusive(
    shell: Shell,
) -> None:
    for command in COMMANDS:
        assert shell("topology", command, "--take", "--replace")[::2] == (
            2,
            "hubex: --take or --replace, not both\n",
        )


def test_topology_help_lists_all_its_subcommands(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", ["hubex", "topology", "--help"])
    with pytest.raises(SystemExit):
        command_line.main()
    told = capsys.readouterr().out
    assert all(command in told for command in COMMANDS)
