"""The page's figures from counters and from what the management API says."""

from typing import Any

from ihm.overview import ConnectedClient, Overview, WaitingQueue, waiting
from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor, QueueDepth
from router.settings.config import Config
from router.settings.sections import HttpConfig, WatchConfig
from router.status.health import Health

VHOST = "v"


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


def test_clients_are_the_users_that_are_not_the_hubs_own() -> None:
    mine, other = {"user": "fr.health.a", "vhost": VHOST}, {"user": "fr.health.a", "vhost": "another"}
    router = {"user": Config().broker.user, "vhost": VHOST}
    watch = {"user": Config().watch.user, "vhost": VHOST}
    found = gathering(Api([mine, mine, other, router, watch, {"vhost": VHOST}], [])).figures([VHOST])
    assert found.clients == (ConnectedClient("fr.health.a", VHOST, 2),) and found.broker == ""


def test_the_longest_queues_first_and_none_that_is_empty() -> None:
    queues = [queue("a.in.message", 0), queue("b.in.message", 5, consumers=1), queue("hub.parked", 7), queue("x", None)]
    queues.append(queue("hub.probe", 2))  # expired, and told for a minute more: seen on 3.10.8
    queues.append(queue("hub.directory", 9))  # a stream: its versions wait for nobody
    assert gathering(Api([], queues)).figures([VHOST]).queues == (
        WaitingQueue("hub.parked", VHOST, 7, 0),
        WaitingQueue("b.in.message", VHOST, 5, 1),
    )
    assert len(waiting(QueueDepth(f"q{number}", VHOST, 1) for number in range(50))) == 12


def test_many_pages_ask_once_and_a_broker_that_is_away_is_said() -> None:
    api = Api([], [])
    several = gathering(api)
    assert several.figures([VHOST]) is several.figures([VHOST]) and api.asked == 2
    assert gathering(Api([], [], away=True)).figures([VHOST]).broker == "nobody there"
    assert gathering(None).figures([VHOST]).broker == "monitor.password is not set"


def test_a_router_and_a_watch_that_do_not_answer_are_said() -> None:
    found = gathering(None).figures([VHOST])
    assert found.health.health is Health.DOWN and found.health.parts[0].why.startswith("no answer at http://")
    assert found.totals is None and found.watch.startswith("`hubex watch` does not answer")
