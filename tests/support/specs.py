"""The static site on a plain file server, in a folder of it and under the strictest policy."""

import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from cli.specs import build
from router.core.directory.vhosts import HEALTH, Vhost
from router.directory.file import write_directory
from router.settings.config import Config, load_config
from tests.unit.validators.support import PACKS

FOLDER = "some/folder"
VHOSTS = tuple(Vhost(f"15-{name}", name, HEALTH) for name in PACKS)


class _Files(SimpleHTTPRequestHandler):
    def end_headers(self) -> None:
        self.send_header("Content-Security-Policy", "default-src 'self'")
        super().end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Nobody reads it."""


@pytest.fixture
def config(tmp_path: Path) -> Config:
    file = tmp_path / "hubex.toml"
    file.write_text('[broker]\npublic_address = "hub.example:5671"\n')
    write_directory(tmp_path / "clients.toml", (), vhosts=VHOSTS)
    return load_config(file, {})


@pytest.fixture(scope="session")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder that `hubex specs build` writes."""
    root = tmp_path_factory.mktemp("site")
    (root / "hubex.toml").touch()
    write_directory(root / "clients.toml", (), vhosts=(Vhost("15-v3", "v3", HEALTH),))
    build(root / FOLDER, root / "hubex.toml")
    return root / FOLDER


@pytest.fixture(scope="session")
def address(files: Path) -> Iterator[str]:
    """Where the site is served."""
    root = files.parents[FOLDER.count("/")]
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Files, directory=str(root))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/{FOLDER}/"
        server.shutdown()
