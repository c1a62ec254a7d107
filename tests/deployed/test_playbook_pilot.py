"""deploy/ansible on three containers of Debian 13, with systemd, SSH and RabbitMQ 4.3.

The tests of a class share their machines, and each leaves the hub UP. They do not need the rig of
Kubernetes.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec
import pytest
import yaml

from router.directory.release import own_release
from tests.deployed.box import ROOT
from tests.deployed.documents import (
    BROKEN,
    LAST_RELEASE,
    NEWER,
    RECIPIENT,
    SENDER,
    VERSION,
    VHOST,
    commands,
    unpack_last_release,
)
from tests.deployed.machines import (
    BACKUPS,
    NAMES,
    OPERATOR,
    PATIENCE_SECONDS,
    Machines,
    fresh_machines,
)
from tests.deployed.traffic import Outcome, unread_messages
from tests.support.messages import encoded, message
from tests.support.waiting import wait_until

ADDRESS: Final = "mq.example.org"
TRAFFIC: Final = f"exec {sys.executable} -m tests.deployed.traffic {ADDRESS} ~/tls"
TOOLS: Final = ("debootstrap", "systemd-nspawn", "tcpdump", "ssh", "ip", "micromamba")
UNITS: Final = "hubex hubex-watch hubex-ihm hubex-sandbox haproxy rabbitmq-server"
NOTHING: Final = dict.fromkeys(NAMES, 0)
IMPATIENT: Final = "-e hubex_patience_seconds=20"
NOT_UP: Final = "The hub is not UP"
STOLEN: Final = "fr.health.hub.samu440"
"""The client of the guide "Add a client"."""
PILOT: Final = {
    "hubex_settings": {"ihm": {"url": "https://hub.example.org"}},
    "hubex_sandbox_url": "https://essais.example.org",
    "hubex_pager_url": f"http://{OPERATOR}:8003/pager",
    "hubex_mail_address": "team@example.org",
    "hubex_mail_settings": {"smtp_smarthost": f"{OPERATOR}:8025", "smtp_require_tls": False},
    "hubex_backup_repository": BACKUPS,
    "hubex_backup_password": "c0rrect h0rse $battery",
}
WEBHOOK: Final = f"""
import http.server
class Pager(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode().strip(), flush=True)
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer(("{OPERATOR}", 8003), Pager).serve_forever()
"""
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
        project.write_text(
            re.sub('(?m)^version = ".*"', f'version = "{version}"', project.read_text())
        )
        if version == BROKEN:
            (sources / "cli" / "__init__.py").write_text(
                "import sys\nassert 'run' not in sys.argv\n"
            )
        subprocess.run(
            [sys.executable, "-m", "hatchling", "build", "-t", "wheel"], cwd=sources, check=True
        )
    return {wheel.name.split("-")[1]: str(wheel) for wheel in sources.glob("dist/*.whl")}


def add_clients(machines: Machines) -> None:
    """Add two test clients by the guide's command, each on another machine."""
    for name, client in zip(NAMES, (SENDER, RECIPIENT), strict=False):
        machines.on(
            name,
            f"{commands(f'hubex clients add {STOLEN}').strip().replace(STOLEN, client)} --test",
        )


def pages(machines: Machines, name: str) -> list[dict[str, object]]:
    """Return what the pager has got about the alerts whose name begins with `name`."""
    notifications = map(json.loads, (machines.folder / "pager.log").read_text().splitlines())
    firing = (each for each in notifications if each["status"] == "firing")
    return [each for each in firing if each["commonLabels"]["alertname"].startswith(name)]


def web_page(machines: Machines, name: str, path: str, token: str = "", port: int = 9449) -> str:
    """Return a page of one machine, as the site's proxy would ask for it."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    request = f"u.Request('http://127.0.0.1:{port}{path}', headers={headers})"
    ask = f"import urllib.request as u; print(u.urlopen({request}).read().decode())"
    return machines.on(name, f"python3 -c {shlex.quote(ask)}")


def connects(machines: Machines, name: str, certificate: str) -> bool:
    """Return whether the node of one machine lets a certificate log in. The file is on the
    operator's machine."""
    attempt = f"""
from pathlib import Path
from tests.support.amqp import Amqp, Closed, Lost
from tests.support.tls import context
tls = context(Path.home() / "tls/ca.pem", Path.home() / "{certificate}")
tls.check_hostname = False
try:
    Amqp("{name}", 5673, "{VHOST}", "{STOLEN}", tls).close()
    print("connected")
except (OSError, Closed, Lost):
    pass
"""
    return machines.run(f"{sys.executable} -c {shlex.quote(attempt)}") == "connected"


