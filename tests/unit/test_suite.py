"""Rules of the suite itself."""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]


def test_every_test_file_is_in_one_of_the_six_test_folders() -> None:
    folders = {file.relative_to(TESTS).parts[0] for file in TESTS.rglob("test_*.py")}
    assert folders == {"unit", "stored", "broker", "cluster", "browser", "deployed"}


def test_no_file_imports_a_test_file_or_a_conftest() -> None:
    found = []
    for file in TESTS.rglob("*.py"):
        # Parsing every file would take seconds.
        if not re.search(r"(?<!def )\btest_|conftest", file.read_text("utf-8")):
            continue
        for name in _imports(file):
            if name.startswith("tests.") and (".test_" in name or ".conftest" in name):
                found.append(f"{file.relative_to(TESTS)} imports {name}")
    assert found == [], "move what they share to tests/support"


SAMPLE_TESTS = """
import pytest
from tests.support.needs import Need, optional

TOOL = Need("a tool", "no-such-package", lambda: False)

@pytest.mark.quick
def test_quick(): ...

@pytest.mark.quick
@pytest.mark.long
def test_long(): ...

@pytest.mark.ci
def test_ci(): ...

def test_without_a_marker(): ...

@pytest.mark.needs(TOOL)
def test_with_only_a_need(): ...

@pytest.mark.quick
@pytest.mark.needs(TOOL)
def test_without_its_tool(): ...

@pytest.mark.ci
@optional(False, "published files")
def test_without_optional_data(): ...
"""


@pytest.mark.ci
@pytest.mark.parametrize(
    ("tier", "outcomes"),
    [
        ("quick", {"quick": "PASSED"}),
        ("long", {"long": "PASSED", "without_a_marker": "PASSED", "with_only_a_need": "ERROR"}),
        (
            "ci",
            {
                "ci": "PASSED",
                "without_its_tool": "ERROR",
                "without_optional_data": "SKIPPED",
            },
        ),
    ],
)
def test_a_tier_runs_only_its_own_tests_and_fails_a_test_whose_tool_is_missing(
    tmp_path: Path, tier: str, outcomes: dict[str, str]
) -> None:
    sample = tmp_path / "test_sample.py"
    sample.write_text(SAMPLE_TESTS)
    options = ["-vv", "-p", "tests.conftest", "-c", "pyproject.toml", f"--tier={tier}"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, sample],
        cwd=TESTS.parent,
        capture_output=True,
        text=True,
    )
    assert dict(re.findall(r"::test_(\w+) (?:<- \S+ )?([A-Z]+) ", done.stdout)) == outcomes
    assert done.returncode == int("ERROR" in outcomes.values())


def test_subprocesses_of_the_test_suite_have_the_default_sigint_handler() -> None:
    code = (
        "import signal, sys; "
        "sys.exit(signal.getsignal(signal.SIGINT) is not signal.default_int_handler)"
    )
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


def _imports(file: Path) -> list[str]:
    return [
        f"{node.module}.{alias.name}" if isinstance(node, ast.ImportFrom) else alias.name
        for node in ast.walk(ast.parse(file.read_text("utf-8")))
        if isinstance(node, ast.Import | ast.ImportFrom)
        for alias in node.names
    ]
