"""Tests that foreign policies are reported if they can lose or refuse messages, and only then."""

import pytest

from admin.topology.desired import desired_vhost, desired_vhosts
from router.broker.foreign_policies import find_overruling_policies
from router.broker.objects import Policy
from router.broker.queues import POLICY_PREFIX
from tests.unit.admin.topology.support import VHOST, A, config_in, version

DESIRED = desired_vhost(config_in(), VHOST, version(A))
QUORUM = [queue.name for queue in DESIRED.queues if not queue.stream_max_bytes]
HARMFUL = {
    "expires": 15_000,
    "message-ttl": 900,
    "max-length": 10,
    "max-length-bytes": 1_000,
    "delivery-limit": 5,
    "overflow": "drop-head",
    "dead-letter-exchange": "elsewhere",
    "dead-letter-routing-key": "x",
    "dead-letter-strategy": "at-most-once",
}


def told(*, others: tuple[Policy, ...] = (), operators: tuple[Policy, ...] = ()) -> list[str]:
    return [
        str(fault)
        for fault in find_overruling_policies(
            VHOST, DESIRED.policies, others, operators, DESIRED.queues
        )
    ]


@pytest.mark.parametrize("key", HARMFUL)
def test_each_harmful_key_of_an_operator_policy_is_reported_for_each_queue(key: str) -> None:
    for queue in QUORUM:
        if (key, queue) == ("overflow", "hub.cases.copy"):
            continue  # the hub itself drops its head
        policy = Policy("housekeeping", f"^{queue}$", "queues", 0, {key: HARMFUL[key]})
        (fault,) = told(operators=(policy,))
        assert fault.startswith(
            f"[v] operator policy housekeeping: sets {key}={HARMFUL[key]} for {queue}:"
        )


def test_a_harmful_policy_that_matches_all_queues_is_reported_once() -> None:
    (fault,) = told(
        operators=(
            Policy("housekeeping", ".*", "queues", 0, {"expires": 15_000, "max-length": 10}),
        )
    )
    more = len(QUORUM) - 1
    assert f"expires=15000 for dispatch.unknown and {more} more, max-length=10 for" in fault


@pytest.mark.parametrize(
    "definition",
    [
        {"max-length-bytes": 1_000},
        {"max-age": "1s"},
        {"max-age": "1s", "consumer-timeout": 300_000},
    ],
)
def test_a_harmful_policy_on_the_directory_stream_is_reported(
    definition: dict[str, str | int],
) -> None:
    """The hub has no policy for this stream, so a foreign policy of any priority applies."""
    own, _ = desired_vhosts(config_in(), version(A))
    policy = Policy("weak", r"^hub\.dir", "all", 0, definition)
    for others, operators in (([policy], []), ([], [policy])):
        (fault,) = find_overruling_policies(own.name, own.policies, others, operators, own.queues)
        assert "for hub.directory" in str(fault)


def test_a_policy_that_sets_an_alternate_exchange_is_reported_as_harmful() -> None:
    (fault,) = told(others=(Policy("weak", ".*", "exchanges", 0, {"alternate-exchange": "all"}),))
    assert "alternate-exchange=all for hub.unknown and" in fault


@pytest.mark.parametrize(
    "definition",
    [
        {"max-length-bytes": 1 << 50},
        {"message-ttl": 1 << 40, "max-length-bytes": 1 << 50},
        {"max-in-memory-length": 1},
        {"delivery-limit": 1_000_000},
        {"delivery-limit": -1},
    ],
)
def test_an_operator_policy_with_harmless_limits_is_not_reported(
    definition: dict[str, str | int],
) -> None:
    pattern = "^hub\\.(parked|retry)" if "message-ttl" in definition else ".*"
    assert told(operators=(Policy("roomy", pattern, "queues", 0, definition),)) == []


def test_an_operator_policy_with_a_delivery_limit_that_restarts_can_reach_is_reported() -> None:
    (fault,) = told(operators=(Policy("low", "message$", "queues", 0, {"delivery-limit": 1000}),))
    assert f"delivery-limit=1000 for {A.inbox('message')}" in fault


def test_a_policy_of_lower_priority_than_the_hub_policies_is_not_reported() -> None:
    assert told(others=(Policy("weak", ".*", "queues", 99, HARMFUL),)) == []
    assert all(policy.name.startswith(POLICY_PREFIX) for policy in DESIRED.policies)
