"""A hub made from national files, not edited after the import, serves the national hub's clients.

The parties here know only what their software knew before: their login, vhost, routing key and
queues.
"""

import json
from collections.abc import Callable, Iterator
from itertools import permutations
from typing import Any

import pytest
import yaml

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format, Naming
from router.directory.file import read_directory
from router.settings.pack_folders import shipped_packs
from tests.support.amqp import Closed
from tests.support.conversions import HEADER, SAMPLES
from tests.support.hub import MIB, Hub
from tests.support.messages import Body, inner, message, new_id
from tests.support.national import ACTIVE, NEXSIS, RC, SMUR, V1, V2, V3, entry
from tests.support.party import Party
from tests.support.tls import secret_of
from tests.support.waiting import wait_until
from validators import load_pack

pytestmark = pytest.mark.ci

OLD, MIDDLE, NEW, DIRECT = (f"fr.health.samu{number}" for number in ("010", "020", "76A", "040"))
SEVERAL, WARY, PLATFORM = "fr.health.samu050", "fr.health.samu060", "fr.health.region"
SDIS, LISTED_SDIS = "fr.fire.nexsis.sdisZ", "fr.fire.sdis-01"
HOMES = {OLD: V1, MIDDLE: V2, NEW: V3, DIRECT: RC}
PEERS = {each: f"{each}.peer" for each in (OLD, MIDDLE, NEW)}
HOME_OF_PEER = {peer: HOMES[each] for each, peer in PEERS.items()}
CLIENTS = {
    "clients": [
        *(entry(peer, vhost) for peer, vhost in HOME_OF_PEER.items()),
        entry(OLD, V1),
        entry(MIDDLE, V2),
        entry(NEW, V3, SMUR, common_name=f"{NEW}.fr"),
        entry(DIRECT, V3, RC),
        entry(SEVERAL, V3, V1, SMUR),
        entry(WARY, V3, RC, directCISU=True, inhibitedUseCases=["ResourcesInfoCisuWrapper"]),
        entry(PLATFORM, V3, additional_permissions=[NEW]),
        entry(NEXSIS, RC, ACTIVE, directCISU=True),
        entry(LISTED_SDIS, RC),
    ],
    "majorModelVersionPerVhost": {V1: "v1", V2: "v2", V3: "v3", RC: "v3", ACTIVE: "vactive"},
    "vhostTargetPerHubexPartner": {"fire": ACTIVE},
}
_HEALTH = "CreateCaseHealthWrapper,ResourcesInfoWrapper,ResourcesStatusWrapper"
SUPPORTED = {
    "common": "ReferenceWrapper,ErrorWrapper",
    **dict.fromkeys((V1, V2, V3), _HEALTH),
    **dict.fromkeys((RC, ACTIVE), "CreateCaseWrapper,ResourcesInfoCisuWrapper"),
    SMUR: f"{_HEALTH},GeoResourcesRequestWrapper",
}
GENERATIONS = {V1: "v1", V2: "v2", V3: "v3", RC: "v3", ACTIVE: "v3", SMUR: "v3"}
PACKS = {name: load_pack(shipped_packs() / name) for name in ("v1", "v2", "v3")}
NAME = "Zabriskie"


class Software:
    """A client's software on one vhost. NexSIS' reads and writes XML, for any fire service."""

    def __init__(self, cluster: LocalCluster, client_id: str, vhost: str, login: str) -> None:
        self.is_nexsis, self.pack = client_id == NEXSIS, PACKS[GENERATIONS[vhost]]
        self.writes_xml = self.is_nexsis
        self.id = SDIS if self.is_nexsis else client_id
        client = Client(
            client_id,
            "",
            Naming.FLAT,
            Format.JSON,
            logins=(login,),
            key="fr.fire.sga" * self.is_nexsis,
        )
        self.party = Party(
            client,
            (cluster.address, cluster.amqp_port, vhost, secret_of(cluster, login)),
            self.pack,
        )

    def send(self, to: str, use_case: Body, kind: str = "Report") -> str:
        body = message(self.id, to, kind)
        content = inner(body)
        header = {name: content[name] for name in HEADER}
        content.clear()
        content.update(header | use_case)
        if self.writes_xml:
            self.party.send(
                self.pack.xml.write_message(json.dumps(body).encode()),
                content_type="application/xml",
            )
        else:
            self.party.send(body)
        return str(body["distributionID"])

    def take(self, root: str, kind: str = "message") -> tuple[str, Body]:
        """Return the id and the use case of the next message, which must be valid here and have
        this root."""
        text = self.party.take(kind).body
        text = self.pack.xml.read_message(text).json if self.is_nexsis else text
        assert self.pack.validate_message(text).faults == ()
        whole = json.loads(text)
        assert root in inner(whole), whole
        return whole["distributionID"], {root: inner(whole)[root]}

    def acknowledges(self, identifier: str, sender: Software) -> None:
        self.send(sender.id, {"reference": {"distributionID": identifier}}, "Ack")
        assert sender.take("reference", "ack")[1]["reference"]["distributionID"] == identifier

    def passes(self, use_case: Body, recipient: Software, root: str) -> Body:
        """Send a message, see it arrive and be acknowledged, and return it as it arrived."""
        sent = self.send(recipient.id, use_case)
        identifier, arrived = recipient.take(root)
        assert identifier == sent
        recipient.acknowledges(sent, self)
        return arrived


