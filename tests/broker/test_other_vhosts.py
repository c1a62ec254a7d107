"""A SAMU that speaks v1, one that speaks v3 and a fire service write to each other as if they spoke
the same."""

import asyncio
import json
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import pytest

from deploy.local import LocalCluster
from router import names
from router.broker.cases_link import CasesLink
from router.broker.connection import amqp_url
from router.conversions.context import own_id
from router.conversions.vehicles import Fleet
from router.core.directory.clients import Client, Format
from router.core.routing.fleets import Fleets
from router.tasks import cancel_all
from tests.support.amqp import Properties
from tests.support.conversions import HEADER, SAMPLES, copy_with_maps, holding
from tests.support.growing import rc_ri
from tests.support.hub import MIB, Hub
from tests.support.messages import Body, inner
from tests.support.party import Party

OLD, NEW, FIRE, MAPPED = "conversion-v1", "conversion-v3", "conversion-15-18", "conversion-maps"
SAMU_OLD = Client("fr.health.samu140", vhosts=(OLD,))
SAMU_NEW = Client("fr.health.samu500", vhosts=(NEW,))
SDIS = Client("fr.fire.sdis50", format=Format.JSON, vhosts=(FIRE,))
SAMU_MAPPED = Client("fr.health.samu760", vhosts=(MAPPED,))
CASE = "fr.health.samu500.C1"
AT = "2026-01-12T08:{:02d}:00+01:00"
ABOUT_PATIENTS = ("Alice", "Normand", "2011-05-11", "P13Y", "T58", "Asthmatique", "patient.DRFR")
"""What the RS-EDA of the samples says of patients alone."""
MAPS = {
    "from_rs_to_cisu_whats_happen": {"C02.17.00": ("C10.02.01", "Mort suspecte")},
    "from_cisu_to_rs_whats_happen": {"C04.07.00": ("C04.08.00", "Autre incendie")},
}


