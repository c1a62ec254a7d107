"""Shortcuts that decide one delivery and check the kind of decision."""

from typing import Any

from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    delivery,
    rules,
)

RULES = rules()
KEY = SAMU.publish_keys[0]
REFERENCE = f"{SAMU.id}_1"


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
