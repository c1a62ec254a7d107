"""Lines on their way to Elasticsearch: rsyslog as deploy/elk configures it, before a store that is there or not."""

import json
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from deploy.local.ports import free_base_port
from router.observe import events
from router.observe.audit import Audit
from router.observe.events import constants, field_name
from router.observe.logs import EventLog
from router.observe.person import Person, Source
from tests.support.elasticsearch import Elasticsearch
from tests.support.needs import RSYSLOG
from tests.support.waiting import wait_until
from tests.unit.admin.trace.making import passed
from tests.unit.deploy.monitoring.deployed import DEPLOY, load

pytestmark = pytest.mark.covers("deploy/elk", "router/observe")

ELK = DEPLOY / "elk"
PATIENCE_SECONDS = 60.0


class Rsyslog:
    """rsyslogd of our own with the deployed configuration: other places, another port, in a hurry."""

    def __init__(self, folder: Path, log: Path, port: int) -> None:
        self._folder = folder
        text = (ELK / "rsyslog.conf").read_text(encoding="utf-8")
        for deployed, ours in (
            ("/var/log/hubex/hub.log", str(log)),
            ("/var/log/hubex-audit.log", str(log.with_name("hubex-audit.log"))),
            ("/var/spool/rsyslog", str(folder)),
            ('serverport="9200"', f'serverport="{port}"'),
            ('action.resumeInterval="5"', 'action.resumeInterval="1"'),
            ('action.resumeIntervalMax="5"', 'action.resumeIntervalMax="1"'),
        ):
            assert deployed in text, deployed
            text = text.replace(deployed, ours)
        self._config = folder / "rsyslog.conf"
        self._config.write_text(f'global(workDirectory="{folder}")\n{text}', encoding="utf-8")
        self._process: subprocess.Popen[bytes] | None = None

    def check(self) -> None:
        done = subprocess.run(["rsyslogd", "-N1", "-f", self._config], capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, done.stderr

    def start(self) -> None:
        with (self._folder / "rsyslogd.txt").open("ab") as output:
            command = ["rsyslogd", "-n", "-f", self._config, "-i", self._folder / "pid"]
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def stop(self) -> None:
        if self._process is not None:
            self._process.send_signal(signal.SIGTERM)
            try:
                self._process.wait(30)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()
            self._process = None

    def wait_queued(self, lines: int) -> None:
        """Until so many lines wait on disk."""
        wait_until(
            f"{lines} lines on disk",
            lambda: sum(file.read_bytes().count(b"@timestamp") for file in self._folder.glob("hubex-elk.0*")) >= lines,
            PATIENCE_SECONDS,
        )

    def said(self) -> str:
        return (self._folder / "rsyslogd.txt").read_text()


@pytest.fixture
def store() -> Iterator[Elasticsearch]:
    made = Elasticsearch(free_base_port("127.0.0.1"))
    yield made
    made.stop()


@pytest.fixture
def rsyslog(tmp_path: Path, store: Elasticsearch) -> Iterator[Rsyslog]:
    (tmp_path / "spool").mkdir()
    made = Rsyslog(tmp_path / "spool", tmp_path / "hub.log", store.port)
    yield made
    made.stop()


def write(log: Path, first: int, count: int) -> None:
    """Write the lines of `count` messages, numbered from `first`."""
    lines = EventLog(str(log), worker=0)
    for number in range(first, first + count):
        for event in passed(f"a_{number}"):
            lines.event(event)
        lines.flush()
    assert lines.close(30.0) and lines.lost_lines == 0


def rotate(log: Path) -> None:
    """As logrotate does."""
    for number in (8, 7, 6, 5, 4, 3, 2, 1):
        old = log.with_name(f"{log.name}.{number}")
        if old.exists():
            old.rename(log.with_name(f"{log.name}.{number + 1}"))
    log.rename(log.with_name(f"{log.name}.1"))


def wait_for(store: Elasticsearch, rsyslog: Rsyslog, count: int) -> None:
    wanted = {(f"a_{number}", action) for number in range(count) for action in ("received", "forwarded")}

    def here() -> bool:
        return wanted <= {(found["hubex.distribution_id"], found["event.action"]) for _, found in list(store.documents)}

    try:
        wait_until(f"{len(wanted)} lines in the store", here, PATIENCE_SECONDS)
    except AssertionError as error:
        raise AssertionError(f"{error}: {len(store.documents)} came\n{rsyslog.said()}") from None


@pytest.mark.needs(RSYSLOG)
def test_every_line_arrives_as_it_is_and_others_do_not(tmp_path: Path, rsyslog: Rsyslog, store: Elasticsearch) -> None:
    store.start()
    rsyslog.check()
    log = tmp_path / "hub.log"
    write(log, 0, 5)
    with log.open("ab") as file:
        file.write(b'a line of another program\n{"at":1}\n')
    rsyslog.start()
    wait_for(store, rsyslog, 5)
    rotate(log)
    write(log, 5, 5)
    wait_for(store, rsyslog, 10)
    written = [json.loads(line) for line in (tmp_path / "hub.log.1").read_bytes().splitlines() if b"@timestamp" in line]
    assert [document for _, document in store.documents[:10]] == written
    assert {index for index, _ in store.documents} == {"hubex-logs-2026.01.02"}
    assert store.refused == [] and len(store.documents) == 20


@pytest.mark.needs(RSYSLOG)
def test_a_long_audit_entry_arrives_whole(tmp_path: Path, rsyslog: Rsyslog, store: Elasticsearch) -> None:
    store.start()
    changes = [f"{number} {'x' * 150}" for number in range(160)]
    audit = Audit(tmp_path / "audit.log", Person("jo", Source.LOGIN), str(tmp_path / "hubex-audit.log"))
    audit.note("topology apply", changes=changes, directory=changes)
    rsyslog.start()
    wait_until("ten lines in the store", lambda: len(store.documents) == 10, PATIENCE_SECONDS)
    assert [change for _, found in store.documents for change in found["labels"]["changes"]] == changes


@pytest.mark.needs(RSYSLOG)
def test_a_store_that_is_away_holds_nothing_up_and_loses_nothing(
    tmp_path: Path, rsyslog: Rsyslog, store: Elasticsearch
) -> None:
    """Away from the start, while the log is rotated twice; then away once more."""
    log = tmp_path / "hub.log"
    rsyslog.start()
    for rotation in range(3):
        write(log, 800 * rotation, 800)
        rsyslog.wait_queued(1600 * (rotation + 1))
        rotate(log)
    store.start()
    wait_for(store, rsyslog, 2400)
    store.stop()
    write(log, 2400, 500)
    store.start()
    wait_for(store, rsyslog, 2900)
    assert store.refused == []


# ---- what only Elasticsearch, Kibana and Filebeat themselves could run: it fits the lines and itself ---------------


def every_field() -> set[str]:
    """What a line can have."""
    kinds = [kind for kind in vars(events).values() if isinstance(kind, type) and issubclass(kind, events.Event)]
    names = {field_name(name) for kind in kinds for name in kind.__struct_fields__}
    return names | set(json.loads(b"{" + constants(0)[1:]))


def flat(properties: dict[str, Any], above: str = "") -> dict[str, str]:
    found: dict[str, str] = {}
    for name, value in properties.items():
        if "properties" in value:
            found |= flat(value["properties"], f"{above}{name}.")
        else:
            found[above + name] = value["type"]
    return found


def test_the_index_template_has_each_field_of_a_line_and_no_other() -> None:
    template = json.loads((ELK / "index-template.json").read_text())
    assert template["index_patterns"] == ["hubex-logs-*"]
    assert set(flat(template["template"]["mappings"]["properties"])) == every_field()
    lifecycle = template["template"]["settings"]["index.lifecycle.name"]
    policy = json.loads((ELK / "lifecycle.json").read_text())["policy"]["phases"]
    assert lifecycle == "hubex-logs" and "delete" in policy["delete"]["actions"]


def test_kibanas_objects_refer_to_each_other_and_to_fields_that_are_there() -> None:
    objects = [json.loads(line) for line in (ELK / "kibana" / "hubex.ndjson").read_text().splitlines()]
    known = {(each["type"], each["id"]) for each in objects}
    assert {kind for kind, _ in known} == {"index-pattern", "search", "visualization", "dashboard"}
    for each in objects:
        assert {(reference["type"], reference["id"]) for reference in each["references"]} <= known
        attributes = each["attributes"]
        fields = set(attributes.get("columns", ()))
        if "visState" in attributes:
            state = json.loads(attributes["visState"])
            fields |= {agg["params"]["field"] for agg in state["aggs"] if "field" in agg["params"]}
        assert fields <= every_field(), each["id"]
        if "panelsJSON" in attributes:
            panels = {panel["panelRefName"] for panel in json.loads(attributes["panelsJSON"])}
            assert panels == {reference["name"] for reference in each["references"]}


def test_filebeat_ships_the_same_lines_to_the_same_indices() -> None:
    settings = load(ELK / "filebeat.yml")
    file, containers = settings["filebeat.inputs"]
    assert file["paths"] == ["/var/log/hubex/hub.log", "/var/log/hubex-audit.log"]
    assert file["parsers"][-1:] == containers["parsers"][-1:]
    assert settings["output.elasticsearch"]["index"] == "hubex-logs-%{+yyyy.MM.dd}"
    assert "disk" in settings["queue"], "it buffers on disk, within a bound"