Connect = Callable[..., Software]


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    folder = tmp_path_factory.mktemp("hub")
    (folder / "clients.yaml").write_text(yaml.safe_dump(CLIENTS))
    (folder / "supported.csv").write_text(
        "".join(f"{vhost};{classes}\n" for vhost, classes in SUPPORTED.items())
    )
    others = [{"name": name, "pack": pack} for name, pack in GENERATIONS.items() if name != V3]
    sections: dict[str, Any] = {
        "topology": {"disk_budget_bytes": 8192 * MIB},
        "workers": {"count": 1},
    }
    with Hub(cluster, folder, (), vhost=V3, other_vhosts=others, **sections) as made:
        (folder / "clients.toml").write_text("")
        files = (str(folder / name) for name in ("clients.yaml", "supported.csv"))
        done = made.hubex("clients", "import", *files, "--config", str(made.config))
        assert done.returncode == 0, done.stderr
        made.clients = read_directory(folder / "clients.toml")
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()
        made.remove()


@pytest.fixture
def connect(hub: Hub) -> Iterator[Connect]:
    """Yield `connect(id, vhost, login)`."""
    made: list[Software] = []

    def connected(client_id: str, vhost: str = "", login: str = "") -> Software:
        login = login or (f"{NEW}.fr" if client_id == NEW else client_id)
        vhost = vhost or (HOMES | HOME_OF_PEER).get(client_id, ACTIVE)
        made.append(Software(hub.cluster, client_id, vhost, login))
        return made[-1]

    yield connected
    print(hub.tail())
    for each in made:
        each.party.close()


def fire_vehicles(case_id: str) -> Body:
    engine = SAMPLES["RC-RI"]["resourcesInfoCisu"]["resource"][1]
    return {"resourcesInfoCisu": {"caseId": case_id, "resource": [engine]}}


def test_ambulance_services_on_three_schema_versions_exchange_cases_and_acknowledgements(
    connect: Connect,
) -> None:
    samus = [connect(each) for each in (OLD, MIDDLE, NEW)]
    cases = {each: samus[-1].passes(SAMPLES["RS-EDA"], each, "createCaseHealth") for each in samus}
    for sender, recipient in permutations(samus, 2):
        assert "Normand" in json.dumps(sender.passes(cases[sender], recipient, "createCaseHealth"))


@pytest.mark.parametrize("client_id", HOMES, ids=HOMES.values())
def test_the_fire_service_hub_and_an_ambulance_service_exchange_cases_and_vehicles_both_ways(
    connect: Connect, client_id: str
) -> None:
    nexsis, samu, is_direct = connect(NEXSIS), connect(client_id), client_id == DIRECT
    case = nexsis.passes(SAMPLES["RC-EDA"], samu, "createCase" if is_direct else "createCaseHealth")
    samu.passes(case, nexsis, "createCase")

    case_id = f"{client_id}.K1"
    vehicles = nexsis.passes(
        fire_vehicles(case_id), samu, "resourcesInfoCisu" if is_direct else "resourcesInfo"
    )
    status = None if is_direct else samu.take("resourcesStatus")[1]
    assert "VSAV1" in json.dumps(vehicles)

    def own(use_case: Body) -> Any:
        """The same in the SAMU's models, about a vehicle of its own."""
        text = (
            json.dumps(use_case)
            .replace("fr.fire.sisXXX.cga-XXX", client_id)
            .replace("VSAV1", "VLM1")
        )
        return json.loads(text.replace('"SIS"', '"SMUR"'))

    for use_case in filter(None, (vehicles, status)):
        (vehicle,) = samu.passes(own(use_case), nexsis, "resourcesInfoCisu")["resourcesInfoCisu"][
            "resource"
        ]
        assert (vehicle["resourceId"][-4:], vehicle["state"]["status"]) == ("VLM1", "ARRIVEE")


# ---- the twelve scenarios of the national regression suite (`tools/tnr`) -------------------------

