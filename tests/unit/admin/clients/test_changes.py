"""What `add` and `remove` make of the directory."""

import pytest
from msgspec.structs import replace

from admin.clients.changes import Wanted, with_client, without_clients
from router.core.clients import Client, Format, Naming
from router.core.version import NotPossible

A = Client("fr.health.a", editor="X", test=True, groups=("g",), vhosts=("v",))
B = Client("fr.fire.b", vhosts=("v", "w"))
C = Client("fr.health.c", naming=Naming.FLAT, format=Format.XML)


def test_a_new_client_is_the_last() -> None:
    new = Client("fr.health.c", "Y", Naming.FLAT, Format.XML, vhosts=("v",))
    assert with_client((A, B), Wanted(new.id, ("v",), "Y", Format.XML, Naming.FLAT)) == (A, B, new)
    assert with_client((A,), Wanted(B.id, ("v",), test=True))[1] == Client(B.id, test=True, vhosts=("v",))


@pytest.mark.parametrize(
    "told",
    [
        Wanted(A.id, ("v",)),
        Wanted(A.id, ("v",), "X", Format.JSON, Naming.IN_OUT),
        Wanted(B.id, ("v", "w"), "", Format.XML),
    ],
)
def test_a_second_time_changes_nothing(told: Wanted) -> None:
    assert with_client((A, B, C), told) == (A, B, C)


def test_nobody_is_taken_off_a_vhost() -> None:
    """Also not a client that is on every one, because none is named."""
    assert with_client((C,), Wanted(C.id, ("v",))) == (C,)
    assert with_client((B,), Wanted(B.id, ("w", "x"))) == (replace(B, vhosts=("v", "w", "x")),)


def test_what_is_told_anew_is_laid_over_and_nothing_is_taken_away() -> None:
    (changed, _) = with_client((A, B), Wanted(A.id, ("w", "v"), "Y", Format.XML))
    assert changed == Client(A.id, editor="Y", format=Format.XML, test=True, groups=("g",), vhosts=("v", "w"))


def test_another_naming_is_refused() -> None:
    with pytest.raises(NotPossible, match="naming flat"):
        with_client((C,), Wanted(C.id, ("v",), naming=Naming.IN_OUT))


def test_clients_are_taken_out_all_or_none() -> None:
    assert without_clients((A, B, C), [A.id, C.id], ()) == (B,)
    assert without_clients((A, B), [B.id, C.id], [C.id]) == (A,), "one that was removed before may be removed again"
    with pytest.raises(NotPossible, match=f"not in the directory: {B.id}, {C.id}$"):
        without_clients((A,), [C.id, A.id, B.id], ())


def test_a_block_stays_whatever_else_is_told() -> None:
    blocked = replace(A, blocked=True)
    assert with_client((blocked, B), Wanted(A.id, ("v",))) == (blocked, B)
