"""hubex runs wherever pip puts it, on the newest libraries that pyproject.toml allows."""

import os
import subprocess
import sys
import venv

import pytest


def run(*command, cwd, **variables):
    # Nothing of the checkout may help: neither its path nor its broker.
    kept = {
        key: value for key, value in os.environ.items() if not key.startswith(("HUBEX", "PYTHON"))
    }
    done = subprocess.run(command, cwd=cwd, env=kept | variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.ci
def test_the_wheel_runs_the_demo_without_the_locks(wheel, tmp_path):
    """If a library's new release fails this test, mend hubex or cap the library."""
    programs, empty = tmp_path / "venv" / "bin", tmp_path / "empty"
    empty.mkdir()
    venv.create(programs.parent, with_pip=True)
    run(programs / "pip", "install", "--quiet", "--no-compile", wheel, cwd=empty)
    demo = programs / "hubex", "demo", "--once", "--root", tmp_path / "root"
    said = run(*demo, cwd=empty, LANG="C.UTF-8", LANGUAGE="en", PYTHONTZPATH="")
    assert "All ten steps" in said


def test_the_time_of_paris_is_known_without_the_systems_zones(tmp_path):
    program = "from watch.history.calendar import PARIS; print(PARIS)"
    assert run(sys.executable, "-c", program, cwd=tmp_path, PYTHONTZPATH="") == "Europe/Paris\n"
