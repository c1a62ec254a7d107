"""What the hub says of its links, from the broker's list of shovels."""

from typing import Any

from msgspec.structs import replace

from admin.clients.state import states_of
from router.broker.management import Management, NotFound, Unreachable
from router.process.periodic_checks import Links
from router.status.dependencies import link_parts
from router.status.health import Health
from router.status.links import link_states
from router.topology.desired import desired_vhost
from tests.support.connections import NOW, OVER_TLS
from tests.unit.router.topology.support import FIRE, LINK, VHOST, A, config_in, version

CONFIG = replace(config_in(VHOST), links=(LINK,))
NAMES = [f"hub-link-{way}-fr.fire.hub-{kind}" for way in ("to", "from") for kind in ("message", "ack", "info")]


class Api(Management):
    """The states of the shovels by name; an error to raise instead."""

    def __init__(self, states: dict[str, str], error: Exception | None = None) -> None:
        self.states, self.error = states, error

    def get(self, *path: str) -> Any:
        assert path == ("shovels", VHOST)
        if self.error is not None:
            raise self.error
        return [{"name": name, "state": state} for name, state in self.states.items()]


def test_a_link_is_up_when_all_its_shovels_run() -> None:
    assert {shovel.name for shovel in desired_vhost(CONFIG, VHOST, version(A, FIRE)).shovels} == set(NAMES)
    running = dict.fromkeys(NAMES, "running")
    for states, health, why in (
        (running | {"another": "starting"}, Health.UP, "mq.fire.example:5671"),
        (running | {NAMES[0]: "starting"}, Health.DEGRADED, "5 of 6 shovels run"),
        (dict.fromkeys(NAMES, "starting"), Health.DEGRADED, "certificates"),
        ({}, Health.DEGRADED, "topology apply"),
    ):
        (part,) = link_parts(CONFIG, Api(states))
        assert part.health is health and why in part.why, part
    (part,) = link_parts(CONFIG, Api({}, NotFound("no plugin")))
    assert part.health is Health.DEGRADED and "topology apply" in part.why
    (part,) = link_parts(CONFIG, Api({}, Unreachable("away")))
    assert part.health is Health.DEGRADED and "away" in part.why
    assert not [*link_parts(CONFIG, None)] and not [*link_parts(replace(CONFIG, links=()), Api({}))]


def test_the_metric_keeps_what_it_knew_while_nobody_answers() -> None:
    api = Api(dict.fromkeys(NAMES, "running"))
    links = Links(CONFIG, api)
    assert links.up() == {}, "not asked yet is not down"
    links.check()
    assert links.up() == {(VHOST, FIRE.id): True}
    api.error = Unreachable("away")
    links.check()
    assert links.up() == {(VHOST, FIRE.id): True}
    api.error, api.states = None, dict.fromkeys(NAMES, "starting")
    links.check()
    assert links.up() == {(VHOST, FIRE.id): False}


def test_a_linked_client_has_one_line() -> None:
    own = {"user": FIRE.id, "vhost": VHOST, "name": "<rabbit@a.1.2.0>", "type": "direct"}
    connections = [{**own, "connected_at": 1_000 * at} for at in range(1, 7)] + [OVER_TLS]
    for state, shown in (("running", ("1970-01-01 00:00:01", f"{LINK.host}:5671", "link")), ("starting", None)):
        links = [*link_states(CONFIG, Api(dict.fromkeys(NAMES, state)))]
        (row,) = (each.row() for each in states_of(VHOST, [FIRE], connections, [], NOW, links))
        assert row[2:5] == (shown or ("not connected", "-", "broken link"))