def health(machines: Machines, name: str = "mq1") -> str:
    return machines.on(name, "hubex health || true")


def processes(machines: Machines, units: str = UNITS) -> list[str]:
    return machines.on_each(f"systemctl show --value --property MainPID {units}")


def versions(machines: Machines) -> list[str]:
    """Return for each machine the release that its running router and watch were started from."""
    found = machines.on_each(
        "ps -ww -o args= $(systemctl show --value --property MainPID hubex hubex-watch)"
    )
    return [" ".join(set(re.findall(r"/opt/hubex-releases/([^-]+)-", each))) for each in found]


@contextmanager
def ledger(machines: Machines) -> Iterator[None]:
    """Send under the ledger before, during and after the block."""
    with machines.start(TRAFFIC) as process:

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
    print(
        f"{verdict.confirmed} confirmed, {verdict.lost} lost, "
        f"longest gap {outcome.longest_gap_seconds:.0f} s"
    )
    confirm_ms, delivery_ms = (
        1000 * outcome.median_confirm_seconds,
        1000 * outcome.median_delivery_seconds,
    )
    print(f"medians: confirmed after {confirm_ms:.0f} ms, delivered after {delivery_ms:.0f} ms")
    assert verdict.ok, verdict


def play_checkout(machines: Machines, checkout: Path) -> None:
    """Run the playbook of another release, with that release's wheel."""
    machines.set(hubex_wheel=str(next(checkout.glob("dist/*.whl"))))
    machines.run(f"cd {checkout}; {machines.playbook()} &>>{machines.log}")


def stored(machines: Machines) -> set[str]:
    """Return the lines of the directory, the list of certificates, and the rows of the pages.

    Traffic replaces the rows of two tables, which are left out. Of a message's rows only the key
    counts, because their state goes on changing.
    """
    dump = """
import glob, socket, sqlite3
for file in {*glob.glob("/var/lib/hubex/*.sqlite")} - {"/var/lib/hubex/watch.sqlite"}:
    database = sqlite3.connect(f"file:{file}?mode=ro", uri=True)
    tables = {name for name, in database.execute("SELECT tbl_name FROM sqlite_master")}
    for table in tables - {"heard", "recent"}:
        for row in database.execute(f"SELECT * FROM {table}"):
            kept = row[:3] if table in ("message", "arrival", "body", "robot_copy") else row
            print(socket.gethostname(), file, table, kept)
"""
    outputs = machines.on_each(f"python3 -c {shlex.quote(dump)}")
    outputs.append(machines.on("mq1", "hubex topology export; hubex pki list | cut -d' ' -f1"))
    return {line for output in outputs for line in output.splitlines()}


def traced(machines: Machines, options: str = "") -> list[set[str]]:
    """Return for each machine the ids of the sender's messages that its watch knows."""
    found = machines.on_each(
        f"hubex trace --from {SENDER} --json {options} 2>/dev/null || [ $? = 1 ]"
    )
    return [set(re.findall(rf"{SENDER}_[0-9a-f]+_\d+", each)) for each in found]


def overheard(machines: Machines) -> set[str]:
    """Capture what passes between the machines. Return where it shows a message's id, which its
    events have too."""
    marker, capture = f"{SENDER}_".encode(), machines.folder / "all.pcap"
    with machines.start(
        f"tcpdump -Z root -Ui switch -w {capture} 2>&1 & cat; kill $!; wait"
    ) as tcpdump:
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
    assert "h0rse" not in said


