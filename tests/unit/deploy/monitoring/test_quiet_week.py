"""Honest clients with bad habits page nobody, and a real fault pages with the right name.

promtool runs the shipped rules on the metrics of a simulated hub (docs/alerts.md#who-is-paged).
"""

import json
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import product
from pathlib import Path
from typing import Final

import pytest

from router.core.directory.clients import Client, Format
from tests.support.messages import Body, inner, message, position
from tests.support.scale import Scale
from tests.unit.deploy.monitoring.deployed import (
    ALERTMANAGER,
    PROMETHEUS,
    load,
    needs_monitoring,
    tool,
)
from tests.unit.deploy.monitoring.simulated_hub import STEP_SECONDS, VHOST, Failing, SimulatedHub
from watch.status.outages import PARTIES_MAX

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


def exercise(sender: str, recipient: str) -> Body:
    return message(sender, recipient) | {"distributionStatus": "Exercise"}


def position_request(sender: str, recipient: str) -> Body:
    body = position(sender, recipient)
    del inner(body)["geoPositionsUpdate"]
    inner(body)["geoResourcesRequest"] = {"resourceId": [f"{recipient}.resource.V1"]}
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
    if time == 2 * MINUTE:  # these wait all night, or expire while NexSIS is not told
        for body in (position_request(SDIS, MAP), exercise(SDIS, MAP)):
            hub.send(body, times=2, life_seconds=90)
            hub.send(body)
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


@pytest.mark.long
@pytest.mark.parametrize("lasts_days", [False, True], ids=("evening", "days"))
def test_harmless_absences_bursts_and_invalid_messages_raise_no_page_and_no_flood_alert(
    hub: SimulatedHub, tmp_path: Path, lasts_days: bool, scale: Scale
) -> None:
    """26 hours cross every daily boundary. A nightly run simulates a week."""
    steps = scale(26 * HOUR, 7 * DAY) if lasts_days else 2 * HOUR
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
    link_stays_down: [{"alertname": "HubUnhealthy", "kind": "link", "client": NEXSIS}],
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


# ---- the table of failures -----------------------------------------------------------------------

FIRING_STEPS: Final = 10
"""An alert must fire at the last of so many steps, if a case came at the first."""
SILENT_ROOM: Final = "fr.health.silent"
"""A control room whose software sends no acknowledgements."""
SERVICES: Final = tuple(f"fr.fire.sdis{number}" for number in range(10, 15))
FAILING_PARTS: Final = {
    ROOM: ((ROOM,), waits(ROOM)),
    SILENT_ROOM: ((SILENT_ROOM,), waits(SILENT_ROOM)),
    SDIS: ((SDIS, *SERVICES), waits(NEXSIS) | {"party": SDIS}),
    NEXSIS: (SERVICES, waits(NEXSIS)),
}
"""For each part that fails: the recipients of cases, and the page."""
QUICK_ROWS: Final = (
    (NEXSIS, Failing.ABSENT, True, True),
    (SILENT_ROOM, Failing.HUNG, True, False),
    (ROOM, Failing.RESTARTING, False, False),
    (ROOM, Failing.REJECTING, True, False),
    (SILENT_ROOM, Failing.NACKING, True, False),
    (SDIS, Failing.NOT_ACKNOWLEDGING, False, True),
)
ROWS: Final = [
    pytest.param(*row, marks=() if row in QUICK_ROWS else pytest.mark.long)
    for row in product(FAILING_PARTS, Failing, (False, True), (False, True))
    if row[:2] != (SILENT_ROOM, Failing.NOT_ACKNOWLEDGING)
]


@pytest.fixture
def small_hub() -> Iterator[SimulatedHub]:
    clients = [client for client in CLIENTS if client.id in (LARGE, ROOM, NEXSIS)]
    silent = Client(SILENT_ROOM, vhosts=(VHOST,), acknowledges=False)
    with closing(SimulatedHub((*clients, silent))) as simulated:
        simulated.step()
        yield simulated


def play(hub: SimulatedHub, steps: int, *recipients: str, has_positions: bool = False) -> None:
    """Send each recipient a case at each step, and perhaps a varying number of positions."""
    for step in range(steps):
        for recipient in recipients:
            hub.send(message(LARGE, recipient))
        if has_positions:
            hub.send(position(LARGE, recipients[0]), times=1 + 7 * step % 12)
        hub.step()


