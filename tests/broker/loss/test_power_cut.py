"""A power cut takes the ends of the streams, and nothing that the hub has confirmed
(docs/delivery/failures.md#power-cuts)."""

import json
from pathlib import Path

import pytest

from bench.private_hub.hub import make_client
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.core.protocol.overdue import Deadline, Reason
from tests.support.bench_load import wait_confirmed
from tests.support.conversions import SAMPLES, holding
from tests.support.hub import MIB, Hub, removed_afterwards
from tests.support.messages import Body, inner
from tests.support.watch import Watch

pytestmark = pytest.mark.ci

HEALTH, FIRE = "power-cut", "power-cut-fire"
SAMU, AWAY, FORBIDDEN = (
    Client(f"fr.health.{name}", vhosts=(HEALTH,)) for name in ("samu500", "away", "forbidden")
)
SDIS = Client("fr.fire.sdis50", format=Format.JSON, vhosts=(FIRE,))
BUSY = [make_client(f"fr.health.busy{number}", vhosts=(HEALTH,)) for number in range(4)]
"""These clients send to each other before, during and after the cut."""
RATE = 50.0
MESSAGES = 40
CASE = f"{SAMU.id}.C1"
RULE = f'\n[[sharing.rule]]\nname = "not-to-it"\nallow = false\nto = ["{FORBIDDEN.id}"]\n'


def state(status: str, minute: int) -> Body:
    return {"datetime": f"2026-01-12T08:{minute:02d}:00+01:00", "status": status}


def vehicle_id(number: int) -> str:
    return f"{SAMU.id}.resource.{number}"


def tell_fire_service(hub: Hub, use_case: Body) -> list[str]:
    """Send an RS-RI or an RS-SR, and return the status of each vehicle in the RC-RI that it
    becomes."""
    samu, sdis = hub.party(SAMU.id), hub.party(SDIS.id)
    samu.send(message := holding(samu, sdis, use_case))
    while (arrived := json.loads(sdis.take("message").body))["distributionID"] != message[
        "distributionID"
    ]:
        pass  # after the cut, the broker may deliver an earlier one again
    hub.wait_event("forwarded", distribution_id=message["distributionID"])
    return [each["state"]["status"] for each in inner(arrived)["resourcesInfoCisu"]["resource"]]


def new_status(number: int, status: str, minute: int) -> Body:
    return {
        "resourcesStatus": {
            "caseId": CASE,
            "resourceId": vehicle_id(number),
            "state": state(status, minute),
        }
    }


def test_confirmed_messages_sharing_rules_and_vehicle_state_survive_a_power_cut_that_loses_events(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    options = {
        "other_vhosts": [{"name": FIRE, "pack": "v3", "perimeter": "15-18"}],
        "deadlines": (Deadline("*", 0), Deadline("RS-EDA", 3000)),
        "topology": {"disk_budget_bytes": 4096 * MIB},
    }
    hub = Hub(cluster, tmp_path, (SAMU, AWAY, FORBIDDEN, SDIS, *BUSY), vhost=HEALTH, **options)  # type: ignore[arg-type]
    with hub, removed_afterwards(hub), Watch(hub) as watch, hub.load(BUSY, rate=RATE) as load:
        hub.apply()
        hub.start()
        watch.start()
        engaged = {
            "datetime": state("", 0)["datetime"],
            "vehicleType": "SMUR",
            "state": [state("DEPART", 1)],
        }
        vehicles = [engaged | {"resourceId": vehicle_id(number)} for number in (1, 2)]
        assert (
            tell_fire_service(hub, {"resourcesInfo": {"caseId": CASE, "resource": vehicles}})
            == ["DEPART"] * 2
        )
        (node,) = cluster.nodes
        written_back = node.stream_sizes()

        assert tell_fire_service(hub, new_status(1, "ARRIVEE", 2)) == ["ARRIVEE", "DEPART"]
        # SAMU does not send it, because its overdue notice could come before the refusal below.
        waiting = holding(hub.party(FORBIDDEN.id), hub.party(AWAY.id), SAMPLES["RS-EDA"])
        hub.party(FORBIDDEN.id).send(waiting)
        watch.wait_stored(waiting["distributionID"])
        file = tmp_path / "clients.toml"
        file.write_text(file.read_text() + RULE)
        hub.apply()
        load.start()
        load.wait_received(MESSAGES)

        hub.disconnect()
        hub.kill()
        watch.kill()
        # At the cut, these messages are only in their dispatch queues.
        wait_confirmed(load, load.progress().confirmed + MESSAGES)
        node.kill9()
        node.cut_streams_back(written_back)
        cluster.up()
        hub.start()
        watch.start()
        wait_confirmed(load, load.progress().confirmed + MESSAGES)
        verdict = load.finish()
        assert verdict.ok and verdict.reported == 0, verdict

        assert tell_fire_service(hub, new_status(2, "RETOUR", 3)) == ["ARRIVEE", "RETOUR"]
        samu = hub.party(SAMU.id)
        samu.send(forbidden := holding(samu, hub.party(FORBIDDEN.id), SAMPLES["RS-EDA"]))
        samu.reported(501, forbidden["distributionID"], "not-to-it")
        watch.wait_stored(forbidden["distributionID"], "refused")
        watch.wait_verdict(AWAY.id, Reason.NOT_CONNECTED, cases=1)
        assert (
            "events were lost" in hub.output.read_text()
            and "lost its data" not in hub.output.read_text()
        )
        assert json.loads(hub.party(AWAY.id).take("message").body) == waiting
        assert "is stored again" in hub.apply()
