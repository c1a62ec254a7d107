"""All replicas of the router replaced and its topology changed, under load: no client notices. The
nodes too, one after the other, are in tests/cluster/loss/test_cluster.py.
"""

from collections.abc import Callable
from contextlib import ExitStack

from admin.topology.file import apply
from bench.accounting.journal import RecordKind, records
from bench.private_hub.hub import make_clients
from router.directory.file import write_directory
from tests.support.bench_load import is_in_order, wait_more
from tests.support.hub import Hub
from tests.support.log_lines import plain
from tests.support.waiting import wait_until

CLIENTS = 8
RATE = 50.0
MESSAGES = 30
WORKERS = 2


def versions(hub: Hub, name: str) -> int:
    """How many versions of the directory the workers of a replica have used."""
    lines = map(plain, hub.log_lines(name))
    return sum(line["event"] == "notice" and line["name"] == "directory_used" for line in lines)


def test_a_rolling_replacement_of_routers_under_load_causes_no_loss_duplicate_or_nack(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    with ExitStack() as stack, hub.load(rate=RATE) as load:
        old = [stack.enter_context(hub.replica(name)) for name in ("first", "second")]
        for replica in old:
            replica.wait_ready()
        load.start()
        wait_more(load, MESSAGES)
        new = []
        for replica, name in zip(old, ("third", "fourth"), strict=True):
            assert replica.stop() == 0
            wait_more(load, MESSAGES)
            new.append(stack.enter_context(hub.replica(name)))
            new[-1].wait_ready()
            wait_more(load, MESSAGES)
        clients = make_clients(CLIENTS + 1)
        write_directory(hub.bench.config.directory.file, clients)
        assert apply(hub.bench.config, hub.bench.api, say=lambda _: None).operations
        wait_until(
            "both know",
            lambda: [versions(hub, name) for name in ("third", "fourth")] == [2 * WORKERS] * 2,
        )
        wait_more(load, MESSAGES)
        verdict = load.finish(hub.idle)
        assert [replica.stop() for replica in new] == [0, 0]
    assert verdict.ok, verdict.faults
    assert is_in_order(verdict) and verdict.marked_duplicates == 0, (
        "each was drained: nothing was redelivered"
    )
    assert (verdict.delivered, verdict.reported, verdict.parked) == (verdict.confirmed, 0, 0), (
        verdict
    )
    assert (verdict.resent, verdict.unconfirmed) == (0, 0), (
        "no sender saw an error or had to reconnect"
    )
    assert not any(record.kind == RecordKind.NACKED for record in records(load.journals[0]))
