"""Commands where no broker is."""

from pathlib import Path

import pytest

from router.core.directory.clients import Client
from router.core.directory.vhosts import HEALTH, Vhost
from router.directory.file import write_directory
from router.settings.pack_folders import shipped_packs
from tests.support.shell import NOWHERE, Shell
from validators import Pack
from validators.loading import _Loader

_shipped: dict[Path, Pack] = {}


@pytest.fixture(autouse=True)
def _load_each_shipped_pack_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Most of a command's time goes into loading the same schemas. Other packs are loaded anew."""
    load = _Loader.load

    def load_once(loader: _Loader) -> Pack:
        folder = loader._folder
        if folder.parent != shipped_packs():
            return load(loader)
        if folder not in _shipped:
            _shipped[folder] = load(loader)
        return _shipped[folder]

    monkeypatch.setattr(_Loader, "load", load_once)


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
