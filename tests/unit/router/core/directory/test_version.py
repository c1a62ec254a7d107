"""Tests the versions of the directory: their change history, differences and former clients."""

from datetime import timedelta

import msgspec
import pytest
from msgspec.structs import replace

from router.core.directory.clients import Client, Naming
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import (
    FORMER_SECONDS,
    REMOVALS_KEPT,
    ChangeKind,
    Content,
    Former,
    NotPossible,
    Version,
    changes,
    completed,
    content_of,
    is_due,
    next_version,
    with_blocked,
)
from router.core.directory.vhosts import Perimeter
from tests.unit.admin.topology.support import AT, LINK, VHOST, content, version

A, B, C, NEW = (Client(f"fr.health.{name}", vhosts=(VHOST,)) for name in ("a", "b", "c", "new"))
RULE = SharingRule("r", False, ("fr.health.*",))


def test_a_directory_version_survives_a_json_round_trip() -> None:
    whole = version(A, C, after=version(A, B))
    assert msgspec.json.decode(msgspec.json.encode(whole), type=Version) == whole
    assert whole.number == 2 and whole.former == (Former(B, AT),)


@pytest.mark.parametrize(
    "place", ["", "content", "client", "vhost", "perimeter", "link", "former", "changes"]
)
def test_a_directory_version_with_an_unknown_field_is_rejected(place: str) -> None:
    """Otherwise this release would drop the field when it writes the next version."""
    whole = version(A, after=version(B), links=(LINK,), perimeters=(Perimeter("15-X", ()),))
    plain = msgspec.json.decode(msgspec.json.encode(whole))
    found = (plain | plain["content"] | {"": plain})[place]
    (found[0] if isinstance(found, list) else found)["new"] = 1
    with pytest.raises(msgspec.ValidationError, match="unknown field `new`"):
        msgspec.json.decode(msgspec.json.encode(plain), type=Version)


def test_a_directory_version_records_the_last_change_of_each_client() -> None:
    first = version(A, B)
    second = version(replace(A, editor="X"), C, after=first, hours=1)
    assert {(change.name, change.did, change.number) for change in second.changes} == {
        ("vhost v", ChangeKind.ADDED, 1),
        (A.id, ChangeKind.CHANGED, 2),
        (B.id, ChangeKind.REMOVED, 2),
        (C.id, ChangeKind.ADDED, 2),
    }
    third = version(replace(A, editor="X"), C, after=second, hours=2)
    assert third.changes == second.changes


def test_the_change_history_of_the_directory_drops_the_oldest_removals_beyond_its_limit() -> None:
    many = tuple(Client(f"c{number}") for number in range(REMOVALS_KEPT + 1))
    later = version(C, after=version(after=version(*many)))
    assert [change.name for change in later.changes] == [
        "vhost v",
        *(client.id for client in many[1:]),
        C.id,
    ]


def test_reordering_clients_in_the_input_keeps_their_order_in_the_directory() -> None:
    first = version(A, B, C)
    assert version(C, NEW, A, B, after=first).content.clients == (A, B, C, NEW)


# ---- who has left something ----------------------------------------------------------------------


@pytest.mark.parametrize(
    "after, leaves",
    [
        ((), True),
        ((replace(A, naming=Naming.FLAT),), True),
        ((replace(A, vhosts=("w",)),), True),
        ((replace(A, editor="X", blocked=True),), False),
    ],
    ids=["removed", "renamed", "off a vhost", "changed"],
)
def test_the_directory_remembers_a_client_for_a_day_after_a_change_leaves_its_queues_unused(
    after: tuple[Client, ...], leaves: bool
) -> None:
    former = version(*after, after=version(A), hours=1).former
    assert former == ((Former(A, AT + timedelta(hours=1)),) if leaves else ())
    day = timedelta(seconds=FORMER_SECONDS)
    for each in former:
        assert is_due(each, each.until + day) and not is_due(
            each, each.until + day - timedelta(seconds=1)
        )


def test_adding_a_vhost_to_a_client_does_not_record_it_as_a_former_client() -> None:
    for receives in (("v",), ("w",)):
        assert (
            version(replace(A, vhosts=("v", "w"), receives=receives), after=version(A)).former == ()
        )


def test_a_client_entry_without_vhosts_keeps_its_routes_when_a_vhost_is_added() -> None:
    def next_client(client: Client) -> Client:
        return completed(replace(content(vhosts="vw"), clients=(client,)), version(A)).clients[0]

    assert completed(replace(content(), clients=(Client(A.id),)), None).clients == (A,)
    assert next_client(Client(A.id)) == A
    assert next_client(Client(A.id, vhosts=("w", "v"))).receives == ("v",)
    assert next_client(Client(B.id)).vhosts == (), "a new client must choose between two"


def test_a_removed_client_is_forgotten_by_the_next_directory_version_after_its_clean_up() -> None:
    first = version(after=version(A, B))
    (gone, stays) = first.former
    assert next_version(first, content(), by="x@y", at=AT, gone=[gone]).former == (stays,)


# ---- in words ------------------------------------------------------------------------------------


def test_the_directory_diff_names_every_kind_of_change() -> None:
    other = replace(RULE, name="s")
    before = Content((A, B), SharingPolicy(rule=(RULE, other)))
    for after, told in (
        (Content((replace(A, test=True, groups=("g",)), C), before.sharing), (
            f"~ client {A.id} (test, groups)", f"- client {B.id}", f"+ client {C.id}",
        )),
        (Content((A, B), SharingPolicy(rule=(other, RULE))), ("~ order of the rules",)),
        (Content((A, B), SharingPolicy((A.id,), (replace(RULE, allow=True),))), (
            "~ rule r (allow)", "- rule s", "~ sharing.exercise",
        )),
        (before, ()),
    ):  # fmt: skip
        assert changes(before, after) == told
    assert content_of(None) == Content()
    grown = content(vhosts="vw", links=(LINK,))
    assert changes(content(), grown) == ("+ vhost w", "+ link fr.fire.hub (v)")
    assert changes(content(), Content(vhosts=(replace(grown.vhosts[0], pack="v2"),))) == (
        "~ vhost v (pack)",
    )


def test_a_client_in_the_directory_can_be_blocked_and_unblocked() -> None:
    blocked = with_blocked((A, B), A.id, True)
    assert blocked == (replace(A, blocked=True), B)
    assert with_blocked(blocked, A.id, False) == (A, B)
    with pytest.raises(NotPossible, match="not in the directory"):
        with_blocked((A,), B.id, True)


def test_a_directory_version_increments_its_number_and_keeps_the_number_of_the_first_version() -> (
    None
):
    first = next_version(None, content(A), by="somebody", at=AT, first_number=70)
    second = version(A, B, after=first)
    assert (second.number, second.first_number) == (71, 70)


def test_a_client_that_names_its_vhost_is_not_moved_to_the_only_vhost_of_the_hub() -> None:
    (client,) = completed(content(replace(A, vhosts=("misspelt",))), None).clients
    assert client.vhosts == ("misspelt",)


def test_the_time_of_a_removal_is_still_known_after_the_client_is_added_again() -> None:
    """Before that time, the id may have belonged to somebody else."""
    removed = version(B, after=version(A, B), hours=1)
    assert version(A, B, after=removed, hours=2).removed_at == {A.id: removed.at.timestamp()}
