"""Events and metrics say which rule a message has broken, and whether its sender is to blame."""

from collections.abc import Callable

import pytest

from router.core.directory.clients import Client
from tests.support.conversions import holding
from tests.support.hub import Hub
from tests.support.messages import encoded

NEW = "fr.health.samu010"
NEW2 = "fr.health.samu020"
OLD = "fr.health.samu030"


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    clients = (
        Client(NEW, vhosts=("faults",)),
        Client(NEW2, vhosts=("faults",)),
        Client(OLD, vhosts=("faults-v2",)),
    )
    old = {"name": "faults-v2", "pack": "v2"}
    made = make_hub(clients, vhost="faults", other_vhosts=[old], workers={"count": 1})
    made.start()
    return made


def test_a_parked_error_report_has_faults_only_if_its_sender_has_made_them(hub: Hub) -> None:
    sender = hub.party(NEW)
    for form in ("json", "xml"):
        report = sender.message(NEW2, "Error")
        body = encoded(report) if form == "json" else hub.pack.xml.write_message(encoded(report))
        body = body.replace(b":703,", b':"a text",').replace(b">703<", b">a text<")
        sender.send(body, key=sender.key("info"), content_type=f"application/{form}")
        event = hub.wait_event("parked", distribution_id=report["distributionID"])
        assert (event["status_code"], event["use_case"], event["client"]) == (300, "RS-ERROR", NEW)
        assert event["faults"] == [["errorCode.statusCode", "type"]]

    hub.management.delete("queues", hub.vhost, hub.party(NEW2).inbox("info"))
    valid = sender.message(NEW2, "Error")
    sender.send(valid)
    assert "faults" not in hub.wait_event("parked", distribution_id=valid["distributionID"])


def test_a_refusal_for_lack_of_a_conversion_has_its_rule_and_blames_no_vendor(hub: Hub) -> None:
    for sender, recipient, code in ((NEW, OLD, 600), (OLD, NEW, 501)):
        party = hub.party(sender)
        several = holding(party, hub.party(recipient), {"reference": {"distributionID": "a_1"}})
        several["content"] *= 2
        party.send(several)
        event = hub.wait_event("refused", client=sender)
        assert (event["status_code"], event["faults"]) == (code, [["", "no_conversion"]])

    hub.party(NEW).send(hub.party(NEW).message("fr.health.nobody"))
    hub.wait_metric("hubex_messages_refused_total", 3)
    hub.wait_metric("hubex_sender_messages_total", 2, outcome="no_conversion")
    hub.wait_metric("hubex_sender_messages_total", 1, outcome="refused")
    hub.wait_metric("hubex_vendor_refusals_total", 1)
