"""Tests each kind of object that the broker should have (docs/delivery/limits.md#queue-limits)."""

import re

import pytest

from admin.topology.desired import DesiredVhost, desired_vhost, desired_vhosts
from router import names
from router.broker.foreign_policies import find_strongest
from router.broker.objects import Binding, Policy, Queue
from router.core.directory.clients import Client, Naming, faults_of
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, A, B, config_in, version

ODD = Client("Fr_ÉTÉ.x+y", naming=Naming.FLAT)
ELSEWHERE = Client("fr.health.elsewhere", vhosts=("w",))


@pytest.fixture
def desired() -> DesiredVhost:
    return desired_vhost(config_in(), VHOST, version(A, B, ODD, ELSEWHERE))


def policy_of(desired: DesiredVhost, queue: str) -> Policy:
    matching = [
        p for p in desired.policies if p.apply_to == "queues" and re.search(p.pattern, queue)
    ]
    highest = max(each.priority for each in matching)
    (policy,) = (each for each in matching if each.priority == highest)
    return policy


def queues_of(desired: DesiredVhost) -> list[Queue]:
    """Return the queues of a vhost, without its streams."""
    return [queue for queue in desired.queues if not queue.stream_max_bytes]


def test_every_queue_falls_under_exactly_one_policy(desired: DesiredVhost) -> None:
    for queue in queues_of(desired):
        policy_of(desired, queue.name)


@pytest.mark.parametrize(("name", "bound"), ((names.DIRECTORY, False), (names.CASES, True)))
def test_the_directory_and_case_streams_have_a_size_limit_argument_and_no_policy(
    name: str, bound: bool
) -> None:
    vhosts = desired_vhosts(config_in(), version(A))
    ((desired, stream),) = (
        (vhost, queue) for vhost in vhosts for queue in vhost.queues if queue.name == name
    )
    assert stream.arguments["x-queue-type"] == "stream"
    assert (
        stream.arguments["x-max-length-bytes"]
        > stream.arguments["x-stream-max-segment-size-bytes"]
        > 0
    )
    assert not any(re.search(policy.pattern, stream.name) for policy in desired.policies)
    assert any(binding.queue == stream.name for binding in desired.bindings) is bound


@pytest.mark.parametrize("name", ["hub.x.message", "dispatch.message", "message", "fr.x.other"])
def test_the_inbox_policy_matches_no_queue_other_than_inboxes(
    desired: DesiredVhost, name: str
) -> None:
    assert not any(
        policy.name == "hub-inbox" and re.search(policy.pattern, name)
        for policy in desired.policies
    )


def test_every_quorum_queue_has_a_size_limit_a_delivery_limit_and_its_overflow_mode(
    desired: DesiredVhost,
) -> None:
    """The overflow mode is `reject-publish`, except for `CASES_COPY`, which has `drop-head`."""
    for queue in queues_of(desired):
        definition = policy_of(desired, queue.name).definition
        assert definition["overflow"] == (
            "drop-head" if queue.name == names.CASES_COPY else "reject-publish"
        )
        assert int(definition["max-length-bytes"]) > 0
        limit = _delivery_limit(queue.name)
        assert definition["delivery-limit"] == limit * (2 if queue.name in names.DEAD_QUEUES else 1)


def _delivery_limit(queue: str) -> int:
    if queue.startswith(("dispatch.", "hub.retry", names.DEAD_SHARD)):
        return 20
    return 10**6 if queue.startswith("hub.") and queue not in names.DEAD_QUEUES else 10**12


def test_every_queue_with_a_dead_letter_exchange_uses_the_at_least_once_strategy(
    desired: DesiredVhost,
) -> None:
    targets = {}
    for queue in queues_of(desired):
        definition = policy_of(desired, queue.name).definition
        target = definition.get("dead-letter-exchange")
        assert definition.get("dead-letter-strategy") == ("at-least-once" if target else None)
        assert "dead-letter-routing-key" not in definition
        targets[queue.name] = target
    assert targets[A.dispatch_queue] == targets[names.UNKNOWN_QUEUE] == names.DEAD_SHARD
    assert {targets[inbox] for client in (A, B, ODD) for inbox in client.inboxes} == {
        names.DEAD_INBOX
    }
    assert {targets[delay.name] for delay in names.RETRY_QUEUES} == {names.SHARD_EXCHANGE}
    assert targets[names.PARKED] == names.DEAD_PARKED
    assert {targets[q] for q in names.DEAD_QUEUES} == {names.UNREADABLE}
    assert {targets[q] for q in (names.UNREADABLE, names.PROBE)} == {None}
    exchanges = {exchange.name for exchange in desired.exchanges}
    assert {target for target in targets.values() if target} <= exchanges