HEALTH_CASE, SHARED_CASE = "createCaseHealth", "createCase"
SCENARIOS = [
    *((each, PEERS[each], HEALTH_CASE) for each in (OLD, MIDDLE, NEW)),
    (OLD, NEW, HEALTH_CASE),
    (NEW, OLD, HEALTH_CASE),
    *((each, NEXSIS, SHARED_CASE) for each in (OLD, NEW, DIRECT)),
    (NEXSIS, OLD, HEALTH_CASE),
    (NEXSIS, NEW, HEALTH_CASE),
    (NEXSIS, DIRECT, SHARED_CASE),
]


def as_in_the_suite(connect: Connect, client_id: str) -> Software:
    """The suite plays NexSIS in JSON, and the hub answers it in XML."""
    software = connect(client_id)
    software.writes_xml = False
    return software


@pytest.mark.parametrize(("sender_id", "recipient_id", "root"), SCENARIOS)
def test_a_case_of_the_national_regression_suite_arrives_under_its_id_and_is_acknowledged(
    connect: Connect, sender_id: str, recipient_id: str, root: str
) -> None:
    sender, recipient = (as_in_the_suite(connect, each) for each in (sender_id, recipient_id))
    if sender_id in (NEXSIS, DIRECT):
        case = SAMPLES["RC-EDA"]
    else:  # the hub writes the sample in the sender's models
        case = connect(PEERS[NEW]).passes(SAMPLES["RS-EDA"], sender, HEALTH_CASE)
    sender.passes(case, recipient, root)


def test_each_vehicle_list_of_the_national_suite_is_followed_by_all_statuses_even_unchanged_ones(
    hub: Hub, connect: Connect
) -> None:
    """The national hub sends only what has changed, so a lost message is never made good."""
    nexsis, samu = as_in_the_suite(connect, NEXSIS), connect(NEW)
    lists = (
        ["DECLENCHE"],
        ["DEPART"],
        ["DEPART", "DECLENCHE"],
        ["ARRIVEE", "DECLENCHE"],
        ["ARRIVEE", "ARRIVEE", "DECLENCHE"],
        *[["REN-BASE", "FINPEC", "RETOUR"]] * 2,
    )
    messages = 0
    for statuses in lists:
        listed = fire_vehicles(f"{SDIS}.K3")
        (engine,) = listed["resourcesInfoCisu"]["resource"]
        listed["resourcesInfoCisu"]["resource"] = [
            engine
            | {"resourceId": f"{engine['resourceId']}{at}"}
            | {"state": engine["state"] | {"status": status}}
            for at, status in enumerate(statuses)
        ]
        nexsis.passes(listed, samu, "resourcesInfo")
        arrived = [samu.take("resourcesStatus")[1]["resourcesStatus"] for _ in statuses]
        assert [each["state"]["status"] for each in arrived] == statuses
        messages += 1 + len(arrived)
    assert (messages, samu.party.amqp.depth(samu.party.inbox("message"))) == (22, 0)


def with_name(value: Body, health: Body, fire: Body | None, roots: tuple[Body, Body]) -> Body:
    """Return a part of an RS-EDA with `NAME` in each free text that the same part of an RC-EDA
    lacks."""

    def resolved(schema: Body, root: Body) -> Body:
        schema = schema.get("items", schema)
        # The other references are to lists of codes.
        return root["definitions"].get(schema.get("$ref", "").rpartition("/")[2], schema)

    filled = dict(value)
    for key, schema in health["properties"].items():
        part, theirs = resolved(schema, roots[0]), (fire or {}).get("properties", {}).get(key)
        is_list = schema.get("type") == "array"
        if "properties" in part:
            given = [{}]
            if key in value:
                given = value[key] if is_list else [value[key]]
            items = [
                with_name(each, part, theirs and resolved(theirs, roots[1]), roots)
                for each in given
            ]
            if all(each and {*part.get("required", ())} <= {*each} for each in items):
                filled[key] = items if is_list else items[0]
        elif (
            theirs is None
            and part.get("type") == "string"
            and not {"enum", "pattern", "format"} & {*part}
        ):
            filled[key] = [NAME] if is_list else NAME
    return filled


