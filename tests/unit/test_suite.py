"""Rules of the suite itself."""

import ast
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from tests.support.selection import changed_since, covers_any, is_for_landing, is_quick

TESTS = Path(__file__).parents[1]


def test_every_test_file_is_in_one_of_the_five_test_folders() -> None:
    folders = {file.relative_to(TESTS).parts[0] for file in TESTS.rglob("test_*.py")}
    assert folders == {"unit", "broker", "cluster", "browser", "deployed"}


def test_no_file_imports_a_test_file_or_a_conftest() -> None:
    found = [
        f"{file.relative_to(TESTS)} imports {name}"
        for file in TESTS.rglob("*.py")
        for name in _imports(file)
        if name.startswith("tests.") and (".test_" in name or ".conftest" in name)
    ]
    assert found == [], "move what they share to tests/support"


def test_every_path_that_a_test_declares_to_cover_exists() -> None:
    marks = [
        (file.name, ast.literal_eval(path))
        for file in TESTS.rglob("test_*.py")
        for node in ast.walk(_parsed(file))
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "pytest.mark.covers"
        for path in node.args
    ]
    assert (
        marks and [(file, path) for file, path in marks if not (TESTS.parent / path).exists()] == []
    )


@pytest.mark.parametrize(
    ("changed", "runs"),
    [
        ("router/amqp/reader.py", True),
        ("router/amqp2.py", False),
        ("tests/unit/test_suite.py", True),
    ],
)
def test_a_long_test_is_selected_when_its_covered_paths_or_its_own_file_change(
    request: pytest.FixtureRequest, changed: str, runs: bool
) -> None:
    assert is_quick(request.node) and not covers_any(request.node, [TESTS.parent / changed])
    request.node.add_marker(pytest.mark.covers("router/amqp"))
    assert (
        not is_for_landing(request.node)
        and covers_any(request.node, [TESTS.parent / changed]) is runs
    )


@pytest.mark.skipif(not shutil.which("git"), reason="there is no git")
def test_the_since_option_finds_committed_edited_and_untracked_files(tmp_path: Path) -> None:
    script = """git init; touch same edited; git add .; git commit -m 1; git tag base
        touch committed; git add .; git commit -m 2; echo more >edited; touch new"""
    git = (
        "git() { command git -c user.name=a -c user.email=a@example.org -c "
        'commit.gpgsign=false "$@"; }; '
    )
    subprocess.run(["sh", "-ec", git + script], cwd=tmp_path, check=True, capture_output=True)
    assert {file.name for file in changed_since("base", tmp_path)} == {"committed", "edited", "new"}
    with pytest.raises(pytest.UsageError, match="--since nowhere"):
        changed_since("nowhere", tmp_path)


def test_subprocesses_of_the_test_suite_have_the_default_sigint_handler() -> None:
    code = (
        "import signal, sys; "
        "sys.exit(signal.getsignal(signal.SIGINT) is not signal.default_int_handler)"
    )
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


@cache
def _parsed(file: Path) -> ast.Module:
    return ast.parse(file.read_text("utf-8"))


def _imports(file: Path) -> list[str]:
    return [
        f"{node.module}.{alias.name}" if isinstance(node, ast.ImportFrom) else alias.name
        for node in ast.walk(_parsed(file))
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    ]
