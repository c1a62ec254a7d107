"""Tests how `hubex clients add` and `hubex clients remove` change the directory's content."""

import pytest
from msgspec.structs import replace

from admin.clients.changes import Wanted, with_client, without_clients
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.version import Content, NotPossible, completed
from router.core.directory.vhosts import FIRE, HEALTH, Vhost

A = Client("fr.health.a", editor="X", test=True, groups=("g",), vhosts=("v",))
B = Client("fr.fire.b", vhosts=("v", "w"), receives=("v",))
C = Client("fr.health.c", naming=Naming.FLAT, format=Format.XML, vhosts=("v",))
VHOSTS = (
    *(Vhost(name, "v3", HEALTH) for name in "vwx"),
    Vhost("fire", "v3", FIRE),
    Vhost("gps", "v3", "15-GPS"),
)


def added(clients: tuple[Client, ...], wanted: Wanted) -> tuple[Client, ...]:
    """Return the clients as the next version has them."""
    return completed(with_client(Content(clients, vhosts=VHOSTS), wanted), None).clients


def test_a_new_client_is_appended_to_the_end_of_the_directory() -> None:
    new = Client("fr.health.c", "Y", Naming.FLAT, Format.XML, vhosts=("v",))
    assert added((A, B), Wanted(new.id, ("v",), "Y", Format.XML, Naming.FLAT)) == (A, B, new)
    assert added((A,), Wanted(B.id, ("v",), test=True))[1] == Client(B.id, test=True, vhosts=("v",))


@pytest.mark.parametrize(
    "told",
    [
        Wanted(A.id, ("v",)),
        Wanted(A.id, ("v",), "X", Format.JSON, Naming.IN_OUT),
        Wanted(B.id, ("v", "w"), "", Format.XML),
    ],
)
def test_adding_an_existing_client_again_changes_nothing(told: Wanted) -> None:
    assert added((A, B, C), told) == (A, B, C)


def test_adding_an_unknown_client_without_a_vhost_is_refused() -> None:
    with pytest.raises(NotPossible, match="a new client needs --vhost"):
        added((A,), Wanted(B.id, (), "editor"))


def test_adding_vhosts_to_a_client_keeps_its_existing_ones() -> None:
    assert added((B,), Wanted(B.id, ("w", "x"))) == (replace(B, vhosts=("v", "w", "x")),)


@pytest.mark.parametrize(
    ("vhost", "receives"), [("w", ["v"]), ("fire", ["v"]), ("gps", ["v", "gps"])]
)
def test_a_client_receives_on_an_added_vhost_only_if_its_other_vhosts_cannot_serve_that_perimeter(
    vhost: str, receives: list[str]
) -> None:
    (client,) = added((A,), Wanted(A.id, (vhost,)))
    assert (
        client.vhosts == ("v", vhost)
        and list(filter(client.receives_on, client.vhosts)) == receives
    )


def test_a_new_client_receives_on_the_first_vhost_listed_for_each_perimeter() -> None:
    (client,) = added((), Wanted(A.id, ("w", "v", "fire", "gps")))
    assert client.receives == ("w", "fire", "gps")


def test_adding_an_existing_client_updates_the_given_fields_and_keeps_the_others() -> None:
    (changed, _) = added((A, B), Wanted(A.id, ("w", "v"), "Y", Format.XML))
    assert changed == replace(A, editor="Y", format=Format.XML, vhosts=("v", "w"), receives=("v",))


def test_clients_add_refuses_to_change_the_queue_naming_scheme_of_a_client() -> None:
    with pytest.raises(NotPossible, match="naming flat"):
        added((C,), Wanted(C.id, ("v",), naming=Naming.IN_OUT))


def test_clients_add_refuses_to_turn_a_production_client_into_a_test_client() -> None:
    with pytest.raises(NotPossible, match="is a real one"):
        added((C,), Wanted(C.id, ("v",), test=True))
    assert added((A,), Wanted(A.id, ("v",), test=True)) == (A,)


def test_removing_clients_accepts_current_and_former_ones_and_fails_if_any_is_unknown() -> None:
    assert without_clients((A, B, C), [A.id, C.id], ()) == (B,)
    assert without_clients((A, B), [B.id, C.id], [C.id]) == (A,), (
        "one that was removed before may be removed again"
    )
    with pytest.raises(NotPossible, match=f"not in the directory: {B.id}, {C.id}$"):
        without_clients((A,), [C.id, A.id, B.id], ())


def test_clients_add_keeps_a_blocked_client_blocked() -> None:
    blocked = replace(A, blocked=True)
    assert added((blocked, B), Wanted(A.id, ("v",))) == (blocked, B)
