"""A command or a round of queries needs only a few connections to the real management API."""

from collections.abc import Callable
from urllib.parse import urlsplit

from admin.topology.apply import version_in_force
from bench.private_hub.hub import make_clients
from router.broker.monitor import monitor_of
from router.process.periodic_checks import StuckDeadLetters
from router.settings.config import load_config
from router.status.broker_reader import BrokerReader
from router.status.health import DirectorySummary
from tests.support.hub import Hub
from tests.support.relay import Relay
from tests.support.waiting import PATIENCE_SECONDS
from watch.status.readings import Readings

FEW_CONNECTIONS = 6
"""One is enough, unless a busy broker takes seconds for a step over AMQP, such as a vhost's queues.

The idle connection is then replaced.
"""


def test_topology_apply_and_the_rounds_of_supervisor_and_watch_reuse_their_connections(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub(
        1, other_vhosts=[{"name": f"reused-{pack}", "pack": pack} for pack in ("v1", "v2")]
    )
    api = urlsplit(hub.cluster.management_url)
    with Relay(target_host=api.hostname) as relay:
        relay.target = api.port
        environment = {"HUBEX_MANAGEMENT__URL": f"http://127.0.0.1:{relay.port}"}

        hub.write_clients(make_clients(3))
        applied = hub.hubex("topology", "apply", "--config", str(hub.config), **environment)
        assert applied.returncode == 0, applied.stderr
        assert 1 <= relay.accepted <= FEW_CONNECTIONS

        config = load_config(hub.config, environment)
        monitor = monitor_of(config, PATIENCE_SECONDS)
        content = version_in_force(config, hub.management).content
        layout = DirectorySummary(vhosts=content.vhosts)
        reader = BrokerReader(config, monitor, "replica", lambda: layout)
        stuck = StuckDeadLetters(monitor, lambda: layout)
        readings = Readings(monitor)
        for one_round in (reader.check, stuck.check, lambda: readings.renew(content)):
            relay.accepted = 0
            one_round()
            assert relay.accepted == 1
    assert len(stuck.messages()) == 3 and len(readings.seen) == 3 * 3
