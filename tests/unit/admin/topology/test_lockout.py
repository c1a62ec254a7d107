"""Tests what locking a user out revokes and closes, in which order, and when it is complete."""

import pytest

from admin.topology.lockout import lock_out
from router.broker.management import ManagementError
from tests.unit.admin.topology.fake_management import FakeManagement, failing_at

A, NEIGHBOUR = "fr.health.samu57", "fr.health.samu570"
RIGHTS = {"configure": "^$", "write": "^x$", "read": "^x$"}


def _api() -> FakeManagement:
    api = FakeManagement()
    for vhost in ("v", "w"):
        api.put("vhosts", vhost, body={})
        for user in (A, NEIGHBOUR):
            api.put("users", user, body={"password_hash": "", "tags": ""})
            api.put("permissions", vhost, user, body=RIGHTS)
            api.put(
                "topic-permissions",
                vhost,
                user,
                body={"exchange": "hubsante", "write": "^k$", "read": "^$"},
            )
    api.connections = [
        {"name": f"{user} {number}", "user": user, "vhost": "v"}
        for user in (A, NEIGHBOUR)
        for number in (1, 2)
    ]
    api.calls.clear()
    return api


def test_locking_out_a_user_removes_only_its_own_permissions_and_connections_in_all_vhosts() -> (
    None
):
    api = _api()
    assert len(lock_out(api, A, sleep=lambda _: None)) == 2
    assert [api.rights(vhost, A) for vhost in ("v", "w")] == [None, None]
    assert [api.rights(vhost, NEIGHBOUR) for vhost in ("v", "w")] == [RIGHTS, RIGHTS]
    assert [each["user"] for each in api.connections] == [NEIGHBOUR, NEIGHBOUR]
    assert A in api.users
    closings = [at for at, call in enumerate(api.calls) if "connections" in call]
    rights = [at for at, call in enumerate(api.calls) if "permissions" in call]
    assert max(rights) < min(closings)
    assert len(lock_out(api, A, sleep=lambda _: None)) == 0


def test_lockout_also_closes_a_connection_that_the_management_api_lists_late() -> None:
    api = _api()
    late = [{"name": "late", "user": A, "vhost": "v"}]

    def sleep(_: float) -> None:
        if late:
            api.connections.append(late.pop())

    assert len(lock_out(api, A, sleep=sleep)) == 3
    assert A not in {each["user"] for each in api.connections}


def test_lockout_retries_closing_a_connection_after_a_management_api_error() -> None:
    api = _api()
    api.on_request = failing_at("connections")
    assert len(lock_out(api, A, sleep=lambda _: None)) == 2
    assert A not in {each["user"] for each in api.connections}


def test_lockout_closes_a_connection_only_once_even_if_it_stays_listed() -> None:
    api = _api()
    api.on_request = lambda call: "connections" in call
    closed = lock_out(api, A, sleep=lambda _: None)
    assert closed == {f"{A} 1", f"{A} 2"} == lock_out(api, A, closed, sleep=lambda _: None)
    assert len([call for call in api.calls if "connections" in call]) == 2


def test_lockout_fails_when_connections_remain_open() -> None:
    api = _api()
    api.on_request = failing_at("connections", times=100)
    seconds = iter(range(100))
    with pytest.raises(ManagementError, match=f"2 connections of {A} are still open"):
        lock_out(api, A, clock=lambda: next(seconds), sleep=lambda _: None)


def test_locking_out_an_unknown_user_changes_nothing() -> None:
    api = _api()
    assert len(lock_out(api, "fr.health.stranger", sleep=lambda _: None)) == 0
    assert api.calls == []