@pytest.mark.parametrize("address", [SDIS, NEXSIS])
def test_a_patient_name_does_not_reach_the_fire_service_hub(connect: Connect, address: str) -> None:
    nexsis, samu, direct = connect(NEXSIS), connect(NEW), connect(DIRECT)
    health, fire = (
        json.loads((shipped_packs() / f"v3/{m}.schema.json").read_bytes())
        for m in ("RS-EDA", "RC-EDA")
    )
    case = with_name(SAMPLES["RS-EDA"]["createCaseHealth"], health, fire, (health, fire))
    # Rescuers need the motorway, so it leaves as text, like the rest of the address
    # (docs/reference/shared-fields.md).
    del case["location"]["detailedAddress"]["highway"]
    assert json.dumps(case).count(NAME) > 20
    extra = {"additionalInformation": {"customMap": [{"key": "who", "value": NAME}]}}
    fire_case = {"createCase": SAMPLES["RC-EDA"]["createCase"] | extra}
    for sender, use_case in ((samu, {"createCaseHealth": case | extra}), (direct, fire_case)):
        sent = sender.send(address, use_case)
        arrived = nexsis.party.take("message")
        assert sent.encode() in arrived.body and NAME not in f"{arrived.body!r} {arrived.headers}"
    report = message(NEW, address, "Error")
    inner(report)["error"] |= {"errorCause": NAME, "sourceMessage": {"who": NAME}}
    samu.party.send(report)
    samu.passes(SAMPLES["RS-EDA"], nexsis, "createCase")
    assert nexsis.party.amqp.get(f"{NEXSIS}.info") is None


def test_a_refusal_for_the_fire_service_hub_is_logged_instead_of_queued(
    hub: Hub, connect: Connect
) -> None:
    nexsis = connect(NEXSIS)
    refused = nexsis.send("fr.health.nobody", SAMPLES["RC-EDA"])
    nexsis.passes(SAMPLES["RC-EDA"], connect(NEW), "createCaseHealth")
    wait_until("the refusal is recorded", lambda: refused in hub.log.read_text("utf-8"))
    assert nexsis.party.amqp.get(f"{NEXSIS}.info") is None


def test_a_multi_vhost_client_receives_on_the_vhost_of_the_sender_or_else_on_its_last_listed(
    connect: Connect,
) -> None:
    on_v1, on_v3, new = connect(SEVERAL, V1), connect(SEVERAL, V3), connect(NEW)
    assert new.passes(SAMPLES["RS-EDA"], on_v3, "createCaseHealth") == SAMPLES["RS-EDA"]
    on_v3.passes(SAMPLES["RS-EDA"], new, "createCaseHealth")
    case = connect(NEXSIS).passes(SAMPLES["RC-EDA"], on_v1, "createCaseHealth")
    on_v1.passes(case, connect(OLD), "createCaseHealth")
    for software in (on_v1, on_v3):
        refused = software.send(
            "fr.health.nobody", {"reference": {"distributionID": new_id(NEW)}}, "Ack"
        )
        software.party.reported(501, refused)


def test_the_login_of_a_hosting_platform_can_act_only_for_the_clients_assigned_to_it(
    connect: Connect,
) -> None:
    platform, sender = connect(NEW, login=PLATFORM), connect(DIRECT, V3)
    sender.passes(SAMPLES["RS-EDA"], platform, "createCaseHealth")
    for client_id, login in ((NEW, NEW), (DIRECT, PLATFORM)):
        with pytest.raises(Closed):
            connect(client_id, V3, login).party.amqp.get(f"{client_id}.message")


def test_an_imported_fire_service_can_send_except_message_types_that_the_recipient_declines(
    connect: Connect,
) -> None:
    sdis, wary = connect(LISTED_SDIS, RC), connect(WARY, RC)
    sdis.party.reported(501, sdis.send(WARY, fire_vehicles(f"{LISTED_SDIS}.K1")), "RC-RI")
    sdis.passes(SAMPLES["RC-EDA"], wary, "createCase")
    sdis.passes(SAMPLES["RC-EDA"], connect(DIRECT), "createCase")


def test_an_imported_vhost_accepts_only_its_supported_message_types(connect: Connect) -> None:
    request = {"geoResourcesRequest": {"resourceId": [f"{NEW}.resource.V1"]}}
    connect(NEW, SMUR).passes(request, connect(SEVERAL, SMUR), "geoResourcesRequest")
    samu = connect(NEW)
    samu.party.reported(501, samu.send(SEVERAL, request), "GEO-REQ")


def test_a_declined_vehicle_list_is_counted_as_declined_and_an_unroutable_case_as_unreported(
    hub: Hub, connect: Connect
) -> None:
    nexsis, before = connect(NEXSIS), hub.metric("hubex_unreported_total")
    nexsis.send(WARY, fire_vehicles(f"{SDIS}.K2"))
    wait_until(
        "it is counted",
        lambda: hub.metric("hubex_sender_messages_total", sender=NEXSIS, outcome="declined"),
    )
    assert hub.metric("hubex_unreported_total") == before
    nexsis.send("fr.health.nobody", SAMPLES["RC-EDA"])
    wait_until(
        "a lost case does raise it", lambda: hub.metric("hubex_unreported_total") == before + 1
    )
