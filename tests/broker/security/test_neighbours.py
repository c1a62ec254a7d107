"""While one client floods, its neighbours are served, and the hub calms down by itself
(docs/delivery/limits.md#quota).

Under `--nightly` the long test has the default limits. `-rP` shows its figures.
"""

import json
import math
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from importlib import import_module
from multiprocessing import get_context
from pathlib import Path
from threading import Event
from typing import BinaryIO, NamedTuple

import psutil
import pytest

from router.core.directory.clients import Client
from router.core.routing.delivery import UndeliverableReason
from router.names import ACK, INFO, MESSAGE
from router.observe.events import Action, read_line
from router.settings.sections import TopologyConfig
from tests.support.bombs import Room, bombs
from tests.support.flood import (
    ABSENT,
    BYSTANDER,
    FLOODER,
    NEIGHBOURS,
    NUMBER,
    NUMBERED,
    READER,
    RECIPIENT,
    SAME_RECIPIENT,
    TOLD,
    Errand,
    Style,
    flood,
    login_of,
    read,
)
from tests.support.hub import MIB, SMALL_LIMITS, Hub, budget_for
from tests.support.messages import encoded, inner, message
from tests.support.scale import Scale
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.support.watch import Watch
from tests.unit.router.core.making import pack
from validators.reading import MAX_VALUES
from watch.status.client_status import UNREAD_SECONDS

MISTYPED = "fr.health.nobody"
UNLIMITED = 10**8 - 1
"""The highest number that fits into the id of a flood's message."""
SERVED_CASES = 5
"""How many cases of each neighbour must be done before the flood may end."""
SERVED_SECONDS = 5.0
"""The longest wait of a neighbour on a quiet machine. Only `--nightly` judges waits."""
NOTICED_SECONDS = 15.0
"""What docs/delivery.md#delays allows for the death of a node. It holds for a notice, after its
time has come."""
CALM_SECONDS = 300.0
"""The patience for the end of a flood, and for the hub to calm down once it has read the flood."""
FOR_A_NOTICE = "for a notice that is due"
NEIGHBOURS_NOTICES_MAX = 20
"""In two seconds."""


def case_to(recipient: str, size_bytes: int = 0) -> bytes:
    body = message(FLOODER, recipient, identifier=NUMBERED)
    inner(body)["createCase"]["freetext"][0] += "x" * (size_bytes - len(encoded(body)))
    return encoded(body)


def costly(name: str) -> bytes:
    body = next(
        each.body
        for each in bombs(FLOODER, RECIPIENT, pack(), Room(MIB, MAX_VALUES))
        if each.name == name
    )
    return body.replace(json.loads(body)["distributionID"].encode(), NUMBERED.encode())


BODIES: dict[str, Callable[[], bytes]] = {
    "valid-small": lambda: case_to(RECIPIENT),
    "valid-1MiB": lambda: case_to(RECIPIENT, MIB),
    "unread-small": lambda: case_to(ABSENT),
    "unread-1MiB": lambda: case_to(ABSENT, MIB),
    "invalid-small": lambda: case_to(MISTYPED),
    "invalid-1MiB": lambda: case_to(MISTYPED, MIB),
    "costly-small": lambda: costly("contents without anything"),
    "costly-large": lambda: costly("whole alerts, the last one spoilt"),
}


class Flood(NamedTuple):
    """A flood. With `reads`, the flooder reads its reports. With `is_acknowledged`, its recipient
    answers it."""

    body: str
    reads: bool = False
    style: Style = Style()
    is_acknowledged: bool = False

    def __str__(self) -> str:
        unusual = (
            f"{key}={value}"
            for key, value in self.style._asdict().items()
            if value != getattr(Style(), key)
        )
        words = (
            self.body,
            "reading" if self.reads else "deaf",
            *unusual,
            *["acknowledged"] * self.is_acknowledged,
        )
        return "-".join(words)


