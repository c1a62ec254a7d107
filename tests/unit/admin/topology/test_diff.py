"""Tests that a plan has exactly the needed operations in a safe order, and when it is refused."""

from collections.abc import Iterable
from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology.broker_state import Actual, ActualQueue, ActualVhost
from admin.topology.desired import OWN_VHOST_READ, desired_vhost
from admin.topology.diff import Plan, has_directory, plan
from admin.topology.operations import (
    Bind,
    CreateQueue,
    CreateUser,
    CreateVhost,
    DeletePolicy,
    DeleteQueue,
    DeleteUser,
    LockOut,
    Operation,
    PutPolicy,
    RevokeInboxes,
    SetRights,
    SetTopicRights,
    SetUserLimits,
    Unbind,
)
from admin.topology.rights import login_rights
from router import names
from router.broker.objects import Binding, Policy, Queue, Rights, Shovel, UserLimits
from router.core.directory.clients import Client, Naming
from router.core.directory.version import Version
from router.settings.config import Config
from tests.support.applied import GIB, applied
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, A, B, config_in, version

C = Client("fr.health.c")
TWO = (VHOST, "w")


@pytest.fixture
def config() -> Config:
    return config_in()


def changed(actual: Actual, **parts: Any) -> Actual:
    return replace(actual, vhosts={**actual.vhosts, VHOST: replace(actual.vhosts[VHOST], **parts)})


def planned(config: Config, now: Version, *clients: Client, hours: float = 0) -> Plan:
    """Return the plan that takes a broker on which `now` is applied to these clients."""
    vhosts = [vhost.name for vhost in now.content.vhosts]
    return plan(
        config, version(*clients, after=now, hours=hours, vhosts=vhosts), now, applied(config, now)
    )


def repaired(config: Config, actual: Actual, *clients: Client) -> Plan:
    """Return the operations that repair a broker which should have these clients."""
    now = version(*clients)
    return plan(config, now, now, actual)


def texts(operations: Iterable[Operation]) -> list[str]:
    return [str(operation) for operation in operations]


def refusals(result: Plan) -> list[str]:
    return [str(fault) for fault in result.faults]


def test_the_topology_plan_is_empty_when_the_broker_is_up_to_date(config: Config) -> None:
    assert repaired(config, applied(config, version(A, B)), A, B) == Plan()


def test_the_topology_plan_for_an_empty_broker_creates_everything_in_dependency_order(
    config: Config,
) -> None:
    missing = {name: ActualVhost(name, False) for name in (config.hub.vhost, VHOST)}
    actual = Actual(missing, {"hubex-admin": ("administrator",)}, disk_free_bytes=100 * GIB)
    result = plan(config, version(A, B), None, actual)
    assert not result.faults and not result.lock_out and not result.take_away
    own = [type(each).__name__ for each in result.make[:22]]
    objects = [*["PutPolicy"] * 3, *["CreateExchange"] * 4, *["CreateQueue"] * 6, *["Bind"] * 4]
    assert own == ["CreateVhost", "SetRights", *objects, "CreateUser", "CreateUser", "SetRights"]
    assert names.DIRECTORY in str(result.make[9])
    order = list(dict.fromkeys(type(operation).__name__ for operation in result.make[22:]))
    # Without rights of its own the administrator declares nothing.
    assert order[:2] == ["CreateVhost", "SetRights"]
    assert order[2:] == ["PutPolicy", "CreateExchange", "CreateQueue", "Bind"]
    # Before the version is written nobody publishes whom it does not name.
    assert not any(names.ENTRANCE in text and "policy" not in text for text in texts(result.make))
    assert not any(
        isinstance(each, CreateUser | SetRights) and A.id in str(each) for each in result.make
    )
    reader, *others = result.let_in
    write, read = names.exactly(names.EVENTS, names.SANDBOX), names.exactly(*OWN_VHOST_READ)
    assert reader == SetRights(config.hub.vhost, Rights("hubex-router", "^$", write, read), None)
    order = list(dict.fromkeys(type(operation).__name__ for operation in others))
    assert order == ["CreateExchange", "Bind", "CreateUser", "SetTopicRights", "SetRights"]
    assert all(len(text.splitlines()) == 1 for text in texts(result.operations))


