"""The health of the links to partner hubs follows the states of their shovels."""

from collections.abc import Mapping, Sequence
from typing import Any

import pytest
from msgspec.structs import replace

from admin.clients.state import states_of
from admin.topology.desired import desired_vhost
from router.broker.management import Management, NotFound, Unreachable, UnusableAnswer
from router.broker.monitor import Monitor
from router.status.broker_reader import STALE_SECONDS, STARTING_SECONDS, BrokerReader
from router.status.health import DirectorySummary, Health, Part, PartKind
from router.status.links import link_states
from tests.support.connections import NOW, OVER_TLS
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, A, config_in, version
from web.public.serving import ask_broker

CONFIG = config_in()
LINKED = version(A, FIRE, links=(LINK,))
LAYOUT = DirectorySummary(1, LINKED.content.vhosts, LINKED.content.shovels, 8)
NAMES = [
    f"hub-link-{way}-fr.fire.hub-{kind}"
    for way in ("to", "from")
    for kind in ("message", "ack", "info")
]
SENDING, FETCHING = NAMES[:3], NAMES[3:]
FakeConnection = tuple[str, str, str | Exception]


class Api(Management):
    """A fake management API that returns shovel states by name, or raises a given error."""

    def __init__(self, states: dict[str, str], error: Exception | None = None) -> None:
        self.states, self.error = states, error

    def clock(self) -> float:
        raise Unreachable("only shovels are known")

    def get(self, *path: str, **query: str) -> Any:
        if path != ("shovels", VHOST):
            raise Unreachable("only shovels are known")
        if self.error is not None:
            raise self.error
        return [{"name": name, "state": state} for name, state in self.states.items()]


class ApiWithNodes(Api):
    """All shovels run, some on the node "drained". The others' node is as `elsewhere` says."""

    def __init__(self, on_drained: list[str], elsewhere: str | None) -> None:
        super().__init__(dict.fromkeys(NAMES, "running"))
        self.nodes = dict.fromkeys(NAMES, elsewhere) | dict.fromkeys(on_drained, "drained")

    def get(self, *path: str, **query: str) -> Any:
        if path == ("nodes",):
            return [{"name": name, "being_drained": name == "drained"} for name in ("a", "drained")]
        return [each | {"node": self.nodes[each["name"]]} for each in super().get(*path)]


class ApiWithRows(Api):
    """Lists each shovel of the link once for each node of `rows`, in that node's state.

    `connections` gives each connection's node, type and `connection_name`, or else the error with
    which the broker answers a request for that name.
    """

    def __init__(self, rows: Mapping[str, str], connections: Sequence[FakeConnection]) -> None:
        self.rows, self.connections = rows, connections

    def get(self, *path: str, **query: str) -> Any:
        if path == ("shovels", VHOST):
            return [
                {"name": name, "state": state, "node": node}
                for node, state in self.rows.items()
                for name in NAMES
            ]
        if path == ("vhosts", VHOST, "connections"):
            assert query == {"columns": "name,node,type"}, "a client chooses other columns"
            opening = {"name": "opening", "node": []}
            return [opening] + [
                {"name": str(number), "node": node, "type": kind}
                for number, (node, kind, _) in enumerate(self.connections)
            ]
        if path[0] == "connections":
            _, kind, name = self.connections[int(path[1])]
            assert kind == "direct", "a client's own properties may be unreadable"
            if isinstance(name, Exception):
                raise name
            return {"client_properties": {"connection_name": name}} if name else []
        return []


def shovel_connections(node: str, kind: str = "direct") -> list[FakeConnection]:
    return [(node, kind, f"Shovel {name}") for name in NAMES]


def links_in(reader: BrokerReader) -> list[Part]:
    return [part for part in reader.parts() if part.kind is PartKind.LINK]


def link_parts(api: Api) -> list[Part]:
    reader = BrokerReader(CONFIG, Monitor(api), "replica", lambda: LAYOUT)
    reader.check()
    return links_in(reader)


def test_a_hub_link_is_healthy_only_when_all_its_shovels_run() -> None:
    assert {shovel.name for shovel in desired_vhost(CONFIG, VHOST, LINKED).shovels} == set(NAMES)
    running = dict.fromkeys(NAMES, "running")
    for states, health, why in (
        (running | {"another": "starting"}, Health.UP, "connected to mq.fire.example:5671"),
        (running | {NAMES[0]: "starting"}, Health.DEGRADED, "5 of 6 shovels run"),
        (running | {NAMES[0]: "flow"}, Health.UP, "connected to mq.fire.example:5671"),
        (running | {NAMES[0]: "blocked"}, Health.DEGRADED, "disk or memory alarm"),
        (dict.fromkeys(NAMES, "starting"), Health.DEGRADED, "certificates"),
        ({}, Health.DEGRADED, "topology apply"),
    ):
        (part,) = link_parts(Api(states))
        assert part.health is health and why in part.why, part
    (part,) = link_parts(Api({}, NotFound("no plugin")))
    assert part.health is Health.DEGRADED and "topology apply" in part.why
    (part,) = link_parts(Api({}, Unreachable("away")))
    assert part.health is Health.DEGRADED and "away" in part.why