FLOODS = (
    Flood("valid-small", reads=True),
    Flood("valid-small", style=Style(connections=20, priority=9), is_acknowledged=True),
    Flood("valid-1MiB", style=Style(connections=20)),
    Flood("unread-small", reads=True),
    Flood("unread-1MiB", style=Style(waits_for_confirms=True)),
    Flood("invalid-small", style=Style(connections=20, expiration="60")),
    Flood("invalid-1MiB", reads=True, style=Style(expiration="60", priority=9)),
    Flood("costly-small"),
    Flood("costly-large"),
)


@contextmanager
def at_work(*errands: Errand) -> Iterator[None]:
    stop = Event()
    with ThreadPoolExecutor(len(errands)) as threads:
        running = [threads.submit(each.run, stop) for each in errands]
        try:
            yield
        finally:
            stop.set()
    for each in running:
        each.result()


def recorded(hub: Hub) -> set[int]:
    """Return the numbers of the flooder's messages whose refusal, says the log, was recorded
    instead of sent."""
    with hub.log.open("rb") as lines:
        events = [read_line(line) for line in lines if b'"hubex.unreported"' in line]
    named = (
        NUMBER.match(each.distribution_id.encode())
        for each in events
        if each and each.action == Action.REFUSED
    )
    return {int(found[1]) for found in named if found}


def is_calm(hub: Hub, watch: Watch) -> bool:
    """Return whether no input waits, the flooder's own notices are over, the watch has read all
    events, and health says UP.
    """
    before = hub.metric("hubex_publishes_total", kind="notice")
    time.sleep(2.0)  # asking costs the broker as much as a hundred messages
    if hub.metric("hubex_publishes_total", kind="notice") - before > NEIGHBOURS_NOTICES_MAX:
        return False
    behind_seconds = watch.metric("hubex_watch_behind_seconds")
    has_read_all = behind_seconds is not None and behind_seconds < 2
    return (
        not hub.waiting() and has_read_all and json.loads(hub.get("/health")[1])["health"] == "UP"
    )


def wait_until_each_is_settled(hub: Hub, confirmed: set[int]) -> None:
    """Wait until the log has an outcome for each confirmed message of the flood.

    Fail only if no further message gets one. A queue's depth could not tell, because it leaves out
    what a worker has prefetched.
    """
    unsettled = set(confirmed)
    unfinished_line = b""

    def settles_more(log: BinaryIO) -> bool:
        nonlocal unfinished_line
        before = len(unsettled)
        *lines, unfinished_line = (unfinished_line + log.read()).split(b"\n")
        for event in filter(None, map(read_line, lines)):
            found = NUMBER.match(event.distribution_id.encode())
            if found and event.action in (Action.FORWARDED, Action.REFUSED):
                unsettled.discard(int(found[1]))
        return len(unsettled) < before

    with hub.log.open("rb") as log:
        while unsettled:
            wait_until(f"one of {len(unsettled)} messages is settled", lambda: settles_more(log))


def check_who_is_named(hub: Hub) -> None:
    """Assert that the metric of sent bytes sets the flooder apart, even from a client that
    answers it."""
    flooded_bytes = hub.metric("hubex_sender_bytes_total", sender=FLOODER)
    print(f"the hub has read {flooded_bytes / MIB:.0f} MiB of the flood")
    assert hub.metric("hubex_sender_bytes_total", sender=RECIPIENT) < flooded_bytes / 100


def wait_served_during_the_flood(hub: Hub, errands: Iterable[Errand], seconds: float) -> None:
    """Return when the flood has lasted `seconds`, and each neighbour has been served since.

    The flood ends only afterwards, so a neighbour that waits for its end fails the test, however
    slow or fast the machine is.
    """
    wait_until("the flood begins", lambda: hub.metric("hubex_sender_bytes_total", sender=FLOODER))
    time.sleep(seconds)
    wanted = {each: len(each.waits_seconds) + SERVED_CASES for each in errands}
    wait_until(
        "each neighbour is served while the flood goes on",
        lambda: all(len(each.waits_seconds) >= count for each, count in wanted.items()),
    )