class TestPilot:
    @pytest.fixture(scope="class")
    @staticmethod
    def hub(wheels: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
        with fresh_machines(tmp_path_factory.mktemp("pilot")) as machines:
            machines.run(f"""{sys.executable} -c {shlex.quote(WEBHOOK)} >~/pager.log 2>/dev/null &
                {sys.executable} -u -m aiosmtpd --nosetuid \
                    --listen {OPERATOR}:8025 &>~/mail.log &""")
            machines.set(**PILOT)
            assert "A test page was sent" in machines.play().output.splitlines()[-1]
            add_clients(machines)
            issue = commands(f"hubex pki issue {STOLEN}")
            machines.on(
                "mq1", issue + issue.replace(STOLEN, SENDER) + issue.replace(STOLEN, RECIPIENT)
            )
            machines.run("cp -r ~/mq1/root/etc/hubex/tls ~")
            yield machines

    def test_one_playbook_run_installs_a_healthy_hub_without_ever_creating_the_guest_user(
        self, hub: Machines
    ) -> None:
        assert [health(hub, name).split()[0] for name in NAMES] == ["UP"] * 3
        assert hub.on("mq1", "rabbitmqctl version").startswith("4.3.")
        made = "".join(hub.on_each("grep -h 'Created user' /var/log/rabbitmq/*.log || true"))
        assert "hubex-admin" in made and "guest" not in made + hub.on(
            "mq1", "rabbitmqctl list_users"
        )
        assert hub.on("mq1", "cat /etc/debian_version").startswith("13.")

    def test_apt_dist_upgrade_does_not_move_rabbitmq_to_the_next_minor_version(
        self, hub: Machines
    ) -> None:
        assert "4.4.0" in hub.on("mq1", "apt-cache madison rabbitmq-server")
        assert "rabbitmq-server" not in hub.on("mq1", "apt-get --simulate dist-upgrade")

    def test_the_test_alert_reaches_the_pager_and_the_mail_address_once(
        self, hub: Machines
    ) -> None:
        assert len(pages(hub, "HubTestPage")) == 1
        assert "HubTestPage" in (hub.folder / "mail.log").read_text()

    def test_each_alertmanager_runs_with_the_short_peer_timeout(self, hub: Machines) -> None:
        pid = "$(systemctl show --value --property MainPID prometheus-alertmanager)"
        for command in hub.on_each(f"ps -ww -o args= {pid}"):
            assert "--cluster.peer-timeout=3s" in command.split()

    def test_only_the_hubs_machines_reach_alertmanager_whatever_the_firewall_does(
        self, hub: Machines
    ) -> None:
        for step in ("status", "start", "reload", "restart", "stop"):
            hub.on("mq1", f"systemctl {step} nftables || [ {step} = status ]")
            for port in (9093, 9094):
                connect = f"bash -c ': </dev/tcp/mq1/{port}' 2>&1 && echo reached || true"
                assert "reached" in hub.on("mq2", connect), (step, port)
                assert "refused" in hub.run(connect), (step, port)

    def test_the_playbook_changes_nothing_with_an_erlang_that_lets_an_impostor_pass(
        self, hub: Machines
    ) -> None:
        edit = (
            "sed -i '/^Package: erlang-ssl$/,/^$/ s/^Version: .*/Version: {}/' /var/lib/dpkg/status"
        )
        installed = hub.on("mq2", "dpkg-query -W erlang-ssl").split()[1]
        hub.on("mq2", edit.format("1:27.3.4.1+dfsg-1+deb13u3"))
        try:
            run = hub.play(fails=True)
        finally:
            hub.on("mq2", edit.format(installed))
        assert "lets an impostor pass" in run.output and run.changed == NOTHING

    def test_a_block_starts_a_backup(self, hub: Machines) -> None:
        client = "fr.health.blocked.soon"
        hub.on("mq2", f"hubex clients add {client} --editor X --vhost {VHOST} --test")
        hub.on("mq2", f"hubex clients block {client}")
        saved = "set -a; . /etc/default/hubex-backup; restic dump --no-cache --host mq2 latest"
        wait_until(
            "the backup has the block",
            lambda: any(
                each["id"] == client and each.get("blocked")
                for each in tomllib.loads(
                    hub.on("mq2", f"{saved} /etc/hubex/directory-backup.toml")
                ).get("client", ())
            ),
        )
        hub.on("mq2", f"hubex clients remove {client}")

    def test_certificate_commands_fail_on_other_machines_and_name_the_machine_of_the_authority(
        self, hub: Machines
    ) -> None:
        kit = f"clients add fr.health.hub.samu610 --vhost {VHOST} --kit /tmp/kit"
        for command in (f"pki renew {SENDER}", "pki init", "pki list", kit):
            assert "the machine mq1 keeps" in hub.on("mq2", f"! hubex {command} 2>&1")
        assert "samu610" not in hub.on("mq2", "hubex clients list")
        hub.on(
            "mq1",
            f"hubex {kit}; grep -q CERTIFICATE /tmp/kit/certificat.pem; "
            "hubex clients remove fr.health.hub.samu610",
        )

    def test_an_operator_invitation_works_on_the_first_machine_and_the_others_name_that_one(
        self, hub: Machines
    ) -> None:
        invite, revoke = "hubex ihm invite --operator --for Bob", "hubex ihm revoke Bob"
        address, _, token = hub.on("mq1", invite).partition("#")
        assert address == "https://hub.example.org/"
        for command in (invite, revoke):
            assert "the machine mq1 keeps" in hub.on("mq2", f"! {command} 2>&1")
        first, *others = (json.loads(web_page(hub, name, "/api/me", token)) for name in NAMES)
        assert first["name"] == "Bob" and others == [None, None]
        hub.on("mq1", revoke)
        assert web_page(hub, "mq1", "/api/me", token) == "null"

    def test_the_sandbox_has_its_own_port_on_one_machine_and_other_machines_name_that_machine(
        self, hub: Machines
    ) -> None:
        invite = f"hubex ihm invite {SENDER} --for Marie"
        assert hub.on("mq1", invite).startswith("https://essais.example.org/#")
        assert "the machine mq1 serves" in hub.on("mq3", f"! {invite} 2>&1")
        assert web_page(hub, "mq1", "/livez", port=9450) == "ok"

    def test_the_health_check_says_when_the_backup_is_old_until_the_next_one_succeeds(
        self, hub: Machines
    ) -> None:
        hub.on("mq2", "touch -d '30 hours ago' /etc/hubex/last-backup")
        wait_until(
            "health says it",
            lambda: "succeeded 30 hours ago" in " ".join(health(hub, "mq2").split()),
        )
        assert health(hub, "mq2").startswith("DEGRADED")
        hub.on("mq2", ". /usr/local/share/hubex/commands.sh systemd; start backup; metrics router")
        wait_until("the hub is UP", lambda: health(hub, "mq2").startswith("UP"))

    def test_stopping_the_routers_alerts_the_on_call_once(self, hub: Machines) -> None:
        with ledger(hub):
            pass
        hub.on_each("systemctl stop hubex")
        stopped_at = time.monotonic()
        wait_until("the pager is called", lambda: pages(hub, "HubDown"), 300)
        print(f"paged after {time.monotonic() - stopped_at:.0f} s")
        hub.on_each("systemctl start hubex")
        wait_until("the hub is UP", lambda: health(hub).startswith("UP"), 120)
        assert len(pages(hub, "HubDown")) == 1

    @pytest.mark.parametrize("round_trip_ms", [0, 10, 30])
    def test_the_hub_stays_healthy_and_loses_no_message_with_network_latency_between_machines(
        self, hub: Machines, round_trip_ms: int
    ) -> None:
        hub.set_round_trip(round_trip_ms)
        try:
            with ledger(hub):
                wait_until(
                    "the hub is UP",
                    lambda: all(health(hub, name).startswith("UP") for name in NAMES),
                )
        finally:
            hub.set_round_trip(0)

    def test_restoring_the_first_machine_from_a_backup_keeps_later_revocations(
        self, hub: Machines
    ) -> None:
        hub.on("mq1", commands(f"hubex clients add {STOLEN}"))
        hub.on(
            "mq1",
            "systemctl start hubex-backup; systemctl stop hubex-backup.path hubex-backup.timer",
        )
        assert connects(hub, "mq2", f"tls/clients/{STOLEN}.pem")
        hub.on(
            "mq1",
            f"hubex pki revoke {STOLEN}; hubex pki issue {STOLEN}; hubex clients unblock {STOLEN}",
        )
        hub.run(f"cp ~/mq1/root/etc/hubex/tls/clients/{STOLEN}.pem ~/reissued.pem")
        hub.play("--skip-tags backup")
        token = hub.on("mq1", "hubex ihm invite --operator --for Eve").partition("#")[2]

        hub.set_round_trip(30)
        with ledger(hub):
            hub.power_off("mq1")
        assert json.loads(web_page(hub, "mq2", "/api/me", token)) is None, "only mq1 knows it"
        assert STOLEN in web_page(hub, "mq3", "/annuaire/api/clients") and "status" in web_page(
            hub, "mq3", "/health"
        )
        with ledger(hub):
            hub.on("mq2", commands("forget_cluster_node").replace("mq3", "mq1"))
            hub.boot_empty("mq1")
            repair = commands("hubex_repair=mq3").strip().replace("mq3", "mq1")
            hub.run(f"{repair} &>>{hub.log} || {{ tail -50 {hub.log}; false; }}")
        hub.set_round_trip(0)

        assert [connects(hub, name, f"tls/clients/{STOLEN}.pem") for name in NAMES] == [False] * 3
        assert [connects(hub, name, "reissued.pem") for name in NAMES] == [True] * 3
        (row,) = (line for line in hub.on("mq1", "hubex pki list").splitlines() if STOLEN in line)
        assert "revoked" in row, (
            "the backup is from before the revocation, and the authority has learned of it"
        )

    def test_no_service_or_command_installed_by_the_playbook_runs_as_root(
        self, hub: Machines
    ) -> None:
        listed = "\n".join(hub.on_each("ps -e -o unit:60=,ruser:20=,euser:20="))
        accounts = {
            (unit, user) for unit, *users in map(str.split, listed.splitlines()) for user in users
        }
        assert {each for each in accounts if re.match("hubex|haproxy|rabbitmq", each[0])} == {
            (f"{unit}.service", unit.partition("-")[0]) for unit in UNITS.split()
        }
        lines = [
            json.loads(line) for line in hub.on("mq1", "cat /etc/hubex/audit.log").splitlines()
        ]
        assert {line["account"] for line in lines} == {"hubex-admin"}
        # After a restore, the playbook has told the authority of the later revocations.
        assert {line["user"] for line in lines} - {"playbook"} == {"alice"}

    def test_the_shipped_haproxy_configuration_drops_root_or_refuses_to_start(
        self, hub: Machines
    ) -> None:
        settings = (
            "set -a; . /etc/default/haproxy; "
            "HUBEX_AMQP_PORT=7001 HUBEX_ADMIN_PORT=7002 HUBEX_LB_SOCKET=/run/try"
        )
        start = "haproxy -f /etc/haproxy/haproxy.cfg -D -p /run/try.pid"
        look = "sleep 2; ps -o user= $(</run/try.pid); kill $(</run/try.pid)"
        assert hub.on("mq1", f"{settings}; {start} &>/dev/null; {look}") == "haproxy"
        assert "would stay root" in hub.on(
            "mq1", f"{settings}; ! NOTIFY_SOCKET=/run/none {start} 2>&1"
        )

    def test_the_delivery_watch_and_the_web_ui_can_read_only_their_own_secrets(
        self, hub: Machines
    ) -> None:
        files = (
            "$(find /etc/hubex /etc/rabbitmq/tls /var/lib/rabbitmq/.erlang.cookie -type f ! "
            "-name audit.log)"
        )
        own = (
            "authority-machine ca.pem clients.toml hubex-watch.pem hubex.toml "
            "monitor.password watch.token"
        )
        for readable in hub.on_each(f"runuser -u hubex -- grep -ls . {files} || true"):
            assert sorted(Path(each).name for each in readable.split()) == own.split()

    def test_the_web_ui_serves_the_public_directory_and_cannot_inspect_the_router_process(
        self, hub: Machines
    ) -> None:
        pages, router = (processes(hub, unit)[0] for unit in ("hubex-ihm", "hubex"))
        as_pages = (
            f"nsenter --target {pages} --user --mount --setuid $(id -u hubex) --setgid "
            "$(id -g hubex)"
        )
        assert "Permission denied" in hub.on("mq1", f"! {as_pages} cat /proc/{router}/environ 2>&1")
        # It lists no test clients. Pages that cannot read the directory answer 503.
        assert SENDER not in web_page(hub, "mq1", "/annuaire/api/clients")

    def test_a_second_playbook_run_changes_nothing_and_keeps_the_clients_file(
        self, hub: Machines
    ) -> None:
        hub.on(
            "mq2",
            'sed -i \'s/editor = "Example SA"/editor = "not applied yet"/\' '
            "/etc/hubex/clients.toml",
        )
        before = processes(hub), hub.on_each("cat /etc/hubex/clients.toml")
        with ledger(hub):
            assert hub.play().changed == NOTHING
        assert (processes(hub), hub.on_each("cat /etc/hubex/clients.toml")) == before
        in_force = tomllib.loads(hub.on("mq3", "hubex topology export"))
        assert {each["editor"] for each in in_force["client"]} == {"Example SA"}

    def test_an_interrupted_playbook_upgrade_resumes_without_message_loss(
        self, hub: Machines, wheels: dict[str, str]
    ) -> None:
        """Another address of the metrics restarts the nodes too. The cut comes while the first one
        is drained."""
        hub.set(hubex_wheel=wheels[NEWER], hubex_metrics_address="0.0.0.0")
        drains = "cat /var/log/rabbitmq/rabbit@*.log | grep -c 'being put into maintenance' || true"
        nodes = processes(hub, "rabbitmq-server")
        with ledger(hub):
            cut = "kill -KILL -- -$!; for each in /run/ansible/*; do ssh -S $each -O exit any; done"
            with hub.start(f"setsid {hub.playbook()} &>>{hub.log} & cat; {cut}"):
                wait_until(
                    "a node is drained",
                    lambda: hub.on("mq1", f"sleep 2; {drains}") != "0",
                    PATIENCE_SECONDS,
                )
            assert processes(hub, "rabbitmq-server")[1:] == nodes[1:]
            hub.play()
        assert versions(hub) == [NEWER] * 3
        assert "0" not in hub.on_each(drains)
        assert all(
            old != new for old, new in zip(nodes, processes(hub, "rabbitmq-server"), strict=True)
        )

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
                python3 -m http.server --directory tls/crl &>/dev/null &""")
            hub.set(
                hubex_wheel=wheels[VERSION], hubex_certificates="{{ inventory_dir }}/certificates"
            )
            hub.set(
                hubex_rabbitmq="4.2.*", hubex_prometheus_folder="{{ inventory_dir }}/prometheus"
            )
            assert "Nobody will be paged" in hub.play().output.splitlines()[-1]
            add_clients(hub)
            yield hub

    def test_rabbitmq_is_upgraded_node_by_node_under_traffic_without_loss(
        self, hub: Machines
    ) -> None:
        assert (
            hub.on_each("rabbitmqctl status | grep 'RabbitMQ version'")
            == ["RabbitMQ version: 4.2.5"] * 3
        )
        hub.set(hubex_rabbitmq="4.3.*")
        with ledger(hub):
            hub.play()
        assert all(
            "version: 4.3." in each
            for each in hub.on_each("rabbitmqctl status | grep 'RabbitMQ version'")
        )

    def test_the_prometheus_that_a_site_already_runs_gets_rules_and_scrape_targets_that_answer(
        self, hub: Machines
    ) -> None:
        folder = hub.site / "prometheus"
        assert (folder / "alerts" / "router.yml").exists() and (folder / "recording.yml").exists()
        jobs = yaml.safe_load((folder / "scrape.yml").read_text())["scrape_configs"]
        targets = {each["targets"][0] for job in jobs for each in job["static_configs"]}
        assert len(targets) == 9
        for target in targets:
            hub.run(
                f"""python3 -c 'import urllib.request as u; u.urlopen("http://{target}/metrics").read()'"""
            )

    def test_a_firewall_that_blocks_the_stream_ports_stops_the_playbook_before_any_change(
        self, hub: Machines
    ) -> None:
        rule = "prohibit ipproto tcp dport 6400-6500"
        hub.run(f"ip -n mq2 rule add {rule}")
        try:
            run = hub.play(fails=True)
        finally:
            hub.run(f"ip -n mq2 rule delete {rule}")
        assert "cannot be reached on TCP 6400 to 6500" in run.output and run.changed == NOTHING

    def test_each_node_fetches_revocation_lists_on_a_timer_and_holds_no_certificate_authority(
        self, hub: Machines
    ) -> None:
        hub.on_each(
            "systemctl is-active hubex-revocation-lists.timer; test ! -e /etc/hubex/tls/books.json"
        )
        assert hub.on_each("cd /etc/rabbitmq/tls/crl; ls *.r0") == [hub.run("ls ~/tls/crl")] * 3

    def test_a_packet_capture_between_broker_nodes_shows_no_message_content(
        self, hub: Machines
    ) -> None:
        assert overheard(hub) == set()

    def test_migrating_a_plaintext_cluster_to_inter_node_tls_keeps_its_messages(
        self, hub: Machines
    ) -> None:
        stop_all = commands("state=stopped")
        hub.run(stop_all)
        hub.on_each("rm /etc/rabbitmq/tls/cluster.pem; systemctl start --no-block rabbitmq-server")
        wait_until(
            "health says it", lambda: " ".join(health(hub).split()).count("in clear") == 3, 300
        )
        assert overheard(hub) == {"anywhere", *PORTS}
        before = processes(hub)
        assert (
            "Stop all nodes" in hub.play("-e hubex_repair=all", fails=True).output
            and processes(hub) == before
        )
        hub.run("install -D -m 644 -t ~/mq1/root/srv/clients ~/tls/clients/fr.*")
        as_client = "HUBEX_DIRECTORY__CLIENTS_CERTIFICATES=/srv/clients hubex"
        body = encoded(message(SENDER, RECIPIENT, identifier=f"{SENDER}_waits")).decode()
        hub.on("mq1", f"echo {shlex.quote(body)} | {as_client} send - --as {SENDER}")
        hub.run(stop_all)
        hub.play()
        assert f"{SENDER}_waits" in hub.on(
            "mq1", f"timeout 120 env {as_client} recv --as {RECIPIENT} --count 1"
        )
        assert overheard(hub) == set()

    def test_the_playbook_changes_nothing_on_an_unhealthy_hub_unless_repair_is_requested(
        self, hub: Machines
    ) -> None:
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


class TestLifeOfASiteOfTheLastRelease:
    """These tests run in this order."""

    @pytest.fixture(scope="class")
    @staticmethod
    def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
        """A checkout of the last release, with its wheel."""
        folder = unpack_last_release(tmp_path_factory.mktemp("old"))
        subprocess.run(
            [sys.executable, "-m", "hatchling", "build", "-t", "wheel"], cwd=folder, check=True
        )
        return folder

    @pytest.fixture(scope="class")
    @staticmethod
    def hub(
        wheels: dict[str, str], old: Path, tmp_path_factory: pytest.TempPathFactory
    ) -> Iterator[Machines]:
        with fresh_machines(tmp_path_factory.mktemp("life")) as machines:
            wanted = ("hubex_backup", "hubex_settings", "hubex_sandbox_url")
            machines.set(**{name: it for name, it in PILOT.items() if name.startswith(wanted)})
            play_checkout(machines, old)
            add_clients(machines)
            machines.on("mq1", commands(f"hubex clients add {STOLEN}"))
            for client in (STOLEN, SENDER, RECIPIENT):
                machines.on("mq1", f"hubex pki issue {client}")
            machines.run("cp -r ~/mq1/root/etc/hubex/tls ~")
            yield machines

    def test_a_broken_release_leaves_old_routers_running_and_a_good_release_upgrades_every_machine(
        self, hub: Machines, wheels: dict[str, str]
    ) -> None:
        """Only the wheel changes in the inventory, and unread messages wait in an inbox."""
        assert versions(hub) == [LAST_RELEASE] * 3
        others = processes(hub, "hubex")[1:]
        settings = hub.on_each("cat /etc/hubex/hubex.toml")
        hub.on("mq1", f"hubex ihm invite {SENDER} --for Marie")
        with ledger(hub):
            pass
        records, traces = stored(hub), traced(hub)
        # A list has only the newest events, and the traffic of the upgrade would fill it.
        until = hub.run("TZ=Europe/Paris date --date '1 minute' +'--until %FT%R'")
        assert all(traces) and any("Marie" in row for row in records)
        clients = hub.start(f"{TRAFFIC} --unread")
        with unread_messages(clients, lambda command: hub.on("mq1", command)), ledger(hub):
            hub.set(hubex_wheel=wheels[BROKEN])
            assert NOT_UP in hub.play("-e hubex_patience_seconds=60", fails=True).output
            assert processes(hub, "hubex")[1:] == others
            hub.set(hubex_wheel=wheels[NEWER])
            hub.play()
        assert versions(hub) == [NEWER] * 3
        assert hub.on_each("cat /etc/hubex/hubex.toml") == settings
        for facts in hub.on_each("rabbitmqctl eval 'ets:lookup(hubex_node, {fact, modules}).'"):
            assert own_release().modules in facts
        print(f"{len(records)} rows and {len(traces[0])} traces were stored before")
        assert records - stored(hub) == set()
        kept = traced(hub, until)
        assert [old - new for old, new in zip(traces, kept, strict=True)] == [set()] * 3

    def test_the_first_case_that_the_installation_guide_sends_is_acknowledged(
        self, hub: Machines
    ) -> None:
        assert "RC-REF" in hub.on("mq1", f"exec 2>&1; {commands('fr.health.first-case')}")

    def test_three_empty_machines_are_restored_from_the_automatic_backup(
        self, hub: Machines, wheels: dict[str, str]
    ) -> None:
        def delivered() -> int:
            report = json.loads(hub.on("mq1", "hubex report --since 1d --json 2>/dev/null"))
            return sum(row["delivered"] or 0 for row in report["rows"])

        assert delivered() > 0
        hub.on("mq1", f"hubex pki revoke {STOLEN}; hubex clients unblock {STOLEN}")
        hub.on("mq1", "systemctl start --no-block hubex-backup; hubex pki issue fr.health.last")
        state = "sleep 1; systemctl show --value --property ActiveState hubex-backup"
        wait_until("the backup has ended", lambda: hub.on("mq1", state) == "inactive", 120)
        for name in NAMES:
            hub.power_off(name)
        for name in NAMES:
            hub.boot_empty(name)
        hub.set(hubex_wheel=wheels[NEWER])
        last_lines = hub.play().output.rpartition("PLAY RECAP")[2]
        assert "NEW hub" not in last_lines
        assert re.search(r"mq1 has restored .* \d{4}-\d\d-\d\d [\d:]+ UTC", last_lines)
        assert "fr.health.last" in hub.on("mq1", "hubex pki list")
        wait_until("the restored hub has the history", lambda: delivered() > 0, 120)
        with ledger(hub):
            assert [connects(hub, name, f"tls/clients/{STOLEN}.pem") for name in NAMES] == [
                False
            ] * 3
        assert STOLEN in hub.on("mq2", "hubex topology export")

    def test_the_guides_way_back_to_the_last_release_loses_no_message(
        self, hub: Machines, old: Path
    ) -> None:
        hub.on("mq1", f"hubex ihm invite {SENDER} --for Eve")
        records = stored(hub)
        clients = hub.start(f"{TRAFFIC} --unread")
        with unread_messages(clients, lambda command: hub.on("mq1", command)), ledger(hub):
            hub.run(commands("deploy/pages_go_back.py"))
            play_checkout(hub, old)
        assert versions(hub) == [LAST_RELEASE] * 3 and "UP" in health(hub).split()
        assert [web_page(hub, name, "/livez") for name in NAMES] == ["ok"] * 3
        assert all(traced(hub))
        assert records - stored(hub) == set()
