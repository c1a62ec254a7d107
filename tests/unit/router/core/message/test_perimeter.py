"""Tests that no patient data leaves the health force, in any model and however it is quoted."""

import json
from pathlib import Path
from random import Random
from typing import Any

import orjson
import pytest

from admin.topology.forces import unknown_force_warnings
from router.conversions.convert import FIRE_PERIMETER, Side
from router.conversions.crossing import HEALTH_ROOTS, NO_CAUSE, PATIENT_FIELDS
from router.core.directory.clients import Client, Format
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.directory.version import Content
from router.core.directory.vhost_view import Directory
from router.core.message.envelope import ValidMessage, fast_read
from router.core.message.perimeter import MAY_LEAVE, must_reduce
from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Decision, Forward, Refuse, Relay
from router.core.routing.relay import convert_for_reader
from tests.support.perimeter import CANARY, full, with_new_model
from tests.unit.router.core.making import (
    CLIENTS,
    FIRE,
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    XML,
    body,
    delivery,
    error,
    reference,
    report_for,
    rules,
    rules_between,
)
from tests.unit.validators.support import PACKS, header, pack
from validators import KnownWhole, load_pack
from validators.model import Array, Node, Object

XML_SDIS = Client("fr.fire.xml", format=Format.XML)
LOOK_ALIKES = (
    Client("fr.healthy.samu"),
    Client("fr.health"),
    Client("fr.health.fire", force="fr.fire", speaks_for=("fr.cisu", "sga-nexsis")),
)
HUBS = (*CLIENTS, XML_SDIS, *LOOK_ALIKES)
HEALTH_ONLY = [
    (name, case.model, case.root)
    for name in PACKS
    for case in pack(name).manifest.use_cases
    if case.model not in MAY_LEAVE
]


def content(message: Any, **beside: Any) -> list[Any]:
    return [{"jsonContent": {"embeddedJsonContent": {**beside, "message": message}}}]


def decided(
    parts: list[Any], recipient: Client | str = SDIS, name: str = "v3", **changes: Any
) -> Decision:
    sender = changes.pop("sender", SAMU)
    kind = changes.pop("kind", "Report")
    text = body(sender, recipient, content=parts, distributionKind=kind)
    values: dict[str, Any] = {}
    if sender.wire_format is Format.XML:
        text, values = pack(name).xml.write_message(text), {"content_type": "application/xml"}
    key = sender.publish_keys[{"Ack": 1, "Error": 2}.get(kind, 0)]
    return decide(delivery(text, key, **values), rules(pack(name), HUBS, **changes), NOW)


def refused(decision: Decision, name: str = "v3") -> str:
    """Return the cause of a refusal, after checking that it quotes nothing from the message."""
    assert isinstance(decision, Refuse) and decision.code == Code.UNROUTABLE_MESSAGE, decision
    told = report_for(delivery(b"{}"), decision, rules(pack(name)), NOW)
    assert told is None or CANARY.encode() not in told.body
    return decision.cause


@pytest.mark.parametrize(("name", "model", "root"), HEALTH_ONLY, ids=lambda value: str(value))
def test_a_message_type_reserved_for_health_services_is_delivered_only_to_health_recipients(
    name: str, model: str, root: str
) -> None:
    case = full(pack(name).use_cases[root].node, Random(1))
    parts = content({**header(), root: case})
    assert "patient" not in case or CANARY in json.dumps(case["patient"])
    assert isinstance(decided(parts, SAMU2, name), Forward)
    anybody = Sharing(SharingPolicy(None, (SharingRule("all", True),)), HUBS)
    open_hub = (Client(SDIS.id, groups=("santé",)), SAMU)
    for recipient in (SDIS, FIRE, XML_SDIS, *LOOK_ALIKES, "fr.cisu.behind.a-hub", "sga-nexsis"):
        for text in (
            refused(decided(parts, recipient, name), name),
            refused(decided(parts, recipient, name, sharing=anybody), name),
        ):
            french, english = text.split(" / ")
            instead = french.rpartition("envoyez ")[2].rstrip(".")
            assert model in french and f"send {instead} " in english
            assert instead in MAY_LEAVE and instead in {
                case.model for case in pack(name).manifest.use_cases
            }
    own = rules(pack(name), open_hub)
    refused(decide(delivery(body(SAMU, SDIS, content=parts), SAMU.publish_keys[0]), own, NOW), name)
    refused(decided([reference(), *parts], SDIS, name), name)


