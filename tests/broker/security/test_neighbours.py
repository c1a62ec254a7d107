"""While one client floods, its neighbours are served, and the hub calms down by itself (docs/delivery.md#budget).

The long test has the default limits. `-rP` shows its figures, and `--flood-seconds` shortens it.
"""

import json
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from importlib import import_module
from multiprocessing import get_context
from threading import Event
from typing import NamedTuple

import pytest

from router.core.budget import LEAST_BYTES
from router.core.clients import Client
from router.core.delivery import Untold
from router.names import ACK, INFO, MESSAGE
from router.observe.events import Action, read_line
from router.settings.sections import TopologyConfig
from tests.support.bombs import Room, bombs
from tests.support.flood import (
    ABSENT,
    FLOODER,
    NEIGHBOURS,
    NUMBER,
    NUMBERED,
    READER,
    RECIPIENT,
    SAME_QUEUE,
    SAME_RECIPIENT,
    TOLD,
    Errand,
    flood,
    login_of,
    read,
)
from tests.support.hub import MIB, SMALL_LIMITS, Hub, budget_for
from tests.support.messages import encoded, inner, message
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.support.watch import Watch
from tests.unit.router.core.making import pack
from validators.reading import MAX_VALUES
from watch.verdict import UNREAD_SECONDS

MISTYPED = "fr.health.nobody"
SERVED_SECONDS = 15.0
"""What docs/delivery.md#delays allows for the death of a node. It holds for a notice too, after its time has come."""
CALM_SECONDS = 60.0
NEIGHBOURS_NOTICES_MAX = 20
"""In two seconds."""


def case_to(recipient: str, size_bytes: int = 0) -> bytes:
    body = message(FLOODER, recipient, identifier=NUMBERED)
    inner(body)["createCase"]["freetext"][0] += "x" * (size_bytes - len(encoded(body)))
    return encoded(body)


def costly(name: str) -> bytes:
    body = next(each.body for each in bombs(FLOODER, RECIPIENT, pack(), Room(MIB, MAX_VALUES)) if each.name == name)
    return body.replace(json.loads(body)["distributionID"].encode(), NUMBERED.encode())


BODIES: dict[str, Callable[[], bytes]] = {
    "valid-small": lambda: case_to(RECIPIENT),
    "valid-1MiB": lambda: case_to(RECIPIENT, MIB),
    "invalid-small": lambda: case_to(MISTYPED),
    "invalid-1MiB": lambda: case_to(MISTYPED, MIB),
    "costly-small": lambda: costly("contents without anything"),
    "costly-large": lambda: costly("whole alerts, the last one spoilt"),
}


class Flood(NamedTuple):
    body: str
    reads: bool
    waits_for_confirms: bool = False

    def __str__(self) -> str:
        return f"{self.body}-{'reading' if self.reads else 'deaf'}{'-confirmed' * self.waits_for_confirms}"


