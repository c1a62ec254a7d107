"""The download of RabbitMQ by the real installer, from mirrors and a proxy on this machine."""

import hashlib
import io
import json
import subprocess
import sys
import tarfile
import threading
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from deploy.local import broker_install
from deploy.pki.authority import Authority
from tests.support.needs import OPTIONAL
from tests.support.tls_server import OTHER_NAME, TlsServer, TunnelProxy

PACKAGE = "rabbitmq-server-1.0-0"
# A process of its own, because the installer keeps its network settings from its first use.
# On success it skips Python's shutdown, like the installer.
DOWNLOAD = """
import asyncio, os, pathlib, sys
from deploy.local import broker_command, broker_install
folder = pathlib.Path(sys.argv[1])
broker_command.LOCK = folder / "conda.lock"
asyncio.run(broker_install._download(folder / "installed", folder / "scratch"))
os._exit(0)
"""
INSTALL_WITHOUT_FALLBACK = """
import os
from deploy.local import broker_install
def find_broker():
    raise broker_install.BrokerNotFound("no other")
broker_install.find_broker = find_broker
try:
    broker_install._install_pinned_once()
except broker_install.InstallError:
    print(broker_install._failure_note().read_text(), flush=True)
    broker_install._failure_note().unlink()
broker_install.main()
os._exit(0)
"""


@pytest.fixture(scope="module", autouse=True)
def installer() -> None:
    """A clone lacks the installer if another clone has already downloaded RabbitMQ."""
    try:
        broker_install._install_rattler()
    except broker_install.InstallError as error:
        pytest.skip(f"{OPTIONAL}needs py-rattler: {error}")


def download(folder: Path, sha256: str, **settings: str) -> bool:
    """Install PACKAGE with this hash into `folder`/installed. Return whether that worked."""
    (folder / "conda.lock").write_text(f"noarch rabbitmq-server 1.0 0 {sha256}\n")
    environment = {"PYTHONPYCACHEPREFIX": sys.pycache_prefix or "", **settings}
    command = [sys.executable, "-P", "-c", DOWNLOAD, folder]
    return subprocess.run(command, env=environment).returncode == 0


def tar_zst(files: dict[str, str]) -> bytes:
    """Return a tar archive in a Zstandard frame of one uncompressed block (RFC 8878)."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            tar.addfile(member, io.BytesIO(text.encode()))
    frame_header = bytes.fromhex("28b52ffd0050")
    last_block_header = (archive.tell() << 3 | 1).to_bytes(3, "little")
    return frame_header + last_block_header + archive.getvalue()


def publish(mirror: Path, greeting: str) -> str:
    """Put PACKAGE into this mirror, with one file that holds `greeting`. Return its hash."""
    index = {"name": "rabbitmq-server", "version": "1.0", "build": "0", "build_number": 0}
    paths = {"paths_version": 1, "paths": [{"_path": "greeting", "path_type": "hardlink"}]}
    info = {"info/index.json": json.dumps(index), "info/paths.json": json.dumps(paths)}
    file = mirror / "conda-forge" / "noarch" / f"{PACKAGE}.conda"
    file.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(file, "w") as package:
        package.writestr(f"info-{PACKAGE}.tar.zst", tar_zst(info))
        package.writestr(f"pkg-{PACKAGE}.tar.zst", tar_zst({"greeting": greeting}))
    return hashlib.sha256(file.read_bytes()).hexdigest()


@contextmanager
def serving(folder: Path, scheme: str) -> Iterator[str]:
    """Yield the URL of a folder, whose scheme is `file` or `http`."""
    handler = partial(SimpleHTTPRequestHandler, directory=str(folder))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield folder.as_uri() if scheme == "file" else f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.parametrize("trusted", [True, False])
def test_the_download_reaches_a_mirror_through_https_proxy_if_ssl_cert_file_vouches_for_it(
    tmp_path: Path, trusted: bool
) -> None:
    authority = Authority(tmp_path / "pki")
    authority.init()
    trust = {"SSL_CERT_FILE": str(authority.bundle)} if trusted else {}
    with TlsServer(authority.issue("mirror", (OTHER_NAME,))) as mirror, TunnelProxy() as proxy:
        alias = f"https://{OTHER_NAME}:{mirror.port}/conda/"
        download(tmp_path, "0" * 64, CONDA_CHANNEL_ALIAS=alias, https_proxy=proxy.url, **trust)
        request = f"GET /conda/conda-forge/noarch/{PACKAGE}.conda ".encode()
        assert mirror.all_received().startswith(request) == trusted


@pytest.mark.parametrize("scheme", ["http", "file"])
@pytest.mark.parametrize("served", ["pinned", "forged"])
def test_the_download_installs_a_mirrors_package_only_if_it_has_the_locks_hash(
    tmp_path: Path, served: str, scheme: str
) -> None:
    mirror = tmp_path / "mirror"
    sha256 = publish(mirror, "pinned")
    if served == "forged":
        publish(mirror, served)
    with serving(mirror, scheme) as url:
        is_installed = download(tmp_path, sha256, CONDA_CHANNEL_ALIAS=url)
    assert is_installed == (served == "pinned")
    assert (tmp_path / "installed" / "greeting").exists() == is_installed


@pytest.mark.parametrize(
    "alias",
    [
        "http://{host}/t/SECRET",
        "http://{host}/conda-forge/a (b)/SECRET/",
        "http://user:SECRET@{host}/SECRET",
        "http://{host}/a?key=SECRET",
        "{host}/SECRET",
    ],
)
def test_a_failed_download_names_the_mirrors_host_and_no_token(tmp_path: Path, alias: str) -> None:
    with serving(tmp_path, "http") as url:
        host = url.removeprefix("http://")
        environment = {
            "PYTHONPYCACHEPREFIX": sys.pycache_prefix or "",
            "XDG_CACHE_HOME": str(tmp_path),
            "CONDA_CHANNEL_ALIAS": alias.format(host=host),
        }
        command = [sys.executable, "-P", "-c", INSTALL_WITHOUT_FALLBACK]
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
    for note_or_error in (done.stdout, done.stderr):
        assert host in note_or_error and "SECRET" not in note_or_error


@pytest.mark.parametrize(
    ("error", "shown"),
    [
        ("403 for url: https://pypi.test/SECRET/a.whl", "403 for url: https://pypi.test/…"),
        ("pypi.test: gave up with url: /SECRET/a.whl (x)", "pypi.test: gave up with url: /… (x)"),
        ("Permission denied: '/srv/a'", "Permission denied: '/srv/a'"),
        (
            "no file:///srv/a at http://proxy.test:3128",
            "no file:///srv/a at http://proxy.test:3128",
        ),
    ],
)
def test_an_error_of_pip_loses_only_the_path_of_a_mirror(error: str, shown: str) -> None:
    with pytest.raises(broker_install.InstallError) as raised:
        broker_install._run([sys.executable, "-c", f"raise SystemExit({error!r})"])
    assert str(raised.value) == shown