def test_every_dead_letter_exchange_has_a_bound_queue(desired: DesiredVhost) -> None:
    """With at-least-once dead-lettering, an unroutable dead letter stays in its queue for ever."""
    fanouts = {exchange.name for exchange in desired.exchanges if exchange.type == "fanout"}
    bound = {binding.source for binding in desired.bindings}
    assert fanouts <= bound
    consumed = [
        q.name
        for q in desired.queues
        if q.name.startswith("dispatch.") or q.name in names.DEAD_QUEUES
    ]
    assert len(consumed) == 7
    for queue in consumed:
        assert Binding(names.SHARD_EXCHANGE, queue, queue) in desired.bindings


def test_inbox_parking_and_retry_queues_have_a_ttl_and_dispatch_queues_have_none(
    desired: DesiredVhost,
) -> None:
    def ttl(queue: str) -> object:
        return policy_of(desired, queue).definition.get("message-ttl")

    assert ttl(A.inboxes[0]) == ttl(names.PARKED) == 86_400_000
    assert [ttl(delay.name) for delay in names.RETRY_QUEUES] == [1_000, 10_000, 60_000]
    assert ttl(names.PROBE) == 1_000
    assert ttl("dispatch.00") is ttl(names.UNKNOWN_QUEUE) is ttl(names.DEAD_INBOX) is None


def test_the_entry_exchange_has_an_alternate_exchange_for_unknown_routing_keys(
    desired: DesiredVhost,
) -> None:
    (policy,) = (policy for policy in desired.policies if policy.apply_to == "exchanges")
    assert [e.name for e in desired.exchanges if re.search(policy.pattern, e.name)] == [
        names.ENTRANCE
    ]
    assert policy.definition == {"alternate-exchange": names.UNKNOWN_EXCHANGE}
    assert Binding(names.UNKNOWN_EXCHANGE, names.UNKNOWN_QUEUE, "") in desired.bindings


def test_quorum_queues_have_only_queue_type_and_single_active_consumer_as_arguments(
    desired: DesiredVhost,
) -> None:
    single = {queue.name for queue in desired.queues if queue.single_active}
    own = {*names.DEAD_QUEUES, names.OVERDUE, names.CASES_COPY}
    assert single == {client.dispatch_queue for client in (A, B, ODD)} | own
    for queue in queues_of(desired):
        assert set(queue.arguments) <= {"x-queue-type", "x-single-active-consumer"}
        assert queue.arguments["x-queue-type"] == "quorum"


def test_the_routing_keys_of_each_client_are_bound_to_its_dispatch_queue_also_with_a_line_feed(
    desired: DesiredVhost,
) -> None:
    entrance = {binding for binding in desired.bindings if binding.source == names.ENTRANCE}
    keys = {A.id: [f"{A.id}.out.{kind}" for kind in names.KINDS], B.id: [B.id], ODD.id: [ODD.id]}
    assert entrance == {
        Binding(names.ENTRANCE, f"dispatch.{client_id}", key + ending)
        for client_id in keys
        for key in keys[client_id]
        for ending in ("", "\n")
    }


def test_every_inbox_is_bound_by_its_own_name(desired: DesiredVhost) -> None:
    inboxes = {binding for binding in desired.bindings if binding.source == names.INBOX_EXCHANGE}
    assert inboxes == {
        Binding(names.INBOX_EXCHANGE, inbox, inbox)
        for client in (A, B, ODD)
        for inbox in client.inboxes
    }


def test_the_topology_of_a_vhost_has_nothing_for_clients_of_other_vhosts(
    desired: DesiredVhost,
) -> None:
    assert ELSEWHERE.id not in repr(desired)


# ---- rights --------------------------------------------------------------------------------------

NEIGHBOURS = [
    ("fr.x.samu57", "fr.x.samu570"),
    ("fr.x.samu.57", "fr.x.samux57"),
    ("fr.x", "fr.x.in"),
]


@pytest.mark.parametrize("naming", Naming)
@pytest.mark.parametrize("one, other", [pair for p in NEIGHBOURS for pair in (p, p[::-1])])
def test_the_permissions_of_a_client_do_not_match_the_names_of_a_similar_client_id(
    naming: Naming, one: str, other: str
) -> None:
    mine, theirs = Client(one, naming=naming), Client(other, naming=naming)
    desired = desired_vhost(config_in(), VHOST, version(mine, theirs))
    (rights,) = (rights for rights in desired.rights if rights.user == one)
    (topic,) = (rights for rights in desired.topic_rights if rights.user == one)
    assert all(re.search(rights.read, inbox) for inbox in mine.inboxes)
    assert not any(re.search(rights.read, inbox) for inbox in theirs.inboxes)
    assert all(re.search(topic.write, key) for key in mine.publish_keys)
    assert not any(re.search(topic.write, key) for key in theirs.publish_keys)


def test_client_permissions_allow_only_writing_to_the_entry_exchange_and_reading_own_inboxes(
    desired: DesiredVhost,
) -> None:
    objects = (
        [e.name for e in desired.exchanges]
        + [q.name for q in desired.queues]
        + ["amq.default", "hubsante2"]
    )
    for client in (A, B, ODD):
        (rights,) = (rights for rights in desired.rights if rights.user == client.id)
        assert [name for name in objects if re.search(rights.write, name)] == [names.ENTRANCE]
        assert [name for name in objects if re.search(rights.read, name)] == list(client.inboxes)
        assert not any(re.search(rights.configure, name) for name in objects)


