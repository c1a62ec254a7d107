"""`hubex run` up to the moment where the workers start: what is wrong with the configuration is one
line."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest
import typer
from typer.testing import CliRunner

from cli.run import register


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder with everything that a hub needs, but for a free port: no clients, these are on the
    broker."""
    (tmp_path / "hubex.toml").touch()
    return tmp_path


def fails_with(folder: Path) -> str:
    app = typer.Typer()
    register(app)
    app.command(name="other")(lambda: None)  # with a single command typer would leave out its name
    result = CliRunner().invoke(app, ["run", "--config", str(folder / "hubex.toml")])
    assert result.exit_code == 2, result.output
    assert result.stderr.startswith("hubex: ") and result.stderr.count("\n") == 1
    return result.stderr


def add(folder: Path, text: str) -> None:
    with (folder / "hubex.toml").open("a") as file:
        file.write(text)


def test_the_supervisor_does_not_import_libraries_that_only_workers_need() -> None:
    """Each of these takes a good part of the time that the supervisor needs for all its own
    imports."""
    heavy = {"aiormq", "cryptography", "lxml", "validators"}
    code = "import sys, cli.run; print(*{name.partition('.')[0] for name in sys.modules})"
    loaded = subprocess.run(
        [sys.executable, "-c", code], stdout=subprocess.PIPE, text=True, check=True
    ).stdout
    assert "prometheus_client" in loaded.split() and not heavy & set(loaded.split())


def test_hubex_run_fails_on_an_unknown_configuration_key(folder: Path) -> None:
    add(folder, "[workers]\ncuont = 2\n")
    line = fails_with(folder)
    assert "workers.cuont" in line and "count" in line


def test_hubex_run_fails_when_the_workers_would_exceed_the_memory_limit(folder: Path) -> None:
    add(folder, "[workers]\ncount = 3\nmemory_max_bytes = 500000000\n")
    line = fails_with(folder)
    assert "workers.count" in line and "744 MiB" in line and "476" in line
    add(folder, "undecided_max_bytes = 1048576\n")
    assert "555 MiB" in fails_with(folder)


def test_hubex_run_fails_when_the_configuration_file_is_missing(folder: Path) -> None:
    (folder / "hubex.toml").unlink()
    assert "hubex.toml" in fails_with(folder)


def test_hubex_run_fails_when_the_log_file_cannot_be_written(folder: Path) -> None:
    add(folder, '[log]\ntarget = "nowhere/log"\n')
    line = fails_with(folder)
    assert "log.target" in line and "No such file or directory" in line


def test_hubex_run_fails_when_its_http_port_is_in_use(folder: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        add(folder, f"[http]\nport = {port}\n")
        assert f"cannot listen on 127.0.0.1:{port} (Address already in use)" in fails_with(folder)


def test_hubex_run_fails_when_the_password_file_is_missing(folder: Path) -> None:
    add(folder, '[broker]\npassword_file = "secret"\n')
    assert "broker.password_file" in fails_with(folder)
