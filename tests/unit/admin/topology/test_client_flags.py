"""Tests that no change of `blocked` or `test` that could admit a wrong reader goes unnoticed."""

from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.client_flags import (
    changing_sides,
    closing,
    inboxes_on_broker,
    shut_out,
    unblocked,
)
from admin.topology.operations import LockOut, Unbind
from router import names
from router.broker.objects import Binding
from router.core.directory.clients import Client, Naming
from router.core.directory.version import Version
from tests.support.applied import applied
from tests.unit.admin.topology.support import VHOST, A, B, config_in, content, version

BLOCKED = replace(A, blocked=True)
TEST = replace(A, test=True)
TWO = (VHOST, "w")


def history(*states: Client | None) -> Version:
    """Return the last of the versions in which A has these states. None means that A is removed."""
    now = version(B)
    for state in states:
        now = version(B, *([state] if state else []), after=now)
    return now


def broker(now: Version, **parts: Any) -> Actual:
    """Return a broker on which `now` is applied, with these parts of `VHOST` replaced."""
    actual = applied(config_in(), now)
    return replace(actual, vhosts={**actual.vhosts, VHOST: replace(actual.vhosts[VHOST], **parts)})


# ---- blocked -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("states", "wanted", "is_unblocked"),
    [
        pytest.param([BLOCKED], A, True, id="unblocked"),
        pytest.param([BLOCKED, None], A, True, id="removed while blocked, and added again"),
        pytest.param([A, None, BLOCKED], A, True, id="added again as blocked"),
        pytest.param([A, None, BLOCKED, None], A, True, id="blocked at its last removal"),
        pytest.param([BLOCKED, None, A], A, False, id="unblocked earlier"),
        pytest.param([BLOCKED], BLOCKED, False, id="stays blocked"),
        pytest.param([A], A, False, id="never blocked"),
        pytest.param([], A, False, id="new"),
    ],
)
def test_a_change_unblocks_a_client_only_if_it_clears_a_block_in_the_last_known_state(
    states: list[Client | None], wanted: Client, is_unblocked: bool
) -> None:
    assert unblocked(history(*states), content(B, wanted)) == [A.id] * is_unblocked


@pytest.mark.parametrize(
    ("states", "wanted", "is_shut_out"),
    [
        pytest.param([BLOCKED], A, True, id="blocked"),
        pytest.param([A, None], A, True, id="removed"),
        pytest.param([BLOCKED], replace(A, naming=Naming.FLAT), True, id="with other queue names"),
        pytest.param([BLOCKED], BLOCKED, False, id="stays blocked"),
        pytest.param([A], A, False, id="never blocked"),
        pytest.param([replace(A, logins=("platform",))], A, False, id="read by another login"),
        pytest.param([], A, False, id="new"),
    ],
)
def test_without_the_directory_a_block_is_recognised_by_inboxes_that_no_client_may_read(
    states: list[Client | None], wanted: Client, is_shut_out: bool
) -> None:
    assert shut_out(broker(history(*states)), content(B, wanted)) == [A.id] * is_shut_out


def test_inboxes_left_by_an_interrupted_first_apply_do_not_make_their_client_count_as_blocked() -> (
    None
):
    exchanges = broker(version(A)).vhosts[VHOST].exchanges
    early = tuple(each for each in exchanges if each.name != names.ENTRANCE)
    assert shut_out(broker(version(A), exchanges=early, rights=frozenset()), content(A)) == []


# ---- test ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("states", "wanted", "was_test"),
    [
        pytest.param([A], [TEST], [False], id="becomes a test client"),
        pytest.param([TEST], [A], [True], id="becomes real"),
        pytest.param([A, None], [TEST], [False], id="added again as a test client"),
        pytest.param([A, None, TEST], [TEST], [], id="changed earlier"),
        pytest.param([TEST], [], [], id="a test client is removed"),
        pytest.param([A], [], [], id="a real client is removed"),
        pytest.param([], [TEST], [], id="new"),
    ],
)
def test_a_change_between_real_and_test_is_found_against_the_last_known_state(
    states: list[Client | None], wanted: list[Client], was_test: list[bool]
) -> None:
    changing = changing_sides(history(*states), content(B, *wanted))
    assert [(each.id, each.test) for each in changing] == [(A.id, test) for test in was_test]


def test_no_client_counts_as_changing_its_test_flag_when_there_is_no_earlier_directory() -> None:
    assert changing_sides(None, content(TEST)) == ()


def test_the_inboxes_of_a_client_include_those_of_its_former_names_and_vhosts() -> None:
    moved = replace(A, naming=Naming.FLAT, vhosts=("w",))
    now = version(moved, B, after=version(A, B, vhosts=TWO), vhosts=TWO)
    assert set(inboxes_on_broker(broker(now), moved)) == {
        *((VHOST, inbox) for inbox in A.inboxes),
        *(("w", inbox) for inbox in (*A.inboxes, *moved.inboxes)),
    }


def unbinding(vhost: str, *inboxes: str) -> list[Unbind]:
    return [Unbind(vhost, Binding(names.INBOX_EXCHANGE, each, each)) for each in sorted(inboxes)]


def test_closing_a_client_disconnects_it_and_unbinds_all_its_inboxes_and_nothing_else() -> None:
    renamed = replace(A, naming=Naming.FLAT, vhosts=(VHOST,))
    now = version(renamed, B, after=version(A, B))
    foreign = Binding("tap", A.inboxes[0], "")
    actual = broker(now, bindings=broker(now).vhosts[VHOST].bindings | {foreign})
    assert list(closing(actual, renamed)) == [
        LockOut(A.id, VHOST),
        *unbinding(VHOST, *A.inboxes, *renamed.inboxes),
    ]


def test_closing_a_client_skips_a_vhost_that_does_not_exist() -> None:
    assert list(closing(Actual({VHOST: ActualVhost(VHOST, exists=False)}, {}), A)) == []


@pytest.mark.parametrize("missing", ["rights", "topic_rights"])
def test_closing_a_client_locks_out_a_shared_login_whose_permissions_are_incomplete(
    missing: str,
) -> None:
    now = version(*(replace(each, logins=("platform",)) for each in (A, B)))
    operations = closing(broker(now, **{missing: frozenset()}), now.content.clients[0])
    assert list(operations) == [LockOut("platform", VHOST), *unbinding(VHOST, *A.inboxes)]
