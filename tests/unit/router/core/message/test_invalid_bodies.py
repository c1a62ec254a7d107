"""Tests the model, fields and rules that the event of a refused or warned message names."""

import re

import orjson
import pytest
from prometheus_client import generate_latest

from router.core.routing.decide import decide
from router.core.routing.parking import not_stored, park
from router.observe.events import decode_event
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.support.counting import added_up
from tests.support.messages import inner
from tests.unit.router.core.making import NOW, SAMU, SDIS, body, delivery, pack, rules
from web.sandbox import stories

MARKER = "Dupont"


def case(**envelope):
    whole = orjson.loads(stories.message("fire-call", pack(), SAMU.id, SDIS.id))
    return orjson.loads(body(content=whole["content"], **envelope))


@pytest.fixture
def counts():
    return Counts()


@pytest.fixture
def outcome(tmp_path, counts):
    def of(payload, **more):
        told = []
        log = EventLog(str(tmp_path / "log"), tee=lambda each: told.extend(map(decode_event, each)))
        taken = delivery(payload if isinstance(payload, bytes) else orjson.dumps(payload), **more)
        taken.decision = decide(taken, rules(pack()), NOW)
        Recorder(log, counts, 0, "v", [SAMU]).settled(taken, 0.001)
        assert log.close()
        return told[-1]

    return of


def test_a_refusal_names_the_model_and_each_field_and_rule_once(outcome):
    message = case()
    content = inner(message)["createCase"]
    del content["caseId"]
    content["initialAlert"]["notes"] = [{"freetext": 1}] * 3
    event = outcome(message)
    assert event.use_case == "RC-EDA"
    assert set(event.faults) == {("caseId", "required"), ("initialAlert.notes.freetext", "type")}


def test_the_model_is_named_although_the_envelope_is_invalid(outcome):
    message = case(distributionStatus=MARKER)
    inner(message)["kind"] = MARKER
    event = outcome(message)
    assert event.use_case == "RC-EDA"
    assert set(event.faults) == {("envelope.distributionStatus", "enum"), ("header.kind", "enum")}


def test_an_xml_message_has_the_same_names_as_in_json(outcome):
    xml = pack().xml.write_message(orjson.dumps(case())).replace(b"caseId>", b"Dupont>")
    event = outcome(xml, content_type="application/xml")
    assert event.use_case == "RC-EDA"
    assert set(event.faults) == {("other", "unknown"), ("caseId", "required")}


@pytest.mark.parametrize("name", [MARKER, f"caseId.{MARKER}", f"{MARKER} é", "x" * 900])
def test_a_name_that_the_sender_invented_is_other_below_its_known_parent(outcome, name):
    message = case()
    content = inner(message)["createCase"]
    note = content["initialAlert"]["notes"][0]
    for place in (message, message["descriptor"], content, content["location"], note):
        place[name] = {name: 1}
    inner(message)["sender"][name] = 1
    assert {field for field, _ in outcome(message).faults} == {
        "envelope.other",
        "envelope.descriptor.other",
        "header.sender.other",
        "other",
        "location.other",
        "initialAlert.notes.other",
    }


def test_an_unknown_element_or_attribute_of_xml_has_its_known_parent(outcome):
    xml = pack().xml.write_message(orjson.dumps(case()))
    xml = xml.replace(b"<city>", b'<city Dupont="1">', 1).replace(b"</caller>", b"<a.b/></caller>")
    assert set(outcome(xml, content_type="application/xml").faults) == {
        ("location.city.other", "attribute"),
        ("initialAlert.caller.other", "unknown"),
    }


@pytest.mark.parametrize(
    ("name", "field"),
    [(b"caseId", "caseId"), (b"city", "location.city"), (b"senderID", "envelope.senderID")],
)
def test_an_xml_element_that_is_given_twice_is_repeated(outcome, name, field):
    xml = pack().xml.write_message(orjson.dumps(case()))
    twice = re.sub(b"<%b>.*?</%b>" % (name, name), rb"\g<0>\g<0>", xml, count=1)
    assert outcome(twice, content_type="application/xml").faults == ((field, "repeated"),)


def test_a_list_in_json_where_none_is_due_has_the_wrong_type(outcome):
    message = case()
    inner(message)["createCase"]["caseId"] = ["a", "b"]
    assert outcome(message).faults == (("caseId", "type"),)


def test_a_refusal_has_at_most_ten_faults(outcome):
    message = case()
    for part in (inner(message), inner(message)["createCase"]):
        part |= {name: 1 for name in part if name != "createCase"}
    assert len(outcome(message).faults) == 10


def test_a_check_of_the_hub_is_the_rule_of_its_refusal(outcome):
    assert outcome(case(distributionID=MARKER)).faults == (("", "id_prefix"),)
    unreadable = outcome(b"not json")
    assert (unreadable.use_case, unreadable.faults) == ("", (("", "json"),))


def test_a_forwarded_message_names_its_warnings_and_otherwise_nothing(outcome):
    message = case()
    assert outcome(message).faults == ()
    inner(message)["createCase"]["qualification"]["whatsHappen"]["code"] = "C99.99.99"
    event = outcome(message)
    assert event.action == "forwarded"
    assert event.faults == (("qualification.whatsHappen.code", "nomenclature"),)


def test_a_message_that_cannot_be_parked_is_refused_with_a_rule(tmp_path, counts):
    told = []
    log = EventLog(str(tmp_path / "log"), tee=lambda each: told.extend(map(decode_event, each)))
    taken = delivery(body())
    parked = park(taken, rules(pack()), "publish_nacked")
    for decision in (parked, not_stored(parked)):
        taken.decision = decision
        Recorder(log, counts, 0, "v", [SAMU]).settled(taken, 0.001)
    assert log.close()
    assert [(event.action, event.faults) for event in told] == [
        ("parked", ()),
        ("refused", (("", "unkept"),)),
    ]


def test_refusals_are_counted_by_vendor_and_code(outcome, counts):
    outcome(b"not json")
    series = f'hubex_vendor_refusals_total{{code="102",editor="{SAMU.editor or "other"}"}} 1.0'
    assert series in generate_latest(added_up(counts)).decode()