def test_the_delays_of_the_watch_prometheus_and_alertmanager_stay_within_three_minutes() -> None:
    intervals = load(PROMETHEUS / "prometheus.yml")["global"]
    routes = load(ALERTMANAGER)["route"]["routes"]
    (route,) = (each for each in routes if "party" in each.get("group_by", ()))
    for grouping in (route["group_wait"], route["group_interval"]):
        delays = intervals["scrape_interval"], intervals["evaluation_interval"], grouping
        seconds = sum(int(each.removesuffix("s")) for each in delays)
        assert (FIRING_STEPS - 1) * STEP_SECONDS + seconds < 180


@pytest.mark.parametrize(("part", "failing", "has_positions", "has_open_page"), ROWS)
def test_each_failure_of_a_recipient_raises_one_page_in_time_that_names_it(
    small_hub: SimulatedHub,
    tmp_path: Path,
    part: str,
    failing: Failing,
    has_positions: bool,
    has_open_page: bool,
) -> None:
    recipients, page = FAILING_PARTS[part]
    pages = [page]
    if has_open_page:
        small_hub.failing[OTHER_SDIS] = Failing.NOT_ACKNOWLEDGING
        play(small_hub, FIRING_STEPS, OTHER_SDIS)
        play(small_hub, FIRING_STEPS)
        pages.append(waits(NEXSIS) | {"party": OTHER_SDIS})
    small_hub.failing[part] = failing
    play(small_hub, FIRING_STEPS, *recipients, has_positions=has_positions)
    expect_pages(small_hub, tmp_path, *pages)


@pytest.mark.parametrize("part", FAILING_PARTS)
def test_single_rejections_polling_and_a_backlog_of_two_minutes_page_nobody(
    small_hub: SimulatedHub, tmp_path: Path, part: str
) -> None:
    recipient = FAILING_PARTS[part][0][0]
    rejections = [(Failing.REJECTING, 1, 3 * MINUTE)] * 2
    polls = [(Failing.ABSENT, 1, 1)] * (2 * MINUTE)
    backlog = (Failing.HUNG, 2 * MINUTE, 3 * MINUTE)
    for failing, failing_steps, working_steps in (*rejections, *polls, backlog):
        small_hub.failing[part] = failing
        play(small_hub, failing_steps, recipient, has_positions=True)
        small_hub.failing.clear()
        play(small_hub, working_steps, recipient, has_positions=True)
    expect_pages(small_hub, tmp_path)


@pytest.mark.parametrize("recipient", (ROOM, SILENT_ROOM, SDIS))
def test_one_case_that_is_given_back_for_ever_is_no_outage_until_the_next_fails_too(
    small_hub: SimulatedHub, recipient: str
) -> None:
    small_hub.nacks = lambda body: f'"{LARGE}_0"'.encode() in body
    for _ in range(3):
        play(small_hub, 4, recipient, has_positions=True)
        play(small_hub, 4 * MINUTE)
    assert not small_hub.total("hubex_watch_stuck_messages")

    small_hub.failing[recipient] = Failing.NACKING
    play(small_hub, FIRING_STEPS, recipient, has_positions=True)
    assert small_hub.total("hubex_watch_stuck_messages")


def test_one_case_that_is_given_back_is_an_outage_if_its_sender_gets_no_notice(
    small_hub: SimulatedHub,
) -> None:
    small_hub.nacks = lambda body: SDIS.encode() in body
    small_hub.send(message(SDIS, ROOM))
    play(small_hub, FIRING_STEPS, ROOM)
    assert small_hub.total("hubex_watch_stuck_messages", ROOM)


@pytest.mark.parametrize("recipient", (ROOM, SILENT_ROOM, SDIS))
def test_a_reader_that_nacks_only_positions_has_no_outage_until_it_nacks_cases_too(
    small_hub: SimulatedHub, recipient: str
) -> None:
    small_hub.nacks = lambda body: b"geoPositionsUpdate" in body
    small_hub.send(position(LARGE, recipient), times=20)
    play(small_hub, MINUTE)
    play(small_hub, 3, recipient, has_positions=True)
    play(small_hub, 4 * MINUTE)
    assert not small_hub.total("hubex_watch_stuck_messages")

    small_hub.failing[recipient] = Failing.NACKING
    play(small_hub, FIRING_STEPS, recipient, has_positions=True)
    assert small_hub.total("hubex_watch_stuck_messages")


