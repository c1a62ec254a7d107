"""deploy/ansible on three containers of Debian unstable, with systemd, SSH and RabbitMQ 4.3.

The tests of a class share their machines, and each leaves the hub UP. They do not need the rig of Kubernetes.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec
import pytest

from tests.deployed.box import ROOT
from tests.deployed.documents import NEWER, RECIPIENT, SENDER, VERSION, VHOST, commands
from tests.deployed.machines import NAMES, PATIENCE_SECONDS, Machines, fresh_machines
from tests.deployed.traffic import Outcome
from tests.support.messages import encoded, message
from tests.support.waiting import wait_until

ADDRESS: Final = "mq.example.org"
TOOLS: Final = ("debootstrap", "systemd-nspawn", "tcpdump", "ssh", "ip")
UNITS: Final = "hubex hubex-watch hubex-ihm haproxy rabbitmq-server"
NOTHING: Final = dict.fromkeys(NAMES, 0)
IMPATIENT: Final = "-e hubex_patience_seconds=20"
NOT_UP: Final = "The hub is not UP"
BROKEN: Final = f"{NEWER}.dev0"
PORTS: Final = {"distribution": "port 25672", "stream replication": "portrange 6000-6500"}


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Build this version, the next one, and one whose router does not start."""
    if os.geteuid() or not all(map(shutil.which, TOOLS)):
        pytest.fail(f"these tests need root and the commands {', '.join(TOOLS)}", pytrace=False)
    sources = tmp_path_factory.mktemp("wheels") / "sources"
    shutil.copytree(ROOT, sources, ignore=shutil.ignore_patterns(".*", "__pycache__", "tests"))
    project = sources / "pyproject.toml"
    for version in (VERSION, NEWER, BROKEN):
        project.write_text(re.sub('(?m)^version = ".*"', f'version = "{version}"', project.read_text()))
        if version == BROKEN:
            (sources / "cli" / "__init__.py").write_text("import sys\nassert 'run' not in sys.argv\n")
        subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "wheel"], cwd=sources, check=True)
    return {wheel.name.split("-")[1]: str(wheel) for wheel in sources.glob("dist/*.whl")}


def add_clients(machines: Machines) -> None:
    for name, client in zip(NAMES, (SENDER, RECIPIENT), strict=False):
        machines.on(name, f"hubex clients add {client} --editor X --format json --naming in-out --vhost {VHOST} --test")


def health(machines: Machines, name: str = "mq1") -> str:
    return machines.on(name, "hubex health || true")


def processes(machines: Machines, units: str = UNITS) -> list[str]:
    return machines.on_each(f"systemctl show --value --property MainPID {units}")


def versions(machines: Machines) -> list[str]:
    """Return for each machine the release that its running router and watch were started from."""
    found = machines.on_each("ps -ww -o args= $(systemctl show --value --property MainPID hubex hubex-watch)")
    return [" ".join(set(re.findall(r"/opt/hubex-releases/([^-]+)-", each))) for each in found]


@contextmanager
def ledger(machines: Machines) -> Iterator[None]:
    """Send under the ledger before, during and after the block."""
    with machines.start(f"exec python -m tests.deployed.traffic {ADDRESS} ~/tls") as process:

        def arrived() -> int:
            assert process.stdin and process.stdout
            print(file=process.stdin, flush=True)
            return int(process.stdout.readline())

        def pass_some() -> None:
            wanted = arrived() + 30
            wait_until("messages pass", lambda: arrived() >= wanted, 300)

        pass_some()
        yield
        pass_some()
        outcome = msgspec.json.decode(process.communicate()[0], type=Outcome)
    verdict = outcome.verdict
    print(f"{verdict.confirmed} confirmed, {verdict.lost} lost, longest gap {outcome.longest_gap_seconds:.0f} s")
    assert verdict.ok, verdict