FLOODS = (
    *(Flood(body, reads) for body in BODIES if "costly" not in body for reads in (True, False)),
    Flood("valid-small", reads=False, waits_for_confirms=True),
    Flood("invalid-small", reads=False, waits_for_confirms=True),
    Flood("costly-small", reads=False),
    Flood("costly-large", reads=False),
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
    """Return the numbers of the flooder's messages whose refusal, says the log, was recorded instead of sent."""
    with hub.log.open("rb") as lines:
        events = [read_line(line) for line in lines if b'"hubex.unreported"' in line]
    named = (NUMBER.match(each.distribution_id.encode()) for each in events if each and each.action == Action.REFUSED)
    return {int(found[1]) for found in named if found}


def is_calm(hub: Hub, watch: Watch) -> bool:
    """Return whether no input waits, the flooder's own notices are over, the watch has read all events, and health
    says UP."""
    before = hub.metric("hubex_publishes_total", kind="notice")
    time.sleep(2.0)  # asking costs the broker as much as a hundred messages
    if hub.metric("hubex_publishes_total", kind="notice") - before > NEIGHBOURS_NOTICES_MAX:
        return False
    behind_seconds = watch.metric("hubex_watch_behind_seconds")
    has_read_all = behind_seconds is not None and behind_seconds < 2
    return not hub.waiting() and has_read_all and json.loads(hub.get("/health")[1])["health"] == "UP"


def endure(hub: Hub, kind: Flood, seconds: float, most: int = 10**8 - 1) -> dict[str, set[int]]:
    """Flood a hub while the neighbours work, and assert that they are served, that it calms down and that nothing is
    lost. Return the numbers of the flooder's messages by what became of them."""
    hub.start()
    stop = hub.folder / "stop"
    errands = {
        "on the same dispatch queue": Errand(hub, SAME_QUEUE, READER, READER, MESSAGE),
        "to the same recipient, and back": Errand(hub, SAME_RECIPIENT, RECIPIENT, SAME_RECIPIENT, ACK),
        "for a notice that is due": Errand(hub, TOLD, ABSENT, TOLD, INFO, UNREAD_SECONDS),
    }
    with Watch(hub) as watch, get_context("spawn").Pool(3, import_module, [flood.__module__]) as processes:
        watch.start()
        delivered = processes.apply_async(read, (login_of(hub, RECIPIENT), MESSAGE, stop))
        reading = read, (login_of(hub, FLOODER), INFO, stop)
        reported = processes.apply_async(*reading) if kind.reads else None
        job = login_of(hub, FLOODER), BODIES[kind.body](), kind.waits_for_confirms, seconds, most
        with at_work(*errands.values()):
            confirmed, nacks = processes.apply_async(flood, job).get(seconds + PATIENCE_SECONDS)
            ended_at = time.monotonic()
            wait_until("all is calm", lambda: is_calm(hub, watch), 3 * CALM_SECONDS)
            calm_seconds = time.monotonic() - ended_at
            print(f"{kind}: {len(confirmed)} confirmed, {nacks} nacked; calm after {calm_seconds:.1f} s")
            for each in errands.values():
                each.is_sending = False
            wait_until("the neighbours' cases are done", lambda: not any(each.due_at for each in errands.values()))
        for name, each in errands.items():
            print(f"longest wait {name}: {max(each.waits_seconds):.1f} s, of {len(each.waits_seconds)}")
        stop.touch()
        told = (reported or processes.apply_async(*reading)).get(10 * PATIENCE_SECONDS)
        fates = {"delivered": delivered.get(PATIENCE_SECONDS), "reported": told, "recorded": recorded(hub)}
    print("of the flood:", ", ".join(f"{len(numbers)} {fate}" for fate, numbers in fates.items()))
    assert len(confirmed.difference(*fates.values())) == 0, "lost"
    assert [each.nacks for each in errands.values()] == [0, 0, 0]
    assert [hub.admin.depth(Client(each).inbox(INFO)) for each in (SAME_QUEUE, SAME_RECIPIENT)] == [0, 0]
    assert max(wait for each in errands.values() for wait in each.waits_seconds) < SERVED_SECONDS
    assert calm_seconds < CALM_SECONDS
    return fates


@pytest.mark.covers("deploy/rabbitmq/hubex/hubex_pace.erl", "router/core/budget.py", "watch")
@pytest.mark.parametrize("kind", FLOODS, ids=str)
def test_other_clients_are_served_while_one_client_floods(
    make_hub: Callable[..., Hub], pytestconfig: pytest.Config, kind: Flood
) -> None:
    limits = {name: getattr(TopologyConfig(), name) for name in SMALL_LIMITS}
    hub = make_hub((Client(FLOODER), *NEIGHBOURS), topology=limits, deadlines=())
    endure(hub, kind, pytestconfig.getoption("--flood-seconds"))


def test_a_client_that_floods_invalid_messages_and_reads_no_reports_blocks_no_other_client(
    make_hub: Callable[..., Hub],
) -> None:
    """The limits are so small that the flood fills the client's inbox, and its reports would fill a retry queue."""
    limits = budget_for(2 * MIB) | {"inbox_max_bytes": MIB // 4}
    count, budget_count = 1200, 600
    looping = Client(FLOODER, test=True, budget_bytes=budget_count * LEAST_BYTES)
    hub = make_hub((looping, *NEIGHBOURS), topology=limits, deadlines=(), workers={"count": 1})
    fates = endure(hub, Flood("invalid-small", reads=False, waits_for_confirms=True), 5 * PATIENCE_SECONDS, count)
    assert fates["reported"] and fates["recorded"] == set(range(1, count + 1)) - fates["reported"]
    assert {each["unreported"] for each in hub.events("refused") if "unreported" in each} == {Untold.INBOX_FULL}
    assert 0 < len(hub.events("refused", over_budget=True)) <= count - budget_count
    assert hub.events("retried") == hub.events("parked") == []

    party = hub.party(FLOODER)  # it has read its inbox now, and is told again
    party.send(large := case_to(MISTYPED, MIB // 8))
    party.reported(501, json.loads(large)["distributionID"], "has spent its budget")


def test_the_broker_throttles_a_flood_without_loss_while_the_worker_is_behind(make_hub: Callable[..., Hub]) -> None:
    """The test is the worker here, and acknowledges nothing. Unhindered, the flood takes a tenth of the time."""
    hub = make_hub((Client(FLOODER), *NEIGHBOURS))
    queue, body = f"dispatch.{hub.shard(FLOODER):02d}", case_to(RECIPIENT)

    def seconds_for(count: int) -> float:
        began = time.monotonic()
        for _ in range(count // 50):
            for _ in range(50):
                hub.party(FLOODER).publish(body)
            assert hub.party(FLOODER).amqp.confirm()
        return time.monotonic() - began

    seconds_for(1500)
    hub.admin.consume(queue)
    assert seconds_for(1000) > 3.0
    assert hub.admin.depth(queue) == 2499
    hub.disconnect()
