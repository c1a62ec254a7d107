"""Tests the marker messages that time the draining of a backlog."""

import time
from collections.abc import Iterator

import pytest

from bench.failure import LoadError
from bench.generator.amqp import Address
from bench.generator.jobs import Target, routes_of
from bench.messages.bodies import Bodies
from bench.private_hub.drain_markers import BACK, FRONT, CpuReading, Markers, with_own_key
from bench.private_hub.hub import MARKER_INBOX, make_clients
from router.core.directory.clients import Client

BODIES = Bodies(1, 1.791e9, count=5)
ROUTES = routes_of([(client, Client(MARKER_INBOX)) for client in make_clients(3)])


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[float]]:
    now = [100.0]
    monkeypatch.setattr("bench.private_hub.drain_markers.time.monotonic", lambda: now[0])
    yield now


def made(cpu: list[float], run_up: int = 30) -> Markers:
    markers = Markers(Target(Address("127.0.0.1", 1, "v"), "", "", ""), ROUTES, BODIES, run_up)
    markers._now = lambda: CpuReading(time.monotonic(), 0.0, cpu[0])
    return markers


def arrive(markers: Markers, line: int, which: int) -> None:
    body = BODIES.message(0, ROUTES[line].sender, MARKER_INBOX, markers._first + which).body
    markers._take("queue", b"", body, False)


def test_bench_drain_time_runs_from_the_first_start_marker_to_the_last_end_marker(
    clock: list[float],
) -> None:
    cpu = [5.0]
    markers = made(cpu, run_up=6)
    for line in (0, 0, 1, 2, 2):
        arrive(markers, line, -2)  # run-up, but for one
    clock[0], cpu[0] = 101.0, 6.0
    arrive(markers, 0, FRONT)
    arrive(markers, 1, -1)
    clock[0], cpu[0] = 103.0, 7.0
    for line in (2, 1):
        arrive(markers, line, FRONT)
    for line in (0, 1):
        arrive(markers, line, BACK)
    assert markers._end is None
    clock[0], cpu[0] = 111.0, 9.5
    arrive(markers, 2, BACK)
    assert markers._done.is_set()
    drain = markers.drain()
    assert (drain.begin, drain.end) == (CpuReading(101.0, 0.0, 6.0), CpuReading(111.0, 0.0, 9.5))
    assert drain.run_up_left == 6  # one of the run-up, two fronts, three backs


def test_the_bench_refuses_to_measure_when_warm_up_messages_are_missing(clock: list[float]) -> None:
    markers = made([0.0])
    for line in range(3):
        arrive(markers, line, FRONT)
        arrive(markers, line, BACK)
    with pytest.raises(LoadError, match="30 messages of the run-up did not arrive"):
        markers.drain()


def test_bench_timing_ignores_other_messages_and_markers_of_another_round(
    clock: list[float],
) -> None:
    markers = made([0.0])
    for which in (-11, 2, 10_000, -500_000):
        arrive(markers, 0, which)
    markers._take("queue", b"", b"nothing", False)
    assert markers._arrived == 0 and markers._begin is None


def test_bench_warm_up_messages_are_split_equally_between_senders() -> None:
    assert made([0.0])._run_up == 10


def test_timing_markers_for_forwarders_that_route_by_key_use_their_own_routing_key() -> None:
    markers, route = made([0.0]), with_own_key(ROUTES[0])
    assert set(route.keys.values()) == {f"dispatch.{route.sender}"}
    assert set(route.inboxes.values()) == {f"{MARKER_INBOX}.in.message"}
    assert [markers._way_in(each)[1] for each in (ROUTES[0], route)] == ["hubsante", "hub.shard"]
