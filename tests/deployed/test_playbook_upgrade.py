"""The playbook on a site of the last release: the upgrade, the way back, and a restore."""

import json
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from router.directory.release import own_release
from tests.deployed.documents import (
    BROKEN,
    LAST_RELEASE,
    NEWER,
    RECIPIENT,
    SENDER,
    commands,
    unpack_last_release,
)
from tests.deployed.machines import (
    NAMES,
    Machines,
    fresh_machines,
)
from tests.deployed.playbook import (
    NOT_UP,
    PILOT,
    STOLEN,
    TRAFFIC,
    add_clients,
    connects,
    health,
    ledger,
    processes,
    versions,
    web_page,
)
from tests.deployed.traffic import unread_messages
from tests.support.waiting import wait_until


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
