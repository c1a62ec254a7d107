"""Tests the permissions and plans for logins that are shared, or differ from the client's id."""

import re
from hashlib import sha256

import pytest
from msgspec.structs import replace

from admin.topology.client_flags import closing
from admin.topology.desired import desired_vhost
from admin.topology.diff import Plan, plan
from admin.topology.lockout import narrow
from admin.topology.operations import (
    CreateUser,
    DeleteUser,
    LockOut,
    RevokeInboxes,
    SetRights,
    SetTopicRights,
    SetUserLimits,
)
from admin.topology.rights import (
    is_client_permission,
    login_rights,
    login_topic_rights,
    named_in,
    permitted,
    without_client,
)
from router import names
from router.broker.management import ManagementError
from router.broker.objects import UserLimits
from router.core.directory.clients import Client, Naming
from router.core.directory.version import Version
from tests.support.applied import applied
from tests.unit.admin.topology.fake_management import FakeManagement, failing_at
from tests.unit.admin.topology.support import VHOST, config_in, version

CONFIG = config_in()
LOGIN = "Plateforme régionale"
A = Client("fr.health.samu76A", logins=(LOGIN,))
B = Client("fr.health.samu76B", naming=Naming.FLAT, logins=(LOGIN,), key="fr.health.other")
C = Client("fr.health.c")


def planned(now: Version, *clients: Client) -> Plan:
    vhosts = [vhost.name for vhost in now.content.vhosts]
    return plan(CONFIG, version(*clients, after=now, vhosts=vhosts), now, applied(CONFIG, now))


def only(client: Client, lost: Client, vhost: str = VHOST) -> RevokeInboxes:
    return RevokeInboxes(
        vhost,
        login_rights(LOGIN, [client]),
        login_topic_rights(LOGIN, [client]),
        tuple(sorted(lost.inboxes)),
    )


def test_a_shared_login_gets_permissions_for_all_its_clients_and_their_ids_get_none() -> None:
    desired = desired_vhost(CONFIG, VHOST, version(A, B, C))
    rights, keys = (
        {each.user: each for each in desired.rights},
        {each.user: each for each in desired.topic_rights},
    )
    assert keys.keys() == {LOGIN, C.id} == rights.keys() - {*CONFIG.own_users}
    assert permitted(rights[LOGIN].read, (queue.name for queue in desired.queues)) == {
        *A.inboxes,
        *B.inboxes,
    }
    tried = (*A.publish_keys, *C.publish_keys, B.id, B.key)
    assert permitted(keys[LOGIN].write, tried) == {*A.publish_keys, B.key}


@pytest.mark.parametrize(("gone", "stays"), [(A, B), (B, A)])
@pytest.mark.parametrize("odd", ["", "|(?#)\\$"])
def test_removing_a_client_from_login_permissions_also_removes_its_former_routing_keys(
    gone: Client, stays: Client, odd: str
) -> None:
    gone, stays = replace(gone, id=gone.id + odd), replace(stays, id=odd + stays.id)
    namings = [gone, replace(gone, key="fr.health.former"), stays]
    rights, topic = without_client(
        login_rights(LOGIN, namings), login_topic_rights(LOGIN, namings), gone.id
    )
    assert named_in(rights.read) == stays.inboxes
    keys = [key for client in namings for key in client.publish_keys]
    assert tuple(filter(re.compile(topic.write).search, keys)) == stays.publish_keys


@pytest.mark.parametrize(
    "pattern", ["", "^$", ".*", r"^fr\.health\..*$", r"fr\.health\.a\.message"]
)
def test_no_queue_names_are_extracted_from_a_foreign_permission_pattern(pattern: str) -> None:
    assert named_in(pattern) == ()


@pytest.mark.parametrize(
    "left",
    [
        (A,),
        (A, replace(B, blocked=True)),
        (A, replace(B, logins=())),
        (A, replace(B, logins=("other",))),
    ],
    ids=["removed", "blocked", "its id again", "another login"],
)
def test_a_shared_login_that_loses_one_client_has_its_permissions_reduced_first(
    left: tuple[Client, ...],
) -> None:
    result = planned(version(A, B), *left)
    assert result.lock_out == (only(A, lost=B),)
    assert not any(LOGIN in str(each) for each in result.operations[1:])


