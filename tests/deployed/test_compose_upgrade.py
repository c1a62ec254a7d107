"""An evaluation of the last release with Docker Compose is upgraded, by the command of
docs/how-to/upgrade.md."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from router.directory.release import own_release
from tests.deployed import images
from tests.deployed.box import RIG, ROOT, fresh_box
from tests.deployed.documents import (
    LAST_RELEASE,
    NEWER,
    RECIPIENT,
    SENDER,
    VHOST,
    commands,
    unpack_last_release,
)
from tests.deployed.site import Site, eventually
from tests.deployed.traffic import unread_messages


class ComposeSite(Site):
    """A site whose folder is a checkout, and whose broker has one node."""

    def run(self, script: str) -> str:
        return self.box.run(f'cd "{self.folder}"; . deploy/commands.sh compose\n{script}')

    def check_out(self, checkout: Path, version: str) -> None:
        """Replace the files as git does, so that running containers keep the old ones."""
        shutil.rmtree(self.folder / "deploy", ignore_errors=True)
        shutil.copytree(checkout / "deploy", self.folder / "deploy")
        # Compose must build the tag itself, but the box has no network and no BuildKit.
        (self.folder / "Dockerfile").write_text(f"FROM prebuilt:{version}\n")

    def wait_whole(self) -> None:
        eventually("health says UP", lambda: self.health().get("health") == "UP")

    def start_clients(self, options: str = "") -> subprocess.Popen[str]:
        tls = self.folder / "tls"
        return self.box.start(
            f'cd "{ROOT}"; exec python -m tests.deployed.traffic localhost "{tls}" {options}'
        )


@pytest.fixture(scope="module")
def site(newer_image: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ComposeSite]:
    old = unpack_last_release(tmp_path_factory.mktemp("old"))
    tags = {LAST_RELEASE: images.build("last", old), NEWER: newer_image}
    hubs = images.archive("hubs", {f"prebuilt:{tag}": built for tag, built in tags.items()})
    others = images.stand_ins()
    with fresh_box() as box:
        box.environment |= {"COMPOSE_FILE": "deploy/compose.yaml", "DOCKER_BUILDKIT": "0"}
        made = ComposeSite(box)
        made.check_out(old, LAST_RELEASE)
        made.run(f'"{RIG}/docker.sh" "{others}" "{hubs}"; docker compose up --detach')
        made.wait_whole()
        options = f"--editor X --format json --naming in-out --vhost {VHOST} --test"
        made.run(f"""hubex pki issue {RECIPIENT}; hubex pki issue {SENDER}
            hubex clients add {RECIPIENT} {options}
            hubex clients add {SENDER} {options} | grep '^{{' >sample.json
            docker compose cp administration:/etc/hubex/tls tls""")
        made.wait_whole()
        yield made


def is_traced(site: Site, identifier: str) -> bool:
    return "forwarded and confirmed" in site.run(f"hubex trace {identifier} --json || true")


def test_the_upgrade_updates_every_container_and_keeps_unread_messages_and_traces(
    site: ComposeSite,
) -> None:
    assert LAST_RELEASE in site.run("on router hubex --version")
    with unread_messages(site.start_clients("--unread"), site.run):
        said = site.run(f"hubex send - --as {SENDER} --to {RECIPIENT} --fresh <sample.json")
        identifier = re.findall(rf"sent ({SENDER}_\S+)", said)[0]
        eventually("the watch has the trace", lambda: is_traced(site, identifier))
        with site.traffic():
            site.check_out(site.checkout_of(NEWER), NEWER)
            site.run(commands("--force-recreate"))
            site.wait_whole()
    assert is_traced(site, identifier)
    for part in ("router", "watch", "ihm"):
        assert NEWER in site.run(f"on {part} hubex --version")
    facts = site.run("rabbitmqctl eval 'ets:lookup(hubex_node, {fact, modules}).'")
    assert own_release().modules in facts
    site.run("curl -fsS --retry 20 --retry-all-errors 127.0.0.1:9449/")
