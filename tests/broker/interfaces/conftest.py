"""Gives a test a vendor's kit, for a client of its module's `hub`."""

import shutil
from collections.abc import Callable
from functools import cache
from pathlib import Path

import pytest

from tests.support.hub import Hub
from tests.support.kit import Install, Kit, written


@pytest.fixture(scope="module")
def installed(hub: Hub) -> Callable[[Install, str], Kit]:
    """Return a function that installs, once, the kit of a client with XML and the flat names."""

    @cache
    def make(install: Install, age: str) -> Kit:
        name = f"fr.health.{install.__name__}-{age}"
        folder = written(hub, name, "--test", "--format", "xml", "--naming", "flat")
        return Kit(name, folder, install(folder, age == "oldest"))

    return make


@pytest.fixture
def kit(
    hub: Hub, installed: Callable[[Install, str], Kit], install: Install, age: str, tmp_path: Path
) -> Kit:
    """A copy of a kit that the test may change, with empty inboxes."""
    original = installed(install, age)
    hub.disconnect()
    for kind in ("message", "ack", "info"):
        hub.admin.call("queue_purge", queue=f"{original.id}.{kind}")
    return original._replace(
        folder=shutil.copytree(original.folder, tmp_path / "kit", symlinks=True)
    )
