"""Rules of the suite itself."""

import ast
import subprocess
import sys
from pathlib import Path

TESTS = Path(__file__).parents[1]


def test_every_test_lies_in_the_folder_of_what_it_needs() -> None:
    folders = {file.relative_to(TESTS).parts[0] for file in TESTS.rglob("test_*.py")}
    assert folders == {"unit", "broker", "cluster", "browser"}


def test_no_file_imports_a_test_file_or_a_conftest() -> None:
    found = [
        f"{file.relative_to(TESTS)} imports {name}"
        for file in TESTS.rglob("*.py")
        for name in _imports(file)
        if name.startswith("tests.") and (".test_" in name or ".conftest" in name)
    ]
    assert found == [], "move what they share to tests/support"


def test_programs_take_a_ctrl_c_whoever_started_the_suite() -> None:
    code = "import signal, sys; sys.exit(signal.getsignal(signal.SIGINT) is not signal.default_int_handler)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


def _imports(file: Path) -> list[str]:
    return [
        f"{node.module}.{alias.name}" if isinstance(node, ast.ImportFrom) else alias.name
        for node in ast.walk(ast.parse(file.read_text("utf-8")))
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    ]
