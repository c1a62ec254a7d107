"""The page's figures from counters and from what the management API says."""

from typing import Any

from ihm.overview import Overview, WaitingQueue, waiting
from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor, QueueDepth
from router.core.clients import Client
from router.core.version import Content
from router.core.vhosts import HEALTH, Vhost
from router.settings.config import Config
from router.settings.sections import HttpConfig, WatchConfig

VHOST = "v"
CONTENT = Content((Client("fr.health.a", vhosts=(VHOST,)),), vhosts=(Vhost(VHOST, "v3", HEALTH),))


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
    return Overview(Config(http=HttpConfig(port=1), watch=WatchConfig(port=1)), api and Monitor(api))


def test_a_client_is_connected_only_on_a_vhost_of_the_hub() -> None:
    for vhost in (VHOST, "another"):
        (client,) = gathering(Api([{"user": "fr.health.a", "vhost": vhost}, {}], [])).figures(CONTENT).clients
        assert client.is_connected is (vhost == VHOST)


def test_the_longest_queues_first_and_none_that_is_empty() -> None:
    queues = [queue("a.in.message", 0), queue("b.in.message", 5, consumers=1), queue("hub.parked", 7), queue("x", None)]
    queues.append(queue("hub.probe", 2))  # expired, and told for a minute more: seen on 3.10.8
    queues.append(queue("hub.directory", 9))  # a stream: its versions wait for nobody
    assert gathering(Api([], queues)).figures(CONTENT).queues == (
        WaitingQueue("hub.parked", VHOST, 7, 0),
        WaitingQueue("b.in.message", VHOST, 5, 1),
    )
    assert len(waiting(QueueDepth(f"q{number}", VHOST, 1) for number in range(50))) == 12


def test_many_pages_ask_once_and_a_broker_that_is_away_is_said() -> None:
    api = Api([], [])
    several = gathering(api)
    assert several.figures(CONTENT) is several.figures(CONTENT) and api.asked == 2
    found = gathering(Api([], [], away=True)).figures(CONTENT)
    assert found.causes[-1].details == ("nobody there",)
    assert (found.calls, found.parked, found.clients[0].is_connected) == (None, None, None)
    assert gathering(None).figures(CONTENT).causes[-1].details == ("monitor.password is not set",)


def test_without_a_router_and_a_watch_nothing_is_claimed() -> None:
    found = gathering(Api([], [])).figures(CONTENT)
    assert found.passing == "none" and found.causes[0].details[0].startswith("no answer at http://")
    assert (found.totals, found.overdue, found.minutes) == (None, None, None)