@pytest.mark.parametrize("make", (exercise, position_request))
def test_a_flood_of_harmless_messages_names_its_sender_only_once_it_piles_up(
    small_hub: SimulatedHub, tmp_path: Path, make: Callable[[str, str], Body]
) -> None:
    small_hub.send(make(SDIS, SILENT_ROOM), times=1200)
    play(small_hub, 2)
    assert small_hub.total("hubex_sender_messages_total", SDIS, "harmless") == 1200
    assert not small_hub.total("hubex_flooding")

    small_hub.read_per_step[SILENT_ROOM] = STEP_SECONDS
    small_hub.send(make(SDIS, SILENT_ROOM), times=1000, size_bytes=3 * KIB)
    play(small_hub, MINUTE)
    expect_pages(small_hub, tmp_path, FLOODS)


@pytest.mark.parametrize(
    ("is_test", "messages"), ((False, 900), (True, 1500)), ids=("a drill", "a test client")
)
def test_unread_exercises_are_no_flood_in_a_drill_or_in_the_inbox_of_a_test_client(
    is_test: bool, messages: int
) -> None:
    room = Client(ROOM, vhosts=(VHOST,), test=is_test, real_peers=(LARGE,) if is_test else ())
    with closing(SimulatedHub((CLIENTS[0], room))) as hub:
        hub.absent.add(ROOM)
        hub.send(exercise(LARGE, ROOM), times=messages, size_bytes=3 * KIB)
        play(hub, 2)
        assert hub.total("hubex_quota_used_ratio", LARGE) and not hub.total("hubex_flooding")


def test_the_status_of_a_partner_hub_names_only_the_service_that_fails(
    small_hub: SimulatedHub,
) -> None:
    small_hub.failing[SDIS] = Failing.NOT_ACKNOWLEDGING
    play(small_hub, FIRING_STEPS, SDIS, OTHER_SDIS)
    assert small_hub._findings.statuses[0].parties == (SDIS,)


@pytest.mark.parametrize("failing", Failing)
def test_a_partner_hub_that_recovers_raises_no_page_for_the_services_behind_it(
    small_hub: SimulatedHub, tmp_path: Path, failing: Failing
) -> None:
    small_hub.failing[NEXSIS] = failing
    play(small_hub, 4 * MINUTE, *SERVICES)
    small_hub.failing.clear()
    play(small_hub, 4 * MINUTE, SDIS)
    expect_pages(small_hub, tmp_path, waits(NEXSIS))


def test_a_room_that_works_through_a_flood_is_busy_and_not_said_to_withhold_acknowledgements(
    small_hub: SimulatedHub,
) -> None:
    small_hub.read_per_step[ROOM] = 20
    small_hub.send(message(SDIS, ROOM), times=300)
    play(small_hub, 5 * MINUTE, ROOM)
    assert small_hub.total("hubex_watch_stuck_messages", "unread", "busy")
    of_room = [name for name in small_hub.series() if f'client="{ROOM}"' in name]
    assert not [name for name in of_room if "acknowledg" in name or "skipped" in name]


def test_a_room_whose_cases_keep_expiring_within_a_minute_is_paged_for(
    small_hub: SimulatedHub, tmp_path: Path
) -> None:
    small_hub.absent.add(ROOM)
    for _ in range(FIRING_STEPS):
        small_hub.send(message(LARGE, ROOM), life_seconds=45)
        small_hub.step()
    expect_pages(small_hub, tmp_path, waits(ROOM))


def test_invented_recipients_behind_a_partner_hub_make_a_bounded_number_of_series(
    small_hub: SimulatedHub,
) -> None:
    invented = [f"fr.fire.invented{number}" for number in range(2 * PARTIES_MAX)]
    small_hub.failing = dict.fromkeys(invented, Failing.ABSENT)
    play(small_hub, 1, *invented)
    play(small_hub, FIRING_STEPS, SDIS)
    assert sum("stuck_messages{client" in name for name in small_hub.series()) == PARTIES_MAX + 1
