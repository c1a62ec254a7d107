"""The image: built by the Dockerfile, and run as the manifests of deploy/kubernetes run it."""

import os
import re
import shutil
import signal
import subprocess
import tarfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from deploy.local import LocalCluster
from router.settings.config import load_config
from tests.support.hub import CLIENTS, A, Hub, S
from tests.support.image import IMAGE, ROOT, UID, build, buildah, bundle, configuration, file_system
from tests.support.listening import free_port
from tests.support.needs import IMAGES, need, need_mounts
from tests.support.pages import page
from tests.support.waiting import wait_until

pytestmark = pytest.mark.covers("Dockerfile")

KUBERNETES: Final = ROOT / "deploy" / "kubernetes"
SECRET: Final = "9d1c1fe0a7f04c1fb0b7"
SECRETS: Final = ("hubex.toml", "admin.password", "deploy/kubernetes/components/pilot/made/admin.password")
"""Where an operator may have some beside the sources."""
COMPILERS: Final = {"cc", "gcc", "g++", "c++", "clang", "ld", "as", "make", "cargo", "rustc", "go"}
PRIVATE_KEY: Final = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\s+[A-Za-z0-9+/]{40}")


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    need(IMAGES)
    need_mounts()
    source = tmp_path_factory.mktemp("image") / "source"
    shutil.copytree(ROOT, source, ignore=lambda _, names: [n for n in names if n[0] == "." and n != ".dockerignore"])
    for name in SECRETS:
        (source / name).parent.mkdir(exist_ok=True)
        (source / name).write_text(SECRET)
    build(source)
    yield IMAGE
    buildah("rmi", "--force", IMAGE)


def test_no_secret_and_no_compiler_is_in_any_layer(image: str, tmp_path: Path) -> None:
    """A layer keeps what a later one removes."""
    base = re.findall(r"^FROM (\S+)$", (ROOT / "Dockerfile").read_text(), re.MULTILINE)[-1]
    of_base = len(configuration(base)["rootfs"]["diff_ids"])
    buildah("push", image, f"docker-archive:{tmp_path / 'image.tar'}")
    with tarfile.open(tmp_path / "image.tar") as archive:
        manifest = archive.extractfile("manifest.json")
        assert manifest is not None
        layers = yaml.safe_load(manifest)[0]["Layers"][of_base:]
        assert layers
        names = [name for layer in layers for name in _looked_at(archive, layer)]
    assert "opt/hubex/bin/hubex" in names
    assert not COMPILERS.intersection(Path(name).name for name in names)


def _looked_at(archive: tarfile.TarFile, layer: str) -> Iterator[str]:
    with tarfile.open(fileobj=archive.extractfile(layer)) as files:
        for file in files:
            yield file.name
            content = files.extractfile(file) if file.isfile() else None
            text = content.read() if content else b""
            assert SECRET.encode() not in text and not PRIVATE_KEY.search(text), file.name


@pytest.fixture
def hub(tls_cluster: LocalCluster, tmp_path: Path) -> Iterator[Hub]:
    """Its broker's side, in the vhost of the example; no router runs."""
    clients = [client for client in CLIENTS if client.id in (A, S)]
    own = {"vhost": load_config(KUBERNETES / "example" / "hubex.toml", {}).hub.vhost}
    with Hub(tls_cluster, tmp_path, clients, vhost="15-nexsis_v1.9", perimeter="15-18", hub=own) as made:
        made.apply()
        yield made
        made.remove()


def site(hub: Hub, folder: Path) -> Path:
    """/etc/hubex of a router: the example's configuration, and the Secrets that the manifests name."""
    config = load_config(hub.config, {})
    (folder / "tls").mkdir(parents=True)
    files = {
        "hubex.toml": KUBERNETES / "example" / "hubex.toml",
        "tls/ca.pem": config.broker.ca_file,
        "tls/hubex-router.pem": config.broker.certificate_file,
        "monitor.password": config.monitor.password_file,
    }
    for name, source in files.items():
        shutil.copy(source, folder / name)
        os.chown(folder / name, UID, UID)
    return folder


def test_it_forwards_a_message_and_stops_within_the_grace_period(image: str, hub: Hub, tmp_path: Path) -> None:
    pod: dict[str, Any] = next(iter(yaml.safe_load_all((KUBERNETES / "base" / "router.yaml").read_text())))
    spec = pod["spec"]["template"]["spec"]
    port, cluster = free_port(), hub.cluster
    environment = {each["name"]: each["value"] for each in spec["containers"][0]["env"]} | {
        "HUBEX_BROKER__HOST": cluster.address,
        "HUBEX_BROKER__PORT": str(cluster.amqp_port),
        "HUBEX_MANAGEMENT__URL": cluster.management_url,
        "HUBEX_HTTP__PORT": str(port),
    }
    folder, name = tmp_path / "bundle", f"hubex-{os.getpid()}"
    folder.mkdir()
    runc = ["runc", "--root", str(tmp_path / "runc")]
    with file_system() as files, (tmp_path / "router.log").open("wb") as log:
        bundle(folder, files, environment, {"/etc/hubex": site(hub, tmp_path / "site")})
        running = subprocess.Popen([*runc, "run", "--bundle", folder, name], stdin=subprocess.DEVNULL, stdout=log)
        try:
            wait_until("it is ready", lambda: running.poll() is None and page(port, "/readyz")[0] == 200)
            sender, recipient = hub.party(S), hub.party(A)
            recipient.receives(sender.send(sender.message(recipient)))
            assert page(port, "/health")[0] == 200
            _, *check = configuration()["config"]["Healthcheck"]["Test"]
            subprocess.run([*runc, "exec", name, *check], check=True, timeout=60)
            began = time.monotonic()
            running.send_signal(signal.SIGTERM)
            assert running.wait(spec["terminationGracePeriodSeconds"]) == 0
            assert time.monotonic() - began < spec["terminationGracePeriodSeconds"]
        finally:
            subprocess.run([*runc, "delete", "--force", name], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            running.wait(30)
    assert SECRET not in (tmp_path / "router.log").read_text()
