"""Commands where no broker is."""

from pathlib import Path

import pytest

from router.core.directory.clients import Client
from router.core.directory.vhosts import HEALTH, Vhost
from router.directory.file import write_directory
from tests.support.shell import NOWHERE, Shell


@pytest.fixture
def shell(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> Shell:
    """In a folder with a configuration and a directory of two clients."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hubex.toml").write_text(NOWHERE)
    made = Shell(tmp_path, capsys)
    write_directory(
        made.directory,
        (Client("fr.health.a"), Client("fr.fire.b")),
        vhosts=(Vhost("v", "v3", HEALTH),),
    )
    return made