def overheard(machines: Machines) -> set[str]:
    """Capture what passes between the machines. Return where it shows a message's id, which its events have too."""
    marker, capture = f"{SENDER}_".encode(), machines.folder / "all.pcap"
    with machines.start(f"tcpdump -Z root -Ui switch -w {capture} 2>&1 & cat; kill $!; wait") as tcpdump:
        assert tcpdump.stdout and "listening" in tcpdump.stdout.readline()
        with ledger(machines):
            pass
        tcpdump.communicate()
    found = {"anywhere"} if marker in capture.read_bytes() else set()
    for kind, ports in PORTS.items():
        part = subprocess.check_output(["tcpdump", "-Z", "root", "-r", capture, "-w", "-", ports])
        print(f"{kind}: {len(part)} bytes, {part.count(marker)} markers")
        assert len(part) > 50_000, f"the capture has missed {kind}"
        found |= {kind} if marker in part else set()
    return found


def assert_no_secret_was_printed(machines: Machines) -> None:
    secrets = machines.on(
        "mq1",
        """cd /etc/hubex; awk 1 *.password watch.token erlang.cookie
        grep -h -A2 'BEGIN.*PRIVATE' tls/hubex-*.pem /etc/rabbitmq/tls/*.pem | grep -v ^-""",
    ).split()
    said = machines.log.read_text() + "".join(machines.on_each("journalctl --all"))
    assert len(secrets) == 14 and not [each for each in secrets if each in said]


