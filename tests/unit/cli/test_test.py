"""What `hubex test` prepares before it runs pytest."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from cli.test import choose_temporary_folder


@pytest.mark.parametrize(
    ("mount_flags", "chosen"), [(os.ST_NOSUID, "usual"), (os.ST_NOEXEC, "cache/hubex/tmp")]
)
def test_the_tests_leave_the_usual_temporary_folder_only_if_it_forbids_running_scripts(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, mount_flags: int, chosen: str
) -> None:
    """A real mount would need root."""
    (tmp_path / "usual").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "usual"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=mount_flags))
    choose_temporary_folder()
    assert os.environ["TMPDIR"] == str(tmp_path / chosen)
    assert (tmp_path / chosen).is_dir()
