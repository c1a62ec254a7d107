"""The playbook on a pilot site, for which it makes the certificates and the monitoring."""

import json
import re
import shlex
import sys
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.deployed.documents import (
    BROKEN,
    NEWER,
    RECIPIENT,
    SENDER,
    VERSION,
    VHOST,
    commands,
)
from tests.deployed.machines import (
    NAMES,
    OPERATOR,
    PATIENCE_SECONDS,
    Machines,
    fresh_machines,
)
from tests.deployed.playbook import (
    IMPATIENT,
    NOT_UP,
    NOTHING,
    PILOT,
    STOLEN,
    UNITS,
    add_clients,
    assert_no_secret_was_printed,
    connects,
    health,
    ledger,
    processes,
    versions,
    web_page,
)
from tests.support.waiting import wait_until

WEBHOOK: Final = f"""
import http.server
class Pager(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode().strip(), flush=True)
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer(("{OPERATOR}", 8003), Pager).serve_forever()
"""


def pages(machines: Machines, name: str) -> list[dict[str, object]]:
    """Return what the pager has got about the alerts whose name begins with `name`."""
    notifications = map(json.loads, (machines.folder / "pager.log").read_text().splitlines())
    firing = (each for each in notifications if each["status"] == "firing")
    return [each for each in firing if each["commonLabels"]["alertname"].startswith(name)]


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