@pytest.mark.parametrize(("name", "model", "root"), HEALTH_ONLY, ids=lambda value: str(value))
def test_a_health_only_message_type_is_not_routed_via_the_hub_of_another_emergency_service(
    name: str, model: str, root: str
) -> None:
    """This holds for every such hub, whichever parties it claims to speak for."""
    parts = content({**header(), root: full(pack(name).use_cases[root].node, Random(1))})
    police = Client("fr.police.hub", speaks_for=("fr.police", "fr.health", "sga-nexsis"))
    health = Client("fr.health.partner", speaks_for=("fr.health", "fr.gendarmerie"))
    for hub, recipient in (
        (police, "fr.police.pn75"),
        (police, "sga-nexsis"),
        (police, "fr.health.samu"),
        (health, "fr.gendarmerie.x"),
    ):
        known = rules(pack(name), directory=Directory((SAMU, hub), "test", (), "fr.health.hub"))
        refused(decide(delivery(body(SAMU, recipient, content=parts)), known, NOW), name)


def on_hub_of(force: str, partner: Client | None, parts: list[Any]) -> tuple[bytes, Decision]:
    """Send a message to a room of another force's hub, from a neighbour or from a SAMU."""
    room, neighbour = (Client(f"fr.{force}.{name}", format=Format.JSON) for name in "ab")
    client = partner or neighbour
    text = body(SAMU if partner else neighbour, room, content=parts)
    directory = Directory((room, client), "test", (), f"fr.{force}.hub")
    return text, decide(delivery(text, client.publish_keys[0]), rules(directory=directory), NOW)


def with_patient_fields() -> list[list[Any]]:
    case = full(pack().use_cases["createCaseHealth"].node, Random(1))
    truck = {"truck": "CCF 4", "weight": 12_000}
    return [content({"customContent": truck}), content({**header(), "createCaseHealth": case})]


@pytest.mark.parametrize("force", ("fire", "police", "customs"))
def test_the_hub_of_another_force_carries_its_own_clients_messages_unchanged(force: str) -> None:
    for parts in (*with_patient_fields(), case_with(additionalInformation=CUSTOM)):
        text, made = on_hub_of(force, None, parts)
        assert isinstance(made, Forward) and (made.body, made.drops_properties) == (text, False)


@pytest.mark.parametrize("force", ("fire", "police"))
@pytest.mark.parametrize("partner_id", ("fr.health.hub", "fr.gendarmerie.hub"))
def test_patient_data_from_a_samu_behind_any_partner_do_not_reach_another_force(
    force: str, partner_id: str
) -> None:
    partner = Client(partner_id, speaks_for=("fr.health",))
    for parts in with_patient_fields():
        refused(on_hub_of(force, partner, parts)[1])
    _, made = on_hub_of(force, partner, case_with(additionalInformation=CUSTOM))
    assert isinstance(made, Forward) and b"Verdurel" not in made.body and made.drops_properties


def on_fire_hub(client: Client, sender: str, parts: list[Any]) -> Decision:
    directory = Directory((SDIS, client), "test", (), "fr.fire.hub")
    sent = delivery(body(sender, SDIS, content=parts), client.publish_keys[0])
    return decide(sent, rules(directory=directory), NOW)


@pytest.mark.parametrize("is_relayed", (False, True))
@pytest.mark.parametrize(
    "sender", ("samu050", "fr.Health.samu050", "fr.sante.a", "fr.health", "fr.fired.a", "fr.Fire.a")
)
def test_patient_data_from_a_sender_of_no_known_force_do_not_reach_a_fire_service(
    sender: str, is_relayed: bool
) -> None:
    client = Client("fr.police.hub", speaks_for=(sender,)) if is_relayed else Client(sender)
    for parts in with_patient_fields():
        refused(on_fire_hub(client, sender, parts))
    made = on_fire_hub(client, sender, case_with(additionalInformation=CUSTOM))
    assert isinstance(made, Forward) and b"Verdurel" not in made.body and made.drops_properties