def test_a_client_leaving_a_vhost_reduces_the_permissions_of_its_login_only_there() -> None:
    result = planned(version(A, B, vhosts=(VHOST, "w")), A, replace(B, vhosts=(VHOST,)))
    assert result.lock_out == (only(A, lost=B, vhost="w"),)


def test_closing_the_inboxes_of_a_client_narrows_a_shared_login_and_locks_out_an_unshared_one() -> (
    None
):
    actual = applied(CONFIG, version(A, B, C))
    for client, taken in ((B, only(A, lost=B)), (C, LockOut(C.id, VHOST))):
        assert next(iter(closing(actual, replace(client, vhosts=(VHOST,))))) == taken


def test_a_login_gets_permissions_for_a_new_client_only_after_the_routers_know_it() -> None:
    new = replace(C, logins=(LOGIN,))
    for clients, loss in (
        ((A, B, new), ()),
        ((A, new), (only(A, lost=B),)),
        ((new,), (LockOut(LOGIN, VHOST),)),
    ):
        result = planned(version(A, B), *clients)
        assert result.lock_out == loss and not any(
            LOGIN in str(each) for each in (*result.make, *result.take_away)
        )
        given = [
            each.rights for each in result.let_in if isinstance(each, SetRights | SetTopicRights)
        ]
        assert given == [login_topic_rights(LOGIN, clients), login_rights(LOGIN, clients)]


def test_a_login_may_use_a_new_routing_key_only_after_the_routers_know_it() -> None:
    """A message with a key unknown to the routers is parked, and its sender gets no report."""
    result = planned(version(A, B), replace(A, key="fr.health.new"), B)
    assert not result.lock_out and not result.make
    assert isinstance(result.let_in[-1], SetTopicRights)


def test_expiring_the_former_queue_names_of_a_client_closes_no_connection() -> None:
    renamed = version(replace(A, naming=Naming.FLAT), B, after=version(A, B))
    assert not plan(CONFIG, replace(renamed, former=()), renamed, applied(CONFIG, renamed)).lock_out


@pytest.mark.parametrize("blocked", [False, True])
def test_removing_the_last_client_of_a_login_deletes_that_login_and_no_other_user(
    blocked: bool,
) -> None:
    first, second = replace(A, blocked=blocked), replace(B, blocked=blocked)
    now = version(first, second)
    for left, deleted in (
        ((second,), []),
        ((), [LOGIN]),
        ((replace(second, logins=("new",)),), [LOGIN]),
    ):
        result = plan(CONFIG, version(*left, after=now), now, applied(CONFIG, now, A.id))
        assert [each.user for each in result.operations if isinstance(each, DeleteUser)] == deleted


def test_giving_a_client_explicit_logins_deletes_the_user_named_after_its_id() -> None:
    result = planned(version(C), replace(C, logins=("one", "two")))
    assert result.lock_out == (LockOut(C.id, VHOST),) and result.take_away == (DeleteUser(C.id),)
    assert [each.user for each in result.let_in if isinstance(each, CreateUser)] == ["one", "two"]


def test_the_connection_limits_of_a_shared_login_are_the_sum_for_its_clients() -> None:
    now = version(A, B, C)
    result = plan(CONFIG, now, now, replace(applied(CONFIG, now), user_limits={}))
    assert result.operations == (
        SetUserLimits(LOGIN, UserLimits(40, 2247)),
        SetUserLimits(C.id, UserLimits(20, 2147)),
    )


@pytest.mark.parametrize("login", ["hubex-router", "hubex-admin", "somebody"])
def test_a_login_named_like_a_hub_user_or_a_tagged_broker_user_is_refused(login: str) -> None:
    now = version()
    actual = applied(CONFIG, now)
    actual = replace(actual, users={**actual.users, "somebody": ("administrator",)})
    (fault,) = plan(
        CONFIG, version(replace(C, logins=("fine", login)), after=now), now, actual
    ).faults
    assert fault.path == f"client {C.id}, login {login}"