class TestPilot:
    @pytest.fixture(scope="class")
    @staticmethod
    def hub(wheels: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
        with fresh_machines(tmp_path_factory.mktemp("pilot")) as machines:
            shutil.copy(wheels[VERSION], machines.site)
            machines.set(hubex_settings={"ihm": {"url": "https://hub.example.org"}})
            machines.play()
            add_clients(machines)
            machines.on("mq1", f"hubex pki issue {SENDER}; hubex pki issue {RECIPIENT}")
            machines.run("cp -r ~/mq1/root/etc/hubex/tls ~")
            yield machines

    def test_one_playbook_run_installs_a_healthy_hub_without_ever_creating_the_guest_user(self, hub: Machines) -> None:
        assert [health(hub, name).split()[0] for name in NAMES] == ["UP"] * 3
        assert hub.on("mq1", "rabbitmqctl version").startswith("4.3.")
        made = "".join(hub.on_each("grep -h 'Created user' /var/log/rabbitmq/*.log || true"))
        assert "hubex-admin" in made and "guest" not in made + hub.on("mq1", "rabbitmqctl list_users")
        assert "https://hub.example.org/" in hub.on("mq1", "hubex ihm invite --operator --for Bob")

    def test_no_service_or_command_installed_by_the_playbook_runs_as_root(self, hub: Machines) -> None:
        listed = "\n".join(hub.on_each("ps -e -o unit:60=,ruser:20=,euser:20="))
        accounts = {(unit, user) for unit, *users in map(str.split, listed.splitlines()) for user in users}
        assert {each for each in accounts if re.match("hubex|haproxy|rabbitmq", each[0])} == {
            (f"{unit}.service", unit.partition("-")[0]) for unit in UNITS.split()
        }
        lines = [json.loads(line) for line in hub.on("mq1", "cat /etc/hubex/audit.log").splitlines()]
        assert {(line["account"], line["user"]) for line in lines} == {("hubex-admin", "alice")}

    def test_the_shipped_haproxy_configuration_drops_root_or_refuses_to_start(self, hub: Machines) -> None:
        settings = "set -a; . /etc/default/haproxy; HUBEX_AMQP_PORT=7001 HUBEX_ADMIN_PORT=7002 HUBEX_LB_SOCKET=/run/try"
        start = "haproxy -f /etc/haproxy/haproxy.cfg -D -p /run/try.pid"
        look = "sleep 2; ps -o user= $(</run/try.pid); kill $(</run/try.pid)"
        assert hub.on("mq1", f"{settings}; {start} &>/dev/null; {look}") == "haproxy"
        assert "would stay root" in hub.on("mq1", f"{settings}; ! NOTIFY_SOCKET=/run/none {start} 2>&1")

    def test_the_watch_and_the_web_ui_can_read_only_their_own_secrets(self, hub: Machines) -> None:
        files = "$(find /etc/hubex /etc/rabbitmq/tls /var/lib/rabbitmq/.erlang.cookie -type f ! -name audit.log)"
        own = "ca.pem clients.toml hubex-watch.pem hubex.toml monitor.password watch.token"
        for readable in hub.on_each(f"runuser -u hubex -- grep -ls . {files} || true"):
            assert sorted(Path(each).name for each in readable.split()) == own.split()

    def test_the_web_ui_serves_the_public_directory_and_cannot_inspect_the_router_process(self, hub: Machines) -> None:
        pages, router = (processes(hub, unit)[0] for unit in ("hubex-ihm", "hubex"))
        as_pages = f"nsenter --target {pages} --user --mount --setuid $(id -u hubex) --setgid $(id -g hubex)"
        assert "Permission denied" in hub.on("mq1", f"! {as_pages} cat /proc/{router}/environ 2>&1")
        ask = "import urllib.request as u; print(u.urlopen('http://127.0.0.1:9449/annuaire/api/clients').read())"
        # It lists no test clients. Pages that cannot read the directory answer 503.
        assert hub.on("mq1", f'python3 -c "{ask}"') == "b'[]'"

    def test_a_second_playbook_run_changes_nothing_and_keeps_the_clients_file(self, hub: Machines) -> None:
        hub.on("mq2", 'sed -i \'s/editor = "X"/editor = "not applied yet"/\' /etc/hubex/clients.toml')
        before = processes(hub), hub.on_each("cat /etc/hubex/clients.toml")
        with ledger(hub):
            assert hub.play().changed == NOTHING
        assert (processes(hub), hub.on_each("cat /etc/hubex/clients.toml")) == before
        in_force = tomllib.loads(hub.on("mq3", "hubex topology apply --take >&2; cat /etc/hubex/clients.toml"))
        assert {each["id"]: each["editor"] for each in in_force["client"]} == {SENDER: "X", RECIPIENT: "X"}

    def test_an_interrupted_playbook_upgrade_resumes_without_message_loss(
        self, hub: Machines, wheels: dict[str, str]
    ) -> None:
        """Another address of the metrics restarts the nodes too. The cut comes while the first one is drained."""
        hub.set(hubex_wheel=wheels[NEWER], hubex_metrics_address="0.0.0.0")
        drains = "cat /var/log/rabbitmq/rabbit@*.log | grep -c 'being put into maintenance' || true"
        nodes = processes(hub, "rabbitmq-server")
        with ledger(hub):
            cut = "kill -KILL -- -$!; for each in /run/ansible/*; do ssh -S $each -O exit any; done"
            with hub.start(f"setsid {hub.playbook()} &>>{hub.log} & cat; {cut}"):
                wait_until("a node is drained", lambda: hub.on("mq1", f"sleep 2; {drains}") != "0", PATIENCE_SECONDS)
            assert processes(hub, "rabbitmq-server")[1:] == nodes[1:]
            hub.play()
        assert versions(hub) == [NEWER] * 3
        assert "0" not in hub.on_each(drains)
        assert all(old != new for old, new in zip(nodes, processes(hub, "rabbitmq-server"), strict=True))

    def test_a_broken_release_stops_the_playbook_at_the_first_machine_and_rollback_loses_nothing(
        self, hub: Machines, wheels: dict[str, str]
    ) -> None:
        others, nodes = processes(hub)[1:], processes(hub, "rabbitmq-server")
        with ledger(hub):
            hub.set(hubex_wheel=wheels[BROKEN])
            assert NOT_UP in hub.play(IMPATIENT, fails=True).output
            assert BROKEN in hub.on("mq1", "hubex --version") and processes(hub)[1:] == others
            hub.set(hubex_wheel=wheels[VERSION])
            hub.play()
        assert versions(hub) == [VERSION] * 3 and processes(hub, "rabbitmq-server") == nodes

    def test_no_playbook_run_prints_a_secret(self, hub: Machines) -> None:
        assert_no_secret_was_printed(hub)


class TestFilesOfASite:
    @pytest.fixture(scope="class")
    @staticmethod
    def hub(wheels: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
        with fresh_machines(tmp_path_factory.mktemp("site")) as hub:
            hub.run(f"""sh deploy/pki/pilot.sh ~ {ADDRESS}; cd
                for client in {SENDER} {RECIPIENT}; do hubex pki issue $client --folder tls; done
                mkdir -p site/certificates/sources
                cp tls/*.pem tls/servers/broker.pem site/certificates
                echo http://10.0.0.1:8000/$(ls tls/crl) >site/certificates/sources/list
                python -m http.server --directory tls/crl &>/dev/null &""")
            hub.set(hubex_wheel=wheels[VERSION], hubex_certificates="{{ inventory_dir }}/certificates")
            hub.play()
            add_clients(hub)
            yield hub

    def test_each_node_fetches_crls_on_a_timer_and_holds_no_local_ca(self, hub: Machines) -> None:
        hub.on_each("systemctl is-active hubex-revocation-lists.timer; test ! -e /etc/hubex/tls/books.json")
        assert hub.on_each("cd /etc/rabbitmq/tls/crl; ls *.r0") == [hub.run("ls ~/tls/crl")] * 3

    def test_a_packet_capture_between_broker_nodes_shows_no_message_content(self, hub: Machines) -> None:
        assert overheard(hub) == set()

    def test_migrating_a_plaintext_cluster_to_inter_node_tls_keeps_its_messages(self, hub: Machines) -> None:
        stop_all = commands("state=stopped")
        hub.run(stop_all)
        hub.on_each("rm /etc/rabbitmq/tls/cluster.pem; systemctl start --no-block rabbitmq-server")
        wait_until("health says it", lambda: " ".join(health(hub).split()).count("in clear") == 3, 300)
        assert overheard(hub) == {"anywhere", *PORTS}
        before = processes(hub)
        assert "Stop all nodes" in hub.play("-e hubex_repair=all", fails=True).output and processes(hub) == before
        hub.run("install -D -m 644 -t ~/mq1/root/srv/clients ~/tls/clients/fr.*")
        as_client = "HUBEX_DIRECTORY__CLIENTS_CERTIFICATES=/srv/clients hubex"
        body = encoded(message(SENDER, RECIPIENT, identifier=f"{SENDER}_waits")).decode()
        hub.on("mq1", f"echo {shlex.quote(body)} | {as_client} send - --as {SENDER}")
        hub.run(stop_all)
        hub.play()
        assert f"{SENDER}_waits" in hub.on("mq1", f"timeout 120 env {as_client} recv --as {RECIPIENT} --count 1")
        assert overheard(hub) == set()

    def test_the_playbook_changes_nothing_on_an_unhealthy_hub_unless_repair_is_requested(self, hub: Machines) -> None:
        with ledger(hub):
            hub.on("mq3", "systemctl stop rabbitmq-server")
            run = hub.play(f"{IMPATIENT} -e hubex_metrics_address=127.0.0.3", fails=True)
            assert NOT_UP in run.output and run.changed == NOTHING
            hub.on("mq3", "rm -r /var/lib/rabbitmq/mnesia/*")
            assert "Mount its volume" in hub.play("-e hubex_repair=mq3", fails=True).output
            hub.on("mq1", "rabbitmqctl forget_cluster_node rabbit@mq3")
            changed = hub.play("-e hubex_repair=mq3").changed
        assert changed["mq1"] == changed["mq2"] == 0

    def test_no_playbook_run_prints_a_secret(self, hub: Machines) -> None:
        assert_no_secret_was_printed(hub)