ON_A, ON_B = shovel_connections("a"), shovel_connections("b")
CLOSED: list[FakeConnection] = [
    ("b", "direct", NotFound("closed")),
    ("b", "direct", UnusableAnswer("closed during the request")),
]
NO_SHOVELS: list[FakeConnection] = [("b", "direct", "Shovel other"), ("b", "direct", "")]
SEVERAL_ROWS: dict[str, tuple[str, str, list[FakeConnection], str]] = {
    "a works while b goes on trying": ("running", "terminated", ON_A, "running"),
    "a is blocked beside a stale row": ("blocked", "running", ON_A, "blocked"),
    "a connects beside a stale row": ("starting", "running", ON_A, "starting"),
    "both are connected": ("running", "starting", ON_A + ON_B, "running"),
    "both are connected, and a is slowed": ("flow", "starting", ON_A + ON_B, "flow"),
    "neither is connected": ("terminated", "running", [], "terminated"),
    "a client takes the names": (
        "terminated", "running", shovel_connections("b", "network"), "terminated",
    ),
    "b has other direct connections": ("terminated", "running", NO_SHOVELS, "terminated"),
    "b's connections have closed": ("terminated", "running", CLOSED, "terminated"),
    "closed connections come first": ("running", "starting", CLOSED + ON_A, "running"),
}  # fmt: skip
"""The states on the nodes a and b, the vhost's connections, and the state that counts."""


@pytest.mark.parametrize("story", SEVERAL_ROWS)
def test_of_a_shovels_rows_that_of_the_node_with_its_own_connection_counts(story: str) -> None:
    on_a, on_b, connections, expected = SEVERAL_ROWS[story]
    is_up = expected in ("running", "flow")
    for rows in ({"a": on_a, "b": on_b}, {"b": on_b, "a": on_a}):
        monitor = Monitor(ApiWithRows(rows, connections))
        assert [each.state for each in monitor.shovels(VHOST)] == [expected] * len(NAMES)
        (state,) = link_states(LAYOUT.links, monitor)
        assert (not state.why, state.is_sending) == (is_up, is_up)
        _, moving_for_public_health = ask_broker(monitor, LINKED.content)
        assert len(moving_for_public_health) == (len(NAMES) if is_up else 0)


def test_each_shovel_of_a_link_is_placed_on_the_node_of_its_own_connection() -> None:
    api = ApiWithRows({"a": "running", "b": "running"}, ON_A[:2] + ON_B[2:])
    nodes = {each.name: each.node for each in Monitor(api).shovels(VHOST)}
    assert [nodes[name] for name in NAMES] == ["a", "a", "b", "b", "b", "b"]


def test_a_link_with_several_rows_is_not_known_if_its_connections_cannot_be_read() -> None:
    api = ApiWithRows({"a": "running", "b": "starting"}, [("a", "direct", Unreachable("away"))])
    (part,) = link_parts(api)
    assert (part.health, part.why) == (Health.DEGRADED, "not known: away")


@pytest.mark.parametrize("name", SENDING)
def test_a_link_is_broken_while_a_sending_shovel_runs_on_a_node_in_maintenance(name: str) -> None:
    api = ApiWithNodes([name], elsewhere="a")
    (part,) = link_parts(api)
    assert part.health is Health.DEGRADED
    assert "sends nothing" in part.why and part.why.endswith("stop drained")
    (state,) = link_states(LAYOUT.links, Monitor(api))
    assert not state.is_sending


@pytest.mark.parametrize("elsewhere", ("a", None), ids=("on another node", "on an unknown node"))
@pytest.mark.parametrize("on_drained", ([], FETCHING), ids=("none", "the fetching ones"))
def test_a_node_in_maintenance_breaks_no_link_whose_sending_shovels_are_not_known_to_be_there(
    on_drained: list[str], elsewhere: str | None
) -> None:
    (state,) = link_states(LAYOUT.links, Monitor(ApiWithNodes(on_drained, elsewhere)))
    assert (state.why, state.is_sending) == ("", True)


