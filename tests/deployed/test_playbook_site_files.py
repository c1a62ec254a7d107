"""The playbook on a site that brings its own wheel, certificates and Prometheus."""

import shlex
import subprocess
from collections.abc import Iterator
from typing import Final

import pytest
import yaml

from tests.deployed.documents import (
    RECIPIENT,
    SENDER,
    VERSION,
    commands,
)
from tests.deployed.machines import (
    Machines,
    fresh_machines,
)
from tests.deployed.playbook import (
    ADDRESS,
    IMPATIENT,
    NOT_UP,
    NOTHING,
    add_clients,
    assert_no_secret_was_printed,
    health,
    ledger,
    processes,
)
from tests.support.messages import encoded, message
from tests.support.waiting import wait_until

PORTS: Final = {"distribution": "port 25672", "stream replication": "portrange 6000-6500"}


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
