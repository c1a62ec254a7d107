"""A real Prometheus and Alertmanager on the deployed configuration, and a webhook and a mailbox
that keep what comes.

The law: the rules, routes and inhibitions are those of deploy/. Only times may be shortened, and
the servers are those of the test.
"""

import json
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from email.message import EmailMessage
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Final

import yaml

from deploy.local.ports import free_base_port
from tests.support.http_client import opener
from tests.support.mailbox import Mailbox
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.unit.deploy.monitoring.deployed import ALERTMANAGER, PROMETHEUS, RULE_FILES, load

HURRY: Final = "1s"
SCRAPE: Final = "2s"
"""Also its timeout: on a busy machine a shorter one makes the broker look down, which silences all
else."""
PAGE_SECONDS: Final = PATIENCE_SECONDS
END_SECONDS: Final = 10.0

Alert = dict[str, Any]


class Receivers:
    """Every receiver of the configuration, on loopback: `alerts` has what Alertmanager posted, with
    `receiver`, the path that it went to, and `at`, in monotonic seconds; mail is in the mailbox.
    """

    def __init__(self) -> None:
        self.mailbox = Mailbox()
        self.alerts: list[Alert] = []
        receivers = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                came = {"receiver": self.path.lstrip("/"), "at": time.monotonic()}
                receivers.alerts += [alert | came for alert in body["alerts"]]
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None: ...

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._thread = threading.Thread(
            target=self._server.serve_forever, kwargs={"poll_interval": 0.05}
        )
        self._thread.start()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._server.server_address[1]}"

    def close(self) -> None:
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()
        self.mailbox.close()

    def wait_mail(self, to: str, subject: str) -> str:
        """The text of the first mail to somebody with this in its subject, waited for."""

        def found() -> list[EmailMessage]:
            return [
                mail
                for mail in list(self.mailbox.mails)
                if mail["To"] == to and subject in mail["Subject"]
            ]

        mail = wait_until(f"a mail to {to} about {subject}", found, PAGE_SECONDS)[0]
        part = mail.get_body()
        assert part is not None
        return str(part.get_content())

    def wait(
        self,
        receiver: str,
        alert: str,
        status: str,
        seconds: float = PAGE_SECONDS,
        /,
        **labels: str,
    ) -> Alert:
        """The first post about an alert with these labels to a receiver, waited for. The broker is
        shared: what other tests left in vhosts of their own is alerted too.
        """

        def found() -> list[Alert]:
            return [
                each
                for each in list(self.alerts)
                if (each["receiver"], each["labels"]["alertname"], each["status"])
                == (receiver, alert, status)
                and labels.items() <= each["labels"].items()
            ]

        return wait_until(f"{alert} {status} at {receiver}", found, seconds)[0]