def test_the_topology_plan_for_a_new_client_touches_only_that_client(config: Config) -> None:
    result = planned(config, version(A), A, C)
    assert [type(each) for each in result.make] == [CreateQueue] * 4 + [Bind] * 4
    assert [type(each) for each in result.let_in] == [Bind] * 6 + [
        CreateUser,
        SetTopicRights,
        SetRights,
    ]
    assert all(C.id in text for text in texts(result.operations)) and not result.take_away


def with_own(config: Config, *queues: ActualQueue, **parts: Any) -> Actual:
    """Return an up-to-date broker with these queues added to, or replaced in, its own vhost."""
    actual = applied(config, version(A))
    own = actual.vhosts[config.hub.vhost]
    there = tuple({queue.name: queue for queue in (*own.queues, *queues)}.values())
    return replace(actual, vhosts={**actual.vhosts, own.name: replace(own, queues=there, **parts)})


def test_the_topology_plan_refuses_a_directory_queue_of_the_wrong_type(config: Config) -> None:
    result = repaired(config, with_own(config, ActualQueue(names.DIRECTORY)), A)
    assert result.operations == () and names.DIRECTORY in refusals(result)[0]


def test_the_topology_plan_ignores_the_lock_queues(config: Config) -> None:
    locks = (ActualQueue(name, durable=False) for name in (names.EVENTS_LOCK, names.DIRECTORY_LOCK))
    assert repaired(config, with_own(config, *locks), A) == Plan()


def test_the_topology_plan_creates_a_user_of_two_vhosts_only_once() -> None:
    operations = planned(config_in(), version(A, vhosts=TWO), A, C).operations
    assert sum(isinstance(operation, CreateUser) for operation in operations) == 1
    assert {o.vhost for o in operations if isinstance(o, SetRights)} == {"v", "w"}