@pytest.mark.parametrize("way", ("both", "fetch", "send"))
@pytest.mark.parametrize("reports", (True, False))
@pytest.mark.parametrize("far_queues", ((), ("all",)))
def test_health_expects_exactly_the_shovels_that_the_topology_makes(
    way: str, reports: bool, far_queues: tuple[str, ...]
) -> None:
    now = version(
        replace(FIRE, reports=reports), links=(replace(LINK, way=way, far_queues=far_queues),)
    )
    made = [shovel.name for shovel in desired_vhost(CONFIG, VHOST, now).shovels]
    for missing in (None, *made):
        running = {name: "running" for name in (*NAMES, *made) if name != missing}
        (state,) = link_states(now.content.shovels, Monitor(Api(running)))
        assert bool(state.why) is (missing is not None)
        assert state.is_sending is (way != "fetch" and "-to-" not in (missing or ""))


def test_a_router_is_starting_until_shortly_after_its_first_directory() -> None:
    layout, now = DirectorySummary(), 100.0
    reader = BrokerReader(CONFIG, None, "replica", lambda: layout, lambda: now)
    for at, number, is_starting in (
        (100.0, 0, True),
        (200.0, 1, True),
        (199.0 + STARTING_SECONDS, 1, True),
        (200.0 + STARTING_SECONDS, 2, False),
        (300.0, 0, False),
    ):
        layout, now = DirectorySummary(number), at
        assert reader.is_starting() is is_starting


def test_link_health_tolerates_a_failed_broker_poll_until_the_last_result_is_stale() -> None:
    api, now = Api(dict.fromkeys(NAMES, "running")), 0.0
    reader = BrokerReader(CONFIG, Monitor(api), "replica", lambda: LAYOUT, lambda: now)
    assert [part.why for part in links_in(reader)] == ["not known: the broker has not answered yet"]
    reader.check()
    api.error = Unreachable("away")
    for at, why in (
        (STALE_SECONDS - 1, "connected to mq.fire.example:5671"),
        (STALE_SECONDS, "not known: away"),
    ):
        now = at
        reader.check()
        assert [part.why for part in links_in(reader)] == [why]
    api.error, api.states = None, dict.fromkeys(NAMES, "starting")
    reader.check()
    now += STALE_SECONDS
    assert [part.why for part in links_in(reader)] == [
        "not known: the broker has not answered for 45 s"
    ]


def test_health_shows_a_hub_link_after_it_is_added_and_not_after_it_is_removed() -> None:
    layout = replace(LAYOUT, links=())
    reader = BrokerReader(
        CONFIG, Monitor(Api(dict.fromkeys(NAMES, "running"))), "replica", lambda: layout
    )
    for links in ((), LAYOUT.links, ()):
        layout = replace(LAYOUT, links=links)
        reader.check()
        assert [part.health for part in links_in(reader)] == [Health.UP] * len(links)


def test_link_health_is_degraded_as_not_known_without_a_monitoring_user() -> None:
    (part,) = BrokerReader(CONFIG, None, "replica", lambda: LAYOUT).parts()
    assert (part.health, part.why) == (
        Health.DEGRADED,
        "not known: monitor.password_file is not set",
    )


def test_the_client_list_shows_all_shovel_connections_of_a_link_as_one_line() -> None:
    own = {"user": FIRE.id, "vhost": VHOST, "name": "<rabbit@a.1.2.0>", "type": "direct"}
    connections = [{**own, "connected_at": 1_000 * at} for at in range(1, 7)] + [OVER_TLS]
    for state, shown in (
        ("running", ("1970-01-01 00:00:01", f"{LINK.host}:5671", "link")),
        ("starting", None),
    ):
        links = [*link_states(LAYOUT.links, Monitor(Api(dict.fromkeys(NAMES, state))))]
        (row,) = (each.row() for each in states_of(VHOST, [FIRE], connections, [], NOW, links))
        assert row[2:5] == (shown or ("not connected", "-", "broken link"))


def test_the_client_list_shows_the_partner_of_a_one_way_link_on_its_own_line() -> None:
    fetching = version(FIRE, links=(replace(LINK, way="fetch"),))
    links = [*link_states(fetching.content.shovels, Monitor(Api(dict.fromkeys(NAMES, "running"))))]
    shovel = {"user": FIRE.id, "vhost": VHOST, "name": "<rabbit@a.1.2.0>", "type": "direct"}
    for own, address in (([], ""), ([{**OVER_TLS, "user": FIRE.id}], "10.0.0.7:4711")):
        states = states_of(VHOST, [FIRE], [shovel, *own], [], NOW, links)
        assert [state.address for state in states] == [f"{LINK.host}:5671", address]
