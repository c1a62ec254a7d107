"""What a recipient knows of each case's vehicles at the end is the same whatever died on the way.

Half of the cases go from the health force to the fire service, half the other way: all are
converted.
"""

import json
import os
import signal
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from bench.resource_usage import tree
from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client, Format
from tests.support.amqp import Closed, Lost
from tests.support.conversions import HEADER, SAMPLES, holding
from tests.support.hub import MIB, SHARED_INPUT_QUEUES, Hub
from tests.support.listening import free_port
from tests.support.local_cluster import leader_of
from tests.support.messages import Body, encoded, inner
from tests.support.party import Party, error_of
from tests.support.scale import Scale

HEALTH, FIRE = "vehicles-15-15", "vehicles-15-18"
SAMUS = tuple(Client(f"fr.health.samu{number}0", vhosts=(HEALTH,)) for number in range(1, 5))
SDIS = Client("fr.fire.sdis50", format=Format.JSON, vhosts=(FIRE,))
STATUSES = ("DEPART", "ARRIVEE", "PEC", "RETOUR")
PATIENCE_SECONDS = 120.0
WATCHED = (
    *(client.dispatch_queue for client in (*SAMUS, SDIS)),
    *SHARED_INPUT_QUEUES,
    names.PARKED,
)


def hub_in(cluster: LocalCluster, folder: Path, **sections: Body) -> Hub:
    folder.mkdir()
    others = ({"name": FIRE, "pack": "v3", "perimeter": "15-18"},)
    room = {"disk_budget_bytes": 4096 * MIB}
    made = Hub(
        cluster,
        folder,
        (*SAMUS, SDIS),
        vhost=HEALTH,
        other_vhosts=others,
        topology=room,
        **sections,
    )
    return made


def state(turn: int) -> Body:
    return {"datetime": f"2026-01-12T08:{turn:02d}:00+01:00", "status": STATUSES[turn]}


def message(case: int, turn: int, sender: Party, recipient: Party) -> Body:
    """The list of a case's two vehicles first; then one vehicle has another status in each turn."""
    case_id = f"fr.health.samu10.C{case}"
    if sender.id == SDIS.id:
        model = SAMPLES["RC-RI"]["resourcesInfoCisu"]["resource"][0]
        ids = [f"fr.fire.sdis50.resource.{case}-{vehicle}" for vehicle in (0, 1)]
        vehicles = [
            {
                **model,
                "resourceId": identifier,
                "state": state(turn if at == turn % 2 else max(0, turn - 1)),
            }
            for at, identifier in enumerate(ids)
        ]
        return holding(
            sender, recipient, {"resourcesInfoCisu": {"caseId": case_id, "resource": vehicles}}
        )
    ids = [f"fr.health.samu10.resource.{case}-{vehicle}" for vehicle in (0, 1)]
    if turn:
        change = {"caseId": case_id, "resourceId": ids[turn % 2], "state": state(turn)}
        return holding(sender, recipient, {"resourcesStatus": change})
    model = SAMPLES["RS-RI"]["resourcesInfo"]["resource"][0]
    vehicles = [
        {**model, "resourceId": each, "vehicleType": "SMUR.VLM", "state": [state(0)]}
        for each in ids
    ]
    return holding(sender, recipient, {"resourcesInfo": {"caseId": case_id, "resource": vehicles}})


def stored(party: Party, body: Body) -> None:
    """Published and confirmed, again with the same id if need be, as the protocol asks of a
    client."""
    deadline, why = time.monotonic() + PATIENCE_SECONDS, "refused"
    while True:
        try:
            party.publish(encoded(body), key=party.key("message"))
            if party.amqp.confirm(35.0):
                return
        except (Closed, Lost, TimeoutError, OSError) as error:
            why = repr(error)
            party.close()
            time.sleep(0.2)
        assert time.monotonic() < deadline, f"no broker stores it: {why}"


def unsettled(cluster: LocalCluster) -> dict[str, int | None]:
    """The hub's own queues that have messages, or do not answer."""
    depths = {
        f"{vhost} {queue}": depth
        for vhost in (HEALTH, FIRE)
        for queue, depth in cluster.depths(vhost).items()
    }
    return {
        queue: depth
        for queue, depth in depths.items()
        if depth != 0 and queue.split()[1] in WATCHED
    }


