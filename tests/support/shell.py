"""Commands of hubex in this process, as somebody types them in a folder."""

import io
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from cli import app as command_line


class Shell:
    """`shell("clients", "list")`: exit code, lines of output, and what was said on standard
    error."""

    def __init__(self, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.folder, self._capsys = folder, capsys

    @property
    def directory(self) -> Path:
        """The clients directory's file."""
        return self.folder / "clients.toml"

    def write(self, *ids: str) -> None:
        """A directory of these clients, as an operator writes one."""
        self.directory.write_text("\n".join(f'[[client]]\nid = "{client_id}"' for client_id in ids))

    def __call__(self, *arguments: str) -> tuple[int, list[str], str]:
        with pytest.raises(SystemExit) as ended:
            command_line.assemble(list(arguments))(list(arguments))
        out, err = self._capsys.readouterr()
        code = ended.value.code
        return exit_status(code), out.splitlines(), err


def in_process(*arguments: str) -> CompletedProcess[str]:
    """Run a command of hubex without the cost of a new process, and without a fixture."""
    out, err = io.StringIO(), io.StringIO()
    with redirect_stdout(out), redirect_stderr(err), pytest.raises(SystemExit) as ended:
        command_line.assemble(list(arguments))(list(arguments))
    return CompletedProcess(arguments, int(ended.value.code or 0), out.getvalue(), err.getvalue())


NOWHERE = '[broker]\nport = 1\n[management]\nurl = "http://127.0.0.1:1"\n'


def exit_status(code: object) -> int:
    """Return the status with which Python exits after a `SystemExit` that has this code."""
    if isinstance(code, int):
        return code
    return 0 if code is None else 1
