"""Each job of a worker and of the watch survives a cut connection and an error in its task
(docs/delivery/workers.md#processes)."""

import json
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import uvloop
from msgspec.structs import replace

from router import names
from router.amqp.properties import encode_halves, own
from router.broker.connection import own_url
from router.broker.half_open_probe import ProbeLink
from router.broker.inbox_link import InboxLink
from router.core.directory.clients import Client, Format
from router.core.protocol.overdue import Deadline
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.tls.contexts import broker_tls, next_context
from tests.support.amqp import Amqp
from tests.support.conversions import SAMPLES, holding
from tests.support.cut_openings import OpeningCutter
from tests.support.hub import Hub
from tests.support.messages import Body
from tests.support.sabotage import cut_connections, failing_tasks
from tests.support.tls import secret_of
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.support.watch import Watch, health_of
from tests.unit.router.core.making import delivery

HEALTH = "tasks"
FIRE = "tasks-15-18"
SAMU = Client("fr.health.samu500", vhosts=(HEALTH,))
SILENT = Client("fr.health.silent", vhosts=(HEALTH,))
TESTER = Client("fr.health.tester", vhosts=(HEALTH,), test=True)
SDIS = Client("fr.fire.sdis50", format=Format.JSON, vhosts=(FIRE,))
CLIENTS = (SAMU, SILENT, TESTER, SDIS)


class Jobs:
    """Gives work to each connection of a worker and of the watch, and waits for the results."""

    def __init__(self, hub: Hub) -> None:
        self.hub = hub
        self._numbers = count()
        self._awaited: list[tuple[str, str, str]] = []
        """For each result: the client that must get it, the kind of inbox, and a text in it."""
        self._arrived: dict[tuple[str, str], bytes] = {}

    def send_case(self) -> Body:
        """Send a case that its recipient does not acknowledge."""
        samu = self.hub.party(SAMU.id)
        case = samu.message(SILENT.id)
        samu.send(case)
        self._awaited.append((SILENT.id, "message", case["distributionID"]))
        return case

    def send_vehicles(self) -> None:
        """Send a message that needs the vehicle state and the relay to another vhost."""
        samu = self.hub.party(SAMU.id)
        case_id = f"{SAMU.id}.C{next(self._numbers):04d}"
        vehicle = SAMPLES["RS-RI"]["resourcesInfo"]["resource"][0] | {
            "vehicleType": "SMUR.VLM",
            "state": [{"datetime": "2026-01-12T08:00:00+01:00", "status": "DEPART"}],
        }
        vehicles = {"resourcesInfo": {"caseId": case_id, "resource": [vehicle]}}
        samu.send(holding(samu, self.hub.party(SDIS.id), vehicles))
        self._awaited.append((SDIS.id, "message", case_id))

    def is_copied_to_sandbox(self) -> bool:
        """Send a test client's message, and return whether any copy has been stored."""
        tester = self.hub.party(TESTER.id)
        tester.send(tester.message(tester, "Error"))
        cluster = self.hub.cluster
        login = cluster.admin_user, secret_of(cluster, cluster.admin_user)
        with closing(Amqp(cluster.address, cluster.amqp_port, f"{HEALTH}-hub", *login)) as amqp:
            return amqp.call("queue_purge", queue=names.SANDBOX).message_count > 0

    def wait_for_messages(self) -> None:
        """Wait until everything that was sent has arrived."""
        while self._awaited:
            client, kind, text = self._awaited.pop()
            while text.encode() not in self._arrived.setdefault((client, kind), b""):
                self._arrived[client, kind] += self.hub.party(client).take(kind).body

    def check_all(self, watch: Watch) -> None:
        """Check routing, relay, vehicle state, sandbox, directory, events and notices."""
        phone = f"02 33 00 {next(self._numbers):04d}"
        self.hub.write_clients((SAMU, replace(SILENT, phone=phone), TESTER, SDIS))
        self.hub.bench.apply()
        self.hub.wait_directory()
        self.send_vehicles()
        self._awaited.append((SAMU.id, "info", self.send_case()["distributionID"]))
        self.is_copied_to_sandbox()  # removes the earlier copies
        wait_until("a copy reaches the sandbox", self.is_copied_to_sandbox)
        wait_until("the watch has the new directory", lambda: phone in watch.get("/metrics"))
        self.wait_for_messages()