def known_by(party: Party, seen: set[str]) -> dict[str, dict[str, str]]:
    """Case -> vehicle -> status, as a recipient keeps it that processes each distributionID once;
    `seen` gets them."""
    found: dict[str, dict[str, str]] = {}
    while (arrived := party.amqp.get(party.inbox("message"))) is not None:
        whole = json.loads(arrived.body)
        if whole["distributionID"] in seen:
            continue
        seen.add(whole["distributionID"])
        ((root, body),) = (
            (name, value) for name, value in inner(whole).items() if name not in HEADER
        )
        case = found.setdefault(body["caseId"], {})
        if root == "resourcesStatus":
            case[body["resourceId"]] = body["state"]["status"]
            continue
        case.clear()
        for vehicle in body["resource"]:
            told = vehicle["state"] if root == "resourcesInfoCisu" else vehicle["state"][-1]
            case[vehicle["resourceId"]] = told["status"]
    return found


def reported_to(party: Party) -> list[Body]:
    party.close()
    arrived = iter(lambda: party.amqp.get(party.inbox("info")), None)
    return [error_of(json.loads(each.body)) for each in arrived]


@pytest.fixture
def hub(three: LocalCluster, tmp_path: Path) -> Any:
    three.up()
    with hub_in(three, tmp_path / "hub") as made:
        made.apply()
        made.start()
        yield made
        three.up()
        made.remove()


def test_each_recipient_ends_with_the_last_status_of_each_vehicle_despite_crashes(
    three: LocalCluster, hub: Hub, tmp_path: Path, scale: Scale
) -> None:
    cases = scale(48, 200)
    replica = hub_in(three, tmp_path / "replica", http={"port": free_port()})

    def kill_a_worker() -> None:
        workers = [process.pid for process in tree(hub.running_pid)[1:]]
        os.kill(workers[0], signal.SIGKILL)

    total = cases * len(STATUSES)
    faults: dict[int, Callable[[], object]] = {
        total * 2 // 10: kill_a_worker,
        total * 4 // 10: lambda: replica.start(ready=False),
        total * 6 // 10: lambda: leader_of(three, HEALTH, names.CASES).kill9(),
        total * 8 // 10: kill_a_worker,
    }
    samus, sdis = [hub.party(client.id) for client in SAMUS], hub.party(SDIS.id)
    numbers, sent = count(), set[str]()
    with replica:
        for turn in range(len(STATUSES)):
            for case in range(cases):
                if fault := faults.get(next(numbers)):
                    fault()
                samu = samus[case % len(samus)]
                sender, recipient = (samu, sdis) if case % 8 < 4 else (sdis, samu)
                body = message(case, turn, sender, recipient)
                stored(sender, body)
                sent.add(body["distributionID"])
        three.up()

        deadline = time.monotonic() + PATIENCE_SECONDS
        while left := unsettled(three):
            assert time.monotonic() < deadline, f"{left}\n{hub.tail()}"
        assert replica.stop() == 0
    reports = [error for party in (*samus, sdis) for error in reported_to(party)]
    # A message that a fault brings back after a later one is delivered with the newer status, and
    # its sender is told.
    reports = [
        error
        for error in reports
        if "was delivered. The recipient does not read" not in error["errorCause"]
    ]
    assert not reports, f"{len(reports)} error reports, the first: {reports[0]}\n{hub.tail()}"
    known, seen = dict[str, dict[str, str]](), set[str]()
    for party in (sdis, *samus):
        known |= known_by(party, seen)
    lost = sent - seen  # the first message that the hub makes of another one keeps its id
    # The last two turns are each vehicle's own: 2 for the first, 3 for the second.
    wrong = {
        case: vehicles
        for case, vehicles in known.items()
        if sorted(vehicles.values()) != ["PEC", "RETOUR"]
    }
    print(
        f"{len(known)} cases, {total} messages, {len(lost)} lost, "
        f"{len(wrong)} cases with another last status"
    )
    assert lost == set()
    assert len(known) == cases and wrong == {}
