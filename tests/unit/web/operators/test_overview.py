"""Tests how the overview's figures are computed from the watch and the management API."""

import time
from typing import Any

import pytest

from router.broker.listings import QueueDepth
from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import HEALTH, Vhost
from router.core.protocol.overdue import Reason
from router.names import DISPATCH_PREFIX
from router.phrases import translated
from router.settings.config import Config
from router.settings.sections import HttpConfig, WatchConfig
from router.status.health import report
from router.status.reasons import Why
from watch.api import ClientStatus, WatchClient, WatchSummary
from web.operators.overview import Figures, Overview, WaitingQueue, waiting
from web.shared.causes import Passing

VHOST = "v"
CONTENT = Content((Client("fr.health.a", vhosts=(VHOST,)),), vhosts=(Vhost(VHOST, "v3", HEALTH),))


class Api(Management):
    """A fake management API that returns fixed answers and counts its requests."""

    def __init__(self, queues: list[dict[str, Any]], away: bool = False) -> None:
        self._answers, self._away, self.asked = {"queues": queues}, away, 0

    def get(self, *path: str, **query: str) -> Any:
        self.asked += 1
        if self._away:
            raise Unreachable("nobody there")
        return self._answers[path[0]]


def queue(name: str, messages: int | None, **more: Any) -> dict[str, Any]:
    return (
        {"name": name, "vhost": VHOST} | ({} if messages is None else {"messages": messages}) | more
    )


def gathering(api: Management | None) -> Overview:
    return Overview(
        Config(http=HttpConfig(port=1), watch=WatchConfig(port=1)), api and Monitor(api)
    )


def watched(
    monkeypatch: pytest.MonkeyPatch, *verdicts: ClientStatus, hears: bool = True
) -> Figures:
    monkeypatch.setattr(
        WatchClient, "summary", lambda _: WatchSummary(hears, None, [], [], list(verdicts))
    )
    monkeypatch.setattr("web.operators.overview.fetch_health", lambda _: report([]))
    return gathering(Api([])).figures(CONTENT)


def test_the_overview_gets_the_clients_to_phone_and_overdue_count_from_the_delivery_watch(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hung = ClientStatus("fr.health.a", Reason.NOT_READING, (VHOST,), 5.0, overdue=2)
    found = watched(
        monkeypatch, hung, ClientStatus("fr.health.b", Reason.SERVED, (VHOST,), overdue=1)
    )
    assert (found.calls, found.overdue, found.clients[0].verdicts) == ([hung], 3, [hung])


def test_the_overdue_count_leaves_out_test_clients(monkeypatch: pytest.MonkeyPatch) -> None:
    late = ClientStatus("fr.health.a", Reason.NOT_READING, (VHOST,), 5.0, overdue=2, is_test=True)
    assert watched(monkeypatch, late).overdue == 0


def test_the_overview_shows_overdue_figures_as_unknown_when_the_watch_receives_no_events(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    found = watched(monkeypatch, hears=False)
    assert (found.calls, found.overdue) == (None, None)


@pytest.mark.parametrize(("pause_seconds", "passing"), [(3, Passing.ALL), (3600, Passing.UNPROVEN)])
def test_the_overview_does_not_infer_a_working_router_from_traffic_during_a_gap_in_its_polls(
    monkeypatch: pytest.MonkeyPatch, pause_seconds: int, passing: Passing
) -> None:
    now = [time.time()]
    for clock in ("time", "monotonic"):
        monkeypatch.setattr(time, clock, lambda: now[0])
    monkeypatch.setattr(
        WatchClient, "summary", lambda _: WatchSummary(True, now[0] - 1, [], [], [])
    )
    overview = gathering(Api([queue(f"{DISPATCH_PREFIX}a", 0, consumers=1)]))
    assert overview.figures(CONTENT).passing is Passing.UNPROVEN
    now[0] += pause_seconds
    assert overview.figures(CONTENT).passing is passing


def test_the_overview_lists_the_longest_queues_first_and_omits_empty_ones() -> None:
    queues = [
        queue("a.in.message", 0),
        queue("b.in.message", 5, consumers=1),
        queue("hub.parked", 7),
        queue("x", None),
    ]
    queues.append(queue("hub.probe", 2))  # expired, and still counted by the broker
    queues.append(queue("hub.directory", 9))  # a stream: its versions wait for nobody
    assert gathering(Api(queues)).figures(CONTENT).queues == (
        WaitingQueue("hub.parked", VHOST, 7, 0),
        WaitingQueue("b.in.message", VHOST, 5, 1),
    )
    assert len(waiting(QueueDepth(f"q{number}", VHOST, 1) for number in range(50))) == 12


def test_the_overview_caches_its_broker_query_and_reports_an_unreachable_broker() -> None:
    api = Api([])
    several = gathering(api)
    assert several.figures(CONTENT) is several.figures(CONTENT) and api.asked == 1
    found = gathering(Api([], away=True)).figures(CONTENT)
    assert [each.en for each in found.causes[-1].details] == ["nobody there"]
    assert (found.calls, found.parked, found.clients[0].verdicts) == (None, None, [])
    assert gathering(None).figures(CONTENT).causes[-1].details == (translated(Why.NO_MONITOR()),)


def test_the_overview_shows_no_figures_when_router_and_delivery_watch_are_unreachable() -> None:
    found = gathering(Api([])).figures(CONTENT)
    assert found.passing == "none" and found.causes[0].details[0].en.startswith(
        "no answer at http://"
    )
    assert (found.latency, found.overdue, found.minutes) == (None, None, None)
