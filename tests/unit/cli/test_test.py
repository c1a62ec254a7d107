"""Which temporary folder the tests get."""

import os
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from cli.test import choose_temporary_folder


@pytest.mark.parametrize(
    ("usual", "mount_flags", "chosen"),
    [
        ("usual", os.ST_NOSUID, "usual"),
        ("usual", os.ST_NOEXEC, "cache/hubex/tmp"),
        ("CHU\\martin", os.ST_NOSUID, "cache/hubex/tmp"),
    ],
)
def test_the_tests_leave_the_usual_temporary_folder_only_if_programs_cannot_run_from_it(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, usual: str, mount_flags: int, chosen: str
) -> None:
    """A real mount would need root."""
    (tmp_path / usual).mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / usual))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(tempfile, "tempdir", None)
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=mount_flags))
    choose_temporary_folder()
    assert os.environ["TMPDIR"] == str(tmp_path / chosen)
    assert (tmp_path / chosen).is_dir()


def test_the_temporary_folder_of_the_tests_is_not_named_after_the_login(tmp_path: Path) -> None:
    owners = [folder.name for folder in tmp_path.parents if folder.name.startswith("pytest-of-")]
    assert set(owners) <= {f"pytest-of-{os.getuid()}"}
