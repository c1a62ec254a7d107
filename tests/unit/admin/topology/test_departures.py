"""Tests that a client leaves a vhost, and is forgotten, only when no message would be lost."""

from collections.abc import Iterable
from datetime import timedelta
from itertools import repeat
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from admin.directory.writer import QueueCounts
from admin.topology import departures
from admin.topology.departures import (
    DEPTH_READINGS,
    Membership,
    count_messages,
    expired_formers,
    kept_clients,
    removed_memberships,
    send_back,
    with_kept,
)
from router import names
from router.core.directory.clients import Naming
from router.core.directory.version import FORMER_SECONDS, Version
from tests.support.applied import applied
from tests.unit.admin.topology.support import AT, VHOST, A, B, config_in, content, version

TWO = (VHOST, "w")
MESSAGE, ACK, INFO = A.inboxes


class Counts:
    """What AMQP (`depth`) and the management API (`get`) say about `VHOST`.

    `ready` has the queues that exist. `counted` is what the API answers, one after the other.
    """

    def __init__(self, ready: dict[str, int], counted: Iterable[int | None] = repeat(0)) -> None:
        self.ready = ready
        self.counted = iter(counted)

    def depth(self, vhost: str, queue: str) -> QueueCounts | None:
        return QueueCounts(self.ready[queue], 0) if vhost == VHOST and queue in self.ready else None

    def get(self, kind: str, vhost: str, queue: str, columns: str) -> dict[str, int | None]:
        assert (kind, vhost) == ("queues", VHOST) and queue in self.ready
        return {"messages": next(self.counted)}


@pytest.fixture(autouse=True)
def _no_pause_between_readings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(departures, "time", SimpleNamespace(sleep=lambda _: None))


# ---- counting ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("ready", "counted", "messages"),
    [
        pytest.param({}, [], 0, id="no such queue"),
        pytest.param({MESSAGE: 3}, [], 3, id="ready messages"),
        pytest.param({MESSAGE: 0}, [0], 0, id="empty"),
        pytest.param({MESSAGE: 0}, [1, None, 0], 0, id="empty, but the API is late"),
        pytest.param({MESSAGE: 0}, [2] * DEPTH_READINGS, 2, id="unacknowledged messages"),
        pytest.param({MESSAGE: 0}, [None] * DEPTH_READINGS, 1, id="unknown"),
    ],
)
def test_an_inbox_counts_as_empty_only_if_amqp_and_the_management_api_both_say_so(
    ready: dict[str, int], counted: list[int | None], messages: int
) -> None:
    counts = Counts(ready, counted)
    assert count_messages(counts, counts, VHOST, MESSAGE) == messages


def kept(counts: Counts, kinds: tuple[str, ...] = names.KINDS) -> list[str]:
    going = (Membership(B, VHOST), Membership(A, VHOST))
    return [str(each) for each in kept_clients(counts, counts, going, kinds)]


def test_a_leaving_client_is_kept_if_one_of_the_checked_inboxes_holds_messages() -> None:
    counts = Counts({MESSAGE: 2, ACK: 0, INFO: 5})
    start = f"[v] client {A.id} is kept:"
    assert kept(counts) == [f"{start} {MESSAGE} holds 2 messages, {INFO} holds 5 messages"]
    assert kept(counts, (names.INFO,)) == [f"{start} {INFO} holds 5 messages"]
    assert kept(counts, (names.ACK,)) == []


def test_a_leaving_client_is_kept_if_the_depth_of_its_inbox_is_unknown() -> None:
    (line,) = kept(Counts({ACK: 0}, repeat(None)))
    assert line.startswith(f"[v] client {A.id} is kept: {ACK}")