@pytest.mark.parametrize(
    ("client", "sender"),
    (
        (Client("fr.police.pn75"), "fr.police.pn75"),
        (Client("pn75", force="fr.police"), "pn75"),
        (Client("fr.police.hub", speaks_for=("fr.gendarmerie",)), "fr.gendarmerie.a"),
        (Client("sdis50", force="fr.fire"), "sdis50"),
    ),
)
def test_a_sender_that_is_known_to_be_of_another_force_reaches_a_fire_service_unfiltered(
    client: Client, sender: str
) -> None:
    for parts in with_patient_fields():
        made = on_fire_hub(client, sender, parts)
        assert isinstance(made, Forward) and not made.drops_properties


@pytest.mark.parametrize(
    ("client", "sender"),
    (
        (Client("samu050", force="fr.sante"), "samu050"),
        (Client("fr.health.samu050", force="fr.samu"), "fr.health.samu050"),
        (Client("fr.police.samu", force="fr.helth"), "fr.police.samu"),
        (Client("partner", force="fr.sante", speaks_for=("fr.sante",)), "fr.sante.samu050"),
    ),
)
def test_a_force_that_is_not_known_lifts_no_filter_and_the_plan_names_its_client(
    client: Client, sender: str
) -> None:
    for parts in with_patient_fields():
        refused(on_fire_hub(client, sender, parts))
    (warning,) = unknown_force_warnings(Content((client, SDIS)), "fr.fire.hub")
    assert f"client {client.id} " in warning and "fr.health" in warning.partition("`force`")[2]


@pytest.mark.parametrize(("force", "is_filtered"), (("fr.customs", False), ("fr.health", True)))
def test_the_hubs_own_force_lifts_the_filter_unless_it_is_health(
    force: str, is_filtered: bool
) -> None:
    client = Client("room", force=force)
    directory = Directory((SDIS, client), "test", (), f"{force}.hub")
    for parts in with_patient_fields():
        sent = delivery(body(client, SDIS, content=parts), client.publish_keys[0])
        made = decide(sent, rules(directory=directory), NOW)
        assert isinstance(made, Refuse if is_filtered else Forward)
    assert not list(unknown_force_warnings(Content((client, SDIS)), f"{force}.hub"))


def road_closed(folder: Path, may_leave_health: list[str], message: dict[str, Any]) -> Decision:
    """Send a message to a fire service, with a pack that has a model which hubex does not know."""
    known = rules(load_pack(with_new_model(folder, may_leave_health)))
    text = body(SAMU, SDIS, content=content({**header(), **message}))
    return decide(delivery(text), known, NOW)


ROAD = {"roadClosed": {"road": "D 972"}}


def test_a_new_model_stays_with_health_services_and_the_report_says_why(tmp_path: Path) -> None:
    assert "operator has not allowed RC-XY to leave" in refused(road_closed(tmp_path, [], ROAD))


def test_a_new_model_that_may_leave_the_health_force_arrives_without_its_unknown_fields(
    tmp_path: Path,
) -> None:
    made = road_closed(tmp_path, ["RC-XY"], ROAD | {"nom": "Verdurel"})
    assert isinstance(made, Forward) and b"D 972" in made.body and b"Verdurel" not in made.body


@pytest.mark.parametrize("root", ("roadClosed", "createCaseHealth"))
def test_patient_data_for_a_fire_service_is_refused_even_if_the_pack_allows_its_model(
    tmp_path: Path, root: str
) -> None:
    case = full(pack().use_cases["createCaseHealth"].node, Random(1))
    sent = case if root == "createCaseHealth" else {"road": "D 972", "patient": CANARY}
    assert "patient's data" in refused(road_closed(tmp_path, ["RC-XY", "RS-EDA"], {root: sent}))


