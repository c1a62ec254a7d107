"""Tests a routing key that ends with a line feed (docs/delivery.md#path-of-a-message)."""

import pytest
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Client
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Park, Refuse
from router.core.routing.delivery import Delivery, Role
from tests.support.decisions import FORGED, KEY, REFERENCE, RULES, at_its_end, given_from
from tests.unit.router.core.making import FLAT, NOW, SAMU, SDIS, body, error, report_for, rules


def with_line_feed(payload: bytes, key: str = KEY) -> Delivery:
    return given_from(Role.UNKNOWN, payload, f"{key}\n", names.ENTRANCE, headers=FORGED)


@pytest.mark.parametrize("client", (SAMU, FLAT, replace(SAMU, key="fr.health.other-name")))
def test_a_clients_key_with_a_line_feed_is_refused_with_a_report_to_that_client(
    client: Client,
) -> None:
    for key in client.publish_keys:
        decision = decide(with_line_feed(body(), key), rules(clients=(client, SDIS)), NOW)
        assert isinstance(decision, Refuse) and "line feed" in decision.cause
        assert (decision.code, decision.client, decision.reference) == (300, client, REFERENCE)


def test_an_error_report_whose_key_has_a_line_feed_is_refused_without_a_report() -> None:
    report = body(distributionKind="Error", content=[error()])
    decision = decide(with_line_feed(report, SAMU.publish_keys[2]), RULES, NOW)
    assert isinstance(decision, Refuse) and decision.client is None


@pytest.mark.parametrize("key", ("who.knows", f"{KEY}\n", f"{KEY}\r", ""))
def test_an_unknown_key_with_a_line_feed_is_parked(key: str) -> None:
    decision = decide(with_line_feed(body(), key), RULES, NOW)
    assert isinstance(decision, Park) and decision.reason == names.REASON_UNKNOWN_KEY
    assert decision.client != SAMU


def test_a_message_whose_key_had_a_line_feed_is_refused_again_when_its_report_is_retried() -> None:
    first = with_line_feed(body())
    first.decision = decide(first, RULES, NOW)
    copy = outputs.retry(first, names.REASON_REPORT_FAILED, NOW)
    assert copy is not None
    again = given_from(
        Role.UNKNOWN, copy.body, copy.queue, names.SHARD_EXCHANGE, raw=copy.properties(1)
    )
    assert isinstance(first.decision, Refuse) and decide(again, RULES, NOW) == first.decision


@pytest.mark.parametrize("reason", ("expired", "delivery_limit"))
def test_a_dead_letter_whose_key_has_a_line_feed_is_reported_to_its_client(reason: str) -> None:
    headers = {"x-death": [{"reason": reason, "queue": names.UNKNOWN_QUEUE}]}
    letter = given_from(Role.DEAD_SHARD, body(), f"{KEY}\n", names.DEAD_SHARD, headers=headers)
    report = report_for(letter, decide(letter, RULES, NOW), RULES, NOW)
    assert report is not None and report.queue == SAMU.inbox("info")


def test_a_message_that_an_older_router_parked_for_a_line_feed_is_reported_at_its_expiry() -> None:
    """A stored copy may have the whole key in place of its client's id."""
    letter = at_its_end(body(), **{"x-hub-client": f"{KEY}\n"})
    report = report_for(letter, decide(letter, RULES, NOW), RULES, NOW)
    assert report is not None and report.queue == SAMU.inbox("info")
