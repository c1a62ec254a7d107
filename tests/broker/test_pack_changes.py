"""A vhost's pack is put on trial and changed: whom the plan names, and what stops `apply`."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from msgspec.structs import replace

from admin.topology.pack_checks import TRIAL_FORMAT
from deploy.local import LocalCluster
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from router.directory.file import read_directory_file, write_directory_file
from router.directory.release import RouterRelease, releases_of_routers
from router.names import DIRECTORY
from router.settings.pack_cache import pack_digest
from router.settings.pack_folders import shipped_packs
from tests.support.amqp import Amqp
from tests.support.deployment import DEPLOY
from tests.support.hub import A2, A, B, Hub, removed_afterwards, wait_until
from tests.support.messages import inner
from tests.support.shell import in_process
from tests.support.site import Site
from tests.support.waiting import PATIENCE_SECONDS
from tests.support.watch import Watch

PREFIX = "fr.health.trials."
ROBOT = "fr.health.robot"


@pytest.fixture
def site(
    cluster: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Iterator[Site]:
    made = Site(cluster, tmp_path, capsys, PREFIX, "trials")
    made.write(f"{PREFIX}a")
    made.done("topology", "apply")
    yield made
    made.close()


def make_next_pack(folder: Path) -> Path:
    """Make the pack `next`, in which a case needs its `senderCaseId`."""
    pack = Path(shutil.copytree(shipped_packs() / "v3", folder / "packs" / "next"))
    manifest = json.loads((pack / "manifest.json").read_text())
    (pack / "manifest.json").write_text(json.dumps(manifest | {"pack": "next"}))
    schema = json.loads((pack / "RC-EDA.schema.json").read_text())
    schema["required"].append("senderCaseId")
    (pack / "RC-EDA.schema.json").write_text(json.dumps(schema))
    return pack


def edit_vhost(folder: Path, **keys: str) -> None:
    file = read_directory_file(folder / "clients.toml")
    content = replace(file.content, vhosts=(replace(file.content.vhosts[0], **keys),))
    write_directory_file(folder / "clients.toml", replace(file, content=content))


def test_a_change_of_pack_names_the_clients_that_it_breaks_and_needs_a_confirmation(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    clients = (
        Client(A, "Acme", email="si@acme.example"),
        Client(A2),
        Client(B, test=True),
        Client(ROBOT, test=True),
    )
    make_next_pack(tmp_path)
    with (
        Hub(cluster, tmp_path, clients, vhost="impact", workers={"count": 1}) as hub,
        removed_afterwards(hub),
        Watch(hub) as watch,
        pytest.MonkeyPatch.context() as patch,
    ):

        def topology(*words: str) -> subprocess.CompletedProcess[str]:
            return in_process("topology", *words, "--config", str(hub.config))

        def export(*words: str) -> str:
            return hub.hubex("topology", "export", *words, "--config", str(hub.config)).stdout

        def listed() -> list[dict[str, Any]]:
            (pack,) = json.loads(topology("plan", "--json").stdout)["packs"]
            return [each for model in pack["models"] for each in model["clients"]]

        edit_vhost(tmp_path, trial_pack="next")
        hub.apply()
        hub.start()
        watch.start()
        for sender, reader, has_id in ((ROBOT, B, True), (A, A2, True), (A, A2, False)):
            body = hub.party(sender).message(reader)
            inner(body)["createCase"].pop("senderCaseId", None)
            if has_id:
                inner(body)["createCase"]["senderCaseId"] = "DRFR15"
            hub.party(reader).receives(hub.party(sender).send(body))
        edit_vhost(tmp_path, pack="next")
        wait_until("the history has all", lambda: [each["sent"] for each in listed()] == [2, 1])
        patch.setenv("HUBEX_IHM__ROBOTS", json.dumps([ROBOT]))

        (client,) = listed()
        assert (client["client"], client["vendor"], client["email"]) == (
            A,
            "Acme",
            "si@acme.example",
        )
        assert (client["trial"]["checked"], client["trial"]["refused"]) == (2, 1)
        said = topology("plan").stdout
        assert "  RC-EDA\n    breaks senders: senderCaseId becomes required\n" in said
        assert f"{A} (Acme, si@acme.example): sent 2; the trial refused 1 of 2 (" in said
        assert "cannot know whom else this breaks: the history has only " in said

        in_force = export()
        refused = topology("apply")
        assert refused.returncode == 2 and A in refused.stdout
        assert "--allow-breaking" in refused.stderr
        assert topology("apply", "--force").returncode == 2
        assert export() == in_force
        assert in_process("clients", "block", B, "--config", str(hub.config)).returncode == 0
        assert 'pack = "v3"' in export()

        assert topology("apply", "--allow-breaking").returncode == 0
        assert topology("apply").stdout == "nothing to change\n"

        # The way back breaks the recipient. A restore does not wait for a confirmation.
        edit_vhost(tmp_path, pack="v3")
        assert topology("apply").returncode == 2
        (tmp_path / "history").write_text(export("--history"))
        assert topology("apply", "--history", str(tmp_path / "history")).returncode == 0

        hub.write_clients([each for each in clients if each.id != A2])
        (loss,) = json.loads(topology("plan", "--json").stdout)["lost_vhosts"]
        assert [(each["client"], each["received"]) for each in loss["clients"]] == [(A2, 2)]
        assert hub.stop() == 0


def test_without_a_watch_a_change_of_pack_says_what_it_cannot_know_and_goes_on(site: Site) -> None:
    pack = make_next_pack(site.folder)
    edit_vhost(site.folder, pack="next")
    said = "\n".join(site.done("topology", "apply"))
    assert "cannot know whom this breaks: the history cannot be read" in said
    assert "senderCaseId becomes required" in said and "nobody" not in said
    assert site.version().content.vhosts[0].pack == "next"

    shutil.copy(shipped_packs() / "v3" / "RC-EDA.schema.json", pack)
    assert "next has changed under the same name" in "\n".join(site.done("topology", "apply"))

    shutil.rmtree(pack)
    edit_vhost(site.folder, pack="v3")
    assert "next does not load on this machine" in "\n".join(site.done("topology", "apply"))


def test_a_trial_pack_is_checked_when_it_is_set_and_then_kept_by_every_command(site: Site) -> None:
    edit_vhost(site.folder, trial_pack="next")
    assert "its trial_pack does not load" in site.refused("topology", "apply")
    pack = make_next_pack(site.folder)
    older_file = site.directory.read_text().replace('trial_pack = "next"\n', "")
    site.done("topology", "apply")
    digest = pack_digest(pack)

    shutil.rmtree(pack)
    site.directory.write_text(older_file)
    assert any(
        "its trial_pack does not load" in line for line in site.done("topology", "apply", "--take")
    )
    site.done("clients", "add", f"{PREFIX}b", "--vhost", "trials")
    assert site.version().pack_digests["next"] == digest
    assert 'trial_pack = "next"' in site.directory.read_text()
    assert 'trial_pack = "next"' in site.done("topology", "export")

    # A restore: the broker has nothing, and the machine lacks the pack.
    site.close()
    site.done("topology", "apply")
    assert site.version().content.vhosts[0].trial_pack == "next"


def test_a_trial_pack_is_refused_while_an_older_router_reads_the_directory(site: Site) -> None:
    broker = site.config.broker
    older = RouterRelease("modules", TRIAL_FORMAT - 1)
    router = Amqp(broker.host, broker.port, site.own_vhost, broker.user, broker.secret())
    try:
        router.consume(DIRECTORY, consumer_tag=older.tag())
        wait_until(
            "the broker lists the router",
            lambda: releases_of_routers(Monitor(site.api).consumers(site.own_vhost), broker.user),
        )
        edit_vhost(site.folder, trial_pack="v3")
        assert "a running router is too old" in site.refused("topology", "apply")
    finally:
        router.close()


def test_a_restart_of_the_pods_container_applies_no_pending_change_of_pack(
    site: Site,
) -> None:
    pod = yaml.safe_load((DEPLOY / "kubernetes/base/administration.yaml").read_text())
    *shell, script = pod["spec"]["template"]["spec"]["containers"][0]["command"]
    environment = os.environ | {
        "HUBEX_CONFIG": str(site.file),
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
    }
    (site.folder / "applied").touch()  # as the pod's first container has left it
    edit_vhost(site.folder, pack="v2")
    command = [*shell, script.replace("sleep infinity", "true")]
    subprocess.run(command, cwd=site.folder, env=environment, check=True, timeout=PATIENCE_SECONDS)
    assert site.version().content.vhosts[0].pack == "v3"
    assert read_directory_file(site.directory).content.vhosts[0].pack == "v2"
