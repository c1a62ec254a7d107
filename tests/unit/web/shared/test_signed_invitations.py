"""Tests that an operator's invitation works on every machine, and stays revoked once revoked."""

import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from web.shared.access import Access
from web.shared.signed_invitations import SignedInvitation, sign

KEY = b"k" * 32
Machine = Callable[..., Access]


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as opened:

        def make(name: str, key: bytes = KEY) -> Access:
            access = opened.enter_context(closing(Access(tmp_path / name, key)))
            time.sleep(0.005)  # SQLite tells the time of a new file in whole milliseconds
            return access

        yield make


def test_an_operator_session_from_one_machine_is_valid_on_another(machine: Machine) -> None:
    first, second, third = machine("1"), machine("2"), machine("3")
    cookie = second.enter(first.invite("Bob", (), is_operator=True))
    assert cookie is not None
    guest = third.guest(cookie)
    assert guest is not None and (guest.name, guest.is_operator) == ("Bob", True)


def test_revoking_an_invitation_works_on_a_machine_that_never_saw_it(machine: Machine) -> None:
    first, second = machine("1"), machine("2")
    token = first.invite("Bob", (), is_operator=True)
    assert (first.revoke("Bob"), second.revoke("Bob")) == (1, 0)
    assert [each.enter(token) for each in (first, second)] == [None, None]
    assert second.enter(first.invite("Bob", (), is_operator=True)) is not None


def test_a_replaced_machine_refuses_invitations_older_than_its_database(
    machine: Machine,
) -> None:
    token = machine("1").invite("Bob", (), is_operator=True)
    time.sleep(0.005)
    assert machine("replaced").enter(token) is None


def test_a_machine_without_a_key_refuses_an_invitation_signed_with_the_empty_key(
    machine: Machine,
) -> None:
    """Anybody can sign with the empty key, which a hub has if it lacks the watch's token."""
    without_key = machine("1", b"")
    with_key = machine("2")
    now = time.time()
    invitation = SignedInvitation("Eve", made_at=now, ends_at=now + 3600)
    assert with_key.enter(sign(invitation, KEY)) is not None, "a real key makes it valid"
    forged = sign(invitation, b"")
    assert without_key.enter(forged) is None
    assert without_key.guest(forged) is None
    assert without_key.bearer(forged) is None


def test_another_machine_refuses_forged_expired_and_non_operator_invitations(
    machine: Machine,
) -> None:
    own, other, foreign = machine("1"), machine("2"), machine("foreign", b"x" * 32)
    tokens = [
        foreign.invite("Eve", (), is_operator=True),
        other.invite("Bob", (), is_operator=True, valid_seconds=-1),
        other.invite("Marie", ("fr.health.samu050",), is_operator=False),
        other.invite("Bob", (), is_operator=True) + "=",
        "é",
        "",
    ]
    assert [own.enter(token) for token in tokens] == [None] * len(tokens)


@pytest.mark.parametrize("new_key", [b"n" * 32, b""])
@pytest.mark.parametrize("name", ["maker", "visited"])
def test_an_invitation_ends_with_its_key_on_a_machine_that_has_stored_it(
    machine: Machine, name: str, new_key: bytes
) -> None:
    maker, visited = machine("maker"), machine("visited")
    token = maker.invite("Bob", (), is_operator=True)
    assert visited.enter(token) == token
    restarted = machine(name, new_key)
    assert [restarted.enter(token), restarted.guest(token), restarted.bearer(token)] == [None] * 3


def test_a_replaced_key_ends_its_invitations_without_a_restart(
    machine: Machine, tmp_path: Path
) -> None:
    key_file = tmp_path / "key"
    key_file.write_bytes(KEY)
    running = machine("1", key_file.read_bytes)
    old = running.invite("Bob", (), is_operator=True)
    key_file.write_bytes(b"n" * 32)
    new = machine("1", b"n" * 32).invite("Alice", (), is_operator=True)
    assert (running.enter(old), running.enter(new)) == (None, new)
    assert [guest.name for guest in running.guests()] == ["Alice"]


def test_a_restart_with_the_same_key_ends_no_invitation(machine: Machine) -> None:
    token = machine("1").invite("Bob", (), is_operator=True)
    assert [guest.name for guest in machine("1", b"").guests()] == ["Bob"]
    restarted = machine("1")
    assert restarted.enter(token) == token
    assert restarted.guests() == [restarted.guest(token)]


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
    assert machine("1").enter(token) == token
    assert machine("1", b"n" * 32).guests() == []
