"""Tests of how the parts of a health report add up to the hub's overall health."""

import pytest
from msgspec.structs import replace

from router.status.health import (
    DirectorySummary,
    Health,
    HubStatus,
    Part,
    PartKind,
    Phase,
    WorkerStatus,
    hub_parts,
    report,
)

UP, DEGRADED, DOWN = Health.UP, Health.DEGRADED, Health.DOWN
HUB = Part(PartKind.HUB, "hubex", UP)
BALANCER = Part(PartKind.BALANCER, "b:5672", UP)


def nodes(*health: Health) -> list[Part]:
    return [Part(PartKind.NODE, f"n{number}", each, "why") for number, each in enumerate(health)]


@pytest.mark.parametrize(
    ("parts", "whole"),
    [
        ([HUB, BALANCER, *nodes(UP, UP, UP)], UP),
        ([HUB, BALANCER, *nodes(UP, DOWN, UP)], DEGRADED),
        ([HUB, BALANCER, *nodes(UP, DEGRADED, UP)], DEGRADED),
        ([HUB, BALANCER, *nodes(DOWN, DOWN, DOWN)], DOWN),
        ([HUB, BALANCER, *nodes(DEGRADED)], DEGRADED),
        # Workers that are ready are connected through it: a node has just died behind it, or it
        # takes no new ones.
        ([HUB, Part(PartKind.BALANCER, "b", DOWN, "x"), *nodes(UP)], DEGRADED),
        (
            [
                Part(PartKind.HUB, "hubex", DOWN, "x"),
                Part(PartKind.BALANCER, "b", DOWN, "x"),
                *nodes(UP),
            ],
            DOWN,
        ),
        ([Part(PartKind.HUB, "hubex", DOWN, "x"), BALANCER, *nodes(UP)], DOWN),
        ([HUB, Part(PartKind.REPLICA, "worker 1", DOWN, "x")], DEGRADED),
        ([HUB, Part(PartKind.LOG, "l", DEGRADED, "x")], DEGRADED),
        ([HUB, Part(PartKind.PACK, "v3", DEGRADED, "x")], DEGRADED),
    ],
)
def test_overall_health_is_down_if_the_hub_or_all_nodes_are_down_and_degraded_by_other_faults(
    parts: list[Part], whole: Health
) -> None:
    found = report(parts)
    assert found.health is whole
    assert found.why == tuple(
        f"{part.kind} {part.name}: {part.why}" for part in parts if part.health is not UP
    )


def worker(index: int, ready: bool = True, why: str = "") -> WorkerStatus:
    return WorkerStatus(index, 1, True, ready, why, 0.0, {})


def of_hub(
    *workers: WorkerStatus, phase: Phase = Phase.RUNNING, now: float = 1.0
) -> tuple[Health, str]:
    hub = hub_parts(HubStatus(0.0, phase, workers), now)[0]
    return hub.health, hub.why


def test_hub_health_follows_the_number_of_ready_workers() -> None:
    assert of_hub(worker(0), worker(1)) == (UP, "2 of 2 workers ready")
    assert of_hub(worker(0), worker(1, False, "no connection")) == (
        DEGRADED,
        "1 of 2 workers ready",
    )
    assert of_hub(worker(0, False)) == of_hub() == (DOWN, "no worker is ready")
    assert of_hub(worker(0), phase=Phase.DRAINING) == (DOWN, "it is stopping")
    assert of_hub(worker(0), now=6.0) == (DOWN, "its supervisor hangs")
    replica = hub_parts(HubStatus(0.0, Phase.RUNNING, (worker(3, False, "no connection"),)), 1.0)[1]
    assert replica == Part(PartKind.REPLICA, "worker 3", DOWN, "no connection", "« no connection »")


def test_directory_health_is_degraded_while_any_worker_cannot_apply_all_of_it() -> None:
    def of_directory(*workers: WorkerStatus) -> list[tuple[Health, str]]:
        parts = hub_parts(HubStatus(0.0, Phase.RUNNING, workers), 1.0)
        return [(part.health, part.why) for part in parts if part.kind is PartKind.DIRECTORY]

    older, newer = (replace(worker(0), layout=DirectorySummary(number)) for number in (6, 7))
    lacking = replace(newer, faults=("vhost w lacks its pack",))
    assert of_directory(worker(0, False)) == []
    assert of_directory(older, newer) == [(UP, "version 7")]
    assert of_directory(newer, lacking, lacking) == [(DEGRADED, "vhost w lacks its pack")]
    assert (
        report(hub_parts(HubStatus(0.0, Phase.RUNNING, (newer, lacking)), 1.0)).health is DEGRADED
    )


def test_health_is_degraded_and_names_the_streams_and_their_ports_when_streams_do_not_confirm() -> (
    None
):
    worker = WorkerStatus(
        index=0,
        pid=1,
        live=True,
        ready=True,
        why="",
        last_beat_at=0.0,
        restarts={},
        layout=DirectorySummary(7),
        are_streams_silent=True,
    )
    found = report(hub_parts(HubStatus(0.0, Phase.RUNNING, (worker,)), 0.0))
    (why,) = found.why
    assert found.health is Health.DEGRADED and why.startswith("queues streams: ")
    assert "hub.cases" in why and "6000-6500" in why
