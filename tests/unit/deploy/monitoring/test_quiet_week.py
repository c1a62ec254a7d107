"""Honest clients with bad habits page nobody, and a real fault pages with the right name.

promtool runs the shipped rules on the metrics of a simulated hub (docs/alerts.md#who-is-paged).
"""

import json
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Final

import pytest

from router.core.directory.clients import Client, Format
from tests.support.messages import Body, inner, message, position
from tests.unit.deploy.monitoring.deployed import PROMETHEUS, load, needs_monitoring, tool
from tests.unit.deploy.monitoring.simulated_hub import STEP_SECONDS, VHOST, SimulatedHub

pytestmark = needs_monitoring

KIB: Final = 1024
MINUTE: Final = 60 // STEP_SECONDS
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
"""Times are counted in steps of the simulation."""

LARGE, RESTARTS = "fr.health.large", "fr.health.restarts"
VIEWER, MAP = "fr.health.viewer", "fr.health.map"
ROOMS: Final = tuple(f"fr.health.samu{number}" for number in range(101, 131))
ROOM: Final = ROOMS[0]
NEXSIS, SDIS, OTHER_SDIS = "fr.health.fire", "fr.fire.sdis76", "fr.fire.sdis27"
CLIENTS: Final = (
    *(Client(each, vhosts=(VHOST,)) for each in (LARGE, RESTARTS, VIEWER, MAP, *ROOMS)),
    Client(
        NEXSIS,
        vhosts=(VHOST,),
        format=Format.JSON,
        speaks_for=("fr.fire",),
        force="fr.fire",
        notices=False,
        reports=False,
    ),
)
RULE_FILES: Final = (
    PROMETHEUS / "recording.yml",
    *(PROMETHEUS / "alerts" / f"{name}.yml" for name in ("messages", "watch", "router")),
)
"""The rules about the metrics that the simulation has."""


def invalid(body: Body) -> Body:
    inner(body)["sentAt"] = "yesterday"
    return body


def play_habits(hub: SimulatedHub, step: int) -> None:
    """Send what honest clients send at this step. A day begins at 20:00."""
    time = step % DAY
    is_night = time < 10 * HOUR
    is_restarting = 20 * MINUTE <= time < 30 * MINUTE
    is_link_down = 40 * MINUTE <= time < 41 * MINUTE
    away = {VIEWER: is_night, MAP: is_night, RESTARTS: is_restarting, NEXSIS: is_link_down}
    hub.absent = {client for client, is_away in away.items() if is_away}

    # These fill their quota before the morning.
    hub.send(position(LARGE, VIEWER), size_bytes=60 * KIB if is_night else 0)
    if time % MINUTE == 0 and not is_link_down:  # these expire at night, and NexSIS is not told
        hub.send(position(SDIS, MAP), life_seconds=120)
    if time % (10 * MINUTE) == 0:  # also just when the link breaks
        hub.send(message(LARGE, SDIS))
    if time % (10 * MINUTE) == 5 * MINUTE:
        hub.send(message(OTHER_SDIS, ROOM))
    if time % HOUR == 15 * MINUTE:
        hub.send(invalid(message(LARGE, ROOM)))
        hub.send(invalid(position(SDIS, ROOM)))
        hub.send(invalid(message(SDIS, LARGE, "Ack")))
    if time == 30 * MINUTE:
        hub.send(position(RESTARTS, ROOM), times=3000)
        hub.send(message(RESTARTS, ROOM), times=30)
    if HOUR <= step < HOUR + 30 * MINUTE:  # a mass-casualty event
        for room in ROOMS:
            hub.send(message(LARGE, room, "Update"), times=2, size_bytes=120 * KIB)


@pytest.fixture
def hub() -> Iterator[SimulatedHub]:
    with closing(SimulatedHub(CLIENTS)) as simulated:
        yield simulated


