"""Let the code of a commit write a fixture: `python -m tests.stored.write KIND COMMIT`.

This runs `write(folder)` of tests/stored/KIND/writer.py, in a process that imports the project
from that commit alone. The folder becomes tests/stored/KIND/COMMIT.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.stored import STORED

# An editable installation puts today's checkout on the path, where it would fill the commit's gaps.
# Only `tests.stored` is today's, so that writers can share code.
_RUN_WRITER = """
import importlib, pathlib, sys, types
release, stored, kind, folder = sys.argv[1:]
sys.path[:] = [release, *(p for p in sys.path if not pathlib.Path(p, "router").is_dir())]
sys.modules["tests.stored"] = package = types.ModuleType("tests.stored")
package.__path__ = [stored]
importlib.import_module(f"tests.stored.{kind}.writer").write(pathlib.Path(folder))
"""


def git(*arguments: str) -> bytes:
    return subprocess.check_output(["git", "-C", STORED.parents[1], *arguments])


def write_fixture(kind: str, commit: str) -> Path:
    """Write one fixture and return its folder. A writer that fails leaves the old fixture."""
    written_by = git("log", "-1", "--format=%H %s", commit, "--").decode()
    fixture = STORED / kind / written_by[:8]
    with tempfile.TemporaryDirectory() as temporary:
        release = Path(temporary, "release")
        folder = Path(temporary, "fixture")
        release.mkdir()
        folder.mkdir()
        subprocess.run(["tar", "-x", "-C", release], input=git("archive", commit), check=True)
        command = [sys.executable, "-I", "-B", "-c", _RUN_WRITER, release, STORED, kind, folder]
        subprocess.run(command, cwd=release, check=True)
        (folder / "written-by.txt").write_text(written_by)
        if fixture.exists():
            shutil.rmtree(fixture)
        shutil.move(folder, fixture)
    return fixture


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.stored.write", description=__doc__)
    parser.add_argument("kind", choices=sorted(p.parent.name for p in STORED.glob("*/writer.py")))
    parser.add_argument("commit")
    options = parser.parse_args()
    print(write_fixture(options.kind, options.commit))
