"""`hubex validate` and the running hub are of one mind about any message, in both formats."""

import json
from random import Random
from typing import Any

import orjson
import pytest
from lxml import etree

from router.core.message.envelope import is_error_report
from tests.support.hub import A2, A, B, Hub
from tests.support.messages import in_seconds, new_id
from tests.support.party import KINDS, error_of
from tests.support.scale import Scale
from tests.unit.validators.generate import mutated
from tests.unit.validators.support import dumped
from tests.unit.validators.xml.mutations import mutate
from tests.unit.validators.xml.support import some_message
from validators import Unwritable
from validators.documents import judge

pytest_plugins = ("tests.support.acceptance",)

INVALID = (102, 300)
OTHER_REASONS = ("distributionKind Error est réservé", "distributionID doit commencer")
"""Refusals with the same code that say nothing of the message's own form."""


def message(hub: Hub, rnd: Random) -> Any:
    """A valid message of any model from A2 to a client in either format."""
    whole = some_message(hub.pack, rnd)
    address = {"explicitAddressScheme": "hubex", "explicitAddressValue": rnd.choice((A, B))}
    return {
        **whole,
        "distributionID": new_id(A2),
        "senderID": A2,
        "dateTimeSent": in_seconds(0),
        "dateTimeExpires": in_seconds(3600),
        "distributionKind": "Report",
        "descriptor": {"language": "fr-FR", "explicitAddress": address},
    }


def json_text(hub: Hub, rnd: Random) -> bytes:
    return dumped(mutated(message(hub, rnd), rnd, rnd.choice((0, 1, 1, 2))))


def xml_text(hub: Hub, rnd: Random) -> bytes:
    while True:
        try:
            tree = etree.fromstring(hub.pack.xml.write_message(dumped(message(hub, rnd))))
        except Unwritable:
            continue
        for _ in range(rnd.choice((0, 1, 1, 2))):
            mutate(tree, rnd)
        return etree.tostring(tree, encoding="UTF-8")


@pytest.mark.parametrize(("form", "text"), [("json", json_text), ("xml", xml_text)])
def test_hubex_validate_and_the_running_hub_accept_the_same_messages(
    hub: Hub, scale: Scale, form: str, text: Any
) -> None:
    sender, eyes = hub.party(A2), hub.admin
    told = eyes.consume(sender.inbox("info"), prefetch=10)
    consumers = [
        told,
        *(eyes.consume(hub.party(to).inbox(kind), prefetch=10) for to in (A, B) for kind in KINDS),
    ]
    seen = {True: 0, False: 0}
    for seed in range(scale(80, 10_000)):
        body = text(hub, Random(f"{form} {seed}"))
        if is_error_report(body):
            continue  # nobody is told what becomes of one that is refused
        sender.send(body, content_type=f"application/{form}", key=sender.key("message"))
        arrived = eyes.next()
        assert arrived is not None, body.decode("utf-8", "replace")
        eyes.ack(arrived)
        valid = True
        if arrived.consumer == told:
            error = error_of(orjson.loads(arrived.body))
            other = any(reason in error["errorCause"] for reason in OTHER_REASONS)
            valid = error["errorCode"]["statusCode"] not in INVALID or other
        document = judge(hub.pack, body)
        assert (document.faults == ()) == valid, (
            document.faults,
            arrived.body,
            json.dumps(body.decode()),
        )
        seen[valid] += 1
    for consumer in consumers:
        eyes.cancel(consumer)
    assert min(seen.values()) > 0.2 * sum(seen.values()), seen
