"""What a person reads at a terminal is broken between words and columns; all else gets each line as it is."""

import os
import pty
import shlex
import subprocess
from importlib.metadata import version
from pathlib import Path

import pytest

from admin.clients.state import State, table
from cli.parts.terminal import folded
from router.core.clients import Client
from tests.support.hub import HUBEX

A = "fr.health.hub.samu050"
STEP = f"4   the dispatcher forwards it  {A}.in.message  1234.5 ms  {A}_10f14895-f708-401b-a83f-50d95059e0a4"
RIGHTS = f"+ [15-15] rights of {A}: configure ^$ write ^hubsante$ read ^({'|'.join(Client(A).inboxes)})$"


@pytest.mark.parametrize("width", [80, 100, 120])
@pytest.mark.parametrize("line", [STEP, RIGHTS, f"hubex: {'word ' * 60}", "  indented  " + "a/path" * 40])
def test_no_word_is_broken(line: str, width: int) -> None:
    first, *more = folded(line, width).split("\n")
    assert more and len(first) <= width and all(each.startswith("    ") and len(each) <= width for each in more)
    assert "".join("".join([first, *more]).split()) == "".join(line.split())
    # A word that is wider than the terminal ends at a joint.
    assert all(each.endswith(("|", "/")) or each.split()[-1] in line.split() for each in (first, *more[:-1]))


@pytest.mark.parametrize("hubex", ["./hubex", "hubex", "'/a b/hubex'"])
def test_a_command_can_be_copied_to_a_shell(hubex: str) -> None:
    line = f"    {hubex} send '/a folder/message.json' --as {A} --to {A} --fresh --config '/a folder/demo/hubex.toml'"
    shown = folded(line, 80)
    assert "\n" in shown and max(map(len, shown.split("\n"))) <= 80
    assert shlex.split(shown.replace("\\\n", "")) == shlex.split(line)


def test_the_rows_of_a_table_are_broken_at_the_same_column() -> None:
    states = [
        State(A, "15-nexsis_v1.9"),
        State(A, "15-15", address="127.0.0.1:52366", library="aiormq 7.2.4", waiting=0),
    ]
    assert [folded(row, 80).split("\n")[1].split()[0] for row in table(states)] == ["LIBRARY", "-", "aiormq"]


@pytest.mark.parametrize("line", ['{"a": "b c"} ', "  <a> b </a>", "[1, 2] ", "\x1b[1mbold\x1b[0m ", "\r[###] "])
def test_bodies_and_what_moves_the_cursor_stay_as_they_are(line: str) -> None:
    assert folded(line * 20, 40) == line * 20


@pytest.mark.parametrize("columns", [80, 120])
def test_a_command_knows_its_terminal(columns: int, tmp_path: Path) -> None:
    """A sentence on standard error; a pipe gets it in one line."""
    environment = os.environ | {"COLUMNS": str(columns)}
    command = [*HUBEX, "health", "--config", str(tmp_path / "there is no such file" / "hubex.toml")]
    ours, theirs = pty.openpty()
    subprocess.run(command, env=environment, stdout=theirs, stderr=theirs, timeout=60)
    os.close(theirs)
    shown = os.read(ours, 65_536).decode().replace("\r\n", "\n")
    os.close(ours)
    piped = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60).stderr
    assert shown == folded(piped, columns) and len(piped.splitlines()) == 1


def test_the_version() -> None:
    done = subprocess.run([*HUBEX, "--version"], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout, done.stderr) == (0, f"hubex {version('hubex')}\n", "")


@pytest.mark.parametrize("encoding", ["latin-1", "ascii"])
def test_a_terminal_without_unicode_gets_what_it_has_characters_for(encoding: str, tmp_path: Path) -> None:
    environment = os.environ | {"PYTHONIOENCODING": encoding}
    (tmp_path / "cut.xml").write_text("<a>")
    for arguments, code, word in ((["--help"], 0, "Usage"), (["validate", str(tmp_path / "cut.xml")], 1, "refusé")):
        done = subprocess.run([*HUBEX, *arguments], env=environment, capture_output=True, timeout=60)
        assert (done.returncode, done.stderr) == (code, b"")
        assert word.encode(encoding, "replace") in done.stdout