class Endured(NamedTuple):
    fates: dict[str, set[int]]
    """The numbers of the flooder's messages, by what became of them."""
    longest_waits_seconds: dict[str, float]
    """The longest wait of each neighbour."""


def endure(hub: Hub, kind: Flood, seconds: float = 0, count: int = UNLIMITED) -> Endured:
    """Flood a hub while the neighbours work, for at least `seconds` or with `count` messages.

    Assert that the neighbours are served, that the hub calms down and that nothing is lost.
    """
    hub.start()
    enough = hub.folder / "enough"
    stop = hub.folder / "stop"
    # Nobody reads the cases to ABSENT. On a slow machine they would use up a small inbox's quota.
    unread_cases = math.inf if count == UNLIMITED else 20
    errands = {
        "to another recipient": Errand(hub, BYSTANDER, READER, READER, MESSAGE),
        "to the same recipient, and back": Errand(
            hub, SAME_RECIPIENT, RECIPIENT, SAME_RECIPIENT, ACK
        ),
        FOR_A_NOTICE: Errand(hub, TOLD, ABSENT, TOLD, INFO, UNREAD_SECONDS, unread_cases),
    }
    with (
        Watch(hub) as watch,
        get_context("spawn").Pool(3, import_module, [flood.__module__]) as processes,
    ):
        watch.start()
        delivered = processes.apply_async(
            read, (login_of(hub, RECIPIENT), MESSAGE, stop, kind.is_acknowledged)
        )
        reading = read, (login_of(hub, FLOODER), INFO, stop)
        reported = processes.apply_async(*reading) if kind.reads else None
        job = login_of(hub, FLOODER), BODIES[kind.body](), kind.style, enough, count
        with at_work(*errands.values()):
            flooding = processes.apply_async(flood, job)
            if count == UNLIMITED:
                wait_served_during_the_flood(hub, errands.values(), seconds)
                enough.touch()
            confirmed, nacks = flooding.get(CALM_SECONDS)
            ended_at = time.monotonic()
            check_who_is_named(hub)
            wait_until_each_is_settled(hub, confirmed)
            wait_until("all is calm", lambda: is_calm(hub, watch), CALM_SECONDS)
            calm_seconds = time.monotonic() - ended_at
            print(
                f"{kind}: {len(confirmed)} confirmed, {nacks} nacked or cut off; "
                f"calm after {calm_seconds:.1f} s"
            )
            for each in errands.values():
                each.is_sending = False
            wait_until(
                "the neighbours' cases are done",
                lambda: not any(each.due_at for each in errands.values()),
            )
        longest_waits_seconds = {name: max(each.waits_seconds) for name, each in errands.items()}
        for name, wait_seconds in longest_waits_seconds.items():
            print(f"longest wait {name}: {wait_seconds:.1f} s")
        stop.touch()
        told = (reported or processes.apply_async(*reading)).get(10 * PATIENCE_SECONDS)
        unread = processes.apply_async(read, (login_of(hub, ABSENT), MESSAGE, stop)).get(
            10 * PATIENCE_SECONDS
        )
        fates = {
            "delivered": delivered.get(PATIENCE_SECONDS) | unread,
            "reported": told,
            "recorded": recorded(hub),
        }
    print("of the flood:", ", ".join(f"{len(numbers)} {fate}" for fate, numbers in fates.items()))
    assert len(confirmed.difference(*fates.values())) == 0, "lost"
    assert [each.nacks for each in errands.values()] == [0, 0, 0]
    assert [hub.admin.depth(Client(each).inbox(INFO)) for each in (BYSTANDER, SAME_RECIPIENT)] == [
        0,
        0,
    ]
    assert hub.metric("hubex_sender_messages_total", sender=TOLD, outcome="over_quota") == 0
    assert hub.metric("hubex_broker_failures_total") == 0, (
        "the broker raised an alarm, or cut off a worker"
    )
    return Endured(fates, longest_waits_seconds)


