"""The broker's installer repeats an interrupted installation of its own tool, py-rattler.

The real pip installs a small wheel of that name into an empty venv, without the network.
"""

import hashlib
import sys
import sysconfig
import venv
from pathlib import Path
from typing import Final
from zipfile import ZipFile

import pytest

from deploy.local import broker_install
from tests.support.needs import ONLY_WITH_PIP

pytestmark = ONLY_WITH_PIP

LIBRARY: Final = "rattler/rattler.abi3.so"
METADATA: Final = "py_rattler-1.dist-info/METADATA"
WHEEL_FILES: Final = {
    "rattler/__init__.py": "",
    LIBRARY: "the whole library",
    METADATA: "Metadata-Version: 2.1\nName: py-rattler\nVersion: 1\n",
    "py_rattler-1.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
    "py_rattler-1.dist-info/RECORD": "",
}


def make_venv_with_pip(folder: Path) -> Path:
    """Make a venv that shares only pip with this one, and return its folder of packages."""
    venv.create(folder, symlinks=True)
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": folder}))
    (packages / "pip").symlink_to(Path(sysconfig.get_path("purelib"), "pip"))
    return packages


def write_wheel_and_lock(wheel: Path, lock: Path) -> None:
    with ZipFile(wheel, "w") as archive:
        for name, text in WHEEL_FILES.items():
            archive.writestr(name, text)
    digest = hashlib.sha256(wheel.read_bytes()).hexdigest()
    options = f"--no-index\n--find-links {wheel.as_uri()}\n"
    lock.write_text(f"{options}py-rattler==1 --hash=sha256:{digest}\n")


@pytest.mark.parametrize(
    "unpacked", [[LIBRARY], [LIBRARY, METADATA]], ids=["without metadata", "with metadata"]
)
def test_a_half_unpacked_rattler_is_installed_again_and_then_needs_no_registry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, unpacked: list[str]
) -> None:
    packages = make_venv_with_pip(tmp_path / "venv")
    wheel = tmp_path / "py_rattler-1-py3-none-any.whl"
    lock = tmp_path / "broker.lock"
    write_wheel_and_lock(wheel, lock)
    with ZipFile(wheel) as archive:
        archive.extractall(packages, unpacked)
    (packages / LIBRARY).write_text("the wh")

    monkeypatch.setattr(broker_install, "RATTLER_LOCK", lock)
    monkeypatch.setattr(sys, "executable", str(tmp_path / "venv/bin/python"))
    standard_library = [folder for folder in sys.path if "-packages" not in folder]
    monkeypatch.setattr(sys, "path", [str(packages), *standard_library])

    broker_install._install_rattler()
    assert (packages / LIBRARY).read_text() == WHEEL_FILES[LIBRARY]

    wheel.unlink()
    broker_install._install_rattler()  # This would raise InstallError if pip ran again.