@pytest.mark.parametrize(
    ("first", "unknown"),
    [
        ((A, B), []),
        ((A,), [f"[v] client {B.id}"]),
        ((A, replace(B, logins=("former",))), [f"[v] login {LOGIN} of {B.id}"]),
        ((replace(A, logins=()), replace(B, logins=())), [f"[v] login {LOGIN}"]),
    ],
)
def test_the_first_directory_must_list_all_logins_and_clients_that_the_broker_has(
    first: tuple[Client, ...], unknown: list[str]
) -> None:
    faults = plan(CONFIG, version(*first), None, applied(CONFIG, version(A, B))).faults
    assert [fault.path for fault in faults] == unknown


def test_connections_that_a_failed_command_left_open_are_closed_by_the_next_plan() -> None:
    api, wanted = FakeManagement(), only(A, lost=B)
    api.put("vhosts", VHOST, body={})
    api.put("users", LOGIN, body={})
    api.connections = [{"name": vhost, "user": LOGIN, "vhost": vhost} for vhost in (VHOST, "w")]
    api.on_request = failing_at("connections", times=1000)
    with pytest.raises(ManagementError, match="still open"):
        narrow(api, VHOST, wanted.rights, wanted.topic, wanted.lost, sleep=lambda _: None)

    (left,) = api.get("vhosts", VHOST, "topic-permissions")
    now = version(A, replace(B, blocked=True))
    actual = applied(CONFIG, now)
    vhost = replace(
        actual.vhosts[VHOST], topic_rights=frozenset({replace(wanted.topic, read=left["read"])})
    )
    assert plan(
        CONFIG, now, now, replace(actual, vhosts={**actual.vhosts, VHOST: vhost})
    ).operations == (wanted,)

    api.on_request = lambda _: None
    assert narrow(api, VHOST, wanted.rights, wanted.topic, wanted.lost, sleep=lambda _: None) == {
        VHOST
    }
    assert api.get("vhosts", VHOST, "topic-permissions")[0]["read"] == names.exactly()


@pytest.mark.parametrize("wider", ["configure", "write"])
def test_permissions_with_a_wider_configure_or_write_pattern_are_not_recognised_as_a_clients(
    wider: str,
) -> None:
    rights = login_rights(LOGIN, [A])
    assert is_client_permission(rights)
    assert not is_client_permission(replace(rights, **{wider: ".*"}))


def test_an_empty_permission_pattern_allows_nothing_and_an_unreadable_one_everything() -> None:
    assert (permitted("", ["q"]), permitted("(?unreadable", ["q"])) == (set(), {"q"})


@pytest.mark.parametrize("queues", [("a.message",), ("a.message", "b|c")])
def test_the_queue_names_in_a_permission_pattern_of_the_hub_are_read_back(
    queues: tuple[str, ...],
) -> None:
    assert named_in(names.exactly(*queues)) == queues


def test_queue_names_are_read_back_from_a_long_permission_pattern_written_by_release_3_0_0() -> (
    None
):
    queues = tuple(f"sdis-{number}-message" for number in range(100))
    assert named_in(f"^({'|'.join(queues)})$") == queues


def test_removing_a_client_with_a_custom_key_from_a_login_leaves_the_rights_of_the_99_others() -> (
    None
):
    others = [Client(f"fr.fire.sdis-{number}", logins=(LOGIN,)) for number in range(99)]
    both = login_rights(LOGIN, [B, *others]), login_topic_rights(LOGIN, [B, *others])
    assert without_client(*both, B.id) == (
        login_rights(LOGIN, others),
        login_topic_rights(LOGIN, others),
    )


def test_a_login_with_too_many_clients_for_one_permission_pattern_is_refused_in_the_plan() -> None:
    ids = (sha256(bytes(number)).hexdigest()[:20] for number in range(60))
    clients = [Client(f"fr.health.{each}", logins=(LOGIN,)) for each in ids]
    (fault,) = planned(version(C), C, *clients).faults
    assert f"login {LOGIN}: acts for too many clients" in str(fault)