def test_router_permissions_cover_only_the_internal_queues_and_exchanges(
    desired: DesiredVhost,
) -> None:
    (rights,) = (rights for rights in desired.rights if rights.user == "hubex-router")
    readable = {queue.name for queue in desired.queues if re.search(rights.read, queue.name)}
    own = {
        names.UNKNOWN_QUEUE,
        *names.DEAD_QUEUES,
        names.OVERDUE,
        names.PARKED,
        names.CASES,
        names.PROBE,
    }
    assert readable == own | {names.CASES_COPY} | {client.dispatch_queue for client in (A, B, ODD)}
    writable = {
        exchange.name for exchange in desired.exchanges if re.search(rights.write, exchange.name)
    }
    assert writable == {exchange.name for exchange in desired.exchanges} - {names.ENTRANCE}
    assert rights.configure == "^$"


def test_the_internal_vhost_has_its_queues_with_their_limits_and_minimal_permissions() -> None:
    own, other = desired_vhosts(config_in(), version(A, B))
    assert own.name == names.HUB_VHOST
    assert [queue.name for queue in own.queues] == [
        names.DIRECTORY,
        names.DIRECTORY_COPY,
        names.EVENTS,
        names.SANDBOX,
        names.HISTORY,
        names.HISTORY_TODAY,
    ]
    admin, router, watch = own.rights
    events, directory = (
        names.exactly(names.EVENTS, names.HISTORY, names.HISTORY_TODAY),
        names.exactly(names.DIRECTORY, names.DIRECTORY_COPY, names.SANDBOX),
    )
    assert (admin.user, router.user, watch.user) == ("hubex-admin", "hubex-router", "hubex-watch")
    assert (router.configure, router.write, router.read) == (
        "^$",
        names.exactly(names.EVENTS, names.SANDBOX),
        directory,
    )
    assert (watch.configure, watch.write, watch.read) == (
        r"^hub\.events\.lock$",
        events,
        r"^(hub\.events|hub\.history|hub\.history\.today|"
        r"hub\.directory|hub\.directory\.copy|hub\.sandbox)$",
    )
    (elsewhere,) = (rights for rights in other.rights if rights.user == watch.user)
    assert (elsewhere.configure, elsewhere.write, elsewhere.read) == ("^$", r"^hub\.overdue$", "^$")
    stream = own.queues[2].arguments
    assert (stream["x-queue-type"], stream["x-max-length-bytes"], stream["x-max-age"]) == (
        "stream",
        256 << 20,
        "1D",
    )
    copy, sandbox, history = own.policies
    assert history.definition == {"max-length-bytes": 1024**3}
    assert (sandbox.definition["message-ttl"], sandbox.definition["overflow"]) == (
        600_000,
        "drop-head",
    )
    assert (copy.definition["max-length"], copy.definition["overflow"]) == (1, "drop-head")


LONGEST_ID = "fr.health." + "x" * (names.NAME_MAX_BYTES - len("fr.health." + ".out.message"))


@pytest.mark.parametrize(
    "client_id", ["fr.x.info", "fr.x.ack", "fr.attack", "fr.x.message", "unknown.x", LONGEST_ID]
)
def test_a_dispatch_queue_gets_the_dispatch_policy_and_no_client_reader_whatever_the_client_id(
    client_id: str,
) -> None:
    client = Client(client_id)
    assert not list(faults_of([client]))
    _, vhost = desired_vhosts(config_in(), version(client))
    (policy,) = find_strongest(vhost.policies, client.dispatch_queue)
    assert policy.definition["dead-letter-exchange"] == names.DEAD_SHARD
    assert "message-ttl" not in policy.definition
    assert len(client.dispatch_queue.encode()) <= names.NAME_MAX_BYTES
    readers = {
        rights.user for rights in vhost.rights if re.search(rights.read, client.dispatch_queue)
    }
    assert readers == {"hubex-router"}


def test_a_partner_hub_gets_a_larger_dispatch_queue_that_also_rejects_publishes_when_full() -> None:
    _, vhost = desired_vhosts(config_in(), version(A, FIRE, links=(LINK,)))
    (usual,), (partners,) = (
        find_strongest(vhost.policies, client.dispatch_queue) for client in (A, FIRE)
    )
    assert (usual.definition["max-length-bytes"], usual.definition["overflow"]) == (
        256 << 20,
        "reject-publish",
    )
    assert partners.definition == {
        **usual.definition,
        "max-length-bytes": 1024 << 20,
        "max-length": 1 << 20,
    }


def test_router_permissions_allow_querying_inbox_depths_but_not_reading_inboxes(
    desired: DesiredVhost,
) -> None:
    (rights,) = (rights for rights in desired.rights if rights.user == "hubex-router")
    for inbox in (inbox for client in (A, B, ODD) for inbox in client.inboxes):
        assert re.search(rights.write, inbox) and not re.search(rights.read, inbox)
