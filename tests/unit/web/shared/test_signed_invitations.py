"""Tests that an operator's invitation works on one machine, and ends with its key."""

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from web.shared.access import Access

KEY = b"k" * 32
Machine = Callable[..., Access]


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as opened:

        def make(name: str, key: bytes = KEY) -> Access:
            return opened.enter_context(closing(Access(tmp_path / name, key)))

        yield make


def test_an_operators_invitation_is_valid_only_where_it_was_made_and_one_revocation_ends_it(
    machine: Machine,
) -> None:
    first, second = machine("1"), machine("2")
    token = first.invite("Bob", (), is_operator=True)
    cookie = first.enter(token)
    assert first.guest(cookie).is_operator
    assert [second.enter(token), second.bearer(token), second.guest(cookie)] == [None] * 3
    assert first.revoke("Bob") == 1
    assert [first.enter(token), first.bearer(token), first.guest(cookie)] == [None] * 3


def test_a_logout_ends_that_cookie_and_no_other_session(machine: Machine) -> None:
    access = machine("1")
    token = access.invite("Bob", (), is_operator=True)
    leaving, other_browser = access.enter(token), access.enter(token)
    colleague = access.enter(access.invite("Alice", (), is_operator=True))
    by_provider = access.log_in("Bob", 60)
    access.leave(leaving)
    assert access.guest(leaving) is None and access.guest(token) is None
    assert all(map(access.guest, (other_browser, colleague, by_provider)))


@pytest.mark.parametrize("new_key", [b"n" * 32, b""])
def test_an_invitation_and_its_session_end_with_its_key(machine: Machine, new_key: bytes) -> None:
    before = machine("1")
    token = before.invite("Bob", (), is_operator=True)
    cookie = before.enter(token)
    after = machine("1", new_key)
    assert [after.enter(token), after.guest(cookie), after.bearer(token)] == [None] * 3


def test_a_replaced_key_ends_its_invitations_without_a_restart(
    machine: Machine, tmp_path: Path
) -> None:
    key_file = tmp_path / "key"
    key_file.write_bytes(KEY)
    running = machine("1", key_file.read_bytes)
    old = running.invite("Bob", (), is_operator=True)
    key_file.write_bytes(b"n" * 32)
    new = machine("1", b"n" * 32).invite("Alice", (), is_operator=True)
    assert running.enter(old) is None and running.enter(new)
    assert [guest.name for guest in running.guests()] == ["Alice"]


def test_a_restart_with_the_same_key_ends_no_invitation(machine: Machine) -> None:
    token = machine("1").invite("Bob", (), is_operator=True)
    assert [guest.name for guest in machine("1", b"").guests()] == ["Bob"]
    restarted = machine("1")
    assert restarted.guests() == [restarted.guest(restarted.enter(token))]


@pytest.mark.parametrize(
    ("key", "clients", "is_operator"),
    [(KEY, ("fr.health.a",), False), (KEY, ("fr.health.a",), True), (b"", (), True)],
)
def test_an_unsigned_invitation_and_its_session_outlive_the_key(
    machine: Machine, key: bytes, clients: tuple[str, ...], is_operator: bool
) -> None:
    before = machine("1", key)
    token = before.invite("Marie", clients, is_operator)
    cookie = before.enter(token)
    after = machine("1", b"n" * 32)
    assert cookie and after.enter(token)
    assert after.guests() == [after.guest(cookie)] == [after.bearer(token)]


def test_a_signed_invitation_stored_by_release_4_6_0_works_until_its_key_is_replaced(
    machine: Machine, tmp_path: Path
) -> None:
    token = machine("1").invite("Bob", (), is_operator=True)
    with closing(sqlite3.connect(tmp_path / "1")) as database, database:
        database.execute("UPDATE invitation SET is_operator = 1")
    assert machine("1", b"n" * 32).enter(token) is None
    assert machine("1").enter(token)
    assert machine("1", b"n" * 32).guests() == []
