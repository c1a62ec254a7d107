"""What a person reads at a terminal fits its width; a pipe gets each line as it is."""

import os
import pty
import subprocess
import sys
from contextlib import suppress
from importlib.metadata import version
from pathlib import Path
from pkgutil import iter_modules

import pytest

import cli
from cli.app import COMMANDS, groups
from tests.support.hub import HUBEX

A = "fr.health.hub.samu050"


def at_a_terminal(*command: str) -> list[str]:
    """Return the lines that a command shows at a terminal of 80 columns."""
    ours, theirs = pty.openpty()
    shown = b""
    with subprocess.Popen(
        command, env=os.environ | {"COLUMNS": "80", "TERM": "xterm"}, stdout=theirs, stderr=theirs
    ):
        os.close(theirs)
        with suppress(OSError):  # the end of a pseudo-terminal
            while data := os.read(ours, 65_536):
                shown += data
    os.close(ours)
    return shown.decode().split("\r\n")


def python(code: str) -> tuple[str, ...]:
    return sys.executable, "-c", f"from cli.parts.terminal import *\n{code}"


def test_an_error_message_is_wrapped_on_a_terminal_but_not_in_a_pipe(tmp_path: Path) -> None:
    command = [*HUBEX, "health", "--config", str(Path("there is no such file " * 4) / "hubex.toml")]
    shown, piped = (
        at_a_terminal(*command),
        subprocess.run(command, capture_output=True, text=True, timeout=60).stderr,
    )
    assert max(map(len, shown)) <= 80 < len(piped) and len(piped.splitlines()) == 1
    assert " ".join(shown).split() == piped.split()


@pytest.mark.parametrize(
    "line", ['{"a": "b c"} ' * 20, f"    ./hubex send --as {A}" * 4], ids=["body", "command"]
)
def test_lines_meant_to_be_copied_are_not_wrapped_on_a_terminal(line: str) -> None:
    assert at_a_terminal(*python(f"say({line!r})")) == [line, ""]


def test_a_table_too_wide_for_the_terminal_is_printed_as_a_list_with_unbroken_ids() -> None:
    identifier = f"{A}_10f14895-f708-401b-a83f-50d95059e0a4"
    command = python(f"print_table([({A!r}, '[red]3', {identifier!r})], ('CLIENT', 'BYTES', 'ID'))")
    assert at_a_terminal(*command) == [A, "  bytes  [red]3", f"  id     {identifier}", ""]
    piped = subprocess.run(command, capture_output=True, text=True, timeout=60).stdout
    assert piped.splitlines() == [f"{'CLIENT':<21}  BYTES   ID", f"{A}  [red]3  {identifier}"]


def test_long_text_in_a_table_wraps_within_its_column() -> None:
    shown = at_a_terminal(
        *python("print_table([('DEGRADED', 'word ' * 30), ('UP', 'fine')], wrap_last=True)")
    )
    assert (
        max(map(len, shown)) <= 80
        and shown[1].startswith(" " * 10 + "word")
        and shown[-2] == "UP        fine"
    )


def test_the_progress_bar_is_shown_only_on_a_terminal() -> None:
    command = python("with progress_bar() as show: show and show('half of it', 0.5)")
    assert "half of it" in "".join(at_a_terminal(*command))
    assert subprocess.run(command, capture_output=True, timeout=60).stderr == b""


def test_the_help_shows_its_headings_in_order_and_every_cli_module_is_a_registered_group() -> None:
    assert set(groups()) == {each.name for each in iter_modules(cli.__path__)} - {"app", "parts"}
    shown = subprocess.run([*HUBEX, "--help"], capture_output=True, text=True, timeout=60).stdout
    places = [shown.index(f"{heading}:") for heading in COMMANDS]
    assert places == sorted(places) and places[0] < shown.index(" demo ") < places[1]


def test_the_version_option_prints_the_installed_version() -> None:
    done = subprocess.run([*HUBEX, "--version"], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout, done.stderr) == (0, f"hubex {version('hubex')}\n", "")


@pytest.mark.parametrize("encoding", ["latin-1", "ascii"])
def test_commands_do_not_crash_on_a_terminal_without_unicode(encoding: str, tmp_path: Path) -> None:
    environment = os.environ | {"PYTHONIOENCODING": encoding}
    (tmp_path / "cut.xml").write_text("<a>")
    for arguments, code, word in (
        (["--help"], 0, "Usage"),
        (["validate", str(tmp_path / "cut.xml")], 1, "refused"),
    ):
        done = subprocess.run(
            [*HUBEX, *arguments], env=environment, capture_output=True, timeout=60
        )
        assert (done.returncode, done.stderr) == (code, b"")
        assert word.encode(encoding, "replace") in done.stdout
