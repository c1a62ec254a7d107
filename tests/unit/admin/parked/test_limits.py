"""Tests which delivery limit is assumed if the broker does not name a queue's policies.

Brokers that do name them are tested in `tests/broker/`.
"""

import pytest

from admin.parked.limits import explain_danger
from router.broker.objects import Policy
from router.broker.queues import NO_DELIVERY_LIMIT, PRIORITY, hub_policies
from router.settings.config import Config

OURS = tuple(hub_policies(Config(), 1))


def theirs(priority: int, limit: int = 5, pattern: str = ".*", apply_to: str = "all") -> Policy:
    return Policy("theirs", pattern, apply_to, priority, {"delivery-limit": limit})


@pytest.mark.parametrize(
    ("policies", "operators", "is_dangerous"),
    (
        ((), (), False),
        ((theirs(PRIORITY - 1),), (), False),
        ((theirs(PRIORITY),), (), True),
        ((theirs(PRIORITY + 1, apply_to="quorum_queues"),), (), True),
        ((theirs(PRIORITY + 1, apply_to="classic_queues"),), (), False),
        ((), (theirs(0, pattern="^dispatch"),), False),
        ((), (theirs(0, NO_DELIVERY_LIMIT - 1),), True),
        ((), (theirs(0), theirs(1, NO_DELIVERY_LIMIT)), False),
        ((), (theirs(0, NO_DELIVERY_LIMIT), theirs(0)), True),
    ),
)
def test_a_foreign_delivery_limit_is_dangerous_if_its_policy_may_apply_to_the_parking_queue(
    policies: tuple[Policy, ...], operators: tuple[Policy, ...], is_dangerous: bool
) -> None:
    danger = explain_danger({"arguments": {}}, (*OURS, *policies), operators)
    assert "'theirs'" in danger if is_dangerous else danger == ""


def test_the_delivery_limit_check_trusts_the_policy_that_the_broker_says_it_applied() -> None:
    queue = {"arguments": {}, "policy": "hub-parked", "operator_policy": "theirs"}
    assert "'theirs'" in explain_danger(queue, OURS, (theirs(0, pattern="^[[:alpha:]]+"),))


@pytest.mark.parametrize(("limit", "is_dangerous"), ((-1, False), (0, True), (20, True)))
def test_the_parking_queues_own_delivery_limit_is_dangerous_unless_it_means_no_limit(
    limit: int, is_dangerous: bool
) -> None:
    danger = explain_danger({"arguments": {"x-delivery-limit": limit}}, OURS, ())
    assert f"x-delivery-limit={limit}" in danger if is_dangerous else danger == ""


def test_a_queue_without_a_limit_of_its_own_is_still_endangered_by_a_policy() -> None:
    queue = {"arguments": {"x-delivery-limit": -1}}
    assert "'theirs'" in explain_danger(queue, OURS, (theirs(0),))