@pytest.mark.parametrize("inbox", [MESSAGE, ACK])
@pytest.mark.parametrize("others", [{}, {MESSAGE: 0, ACK: 0}], ids=["missing", "empty"])
def test_the_messages_of_a_removed_client_go_back_but_its_error_reports_stay(
    inbox: str, others: dict[str, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    counts, said = Counts({**others, inbox: 2, INFO: 5}), []
    monkeypatch.setattr(departures, "reject_all", lambda *where: counts.ready.pop(where[-1]))
    send_back(counts, counts, Membership(A, VHOST), said.append)
    assert said == [f"  [v] 2 messages of {inbox} go back to their senders"]
    assert inbox not in counts.ready and counts.ready[INFO] == 5


# ---- memberships ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("had", "has", "left"),
    [(TWO, TWO, ""), (TWO, "w", "v"), (TWO, "", "vw"), ("v", "", "v"), ("v", TWO, "")],
)
def test_a_client_leaves_exactly_the_vhosts_that_it_had_and_no_longer_has(
    had: Iterable[str], has: Iterable[str], left: str
) -> None:
    was = replace(A, vhosts=tuple(had))
    now = content(B, *([replace(A, vhosts=tuple(has))] if has else []), vhosts=TWO)
    assert removed_memberships([was, B], now) == tuple(Membership(was, vhost) for vhost in left)


def test_a_removed_client_that_is_kept_returns_to_the_directory_unchanged() -> None:
    was = replace(A, vhosts=TWO)
    restored = with_kept(content(B, vhosts=TWO), [Membership(was, vhost) for vhost in TWO])
    assert restored == content(B, was, vhosts=TWO)


@pytest.mark.parametrize(("receives", "then"), [((), ("w", "x")), (("x",), ("x",))])
def test_a_client_that_is_kept_on_a_vhost_gets_no_new_messages_there(
    receives: tuple[str, ...], then: tuple[str, ...]
) -> None:
    wanted = content(replace(A, vhosts=("w", "x"), receives=receives), vhosts="vwx")
    (client,) = with_kept(wanted, [Membership(replace(A, vhosts=(VHOST,)), VHOST)]).clients
    assert (client.vhosts, client.receives) == ((VHOST, "w", "x"), then)


# ---- forgetting ----------------------------------------------------------------------------------

REMOVED = version(B, after=version(A, B))
RENAMED = version(replace(A, naming=Naming.FLAT), B, after=version(A, B))
NEW_KEY = version(replace(A, key="fr.health.key"), B, after=version(A, B))
MOVED = version(replace(A, vhosts=("w",)), B, after=version(A, B, vhosts=TWO), vhosts=TWO)


def is_forgotten(
    now: Version, queue: str = "", vhost: str = VHOST, seconds: int = FORMER_SECONDS, **state: Any
) -> bool:
    """Return whether A's former entry expires, if one queue has this state and all others idle."""
    actual = applied(config_in(), now)
    there = actual.vhosts[vhost]
    queues = tuple(replace(each, **state) if each.name == queue else each for each in there.queues)
    actual = replace(actual, vhosts={**actual.vhosts, vhost: replace(there, queues=queues)})
    return expired_formers(now, now.content, actual, AT + timedelta(seconds=seconds)) == now.former


def test_a_former_client_is_not_forgotten_before_its_last_message_can_have_expired() -> None:
    assert not is_forgotten(REMOVED, seconds=FORMER_SECONDS - 1)
    assert is_forgotten(REMOVED)


@pytest.mark.parametrize("now", [REMOVED, RENAMED, MOVED], ids=["removed", "renamed", "moved"])
@pytest.mark.parametrize("state", [{"messages": 1}, {"messages": None}, {"consumers": 1}], ids=str)
def test_a_former_client_is_not_forgotten_while_an_old_inbox_is_in_use(
    now: Version, state: dict[str, Any]
) -> None:
    assert not is_forgotten(now, INFO, **state)


@pytest.mark.parametrize("messages", [1, None])
def test_a_former_client_is_not_forgotten_while_its_dispatch_queue_may_hold_messages(
    messages: int | None,
) -> None:
    assert not is_forgotten(REMOVED, A.dispatch_queue, messages=messages)


def test_a_former_client_expires_despite_messages_in_current_inboxes_or_a_dispatch_consumer() -> (
    None
):
    assert is_forgotten(REMOVED, B.inboxes[0], messages=1)
    assert is_forgotten(REMOVED, A.dispatch_queue, consumers=1)
    assert is_forgotten(NEW_KEY, MESSAGE, messages=1)
    assert is_forgotten(MOVED, MESSAGE, vhost="w", messages=1)


def test_no_former_client_expires_before_the_first_version_of_the_directory() -> None:
    assert expired_formers(None, content(A), applied(config_in(), version(A)), AT) == ()
