"""A disk that was full at one start spoils no later one."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.needs import need_mounts

ROOT = Path(__file__).parents[3]
START_TWICE = """
mount -t tmpfs -o size=2m tmpfs /mnt || exit
"$@" && "$@"
"""


@pytest.mark.long
def test_starting_on_a_full_disk_leaves_no_truncated_bytecode_that_breaks_the_next_start(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    need_mounts()
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    command = [
        "unshare",
        "--mount",
        "sh",
        "-c",
        START_TWICE,
        "sh",
        sys.executable,
        "-c",
        "import cli.app, router.process.worker",
    ]
    done = subprocess.run(
        command,
        cwd=ROOT,
        env=os.environ | {"PYTHONPYCACHEPREFIX": "/mnt"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr[-300:]
