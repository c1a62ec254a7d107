"""Shortcuts that build a delivery from any queue, decide on it, and check the kind of decision."""

from typing import Any

from router import names
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse
from router.core.routing.delivery import Delivery, Role
from tests.unit.router.core.making import (
    FLAT,
    NOW,
    SAMU,
    SAMU2,
    delivery,
    rules,
)

RULES = rules()
KEY = SAMU.publish_keys[0]
REFERENCE = f"{SAMU.id}_1"
FORGED: dict[str, Any] = {
    "x-hub-client": SAMU2.id,
    "x-hub-published": "ack",
    "x-hub-key": FLAT.id,
    "x-hub-attempt": 3,
    "x-hub-first-seen": 1,
    "x-hub-reference": "forged",
}
QUEUES = {
    Role.DISPATCH: SAMU.dispatch_queue,
    Role.UNKNOWN: names.UNKNOWN_QUEUE,
    Role.DEAD_INBOX: names.DEAD_INBOX,
    Role.DEAD_SHARD: names.DEAD_SHARD,
    Role.DEAD_PARKED: names.DEAD_PARKED,
}


def given_from(role: Role, payload: bytes, key: str, exchange: str, **values: Any) -> Delivery:
    return delivery(payload, key, role=role, queue=QUEUES[role], exchange=exchange, **values)


def at_its_end(payload: bytes = b"anything", **headers: Any) -> Delivery:
    death = {"reason": "expired", "queue": names.PARKED}
    headers = {"x-hub-client": SAMU.id, "x-hub-reference": REFERENCE, "x-death": [death], **headers}
    return given_from(Role.DEAD_PARKED, payload, names.PARKED, names.DEAD_PARKED, headers=headers)


def decided(payload: bytes, key: str = KEY, **values: Any) -> Decision:
    return decide(delivery(payload, key, **values), RULES, NOW)


def refused(payload: bytes, key: str = KEY, **values: Any) -> Refuse:
    decision = decided(payload, key, **values)
    assert isinstance(decision, Refuse), decision
    return decision


def forwarded(payload: bytes, key: str = KEY, **values: Any) -> Forward:
    decision = decided(payload, key, **values)
    assert isinstance(decision, Forward), decision
    return decision
