"""Many clients are removed in the middle of their work, while everybody's messages go on."""

import os
import signal
from collections.abc import Callable

from admin.topology.file import apply
from bench.resource_usage import tree
from router.directory.file import write_directory
from router.settings.config import load_config
from tests.support.bench_load import wait_confirmed, wait_more
from tests.support.hub import Hub
from tests.support.scale import Scale

RATE = 60.0


def test_removing_clients_under_load_loses_none_of_their_confirmed_messages(
    make_hub: Callable[[int], Hub], scale: Scale
) -> None:
    hub = make_hub(2 * scale(4, 50))
    # In the ring of the load, so that each kind sends to both.
    stay = [client for index, client in enumerate(hub.clients) if index % 4 < 2]
    config = load_config(hub.config, {})
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_received(int(RATE))
        processes = [process.pid for process in tree(router.pid)]

        def send(number: signal.Signals) -> None:
            for pid in processes:
                os.kill(pid, number)

        # The router stands still meanwhile, so that their last messages are still queued when they
        # have gone.
        send(signal.SIGSTOP)
        wait_confirmed(load, load.progress().confirmed + int(RATE))
        write_directory(config.directory.file, stay)
        applied = apply(config, hub.bench.api, force=True, say=lambda _: None)
        send(signal.SIGCONT)
        assert applied.kept == ()
        wait_more(load, int(RATE))
        load.stop_sending(1.0)  # those who left would try for ever
        # They come back, and read what they were told of their last messages.
        write_directory(config.directory.file, hub.clients)
        assert apply(config, hub.bench.api, say=lambda _: None).kept == ()
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    # What was sent to them, before and afterwards, came back; what they had sent arrived.
    codes = verdict.reports_by_code
    assert codes.get(501, 0) and codes.keys() <= {500, 501}, codes
    refused = sum(codes.values()) - verdict.reported_unconfirmed  # a removal cuts off confirms, too
    assert (verdict.lost, verdict.parked) == (0, 0), verdict
    # On a slow machine the router stands still for longer than its heartbeat, and what it had in
    # hand comes again.
    repeated = verdict.delivered - verdict.delivered_unconfirmed + refused - verdict.confirmed
    assert 0 <= repeated <= verdict.marked_duplicates, verdict
