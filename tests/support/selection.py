"""Which tests a run takes (docs/how-to/contributors/run-the-tests.md)."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
UNIT = ROOT / "tests" / "unit"
DEPLOYED = ROOT / "tests" / "deployed"


def is_quick(item: pytest.Item) -> bool:
    """Return whether plain `./hubex test` runs it. That run installs no tool but the broker."""
    if UNIT in item.path.parents:
        return is_for_landing(item) and not (
            item.get_closest_marker("slow") or item.get_closest_marker("needs")
        )
    return bool(item.get_closest_marker("quick"))


def is_for_landing(item: pytest.Item) -> bool:
    return not item.get_closest_marker("covers")


def covers_any(item: pytest.Item, changed: list[Path]) -> bool:
    """Return whether it is a long test, and its own file or a path that it covers has changed."""
    covered = [ROOT / path for mark in item.iter_markers("covers") for path in mark.args]
    return bool(covered) and any(
        file.is_relative_to(path) for file in changed for path in (*covered, item.path)
    )


def changed_since(commit: str, root: Path = ROOT) -> list[Path]:
    """Return the files changed since the checkout branched from `commit`, uncommitted and new ones
    included."""
    names: list[str] = []
    for command in (
        ("diff", "-z", "--name-only", "--no-renames", "--merge-base", commit, "--"),
        ("ls-files", "-z", "--others", "--exclude-standard"),
    ):
        done = subprocess.run(["git", *command], cwd=root, capture_output=True, text=True)
        if done.returncode:
            raise pytest.UsageError(f"--since {commit}: {done.stderr.strip()}")
        names += done.stdout.split("\0")[:-1]
    return [root / name for name in names]