def reduced(decision: Decision) -> None:
    """Assert that a report is delivered with its code and id alone."""
    assert isinstance(decision, Forward) and CANARY.encode() not in decision.body
    assert (
        b"sourceMessage" not in decision.body
        and "errorCause" in decision.lost
        and "errorCause" in decision.filled
    )


def test_an_error_report_to_another_emergency_service_loses_its_texts_even_within_one_vhost() -> (
    None
):
    report = error(
        errorCause=f"Patient(nom={CANARY})", errorCode={"statusCode": 300, "statusString": CANARY}
    )
    report["jsonContent"]["embeddedJsonContent"]["beside"] = CANARY
    reduced(decided([report], SDIS, kind="Error"))
    from_fire = decided([report], SAMU, kind="Error", sender=SDIS)
    assert isinstance(from_fire, Forward) and CANARY.encode() in from_fire.body


def case_with(**more: Any) -> list[Any]:
    """Return the content of a full RC-EDA, without `additionalInformation` unless it is given."""
    case = full(pack().use_cases["createCase"].node, Random(1))
    del case["additionalInformation"]
    return content({**header(), "createCase": case | more})


CUSTOM = {"customMap": [{"key": "nom", "value": "Verdurel"}]}


@pytest.mark.parametrize("sender", (SAMU, XML), ids=("from JSON", "from XML"))
@pytest.mark.parametrize("recipient", (SDIS, XML_SDIS), ids=("to JSON", "to XML"))
def test_a_case_from_an_ambulance_service_to_a_fire_service_loses_its_custom_key_value_pairs(
    sender: Client, recipient: Client
) -> None:
    made = decided(case_with(additionalInformation=CUSTOM), recipient, sender=sender)
    assert isinstance(made, Forward) and (made.lost, made.filled) == (
        ("additionalInformation",),
        (),
    )
    assert made.converted_to is recipient.wire_format  # or no header would tell the loss
    text = made.body if recipient is SDIS else pack().xml.read_message(made.body).json
    assert orjson.loads(text)["content"] == case_with()


def test_unknown_fields_next_to_an_emergency_case_do_not_reach_a_fire_service() -> None:
    content = case_with()
    embedded = content[0]["jsonContent"]["embeddedJsonContent"]
    embedded["victime"] = embedded["message"]["nomPatient"] = "Dupont"
    made = decided(content, SDIS)
    assert (
        isinstance(made, Forward)
        and made.lost
        and orjson.loads(made.body)["content"] == case_with()
    )


def test_custom_key_value_pairs_are_removed_for_a_fire_service_however_the_json_is_written() -> (
    None
):
    custom = case_with(additionalInformation=CUSTOM)
    plain = body(SAMU, SDIS, content=custom)
    for text in (
        plain.replace(b"customMap", b"custom\\u004dap"),
        plain.replace(b'"Verdurel"}]}', b'"Verdurel"}]},"additionalInformation":{}'),
        body(SAMU, SDIS, content=[*case_with(), *custom]),
    ):
        made = decide(delivery(text), rules(), NOW)
        assert isinstance(made, Forward) and b"Verdurel" not in made.body


def test_a_duplicate_json_key_cannot_smuggle_patient_data_to_a_fire_service() -> None:
    report = body(SAMU, SDIS, content=[error(errorCause=NO_CAUSE)], distributionKind="Error")
    twice = report.replace(b'"errorCause"', b'"errorCause":"Verdurel","errorCause"')
    for text in (report, twice):
        made = decide(delivery(text, SAMU.publish_keys[2]), rules(), NOW)
        assert isinstance(made, Forward) and orjson.loads(made.body) == orjson.loads(report)
        assert b"Verdurel" not in made.body and (made.converted_to is None) == (text is report)
    for hidden in (b'{"patient":"\\u00e9"}', b'{"p\\u0061tient":1}'):
        text = body(SAMU, SDIS).replace(
            b'"reference":', b'"more":%b,"more":1,"reference":' % hidden
        )
        refused(decide(delivery(text), rules(), NOW))