def expect_pages(hub: SimulatedHub, folder: Path, *pages: dict[str, str]) -> None:
    """Assert that these are the only pages and accusations of flooding, and whom each names."""
    paging = 'max_over_time(ALERTS{alertstate="firing",severity="critical"}[8d])'
    accusing = 'max_over_time(ALERTS{alertstate="firing",alertname="HubClientFloods"}[8d])'
    expected = [",".join(f'{name}="{value}"' for name, value in page.items()) for page in pages]
    check = {
        "expr": f"max by (alertname, client, party, recipient, kind) ({paging} or {accusing})",
        "eval_time": f"{(hub.steps - 1) * STEP_SECONDS}s",
        "exp_samples": [{"labels": f"{{{labels}}}", "value": 1} for labels in expected],
    }
    series = hub.series() | {"hubex_workers_ready": f"1x{hub.steps}"}
    story = {
        "interval": f"{STEP_SECONDS}s",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [check],
    }
    interval = load(PROMETHEUS / "prometheus.yml")["global"]["evaluation_interval"]
    whole = {"rule_files": [*map(str, RULE_FILES)], "evaluation_interval": interval}
    (folder / "story.yml").write_text(json.dumps(whole | {"tests": [story]}))
    tool("promtool", "test", "rules", folder / "story.yml", timeout_seconds=1800)


@pytest.mark.parametrize(
    "steps", [2 * HOUR, pytest.param(7 * DAY, marks=pytest.mark.long)], ids=("evening", "week")
)
def test_harmless_absences_bursts_and_invalid_messages_raise_no_page_and_no_flood_alert(
    hub: SimulatedHub, tmp_path: Path, steps: int
) -> None:
    for step in range(steps):
        play_habits(hub, step)
        hub.step()
    assert hub.total("hubex_sender_messages_total", SDIS, "position", "dead_letter")
    assert hub.total("hubex_sender_messages_total", SDIS, "refused")
    if steps > DAY:
        assert hub.total("hubex_sender_messages_total", LARGE, "position", "over_quota")
        assert hub.total("hubex_sender_messages_total", NEXSIS, "answer", "dead_letter")
    expect_pages(hub, tmp_path)


def room_is_switched_off(hub: SimulatedHub, step: int) -> None:
    hub.absent.add(ROOM)


def room_hangs(hub: SimulatedHub, step: int) -> None:
    hub.read_per_step[ROOM] = 0


def case_waits_for_the_viewer(hub: SimulatedHub, step: int) -> None:
    if step == 0:
        hub.send(message(LARGE, VIEWER))


def link_stays_down(hub: SimulatedHub, step: int) -> None:
    hub.absent.add(NEXSIS)


def fire_service_sends_an_invalid_case(hub: SimulatedHub, step: int) -> None:
    if step == MINUTE:
        hub.send(invalid(message(SDIS, ROOM)))


def case_of_a_fire_service_expires_unread(hub: SimulatedHub, step: int) -> None:
    if step == MINUTE:
        hub.send(message(SDIS, VIEWER), life_seconds=30)


def fire_service_floods_a_slow_room(hub: SimulatedHub, step: int) -> None:
    hub.read_per_step[ROOMS[1]] = 20 * STEP_SECONDS
    if step == MINUTE:
        hub.send(message(SDIS, ROOMS[1]), times=2000)


def fire_service_loops_slowly(hub: SimulatedHub, step: int) -> None:
    hub.send(message(SDIS, ROOM), times=8 * STEP_SECONDS)


def waits(client: str) -> dict[str, str]:
    return {"alertname": "HubClientWaiting", "client": client}


FLOODS: Final = {"alertname": "HubClientFloods", "party": SDIS}
UNTOLD: Final = {"alertname": "HubReportsUndeliverable"}
FAULTS: Final[dict[Callable[[SimulatedHub, int], None], list[dict[str, str]]]] = {
    room_is_switched_off: [waits(ROOM)],
    room_hangs: [waits(ROOM)],
    case_waits_for_the_viewer: [waits(VIEWER)],
    link_stays_down: [waits(NEXSIS), {"alertname": "HubUnhealthy", "kind": "link"}],
    fire_service_sends_an_invalid_case: [UNTOLD | {"party": SDIS}],
    case_of_a_fire_service_expires_unread: [UNTOLD | {"recipient": VIEWER}],
    fire_service_floods_a_slow_room: [FLOODS],
    fire_service_loops_slowly: [FLOODS],
}


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.__name__)
def test_a_real_fault_amid_harmless_traffic_pages_and_names_the_party_concerned(
    hub: SimulatedHub, tmp_path: Path, fault: Callable[[SimulatedHub, int], None]
) -> None:
    for step in range(10 * MINUTE):
        play_habits(hub, step)
        fault(hub, step)
        hub.step()
    expect_pages(hub, tmp_path, *FAULTS[fault])