@contextmanager
def monitoring(
    folder: Path,
    hub_port: int,
    broker_port: int,
    broker_host: str = "127.0.0.1",
    *,
    watch_port: int = 0,
    is_hurried: bool = True,
) -> Iterator[Receivers]:
    """Both, scraping a hub and a broker on loopback; nothing of them is left afterwards."""
    base = free_base_port("127.0.0.1")
    receivers = Receivers()
    ports = {
        "hubex": hub_port,
        "rabbitmq": broker_port,
        "rabbitmq-queues": broker_port,
        "prometheus": base,
    }
    ports |= {"alertmanager": base + 1} | ({"hubex-watch": watch_port} if watch_port else {})
    prometheus, alertmanager = _prometheus(ports, broker_host), _alertmanager(receivers)
    rules = {file.relative_to(PROMETHEUS): load(file) for file in RULE_FILES}
    if is_hurried:
        _hurry(prometheus, alertmanager, rules.values())
    (folder / "alerts").mkdir()
    for name, content in (
        ("prometheus.yml", prometheus),
        ("alertmanager.yml", alertmanager),
        *rules.items(),
    ):
        _write(folder / name, content)
    started: list[subprocess.Popen[bytes]] = []
    try:
        started.append(
            _start(folder, "prometheus-alertmanager", base + 1, "--cluster.listen-address=")
        )
        started.append(
            _start(folder, "prometheus", base, *["--rules.alert.resend-delay=1s"] * is_hurried)
        )
        for port in (base, base + 1):
            wait_until(f"port {port} is ready", lambda port=port: _ready(port))  # type: ignore[misc]
        yield receivers
    finally:
        for process in started:
            process.terminate()
        for process in started:
            try:
                process.wait(END_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        receivers.close()


@contextmanager
def mute_alertmanager(folder: Path) -> Iterator[str]:
    """Run a real Alertmanager with the deployed inhibitions, which tells nobody. Yield its URL."""
    settings: dict[str, Any] = load(ALERTMANAGER)
    settings["receivers"] = [{"name": receiver["name"]} for receiver in settings["receivers"]]
    _write(folder / "alertmanager.yml", settings)
    port = free_base_port("127.0.0.1")
    process = _start(folder, "prometheus-alertmanager", port, "--cluster.listen-address=")
    try:
        wait_until("Alertmanager is ready", lambda: _ready(port))
        yield f"http://127.0.0.1:{port}"
    finally:
        process.kill()
        process.wait()


def fire(address: str, alerts: list[dict[str, str]]) -> list[dict[str, Any]]:
    """Give an Alertmanager alerts with these labels, and return all that it has."""
    url = f"{address}/api/v2/alerts"
    body = json.dumps([{"labels": labels} for labels in alerts]).encode()
    request = urllib.request.Request(url, body, {"Content-Type": "application/json"})
    opener().open(request, timeout=PATIENCE_SECONDS).close()
    with opener().open(url, timeout=PATIENCE_SECONDS) as answer:
        return list(json.load(answer))


@contextmanager
def silencing(folder: Path) -> Iterator[Callable[[list[dict[str, str]]], set[str]]]:
    """Give a function: labels of alerts, all of which fire -> names of those that are inhibited."""
    with mute_alertmanager(folder) as address:
        yield lambda alerts: {
            each["labels"]["alertname"]
            for each in fire(address, alerts)
            if each["status"]["inhibitedBy"]
        }


def is_page_delivered(folder: Path, settings: dict[str, Any]) -> bool:
    """Return whether a real Alertmanager counts its first call of the pager as a delivery."""
    _write(
        folder / "alertmanager.yml", settings | {"route": {"receiver": "pager", "group_wait": "0s"}}
    )
    port = free_base_port("127.0.0.1")
    alert = urllib.request.Request(
        f"http://127.0.0.1:{port}/api/v2/alerts",
        json.dumps([{"labels": {"alertname": "Any"}}]).encode(),
        {"Content-Type": "application/json"},
    )

    def count(metric: str) -> float:
        lines = page(port, "/metrics").splitlines()
        start = f'alertmanager_{metric}{{integration="webhook"'
        return sum(float(line.split()[-1]) for line in lines if line.startswith(start))

    process = _start(folder, "prometheus-alertmanager", port, "--cluster.listen-address=")
    try:
        wait_until("Alertmanager is ready", lambda: _ready(port))
        opener().open(alert, timeout=PATIENCE_SECONDS).close()
        wait_until("the pager is called", lambda: count("notification_requests_total"))
        return not count("notification_requests_failed_total")
    finally:
        process.kill()
        process.wait()


def _prometheus(ports: dict[str, int], broker_host: str) -> dict[str, Any]:
    settings: dict[str, Any] = load(PROMETHEUS / "prometheus.yml")
    settings["scrape_configs"] = [
        job for job in settings["scrape_configs"] if job["job_name"] in ports
    ]
    for job in settings["scrape_configs"]:
        job.pop("dns_sd_configs", None)
        host = broker_host if job["job_name"].startswith("rabbitmq") else "127.0.0.1"
        job["static_configs"] = [{"targets": [f"{host}:{ports[job['job_name']]}"]}]
    target = f"127.0.0.1:{ports['alertmanager']}"
    settings["alerting"]["alertmanagers"] = [{"static_configs": [{"targets": [target]}]}]
    return settings


def _hurry(
    prometheus: dict[str, Any], alertmanager: dict[str, Any], rule_files: Iterable[dict[str, Any]]
) -> None:
    """Shorten the times of these settings."""
    prometheus["global"] |= {
        "scrape_interval": SCRAPE,
        "scrape_timeout": SCRAPE,
        "evaluation_interval": HURRY,
    }
    for job in prometheus["scrape_configs"]:
        job.pop("scrape_interval", None)
    for rule in (
        rule for file in rule_files for group in file["groups"] for rule in group["rules"]
    ):
        rule |= {key: HURRY for key in ("for", "keep_firing_for") if key in rule}
        rule["expr"] = rule["expr"].replace("[30s]", "[5s]").replace("[45s:15s]", "[3s:1s]")
    for route in (alertmanager["route"], *alertmanager["route"]["routes"]):
        route |= {"group_wait": "0s", "group_interval": HURRY}


def _alertmanager(receivers: Receivers) -> dict[str, Any]:
    settings: dict[str, Any] = load(ALERTMANAGER)
    settings["global"]["smtp_smarthost"] = receivers.mailbox.address
    for receiver in settings["receivers"]:
        for hook in receiver["webhook_configs"]:
            hook["url"] = f"{receivers.url}/{receiver['name']}"
    return settings


def _write(file: Path, value: Any) -> None:
    file.write_text(yaml.safe_dump(value), encoding="utf-8")


def _start(folder: Path, program: str, port: int, *more: str) -> subprocess.Popen[bytes]:
    name = program.removeprefix("prometheus-")
    place = "storage.path" if name == "alertmanager" else "storage.tsdb.path"
    with (folder / f"{name}.log").open("wb") as log:
        return subprocess.Popen(
            [
                program,
                f"--config.file={folder / name}.yml",
                f"--{place}={folder / name}-data",
                f"--web.listen-address=127.0.0.1:{port}",
                *more,
            ],
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )


def _ready(port: int) -> bool:
    try:
        with opener().open(f"http://127.0.0.1:{port}/-/ready", timeout=2) as answer:
            return bool(answer.status == 200)
    except urllib.error.HTTPError as not_ready:
        not_ready.close()
        return False
    except OSError:
        return False


def page(port: int, path: str) -> str:
    """A page of something that listens on loopback."""
    with opener().open(f"http://127.0.0.1:{port}{path}", timeout=PATIENCE_SECONDS) as answer:
        return str(answer.read().decode())
