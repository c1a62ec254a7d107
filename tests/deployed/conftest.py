"""The real programs for `./hubex test --deployed`. docs/reference/what-has-run.md says what they
show."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.deployed import images
from tests.deployed.box import RIG, ROOT, obstacle, outside, own_cache
from tests.deployed.documents import BROKEN, NEWER, SECRET, VERSION

SECRETS = ("hubex.toml", "admin.password", "deploy/pki/admin.password")
"""Where an operator may have some beside the sources."""
TOOLS: Final = ("debootstrap", "systemd-nspawn", "tcpdump", "ssh", "ip", "micromamba")

pytest.register_assert_rewrite("tests.deployed.playbook")


@pytest.fixture(scope="session")
def programs() -> Iterator[None]:
    """Fill the cache, or end the run: tests that are all skipped would look like a success."""
    if why := obstacle():
        pytest.exit(f"these tests cannot run here: {why}", 2)
    with own_cache():
        outside(f'"{RIG}/install.sh" unpack conda backups ingress base')
        outside(f'sh "{ROOT}/tests/support/unstable.sh" "{images.UNSTABLE}"')
        yield


@pytest.fixture(scope="session")
def sources(programs: None, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("image") / "sources"
    shutil.copytree(
        ROOT,
        folder,
        ignore=lambda _, names: [n for n in names if n[0] == "." and n != ".dockerignore"],
    )
    for name in SECRETS:
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(SECRET)
    return folder


@pytest.fixture(scope="session")
def image(sources: Path) -> Path:
    """Build the hub's image by its Dockerfile."""
    return images.build("hubex", sources)


@pytest.fixture(scope="session")
def newer_image(sources: Path, image: Path) -> Path:
    """Build the same sources as the next version."""
    project = sources / "pyproject.toml"
    project.write_text(
        re.sub(f'(?m)^version = "{VERSION}"', f'version = "{NEWER}"', project.read_text())
    )
    return images.build("newer", sources)


@pytest.fixture(scope="session")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Build this version, the next one, and one whose router does not start."""
    if os.geteuid() or not all(map(shutil.which, TOOLS)):
        pytest.fail(f"these tests need root and the commands {', '.join(TOOLS)}", pytrace=False)
    sources = tmp_path_factory.mktemp("wheels") / "sources"
    shutil.copytree(ROOT, sources, ignore=shutil.ignore_patterns(".*", "__pycache__", "tests"))
    project = sources / "pyproject.toml"
    for version in (VERSION, NEWER, BROKEN):
        project.write_text(
            re.sub('(?m)^version = ".*"', f'version = "{version}"', project.read_text())
        )
        if version == BROKEN:
            (sources / "cli" / "__init__.py").write_text(
                "import sys\nassert 'run' not in sys.argv\n"
            )
        subprocess.run(
            [sys.executable, "-m", "hatchling", "build", "-t", "wheel"], cwd=sources, check=True
        )
    return {wheel.name.split("-")[1]: str(wheel) for wheel in sources.glob("dist/*.whl")}
