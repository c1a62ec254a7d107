import subprocess
import sys
from pathlib import Path

import pytest


@pytest.fixture(scope="package")
def wheel(tmp_path_factory):
    folder = tmp_path_factory.mktemp("dist")
    command = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(command, cwd=Path(__file__).parents[3], check=True, capture_output=True)
    (built,) = folder.glob("*.whl")
    return built
