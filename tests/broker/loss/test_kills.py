"""kill -9 of the broker under load: nothing lost, every copy marked, order kept. (Workers
are killed in test_ledger_controls.)"""

import time
from collections.abc import Callable

from tests.support.hub import Hub
from tests.support.scale import Scale

CLIENTS = 8
RATE = 300.0


def test_killing_the_only_broker_node_under_load_loses_no_confirmed_message(
    make_hub: Callable[[int], Hub], scale: Scale
) -> None:
    """The only node. One node of three is killed in tests/cluster/loss/test_vehicles.py."""
    hub = make_hub(CLIENTS)
    kills = scale(1, 10)
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_received(300)
        for _ in range(kills):
            hub.cluster.nodes[0].kill9()
            time.sleep(0.5)
            hub.cluster.up()
            load.wait_more(600, 90.0)
        router.wait_ready()
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.confirmed >= kills * 600