@pytest.fixture
def jobs(
    request: pytest.FixtureRequest,
    make_hub: Callable[..., Hub],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Iterator[Jobs]:
    for sabotage in (cut_connections, failing_tasks):
        monkeypatch.setenv(sabotage.FOLDER_VARIABLE, str(tmp_path))
    hub = make_hub(
        CLIENTS,
        on=request.getfixturevalue(getattr(request, "param", "cluster")),
        vhost=HEALTH,
        other_vhosts=[{"name": FIRE, "pack": "v3", "perimeter": "15-18"}],
        deadlines=[Deadline("RC-EDA", 1)],
        workers={"count": 1},
    )
    yield Jobs(hub)
    print(hub.tail())


with_and_without_tls = pytest.mark.parametrize("jobs", ["cluster", "tls_cluster"], indirect=True)


@with_and_without_tls
@pytest.mark.parametrize("rounds", [1, 4])
def test_each_connection_does_its_job_after_cuts_at_many_points_of_its_opening(
    jobs: Jobs, rounds: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(cut_connections.ROUNDS_VARIABLE, str(rounds))
    hub = jobs.hub

    def wait_for_cuts(kind: str, give_work: Callable[[], object] = lambda: None) -> None:
        def are_made() -> bool:
            give_work()
            return (tmp_path / kind).exists()

        wait_until(f"all cuts of {kind} are made", are_made, rounds * PATIENCE_SECONDS)

    with Watch(hub, sabotage="cut_connections") as watch:
        watch.spawn()
        hub.start(sabotage="cut_connections", ready=False)
        wait_for_cuts("publish")
        jobs.send_vehicles()
        jobs.is_copied_to_sandbox()
        # The watch sends no notice until it can read the events.
        wait_for_cuts("watch events")
        wait_for_cuts("watch notices", jobs.send_case)
        for kind in cut_connections.POINTS:
            wait_for_cuts(kind)

        jobs.check_all(watch)
        wait_until("the watch announces itself", lambda: health_of(hub, "watch") == "UP")
    # A restart would hide an error of aiormq that was taken for a bug.
    assert hub.events("notice", level="error") == []
    assert "internal error" not in hub.output.read_text()


@with_and_without_tls
def test_connections_that_open_on_demand_do_their_job_after_each_cut_of_their_opening(
    jobs: Jobs,
) -> None:
    broker = jobs.hub.bench.config.broker
    url = own_url(broker, HEALTH, broker.user, broker.secret(), "test")
    context = next_context(broker_tls(broker))
    inbox = jobs.hub.party(SILENT.id).inbox("message")
    counting = InboxLink(url, lambda: context)
    probing = ProbeLink(url, 1000, PATIENCE_SECONDS, lambda: context)

    async def counts() -> bool:
        return await counting.depth(inbox) is not None

    async def probes() -> bool:
        halves = encode_halves(own("application/json"), b"", None)
        probe = Output(
            OutputKind.FORWARD, delivery(b""), names.INBOX_EXCHANGE, inbox, *halves, b"{}"
        )
        return await probing.attempt(probe) is Outcome.CONFIRMED

    async def cut_and_try(link: InboxLink | ProbeLink, works: Callable[[], Any]) -> None:
        failures = 0
        with OpeningCutter(broker.host, broker.port, points=18, rounds=2) as cutter:
            while (port := cutter.connects()) != broker.port:
                link._url = url.with_port(port)
                if not await works():
                    failures += 1
                    link._url = url
                    assert await works()
                link.abort()
        assert failures >= 10

    uvloop.run(cut_and_try(counting, counts))
    uvloop.run(cut_and_try(probing, probes))


def lasting_tasks(folder: Path, role: str, work: Callable[[], None]) -> set[str]:
    """Return the names of the tasks that a process has both before and after some work."""
    file = folder / f"{role}.tasks"
    before = set(json.loads(file.read_text()))
    work()
    return before & set(json.loads(file.read_text()))


@pytest.mark.parametrize("role, least_tasks", [("worker", 24), ("watch", 7)])
@pytest.mark.parametrize("checks_after_each", [False, True])
def test_an_error_in_any_lasting_task_is_logged_and_its_job_resumes_without_a_loss(
    jobs: Jobs, tmp_path: Path, role: str, least_tasks: int, checks_after_each: bool
) -> None:
    """The tasks are found in the running process, so a new task is tested too."""
    hub = jobs.hub
    log = hub.log if role == "worker" else hub.output
    strike = tmp_path / f"{role}.strike"

    def has_task(name: str) -> bool:
        return name in json.loads((tmp_path / f"{role}.tasks").read_text())

    def fail_once(task: str, error: str) -> None:
        # Some tasks start only with the first message that needs them.
        jobs.send_vehicles()
        jobs.is_copied_to_sandbox()
        jobs.send_case()
        strike.write_text(f"{error} {task}")
        wait_until(f"the error in {task} is logged", lambda: error in log.read_text())
        jobs.send_vehicles()
        jobs.is_copied_to_sandbox()
        jobs.wait_for_messages()
        wait_until(f"{task} runs again", lambda: has_task(task))

    with Watch(hub, sabotage="failing_tasks") as watch:
        watch.spawn()
        hub.start(sabotage="failing_tasks")
        jobs.check_all(watch)
        tasks = lasting_tasks(tmp_path, role, lambda: jobs.check_all(watch))
        assert len(tasks) >= least_tasks, tasks
        for number, task in enumerate(sorted(tasks)):
            fail_once(task, f"Bug{number:02d}")
            if checks_after_each:
                jobs.check_all(watch)
        jobs.check_all(watch)
        if role == "watch":
            wait_until("the watch announces itself", lambda: "is active" in hub.get("/health")[1])
    assert failing_tasks.SECRET not in hub.log.read_text() + hub.output.read_text()


def test_parts_that_fail_at_every_start_are_named_by_health_while_routing_goes_on(
    jobs: Jobs, tmp_path: Path
) -> None:
    hub = jobs.hub
    recurs = tmp_path / "worker.recurs"
    recurs.write_text(json.dumps({"EventLink": "hub", "SandboxLink": "broker"}))
    hub.start(sabotage="failing_tasks")
    assert not jobs.is_copied_to_sandbox()

    wait_until("health names the sandbox", lambda: "task sandbox: " in hub.get("/health")[1])
    assert "task events: worker 0: failed with an internal error" in hub.get("/health")[1]
    jobs.send_case()
    jobs.wait_for_messages()
    assert hub.events(name="worker_ended") == hub.events(name="session_down") == []

    recurs.unlink()
    with Watch(hub) as watch:
        watch.spawn()
        jobs.check_all(watch)
    wait_until("health names no task", lambda: not health_of(hub, "task"))
