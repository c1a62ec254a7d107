"""Tests that an operator's invitation works on every machine, and stays revoked once revoked."""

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
