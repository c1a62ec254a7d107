"""What the tests of deploy/ansible share. They run on three containers of Debian 13, with systemd,
SSH and RabbitMQ 4.3.

The tests of a class share their machines, and each leaves the hub UP. They do not need the rig of
Kubernetes.
"""

import re
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import msgspec

from tests.deployed.documents import (
    RECIPIENT,
    SENDER,
    VHOST,
    commands,
)
from tests.deployed.machines import (
    BACKUPS,
    NAMES,
    OPERATOR,
    Machines,
)
from tests.deployed.traffic import Outcome
from tests.support.waiting import wait_until

ADDRESS: Final = "mq.example.org"
TRAFFIC: Final = f"exec {sys.executable} -m tests.deployed.traffic {ADDRESS} ~/tls"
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


def add_clients(machines: Machines) -> None:
    """Add two test clients by the guide's command, each on another machine."""
    for name, client in zip(NAMES, (SENDER, RECIPIENT), strict=False):
        machines.on(
            name,
            f"{commands(f'hubex clients add {STOLEN}').strip().replace(STOLEN, client)} --test",
        )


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


def assert_no_secret_was_printed(machines: Machines) -> None:
    secrets = machines.on(
        "mq1",
        """cd /etc/hubex; awk 1 *.password watch.token erlang.cookie
        grep -h -A2 'BEGIN.*PRIVATE' tls/hubex-*.pem /etc/rabbitmq/tls/*.pem | grep -v ^-""",
    ).split()
    said = machines.log.read_text() + "".join(machines.on_each("journalctl --all"))
    assert len(secrets) == 14 and not [each for each in secrets if each in said]
    assert "h0rse" not in said