def test_custom_key_value_pairs_are_also_removed_between_two_vhosts_for_fire_services() -> None:
    side = Side("v3", FIRE_PERIMETER)
    between = rules_between(side, side, (SAMU,), (SDIS,))
    convert = decide(
        delivery(body(SAMU, SDIS, content=case_with(additionalInformation=CUSTOM))), between, NOW
    )
    assert isinstance(convert, Convert)
    made = convert_for_reader(convert, None, between)
    assert (
        isinstance(made, Relay)
        and b"Verdurel" not in made.bodies[0]
        and made.lost == ("additionalInformation",)
    )


def test_a_case_is_forwarded_byte_for_byte_unless_its_custom_key_value_pairs_must_be_removed() -> (
    None
):
    custom = case_with(additionalInformation=CUSTOM)
    for sender, recipient, parts in (
        (SAMU, SAMU2, custom),
        (SDIS, SAMU, custom),
        (SAMU, SDIS, case_with()),
        (SAMU, SDIS, case_with(freetext=["no customMap"], additionalInformation={})),
    ):
        text = json.dumps(orjson.loads(body(sender, recipient, content=parts)), indent=1).encode()
        made = decide(delivery(text, sender.publish_keys[0]), rules(), NOW)
        assert isinstance(made, Forward) and (made.body, made.converted_to) == (text, None)


def quotes() -> dict[str, Any]:
    """List the ways in which an error report can quote a health message."""
    case = full(pack().use_cases["createCaseHealth"].node, Random(1))
    whole = orjson.loads(body(SAMU, SAMU2, content=content({**header(), "createCaseHealth": case})))
    return {
        "whole": whole,
        "message": {"message": {"createCaseHealth": {}, "x": CANARY}},
        "body": case,
        "patient": {"patient": [{"x": CANARY}]},
        "identity": {"a": {"b": {"strictFeatures": {"birthName": CANARY}}}},
        "as JSON text": {"text": json.dumps(whole)},
        "as XML text": {"text": f"<x:patient a='b'>{CANARY}</x:patient>"},
        "as .NET names it": {"Patient": [{"BirthName": CANARY}]},
        "as an attribute": {"text": f"<victime birthName='{CANARY}'/>"},
        "as escaped XML": {"text": f"&lt;patient&gt;{CANARY}&lt;/patient&gt;"},
        "as escaped JSON": {"text": f"{{&quot;birthName&quot;: &quot;{CANARY}&quot;}}"},
    }


@pytest.mark.parametrize("way", quotes())
def test_patient_data_quoted_in_an_error_report_does_not_reach_a_fire_service(way: str) -> None:
    quoted = [error(sourceMessage=quotes()[way])]
    for recipient in (SDIS, XML_SDIS, FIRE):
        reduced(decided(quoted, recipient, kind="Error"))
    inside = decided(quoted, SAMU2, kind="Error")
    assert isinstance(inside, Forward) and inside.lost == () and CANARY.encode() in inside.body
    free = content({"customContent": quotes()[way]})
    refused(decided(free, SDIS))
    assert isinstance(decided(free, SAMU2), Forward)
    reduced(
        decided([error(errorCause=f"refusé : {json.dumps(quotes()[way])}")], SDIS, kind="Error")
    )


def test_an_acknowledgement_to_a_fire_service_with_added_patient_data_is_refused() -> None:
    ack = reference()["jsonContent"]["embeddedJsonContent"]
    patient = {"patient": [{"x": CANARY}]}
    for parts in (
        content({**ack["message"], "quoted": patient}),
        content(ack["message"], quoted=patient),
    ):
        refused(decided(parts, SDIS, kind="Ack"))
    escaped = body(SAMU, SDIS, content=content({**ack["message"], "quoted": patient})).replace(
        b"patient", b"p\\u0061tient"
    )
    refused(decide(delivery(escaped), rules(), NOW))


def test_messages_without_patient_fields_are_forwarded_to_a_fire_service() -> None:
    own = {"createCase": {"caseId": "1", "freetext": ['le "patient" est <age inconnu>']}}
    assert isinstance(decided([error(sourceMessage=own)], SDIS, kind="Error"), Forward)
    assert isinstance(
        decided([error(errorCause="un patient: identité inconnue")], XML_SDIS, kind="Error"),
        Forward,
    )
    assert isinstance(decided(content({"customContent": {"a": "b"}}), SDIS), Forward)
    assert isinstance(decided([reference()], SDIS, kind="Ack"), Forward)


