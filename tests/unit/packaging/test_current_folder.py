"""No Python that hubex or its scripts start imports a module of the current folder."""

import re
import subprocess
from pathlib import Path

import pytest

from deploy.local.hubex_process import HubexProcess
from tests.support.listening import free_port
from tests.support.secret_files import secret_file
from tests.support.waiting import wait_until

ROOT = Path(__file__).parents[3]
# With -m, -c or a program on standard input, Python looks there first, unless -P or -I comes
# before.
UNSAFE = re.compile(r"""(python[\d.]*|sys\.executable)[\s"',}]+(-[^PI\s][\s"',]+)*-[mc]?[\s"',]""")


@pytest.mark.ci
def test_the_router_and_its_worker_run_no_module_of_the_current_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config, log, port = tmp_path / "hubex.toml", tmp_path / "router.stderr", free_port()
    password = secret_file(tmp_path, "x")
    config.write_text(
        f'broker = {{port = 1, password_file = "{password}"}}\nworkers.count = '
        f"1\nhttp.port = {port}\n"
        'management.url = "http://127.0.0.1:1"'
    )
    for module in ("validators", "router", "cli", "msgspec", "json"):
        (tmp_path / f"{module}.py").write_text("open('ran', 'w').close()")
    monkeypatch.chdir(tmp_path)
    with HubexProcess(config, tmp_path, port) as router:
        wait_until(
            "the worker seeks the broker",
            lambda: Path("ran").exists() or "broker" in log.read_text(),
            60.0,
        )
        router.stop()
    assert not Path("ran").exists() and "died" not in log.read_text()


def test_no_shipped_file_starts_python_with_the_current_folder_on_its_path() -> None:
    command = ["git", "grep", "-IlE", r"python|sys\.executable", "--", ":!tests", ":!*.md"]
    names = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    assert "hubex" in names
    assert [
        name for name in names if UNSAFE.search(re.sub("`.*?`", "", (ROOT / name).read_text()))
    ] == []