@pytest.mark.parametrize("kind", FLOODS, ids=str)
def test_other_clients_are_served_while_one_client_floods(
    make_hub: Callable[..., Hub], scale: Scale, nightly: bool, kind: Flood
) -> None:
    default_limits = {name: getattr(TopologyConfig(), name) for name in SMALL_LIMITS}
    # A small dispatch queue is soon full, and its backlog is soon worked off.
    limits = default_limits if nightly else budget_for(16 * MIB)
    hub = make_hub((Client(FLOODER), *NEIGHBOURS), topology=limits, deadlines=())
    endured = endure(hub, kind, seconds=scale(10, 120))
    if nightly:
        for name, wait_seconds in endured.longest_waits_seconds.items():
            limit_seconds = NOTICED_SECONDS if name == FOR_A_NOTICE else SERVED_SECONDS
            assert wait_seconds < limit_seconds, name


def test_a_case_overtakes_the_backlog_that_another_client_has_published_before_it(
    make_hub: Callable[..., Hub], tmp_path: Path
) -> None:
    """The only worker stands still until both are confirmed, so the order depends on no speed."""
    backlog = 2000
    # Neither the supervisor nor the broker may give up on a worker that stands still.
    hub = make_hub(
        (Client(FLOODER), *NEIGHBOURS),
        workers={"count": 1, "heartbeat_timeout_seconds": 300},
        broker={"heartbeat_seconds": 300},
        delivery={"confirm_timeout_seconds": 300},
    )
    hub.start()
    neighbour = hub.party(SAME_RECIPIENT)
    recipient = hub.party(RECIPIENT)
    # The first publish of a channel to a queue is slow, so it comes before the test.
    recipient.receives(neighbour.send(neighbour.message(recipient)))

    # A worker has a process group of its own, so a signal to the router's group would miss it.
    (worker,) = psutil.Process(hub.running_pid).children()
    worker.suspend()
    login = login_of(hub, FLOODER)
    confirmed, _ = flood(login, case_to(RECIPIENT), Style(), tmp_path / "enough", backlog)
    case = neighbour.send(neighbour.message(recipient))
    worker.resume()

    bodies = [arrived.body for arrived in recipient.take_many(MESSAGE, backlog + 1)]
    assert len(confirmed) == backlog
    assert bodies.index(case) < backlog // 2
    bodies.remove(case)
    assert [int(NUMBER.search(body)[1]) for body in bodies] == sorted(confirmed)


@pytest.mark.ci
def test_a_client_that_floods_invalid_messages_and_reads_no_reports_blocks_no_other_client(
    make_hub: Callable[..., Hub],
) -> None:
    """The limits are so small that the flood fills the client's inbox, and its reports would fill a
    retry queue."""
    limits = budget_for(8 * MIB) | {"inbox_max_bytes": MIB}
    count = 2400
    hub = make_hub(
        (Client(FLOODER, test=True), *NEIGHBOURS),
        topology=limits,
        deadlines=(),
        workers={"count": 1},
    )
    kind = Flood("invalid-small", style=Style(waits_for_confirms=True))
    fates = endure(hub, kind, count=count).fates
    assert fates["reported"] and fates["recorded"] == set(range(1, count + 1)) - fates["reported"]
    assert {each["unreported"] for each in hub.events("refused") if "unreported" in each} == {
        UndeliverableReason.INBOX_FULL
    }
    assert hub.events("retried") == hub.events("parked") == []

    party = hub.party(FLOODER)  # it has read its inbox now, and is told again
    party.send(mistyped := case_to(MISTYPED))
    party.reported(501, json.loads(mistyped)["distributionID"], "is unknown to this hub")