@pytest.fixture(scope="module")
def running(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    fire = [
        {"name": name, "pack": pack, "perimeter": "15-18"}
        for name, pack in ((FIRE, "v3"), (MAPPED, "site"))
    ]
    others = ({"name": NEW, "pack": "v3"}, *fire)
    room = {"disk_budget_bytes": 6144 * MIB}
    clients = (SAMU_OLD, SAMU_NEW, SDIS, SAMU_MAPPED)
    folder = tmp_path_factory.mktemp("hub")
    copy_with_maps("v3", folder / "packs" / "site", MAPS)
    schema = json.loads((file := folder / "packs" / "site" / "RC-RI.schema.json").read_bytes())
    schema["definitions"]["resource"]["properties"]["vehicleType"] = {
        "type": "string",
        "enum": ["SIS", "AUTRE"],
    }
    file.write_text(json.dumps(schema))
    with Hub(
        cluster,
        folder,
        clients,
        vhost=OLD,
        pack="v1",
        other_vhosts=others,
        topology=room,
        workers={"count": 1},
    ) as made:
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()
        assert made.events("notice", level="error") == []
        made.remove()


@pytest.fixture
def hub(running: Hub) -> Iterator[Hub]:
    yield running
    print(running.tail())


def taken(party: Party, kind: str = "message") -> tuple[Body, Body, dict[str, Any]]:
    """The next message, valid in its recipient's models: the whole, its use case, its AMQP
    headers."""
    arrived = party.take(kind)
    assert party._pack.validate_message(arrived.body).faults == ()
    whole = json.loads(arrived.body)
    return (
        whole,
        {name: value for name, value in inner(whole).items() if name not in HEADER},
        arrived.headers,
    )


def acknowledges(recipient: Party, whole: Body, sender: Party) -> str:
    """The distributionID that the sender gets an acknowledgement about."""
    recipient.send(
        holding(
            recipient, sender, {"reference": {"distributionID": whole["distributionID"]}}, "Ack"
        )
    )
    return str(taken(sender, "ack")[1]["reference"]["distributionID"])


def test_each_recipient_gets_an_emergency_case_converted_to_the_schema_of_its_vhost(
    hub: Hub,
) -> None:
    old, new, sdis = (hub.party(client.id) for client in (SAMU_OLD, SAMU_NEW, SDIS))
    for recipient, root, way in (
        (old, "createCaseHealth", "v3 15-15 > v1 15-15"),
        (sdis, "createCase", "v3 15-15 > v3 15-18"),
    ):
        case = holding(new, recipient, SAMPLES["RS-EDA"])
        new.send(case)
        whole, use_case, headers = taken(recipient)
        assert (whole["distributionID"], list(use_case)) == (case["distributionID"], [root])
        assert headers["x-hub-conversion"].startswith(way)
        assert acknowledges(recipient, whole, new) == case["distributionID"]
    told = json.dumps((whole, headers), ensure_ascii=False, default=str)
    assert "patient" in hub.wait_event("forwarded", recipient=SDIS.id)["lost"]
    logged = hub.log.read_text("utf-8")
    assert [text for text in ABOUT_PATIENTS if text in told or text in logged] == []
    for recipient in (old, new):
        sdis.send(holding(sdis, recipient, SAMPLES["RC-EDA"]))
        assert list(taken(recipient)[1]) == ["createCaseHealth"]


def test_a_client_on_the_oldest_schemas_sends_to_other_vhosts_and_gets_acknowledgements(
    hub: Hub,
) -> None:
    """Its vehicle status to the fire service, sent without a vehicle list, is refused."""
    old, new, sdis = (hub.party(client.id) for client in (SAMU_OLD, SAMU_NEW, SDIS))
    new.send(holding(new, old, SAMPLES["RS-EDA"]))
    in_its_words = taken(old)[1]
    for recipient, root in ((new, "createCaseHealth"), (sdis, "createCase")):
        case = holding(old, recipient, in_its_words)
        old.send(case)
        whole, use_case, _ = taken(recipient)
        assert (whole["distributionID"], list(use_case)) == (case["distributionID"], [root])
        assert acknowledges(recipient, whole, old) == case["distributionID"]
    change = {"caseId": CASE, "resourceId": f"{SAMU_OLD.id}.resource.1", "status": "DEPART"}
    unannounced = holding(old, sdis, {"resourcesStatus": {**change, "datetime": AT.format(0)}})
    old.send(unannounced)
    old.reported(501, unannounced["distributionID"], "RS-RI")


def test_codes_are_translated_both_ways_between_two_fire_service_vhosts_with_different_codes(
    hub: Hub,
) -> None:
    sdis, mapped = hub.party(SDIS.id), hub.party(SAMU_MAPPED.id)
    for sender, recipient, code, new in (
        (sdis, mapped, "C02.17.00", "C10.02.01"),
        (mapped, sdis, "C04.07.00", "C04.08.00"),
    ):
        case = {
            **SAMPLES["RC-EDA"]["createCase"],
            "qualification": {"whatsHappen": {"code": code, "label": "Fait"}},
        }
        sender.send(holding(sender, recipient, {"createCase": case}))
        whole, use_case, headers = taken(recipient)
        fact = use_case["createCase"]["qualification"]["whatsHappen"]
        assert fact["code"] == new and fact["label"].endswith(f"{code} : Fait)")
        way, _, fields = headers["x-hub-conversion"].partition("lost")
        assert way.startswith("v3 15-18 > v3 15-18") and "qualification.whatsHappen" in fields
        assert acknowledges(recipient, whole, sender) == whole["distributionID"]


def test_a_vehicle_invalid_in_another_fire_service_vhost_is_left_out_and_reported_to_the_sender(
    hub: Hub,
) -> None:
    sdis, mapped = hub.party(SDIS.id), hub.party(SAMU_MAPPED.id)
    engine = {**SAMPLES["RC-RI"]["resourcesInfoCisu"]["resource"][0], "vehicleType": "SIS"}
    other = {**engine, "resourceId": f"{SAMU_MAPPED.id}.resource.other", "vehicleType": "AUTRE"}
    for vehicles, said in (
        ([other], "was not delivered"),
        ([engine, other], "was delivered, but without"),
    ):
        mapped.send(
            holding(mapped, sdis, {"resourcesInfoCisu": {"caseId": CASE, "resource": vehicles}})
        )
        mapped.report(600, said, other["resourceId"])
    assert taken(sdis)[1]["resourcesInfoCisu"]["resource"] == [engine]


def test_vehicle_messages_are_converted_both_ways_and_vehicles_left_out_are_reported_to_the_sender(
    hub: Hub,
) -> None:
    new, old, sdis = (hub.party(client.id) for client in (SAMU_NEW, SAMU_OLD, SDIS))
    state = {"datetime": AT.format(0), "status": "DEPART"}
    vehicle = {
        **SAMPLES["RS-RI"]["resourcesInfo"]["resource"][0],
        "vehicleType": "SMUR.VLM",
        "state": [state],
    }
    unknown = {"caseId": CASE, "resourceId": vehicle["resourceId"], "state": state}
    refused = holding(new, sdis, {"resourcesStatus": unknown})
    new.send(refused)
    new.reported(600, refused["distributionID"], "RS-RI")
    ambulance = {
        **vehicle,
        "resourceId": f"{SAMU_NEW.id}.resource.private",
        "vehicleType": "TSU.AMB",
    }
    both = holding(new, sdis, {"resourcesInfo": {"caseId": CASE, "resource": [vehicle, ambulance]}})
    new.send(both)
    assert [each["state"] for each in taken(sdis)[1]["resourcesInfoCisu"]["resource"]] == [state]
    new.reported(600, both["distributionID"], ambulance["resourceId"])
    for minute, status in enumerate(("ARRIVEE", "PEC", "RETOUR"), 1):
        change = {**unknown, "state": {"datetime": AT.format(minute), "status": status}}
        new.send(holding(new, sdis, {"resourcesStatus": change}))
        assert taken(sdis)[1]["resourcesInfoCisu"]["resource"][0]["state"]["status"] == status
        new.report(600, "was delivered, but without", ambulance["resourceId"])

    engine = {**SAMPLES["RC-RI"]["resourcesInfoCisu"]["resource"][0], "state": state}
    sent = holding(sdis, old, {"resourcesInfoCisu": {"caseId": CASE, "resource": [engine]}})
    sdis.send(sent)
    assert list(taken(old)[1]) == ["resourcesInfo"]
    whole, use_case, _ = taken(old)
    assert use_case["resourcesStatus"]["status"] == "DEPART"
    assert whole["distributionID"] != sent["distributionID"]
    assert acknowledges(old, whole, sdis) == sent["distributionID"]
    broken = {**engine, "state": {**state, "availability": False}, "freetext": ["En panne"]}
    sdis.send(holding(sdis, old, {"resourcesInfoCisu": {"caseId": CASE, "resource": [broken]}}))
    assert "En panne" in json.dumps(taken(old)[1]["resourcesInfo"])
    assert taken(old)[1]["resourcesStatus"]["availability"] is False


def test_the_fire_service_gets_no_vehicle_status_from_a_past_or_cancelled_mission(hub: Hub) -> None:
    """A status dated in the future, or one that arrives late, does not hide the current one."""
    new, sdis = hub.party(SAMU_NEW.id), hub.party(SDIS.id)
    one, two = (f"{SAMU_NEW.id}.resource.{name}" for name in ("S1", "S2"))

    def state(status: str, ahead_seconds: float) -> Body:
        return {"status": status, "datetime": date_in(ahead_seconds)}

    def listed(case: str, *states: Body | None, **more: str) -> Body:
        plain = {"datetime": AT.format(0), "vehicleType": "SMUR"}
        each = zip((two, one), states, strict=False)
        vehicles = [
            plain | {"resourceId": name} | ({"state": [own]} if own else more) for name, own in each
        ]
        return {"resourcesInfo": {"caseId": f"{CASE}{case}", "resource": vehicles}}

    def changed(case: str, vehicle: str, new_state: Body) -> Body:
        return {
            "resourcesStatus": {
                "caseId": f"{CASE}{case}",
                "resourceId": vehicle,
                "state": new_state,
            }
        }

    def tell(
        use_case: Body, kind: str = "Report", *report: str, ahead_seconds: float = 0
    ) -> dict[str, str]:
        sent = holding(new, sdis, use_case, kind) | {"dateTimeSent": date_in(ahead_seconds)}
        new.send(sent)
        if report:
            new.reported(600, sent["distributionID"], *report)
        told = taken(sdis)[1]["resourcesInfoCisu"]["resource"]
        return {each["resourceId"]: each["state"]["status"] for each in told}

    def date_in(seconds: float) -> str:
        return datetime.fromtimestamp(int(time.time() + seconds), UTC).isoformat()

    left, arrived, without_one = (
        state("DEPART", -90),
        state("ARRIVEE", -30),
        f"was delivered, but without {one}",
    )
    for kind in ("Report", "Cancel"):
        tell(listed("K1", left, arrived), kind)
    assert tell(listed("K1", left, None), "Report", without_one) == {two: "DEPART"}

    tell(listed("K2", left, state("FINPEC", -60)))
    tell(listed("K2", left))
    assert tell(
        listed("K2", left, None, requestId=f"{SDIS.id}.request.2"), "Report", without_one
    ) == {two: "DEPART"}

    tell(listed("K3", left, left))
    for kind in ("Report", "Cancel"):
        tell(changed("K3", one, arrived), kind)
    assert tell(changed("K3", two, arrived), "Report", without_one) == {two: "ARRIVEE"}

    for case, clock_ahead_seconds in (("K4", 0), ("K5", 7200)):
        tell(listed(case, state("DEPART", 7200)), ahead_seconds=clock_ahead_seconds)
        assert tell(changed(case, two, arrived)) == {two: "ARRIVEE"}
    assert tell(changed("K4", two, left), "Report", "The message was delivered.", two) == {
        two: "ARRIVEE"
    }


def test_a_vehicle_list_that_would_expand_to_a_huge_size_is_refused_and_a_normal_one_passes(
    hub: Hub,
) -> None:
    new, sdis = hub.party(SAMU_NEW.id), hub.party(SDIS.id)
    bloated, honest = (holding(sdis, new, rc_ri(300)) for _ in range(2))
    inner(bloated)["recipient"] = [{"name": "x" * 1000, "URI": "hubex:x"}] * 400
    sdis.send(bloated)
    sdis.send(honest)
    error = taken(sdis, "info")[1]["error"]
    assert (error["errorCode"]["statusCode"], error["referencedDistributionID"]) == (
        600,
        bloated["distributionID"],
    )
    assert f"more than {2 * MIB} bytes in all" in error["errorCause"]
    arrived = [own_id(taken(new)[0]["distributionID"]) for _ in range(301)]
    assert set(arrived) == {honest["distributionID"]}


def test_a_message_rejected_in_another_vhost_is_reported_in_the_vhost_of_its_sender(
    hub: Hub,
) -> None:
    new, old = hub.party(SAMU_NEW.id), hub.party(SAMU_OLD.id)
    case = holding(new, old, SAMPLES["RS-EDA"])
    new.send(case)
    old.take("message", settle="reject")
    new.reported(500, case["distributionID"], "rejected", marked=True)


def test_a_trace_follows_a_message_into_the_other_vhost_and_back(hub: Hub) -> None:
    source = "--config", str(hub.config), "--log", str(hub.log)
    new, sdis = hub.party(SAMU_NEW.id), hub.party(SDIS.id)
    case = holding(new, sdis, SAMPLES["RS-EDA"])
    new.send(case)
    sdis.send(
        holding(
            sdis,
            new,
            {"reference": {"distributionID": taken(sdis)[0]["distributionID"], "refused": True}},
            "Ack",
        )
    )
    taken(new, "ack")
    hub.wait_event("forwarded", references=case["distributionID"])
    assert (
        "delivered and refused by its recipient"
        in hub.hubex("trace", case["distributionID"], *source).stdout
    )

    engine = SAMPLES["RC-RI"]["resourcesInfoCisu"]["resource"][0]
    engines = holding(
        sdis, new, {"resourcesInfoCisu": {"caseId": f"{CASE}3", "resource": [engine]}}
    )
    sdis.send(engines)
    taken(new)
    new.take("message", settle="reject")  # the second of the two messages that it became
    sdis.reported(500, engines["distributionID"], "rejected", marked=True)
    hub.wait_event("refused", distribution_id=engines["distributionID"])
    assert (
        "not delivered: rejected" in hub.hubex("trace", engines["distributionID"], *source).stdout
    )


def test_vehicle_state_survives_a_restart_of_the_router(hub: Hub) -> None:
    new, sdis = hub.party(SAMU_NEW.id), hub.party(SDIS.id)
    state = {"datetime": AT.format(0), "status": "DEPART"}
    vehicle = {
        **SAMPLES["RS-RI"]["resourcesInfo"]["resource"][0],
        "vehicleType": "SMUR.VLM",
        "state": [state],
    }
    case = f"{CASE}2"
    new.send(holding(new, sdis, {"resourcesInfo": {"caseId": case, "resource": [vehicle]}}))
    taken(sdis)
    assert hub.stop() == 0
    hub.start()
    change = {
        "caseId": case,
        "resourceId": vehicle["resourceId"],
        "state": {**state, "status": "ARRIVEE"},
    }
    new.send(holding(new, sdis, {"resourcesStatus": change}))
    assert taken(sdis)[1]["resourcesInfoCisu"]["resource"][0]["state"]["status"] == "ARRIVEE"


def test_a_recreated_vehicle_stream_is_read_from_the_start_without_restoring_older_state(
    hub: Hub, cluster: LocalCluster
) -> None:
    """After a restore of the broker the stream is a new one, and shorter than what the worker has
    read."""
    older, newer, fleets = Fleet(listed_at=1.0), Fleet(listed_at=2.0), Fleets()
    record = Fleets().put("samu", "case", older, time.time(), MIB)
    login = cluster.address, cluster.amqp_port, OLD, cluster.admin_user, cluster.admin_password
    url = amqp_url(*login, tls=False, heartbeat_seconds=30, name="cases")

    def restore(copies: int) -> None:
        hub.admin.call("queue_delete", queue=names.CASES)
        hub.apply()
        for _ in range(copies):
            hub.admin.publish(names.CASES, "", record, Properties(delivery_mode=2))
            assert hub.admin.confirm()

    async def read_two_streams() -> None:
        link = CasesLink(url, lambda: None, fleets, print)
        for known, copies in ((older, 5), (newer, 1)):
            restore(copies)
            reading = asyncio.create_task(link.run())
            caught_up = await link.catch_up(30.0)
            await cancel_all(reading)
            assert caught_up and fleets.get("samu", "case", time.time()) == known
            fleets.put("samu", "case", newer, time.time(), MIB)

    asyncio.run(read_two_streams())