def test_changing_the_inbox_size_limit_updates_exactly_one_policy(config: Config) -> None:
    (operation,) = repaired(
        config_in(inbox_max_bytes=GIB // 2), applied(config, version(A)), A
    ).operations
    assert str(operation) == "~ [v] policy hub-inbox: max-length-bytes 1073741824 -> 536870912"


def test_the_topology_plan_repairs_excess_permissions_and_missing_bindings(config: Config) -> None:
    actual = applied(config, version(A))
    vhost = actual.vhosts[VHOST]
    lost = Binding(names.INBOX_EXCHANGE, A.inboxes[0], A.inboxes[0])
    wide = Rights(A.id, "^$", ".*", ".*")
    broken = changed(
        actual,
        bindings=vhost.bindings - {lost},
        rights=frozenset(right for right in vhost.rights if right.user != A.id) | {wide},
    )
    narrow, bind = repaired(config, broken, A).operations
    assert bind == Bind(VHOST, lost)
    assert isinstance(narrow, RevokeInboxes) and narrow.rights in vhost.rights, (
        "and it stops reading the hub's queues"
    )


def test_the_topology_plan_removes_stray_bindings_but_keeps_those_of_foreign_queues(
    config: Config,
) -> None:
    actual = applied(config, version(A))
    stray = Binding(names.ENTRANCE, A.dispatch_queue, "#")
    wrong = Binding(names.INBOX_EXCHANGE, A.inboxes[0], "other")
    tap = Binding(names.ENTRANCE, "tap", "#")
    more = changed(
        actual,
        bindings=actual.vhosts[VHOST].bindings | {stray, wrong, tap},
        queues=(*actual.vhosts[VHOST].queues, ActualQueue("tap")),
    )
    result = repaired(config, more, A)
    assert result.operations == (Unbind(VHOST, wrong), Unbind(VHOST, stray))
    assert result.left_alone == ("[v] queue tap: not the hub's",)


def test_the_topology_plan_deletes_an_obsolete_hub_policy_and_keeps_a_harmless_foreign_one(
    config: Config,
) -> None:
    actual = applied(config, version(A))
    old = Policy("hub-old", "^x$", "queues", 1, {})
    foreign = Policy("ours", ".*", "all", 0, {"max-length": 1})
    more = changed(actual, policies=(*actual.vhosts[VHOST].policies, old, foreign))
    assert repaired(config, more, A).operations == (DeletePolicy(VHOST, "hub-old"),)


# ---- limits of users -----------------------------------------------------------------------------


def test_user_limits_are_set_for_clients_only_and_before_their_permissions() -> None:
    config = config_in()
    result = plan(
        config,
        version(A, B, vhosts=TWO),
        None,
        replace(applied(config, version(vhosts=TWO)), user_limits={}),
    )
    limited = [each for each in result.operations if isinstance(each, SetUserLimits)]
    assert limited == [SetUserLimits(user, UserLimits(20, 2147)) for user in (A.id, B.id)]
    for user in (A.id, B.id):
        kinds = [
            type(each)
            for each in result.operations
            if user in (getattr(each, "user", ""), _user_of(each))
        ]
        assert kinds == [
            CreateUser,
            SetUserLimits,
            SetTopicRights,
            SetRights,
            SetTopicRights,
            SetRights,
        ]


def _user_of(operation: Operation) -> str:
    return operation.rights.user if isinstance(operation, SetRights | SetTopicRights) else ""


def test_the_topology_plan_corrects_user_limits_that_differ_from_the_configuration(
    config: Config,
) -> None:
    actual = replace(applied(config, version(A)), user_limits={A.id: UserLimits(20, 5)})
    assert texts(repaired(config, actual, A).operations) == [
        f"~ limits of {A.id}: 20 connections, 2147 channels"
    ]
    config = config_in(client_max_connections=3)
    assert texts(repaired(config, actual, A).operations) == [
        f"~ limits of {A.id}: 3 connections, 2062 channels"
    ]


def test_no_user_limits_are_planned_on_a_broker_that_does_not_support_them(config: Config) -> None:
    assert not any(
        isinstance(each, SetUserLimits) for each in planned(config, version(A), A, C).operations
    )


# ---- dispatch queues -----------------------------------------------------------------------------


def test_a_surplus_dispatch_queue_is_deleted_only_once_it_is_empty(config: Config) -> None:
    actual = applied(config, version(A))
    for messages, operations in ((0, (DeleteQueue(VHOST, C.dispatch_queue),)), (1, ()), (None, ())):
        left = ActualQueue(C.dispatch_queue, messages=messages)
        result = repaired(config, changed(actual, queues=(*actual.vhosts[VHOST].queues, left)), A)
        assert not result.faults and result.operations == operations
        assert bool(result.left_alone) is not bool(operations)


# ---- vhosts --------------------------------------------------------------------------------------


def test_the_topology_plan_for_a_new_vhost_changes_no_other_vhost(config: Config) -> None:
    here = replace(A, vhosts=(VHOST,))
    now = version(here)
    actual = applied(config, now)
    actual = replace(actual, vhosts={**actual.vhosts, "w": ActualVhost("w", False)})
    result = plan(config, version(here, after=now, vhosts=TWO), now, actual)
    assert not result.faults and result.operations[0] == CreateVhost("w")
    assert all("[w]" in text for text in texts(result.operations[1:]))


def counted_empty(actual: Actual) -> Actual:
    """Return the broker's state after it has counted 0 messages in each queue of `VHOST`."""
    queues = tuple(replace(queue, messages=0) for queue in actual.vhosts[VHOST].queues)
    return changed(actual, queues=queues)


def test_a_vhost_with_clients_cannot_be_removed_from_the_directory(config: Config) -> None:
    now = version(A, B, vhosts=TWO)
    (refusal,) = refusals(
        plan(config, version(A, B, after=now, vhosts=["w"]), now, applied(config, now))
    )
    assert refusal.startswith(f"vhost v: is missing, but has clients ({A.id}, {B.id})")


@pytest.mark.parametrize(
    ("queue", "is_refused"),
    [(names.PARKED, True), ("dispatch.03", True), (A.dispatch_queue, True), (names.CASES, False)],
)
def test_a_vhost_can_be_removed_from_the_directory_only_when_no_message_waits_in_it(
    config: Config, queue: str, is_refused: bool
) -> None:
    now = version(vhosts=TWO)
    actual, after = counted_empty(applied(config, now)), version(after=now, vhosts=["w"])
    assert plan(config, after, now, actual) == Plan(), "nothing in it is deleted"
    queues = (replace(actual.vhosts[VHOST].queues[0], name=queue, messages=1),)
    result = refusals(plan(config, after, now, changed(actual, queues=queues)))
    assert [each.partition(";")[0] for each in result] == [
        f"vhost v: is missing, but {queue} holds messages"
    ] * is_refused


def test_a_vhost_cannot_be_removed_while_the_depth_of_one_of_its_queues_is_unknown(
    config: Config,
) -> None:
    now = version(vhosts=TWO)
    actual, after = applied(config, now), version(after=now, vhosts=["w"])
    queues = (replace(actual.vhosts[VHOST].queues[0], name=names.PARKED, messages=None),)
    (refusal,) = refusals(plan(config, after, now, changed(actual, queues=queues)))
    assert "the broker has not counted the messages of hub.parked yet" in refusal


# ---- removal -------------------------------------------------------------------------------------


def test_a_removed_client_is_locked_out_and_keeps_its_queues_and_error_reports_for_a_day(
    config: Config,
) -> None:
    now = version(A, B)
    without = version(A, after=now)
    result = plan(config, without, now, applied(config, now))
    assert result.lock_out == (LockOut(B.id, VHOST),) and not result.make and not result.let_in
    message, ack, info = B.inboxes
    assert result.take_away == (
        *(Unbind(VHOST, Binding(names.INBOX_EXCHANGE, inbox, inbox)) for inbox in (ack, message)),
        Unbind(VHOST, Binding(names.ENTRANCE, B.dispatch_queue, B.id)),
        Unbind(VHOST, Binding(names.ENTRANCE, B.dispatch_queue, f"{B.id}\n")),
        DeleteUser(B.id),
    )
    assert repaired_by(config, without, applied(config, without)) == Plan()

    later = replace(without, former=())
    result = plan(config, later, without, applied(config, without))
    assert result == Plan(
        take_away=(
            Unbind(VHOST, Binding(names.INBOX_EXCHANGE, info, info)),
            Unbind(VHOST, Binding(names.SHARD_EXCHANGE, B.dispatch_queue, B.dispatch_queue)),
            DeleteQueue(VHOST, B.dispatch_queue),
            *(DeleteQueue(VHOST, inbox) for inbox in B.inboxes),
        )
    )


def repaired_by(config: Config, now: Version, actual: Actual) -> Plan:
    return plan(config, now, now, actual)


@pytest.mark.parametrize("busy", ({"messages": 1}, {"messages": None}, {"consumers": 1}))
def test_an_orphaned_inbox_is_not_deleted_while_it_is_in_use(
    config: Config, busy: dict[str, Any]
) -> None:
    actual = applied(config, version(A))
    queues = (
        *actual.vhosts[VHOST].queues,
        replace(ActualQueue("fr.health.x.in.ack", messages=0), **busy),
    )
    result = repaired(config, changed(actual, queues=queues), A)
    assert result.operations == () and "fr.health.x.in.ack" in result.left_alone[0]


def test_a_leftover_client_user_without_queues_is_locked_out_and_deleted(config: Config) -> None:
    actual = applied(config, version(A), C.id)
    more = changed(actual, rights=actual.vhosts[VHOST].rights | {login_rights(C.id, [C])})
    assert repaired(config, more, A).operations == (LockOut(C.id, VHOST), DeleteUser(C.id))


def test_the_topology_plan_names_foreign_users_and_leaves_them_alone(config: Config) -> None:
    actual = applied(config, version(A), "monitoring")
    right = Rights("monitoring", "", "", ".*")
    result = repaired(config, changed(actual, rights=actual.vhosts[VHOST].rights | {right}), A)
    assert result == Plan(left_alone=("[v] user monitoring: not the hub's, but has rights here",))


@pytest.mark.parametrize("tags, elsewhere", [(("monitoring",), ()), ((), (B.id,))])
def test_a_removed_client_keeps_its_user_if_that_has_other_tags_or_permissions(
    config: Config, tags: tuple[str, ...], elsewhere: tuple[str, ...]
) -> None:
    now = version(A, B)
    actual = applied(config, now)
    kept = replace(actual, users={**actual.users, B.id: tags}, other_rights=frozenset(elsewhere))
    result = plan(config, version(A, after=now), now, kept)
    assert result.lock_out and not any(isinstance(each, DeleteUser) for each in result.take_away)


def test_a_client_that_leaves_one_vhost_keeps_its_user_and_its_other_vhost() -> None:
    result = planned(config_in(), version(A, B, vhosts=TWO), A, replace(B, vhosts=("w",)))
    assert result.lock_out == (LockOut(B.id, "v"),)
    assert {type(each) for each in result.take_away} == {Unbind}
    assert all(isinstance(each, Unbind) and each.vhost == "v" for each in result.take_away)


def test_a_client_that_changes_queue_naming_scheme_keeps_both_sets_of_names_for_a_day(
    config: Config,
) -> None:
    renamed = replace(B, naming=Naming.IN_OUT)
    now = version(A, B)
    after = version(A, renamed, after=now)
    result = plan(config, after, now, applied(config, now))
    assert not result.lock_out and not result.take_away
    (rights,) = (each.rights for each in result.make if isinstance(each, SetRights))
    (keys,) = (each.rights for each in result.make if isinstance(each, SetTopicRights))
    assert rights.read == names.exactly(*renamed.inboxes, *B.inboxes)
    assert keys.write == names.exactly(*renamed.publish_keys, *B.publish_keys)
    assert sum(isinstance(each, CreateQueue) for each in result.make) == 3

    later = replace(after, former=())
    result = plan(config, later, after, applied(config, after))
    (rights,) = (each.rights for each in result.make if isinstance(each, SetRights))
    assert rights.read == names.exactly(*renamed.inboxes)
    assert [each.name for each in result.take_away if isinstance(each, DeleteQueue)] == list(
        B.inboxes
    )


# ---- blocked clients -----------------------------------------------------------------------------


def test_blocking_a_client_first_revokes_its_permissions_and_keeps_its_queues(
    config: Config,
) -> None:
    blocked = replace(A, blocked=True)
    result = planned(config, version(A), blocked, C)
    assert result.operations[0] == LockOut(A.id, VHOST)
    assert not any(A.id in text for text in texts(result.operations[1:]))
    # With its inboxes and its keys it goes on receiving, and what it has sent is still its own.
    kept, before = (
        desired_vhost(config, VHOST, version(blocked)),
        desired_vhost(config, VHOST, version(A)),
    )
    assert (kept.queues, kept.bindings) == (before.queues, before.bindings)
    assert A.id not in {rights.user for rights in (*kept.rights, *kept.topic_rights)}


def test_the_topology_plan_restores_permissions_only_when_the_client_is_unblocked(
    config: Config,
) -> None:
    blocked = replace(A, blocked=True)
    now = version(blocked)
    for users in ((A.id,), ()):
        out = replace(applied(config, now), user_limits={})
        out = replace(
            out,
            users={name: out.users[name] for name in out.users if name != A.id or name in users},
        )
        assert plan(config, now, now, out) == Plan()
        back = plan(config, version(A, after=now), now, out)
        assert {SetRights, SetTopicRights} <= {type(each) for each in back.operations}


def test_changing_the_queue_naming_scheme_of_a_blocked_client_grants_no_permissions(
    config: Config,
) -> None:
    result = planned(config, version(B), replace(B, naming=Naming.IN_OUT, blocked=True))
    assert result.lock_out and not any(
        isinstance(each, SetRights | SetTopicRights) for each in result.operations
    )


# ---- refusals ------------------------------------------------------------------------------------


def test_the_first_directory_is_refused_if_it_omits_a_client_that_the_broker_has(
    config: Config,
) -> None:
    actual = applied(config, version(A, B))
    (refusal,) = refusals(plan(config, version(A), None, actual))
    assert refusal.startswith(f"[v] client {B.id}: is on the broker, and not in the directory here")
    assert not plan(config, version(A, B), None, actual).faults


def test_the_first_directory_is_refused_if_it_omits_a_link_that_the_broker_has(
    config: Config,
) -> None:
    linked = version(FIRE, links=(LINK,))
    (refusal,) = refusals(plan(config, version(FIRE), None, applied(config, linked)))
    assert refusal.startswith("[v] a link: is on the broker, and not in the directory here")
    assert not plan(config, linked, None, applied(config, linked)).faults


@pytest.mark.parametrize(
    "wrong",
    [
        {"arguments": {"x-queue-type": "classic"}},
        {"arguments": {"x-queue-type": "quorum", "x-single-active-consumer": True}},
        {"arguments": {"x-queue-type": "quorum", "x-max-length": 1}},
        {"durable": False},
        {"auto_delete": True},
    ],
)
def test_the_topology_plan_refuses_an_existing_queue_with_other_arguments(
    config: Config, wrong: dict[str, Any]
) -> None:
    actual = applied(config, version(A))
    queues = tuple(
        replace(queue, **wrong) if queue.name == A.inboxes[0] else queue
        for queue in actual.vhosts[VHOST].queues
    )
    (refusal,) = refusals(repaired(config, changed(actual, queues=queues), A))
    assert refusal.startswith(f"[v] queue {A.inboxes[0]}: exists with ")


@pytest.mark.parametrize(
    "wrong",
    [
        {"type": "direct"},
        {"durable": False},
        {"auto_delete": True},
        {"internal": True},
        {"arguments": {"alternate-exchange": "x"}},
    ],
)
def test_the_topology_plan_refuses_an_existing_exchange_with_other_properties(
    config: Config, wrong: dict[str, Any]
) -> None:
    actual = applied(config, version(A))
    exchanges = tuple(
        replace(each, **wrong) if each.name == names.ENTRANCE else each
        for each in actual.vhosts[VHOST].exchanges
    )
    (refusal,) = refusals(repaired(config, changed(actual, exchanges=exchanges), A))
    assert refusal.startswith("[v] exchange hubsante: ")


@pytest.mark.parametrize(
    "pattern, apply_to, priority, caught",
    [
        (".*", "all", 100, True),
        (".*", "queues", 999, True),
        (r"^hubsante", "exchanges", 100, True),
        (r"\.in\.message$", "quorum_queues", 100, True),
        ("(?unreadable", "queues", 100, True),
        (".*", "queues", 99, False),
        ("^other", "all", 999, False),
        (".*", "exchanges", 99, False),
    ],
)
def test_the_topology_plan_refuses_a_foreign_policy_that_would_override_a_hub_policy(
    config: Config, pattern: str, apply_to: str, priority: int, caught: bool
) -> None:
    actual = applied(config, version(A))
    foreign = Policy("foreign", pattern, apply_to, priority, {})
    result = repaired(
        config, changed(actual, policies=(*actual.vhosts[VHOST].policies, foreign)), A
    )
    assert bool(result.faults) == caught
    if caught:
        assert "[v] policy foreign: would rule " in refusals(result)[0]


def test_a_client_named_like_a_hub_user_or_a_tagged_broker_user_is_refused(config: Config) -> None:
    clients = (
        Client("hubex-router"),
        Client("hubex-monitor"),
        Client("tagged"),
    )
    actual = applied(config, version(), "tagged")
    actual = replace(actual, users={**actual.users, "tagged": ("administrator",)})
    result = refusals(repaired(config, actual, *clients))
    assert [refusal.partition(":")[0] for refusal in result] == [
        "client hubex-router",
        "client hubex-monitor",
        "client tagged",
    ]


@pytest.mark.parametrize(
    "tags", ((), ("administrator",), ("administrator", "monitoring"), ("monitoring",))
)
def test_the_monitoring_user_must_have_exactly_the_monitoring_tag(
    config: Config, tags: tuple[str, ...]
) -> None:
    actual = applied(config, version())
    actual = replace(actual, users={**actual.users, "hubex-monitor": tags})
    assert not repaired(config, actual).faults  # nobody logs in as it
    config = replace(config, monitor=replace(config.monitor, password_file="secret"))
    result = repaired(config, actual)
    assert not any(isinstance(each, CreateUser) for each in result.operations)
    assert [fault.path for fault in result.faults] == (
        [] if tags == ("monitoring",) else ["monitor.user"]
    )


def test_the_monitoring_user_is_created_only_when_its_password_is_configured(
    config: Config,
) -> None:
    actual = applied(config, version())
    assert repaired(config, actual).operations == ()
    config = replace(config, monitor=replace(config.monitor, password_file="secret"))
    made, *let_in = repaired(config, actual).operations
    assert made == CreateUser("hubex-monitor", True, "monitoring")
    nothing = Rights("hubex-monitor", "^$", "^$", "^$")
    assert let_in == [SetRights(vhost, nothing, None) for vhost in (config.hub.vhost, VHOST)]
    assert str(made) == "+ user hubex-monitor (with a password, monitoring)"


def test_the_disk_budget_is_checked_only_when_hub_queues_or_limits_change(config: Config) -> None:
    now = version(A)
    poor = replace(applied(config, now), disk_free_bytes=0)
    assert not plan(config, version(A, C, after=now), now, poor).faults
    lost = tuple(queue for queue in poor.vhosts[VHOST].queues if queue.name != names.PARKED)
    result = repaired(config, changed(poor, queues=lost), A)
    assert result.operations == (CreateQueue(VHOST, Queue(names.PARKED)),) and result.faults
    raised = repaired(config_in(inbox_max_bytes=2 * GIB), poor, A)
    assert [type(o) for o in raised.operations] == [PutPolicy] and raised.faults


def test_the_refusal_of_a_first_directory_names_every_client_on_the_broker_that_it_omits(
    config: Config,
) -> None:
    faults = plan(config, version(), None, applied(config, version(A, B))).faults
    assert [fault.path for fault in faults] == [f"[v] client {B.id}", f"[v] client {A.id}"]


def test_a_vhost_can_be_removed_from_the_directory_while_other_vhosts_have_clients(
    config: Config,
) -> None:
    elsewhere = replace(A, vhosts=("w",))
    now = version(elsewhere, vhosts=TWO)
    after = version(elsewhere, after=now, vhosts=["w"])
    assert plan(config, after, now, counted_empty(applied(config, now))) == Plan()


def test_a_directory_counts_as_written_once_the_router_may_read_it(config: Config) -> None:
    own = applied(config, version(A)).vhosts[config.hub.vhost]
    others = frozenset(each for each in own.rights if each.user != config.broker.user)
    assert has_directory(own) and not has_directory(replace(own, rights=others))


@pytest.mark.parametrize("left", ["rights", "topic_rights"])
def test_a_blocked_client_is_locked_out_while_either_of_its_permissions_is_left(
    config: Config, left: str
) -> None:
    blocked = replace(A, blocked=True)
    before = getattr(applied(config, version(A)).vhosts[VHOST], left)
    actual = changed(applied(config, version(blocked)), **{left: before})
    assert repaired(config, actual, blocked).operations == (LockOut(A.id, VHOST),)


@pytest.mark.parametrize("pattern", [".*", "(?unreadable", names.exactly(*A.inboxes, *B.inboxes)])
def test_a_login_that_may_read_the_inboxes_of_another_client_is_disconnected_first(
    config: Config, pattern: str
) -> None:
    actual = applied(config, version(A, B))
    rights = actual.vhosts[VHOST].rights
    wide = frozenset(replace(each, read=pattern) if each.user == A.id else each for each in rights)
    (narrow,) = repaired(config, changed(actual, rights=wide), A, B).lock_out
    assert narrow.rights == login_rights(A.id, [A]) and set(narrow.lost) >= set(B.inboxes)


def test_a_known_client_gets_its_permissions_in_a_new_vhost_only_after_the_version_is_written(
    config: Config,
) -> None:
    now = version(A)
    actual = applied(config, now)
    actual = replace(actual, vhosts={**actual.vhosts, "w": ActualVhost("w", False)})
    result = plan(config, version(A, after=now, vhosts=TWO), now, actual)
    granted = [type(each) for each in result.let_in if _user_of(each) == A.id]
    assert granted == [SetTopicRights, SetRights]


def test_the_first_directory_is_not_refused_for_a_foreign_shovel_or_user(config: Config) -> None:
    actual = applied(config, version(A))
    rights = actual.vhosts[VHOST].rights | {Rights("tap", ".*", ".*", ".*")}
    actual = changed(actual, shovels=(Shovel("theirs", {}),), rights=rights)
    assert not plan(config, version(A), None, actual).faults


def test_a_login_is_disconnected_when_it_loses_an_old_inbox_that_still_holds_messages(
    config: Config,
) -> None:
    renamed = version(replace(A, naming=Naming.FLAT), after=version(A))
    actual = applied(config, renamed)
    queues = tuple(replace(each, messages=1) for each in actual.vhosts[VHOST].queues)
    result = plan(config, replace(renamed, former=()), renamed, changed(actual, queues=queues))
    assert [each.lost for each in result.lock_out] == [tuple(sorted(A.inboxes))]
    assert not any(isinstance(each, DeleteQueue) for each in result.operations)


def test_a_new_client_gets_a_broker_user_without_tags(config: Config) -> None:
    made = planned(config, version(A), A, C).let_in
    assert [each for each in made if isinstance(each, CreateUser)] == [CreateUser(C.id, False, "")]


def test_a_plan_that_fits_the_disk_is_still_refused_for_its_other_faults(config: Config) -> None:
    actual = changed(applied(config, version(A, B)), policies=())
    assert [fault.path for fault in plan(config, version(A), None, actual).faults] == [
        f"[v] client {B.id}"
    ]


def test_the_user_of_a_client_that_was_removed_is_deleted_when_the_directory_forgets_it(
    config: Config,
) -> None:
    removed = version(A, after=version(A, B))
    result = plan(config, replace(removed, former=()), removed, applied(config, removed, B.id))
    assert DeleteUser(B.id) in result.take_away


def test_a_vhost_with_the_numbered_queues_of_an_old_release_is_refused(config: Config) -> None:
    actual = applied(config, version(A))
    queues = (ActualQueue("dispatch.00"), *actual.vhosts[VHOST].queues)
    result = repaired(config, changed(actual, queues=queues), A)
    assert "upgrade.md#stored-data" in str(*result.faults)