def test_a_fire_service_may_send_a_health_only_message_type_to_a_health_recipient() -> None:
    (name, _, root) = HEALTH_ONLY[0]
    case = full(pack(name).use_cases[root].node, Random(1))
    assert isinstance(decided(content({**header(), root: case}), SAMU, name, sender=SDIS), Forward)


def test_the_patient_data_check_also_covers_xml_comments_and_xml_only_elements() -> None:
    text = pack().xml.write_message(body(XML, XML_SDIS))
    cut = text.index(b"<content ")
    for more in (
        b"<!-- <patient>x</patient> -->",
        b"<!-- <a:birthName >x -->",
        b"<!-- &lt;Patient&gt; -->",
    ):
        sent = delivery(
            text[:cut] + more + text[cut:], XML.publish_keys[0], content_type="application/xml"
        )
        refused(decide(sent, rules(clients=HUBS), NOW))
    sent = delivery(text, XML.publish_keys[0], content_type="application/xml")
    assert isinstance(decide(sent, rules(clients=HUBS), NOW), Forward)


def _names(node: Node, inside: bool, seen: set[tuple[int, bool]], found: set[str]) -> set[str]:
    """Collect the names of all fields or, if `inside` is false, only those of a patient."""
    if isinstance(node, Array):
        return _names(node.items, inside, seen, found)
    if isinstance(node, Object) and (id(node), inside) not in seen:
        seen.add((id(node), inside))
        for name, inner in node.fields.items():
            if inside or name in ("patient", "medicalNote"):
                found.add(name)
            _names(inner, inside or name == "patient", seen, found)
    return found


def test_the_lists_of_patient_fields_and_health_only_message_types_match_the_schemas() -> None:
    may, private, roots = set[str](), set[str](), set[str]()
    for name in PACKS:
        envelope, head, cases = pack(name).classes()
        may |= _names(envelope, True, set(), set()) | _names(head, True, set(), set())
        for case in pack(name).manifest.use_cases:
            if case.model in MAY_LEAVE:
                may |= _names(cases[case.root], True, set(), set()) | {case.root}
            else:
                roots.add(case.root)
                private |= _names(cases[case.root], False, set(), set())
    assert set(HEALTH_ROOTS) == roots
    assert set(PATIENT_FIELDS) == private - may
    assert not {name.lower() for name in (*PATIENT_FIELDS, *HEALTH_ROOTS)} & {
        name.lower() for name in may
    }
    assert not roots & may


@pytest.mark.parametrize(
    ("text", "is_reduced"),
    [(b'"customMap"', True), (rb'"\u0063ustomMap"', True), (b'"other"', False)],
)
def test_a_case_with_only_known_fields_needs_filtering_only_if_it_may_have_a_custom_map(
    text: bytes, is_reduced: bool
) -> None:
    case = ValidMessage(*fast_read(body()), KnownWhole(("RC-EDA",)), (), text)
    assert must_reduce(case, SAMU) is is_reduced


@pytest.mark.parametrize(
    ("sender", "parts", "is_reduced"),
    [
        ("fr.health.hub", [error(errorCause="Verdurel")], False),
        ("fr.health.samu", [error(errorCause="Verdurel")], True),
        ("fr.health.hub", [*case_with(additionalInformation=CUSTOM), error()], True),
    ],
    ids=("its own report", "a SAMU's report", "a case beside a report"),
)
def test_a_health_partner_hubs_own_error_report_keeps_its_texts_but_relayed_content_is_stripped(
    sender: str, parts: list[Any], is_reduced: bool
) -> None:
    partner = Client("fr.health.hub", speaks_for=("fr.health",))
    directory = Directory((SDIS, partner), "test", (), "fr.fire.hub")
    sent = delivery(body(Client(sender), SDIS, content=parts), partner.publish_keys[0])
    made = decide(sent, rules(directory=directory), NOW)
    assert isinstance(made, Forward) and (b"Verdurel" not in made.body) == is_reduced
