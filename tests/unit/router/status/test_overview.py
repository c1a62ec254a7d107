"""The page's figures from counters and from what the management API says."""

from typing import Any

from prometheus_client import CollectorRegistry

from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor, QueueDepth
from router.observe.metrics import Counts
from router.settings.config import Config
from router.status.health import HealthReport, report
from router.status.overview import ConnectedClient, Overview, WaitingQueue, counted, waiting
from tests.support.counting import added_up

VHOST = Config().vhosts[0].name


class Api(Management):
    """The management API's answers, without one; counts the questions."""

    def __init__(self, connections: list[dict[str, Any]], queues: list[dict[str, Any]], away: bool = False) -> None:
        self._answers, self._away, self.asked = {"connections": connections, "queues": queues}, away, 0

    def get(self, *path: str, **query: str) -> Any:
        self.asked += 1
        if self._away:
            raise Unreachable("nobody there")
        return self._answers[path[0]]


def queue(name: str, messages: int | None, **more: Any) -> dict[str, Any]:
    return {"name": name, "vhost": VHOST} | ({} if messages is None else {"messages": messages}) | more


def gathering(api: Management | None) -> Overview:
    return Overview(Config(), api and Monitor(api), CollectorRegistry(), lambda: report([]))


def test_counters_are_summed_over_vhosts_by_their_label() -> None:
    counts = Counts()
    for vhost in ("a", "b"):
        counts.cell("hubex_messages_forwarded_total", vhost).n = 2
        counts.cell("hubex_messages_refused_total", vhost, "300").n = 1
        counts.latency("hubex_delivery_seconds", vhost).observe(0.003)
    counters, latency = counted(added_up(counts))
    assert counters["forwarded"] == {"": 4.0} and counters["refused"] == {"300": 2.0} and counters["parked"] == {}
    assert (latency["0.002"], latency["0.005"], latency["+Inf"]) == (0.0, 2.0, 2.0)
    assert [float(bound) for bound in latency] == sorted(float(bound) for bound in latency)


def test_clients_are_the_users_that_are_not_the_hubs_own() -> None:
    mine, other = {"user": "fr.health.a", "vhost": VHOST}, {"user": "fr.health.a", "vhost": "another"}
    router = {"user": Config().broker.user, "vhost": VHOST}
    watch = {"user": Config().watch.user, "vhost": VHOST}
    found = gathering(Api([mine, mine, other, router, watch, {"vhost": VHOST}], [])).figures()
    assert found.clients == (ConnectedClient("fr.health.a", VHOST, 2),) and found.broker == ""


def test_the_longest_queues_first_and_none_that_is_empty() -> None:
    queues = [queue("a.in.message", 0), queue("b.in.message", 5, consumers=1), queue("hub.parked", 7), queue("x", None)]
    queues.append(queue("hub.probe", 2))  # expired, and told for a minute more: seen on 3.10.8
    queues.append(queue("hub.directory", 9))  # a stream: its versions wait for nobody
    assert gathering(Api([], queues)).figures().queues == (
        WaitingQueue("hub.parked", VHOST, 7, 0, True),
        WaitingQueue("b.in.message", VHOST, 5, 1, False),
    )
    assert len(waiting(QueueDepth(f"q{number}", VHOST, 1) for number in range(50))) == 12


def test_many_pages_ask_once_and_a_broker_that_is_away_is_said() -> None:
    api = Api([], [])
    several = gathering(api)
    assert several.figures() is several.figures() and api.asked == 2
    assert gathering(Api([], [], away=True)).figures().broker == "nobody there"
    assert gathering(None).figures().broker == "monitor.password"


def test_the_health_is_that_of_the_report() -> None:
    whole: HealthReport = report([])
    assert gathering(None).figures().health == whole
