"""No Python that hubex or its scripts start imports a module of the current folder."""

import re
import tomllib
from collections.abc import Iterator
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
BESIDE_THE_PACKAGES = (
    ".ci",
    ".github",
    ".pre-commit-config.yaml",
    "Dockerfile",
    "docs",
    "hubex",
    "package.json",
    "pyproject.toml",
    "requirements",
)
GENERATED_FOLDERS = {"__pycache__", "node_modules", "results"}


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


def shipped_files() -> Iterator[Path]:
    """Yield the project's files, except for tests and prose.

    git cannot list them, because a download has no repository and its machine may have no git.
    """
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    for name in (*project["tool"]["importlinter"]["root_packages"], *BESIDE_THE_PACKAGES):
        for path in (ROOT / name, *(ROOT / name).rglob("*")):
            is_generated = not GENERATED_FOLDERS.isdisjoint(path.relative_to(ROOT).parts)
            if path.is_file() and path.suffix != ".md" and not is_generated:
                yield path


def test_no_shipped_file_starts_python_with_the_current_folder_on_its_path() -> None:
    texts = {file: file.read_text(errors="replace") for file in shipped_files()}
    assert {ROOT / "hubex", ROOT / "deploy/local/broker_install.py"} <= texts.keys()
    assert [file for file, text in texts.items() if UNSAFE.search(re.sub("`.*?`", "", text))] == []
