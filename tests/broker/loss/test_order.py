"""Order, and both workers at work."""

from collections import Counter
from collections.abc import Callable

from tests.support.bench_load import is_in_order, wait_confirmed
from tests.support.hub import MIB, Hub
from tests.support.log_lines import plain
from tests.support.loss import wait_even_shares
from tests.support.scale import Scale


def test_two_workers_under_load_keep_the_message_order_of_each_client(
    make_hub: Callable[..., Hub], scale: Scale
) -> None:
    hub = make_hub(scale(12, 50), topology={"disk_budget_bytes": 8192 * MIB})
    count = scale(1_200, 200_000)
    with (
        hub.run() as router,
        hub.load(count=count, window=scale(20, 100), invalid_share=0.1) as load,
    ):
        router.wait_ready()
        wait_even_shares(hub, 2)
        load.start()
        wait_confirmed(load, count)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert is_in_order(verdict)
    assert verdict.confirmed == verdict.delivered + verdict.reported == count
    assert verdict.reported == verdict.reports_by_code.get(300, 0) + sum(
        verdict.reports_by_code.get(code, 0) for code in (100, 101, 102, 200, 400, 501)
    )
    assert verdict.reported > 0
    assert verdict.marked_duplicates == verdict.resent == 0
    settled = Counter(
        line["worker"]
        for line in map(plain, hub.log_lines())
        if line["event"] in ("forwarded", "refused")
    )
    assert min(settled.values()) >= 0.3 * count and len(settled) == 2, settled
