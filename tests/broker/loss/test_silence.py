"""Silence and alarms: a broker that stands still, and one that blocks its publishers."""

import time
from collections.abc import Callable

from router.broker.connection import RPC_TIMEOUT_SECONDS
from router.core.publishing.outcomes import BrokerFailure
from router.session.connections import PROBE_SECONDS
from tests.support.bench_load import wait_more
from tests.support.hub import Hub
from tests.support.local_cluster import sigstop
from tests.support.log_lines import plain
from tests.support.loss import broken, readiness, wait_readiness
from tests.support.waiting import wait_until

CLIENTS = 4
RATE = 40.0
MESSAGES = 30
CONFIRM_TIMEOUT_SECONDS = 15
"""Half of the default, and still more than a busy machine delays a confirm."""


def test_the_hub_reconnects_and_resumes_after_the_broker_freezes(
    make_hub: Callable[..., Hub],
) -> None:
    """Confirms do not come: the hub cuts, says that it is not ready, and goes on by itself when
    they may come again."""
    hub = make_hub(CLIENTS, delivery={"confirm_timeout_seconds": 5})
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_received(MESSAGES)
        sigstop(hub.cluster.nodes[0])
        try:
            # Which of the timers ends first is the machine's affair: a confirm, the probe, the
            # heartbeat.
            wait_until(
                "a worker gives up its connection",
                lambda: (
                    broken(router, BrokerFailure.SILENT)
                    + broken(router, BrokerFailure.HEARTBEAT_MISSED)
                ),
            )
            wait_readiness(hub, 503)
        finally:
            hub.cluster.nodes[0].sigcont()
        wait_readiness(hub, 200, 60.0)
        wait_more(load, MESSAGES, 90.0)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    lines = [plain(line) for line in hub.log_lines()]
    why = {
        line["text"]
        for line in lines
        if line["event"] == "notice" and line["name"] == "session_down"
    }
    assert any(
        "confirm did not come" in text or "not confirmed" in text or "heartbeat" in text
        for text in why
    ), why


def test_the_hub_is_unready_during_a_broker_alarm_and_resumes_without_duplicates(
    make_hub: Callable[..., Hub],
) -> None:
    """While blocked: not ready and says why, no reconnect, timers stand still; work resumes when
    the alarm ends."""
    hub = make_hub(CLIENTS, delivery={"confirm_timeout_seconds": CONFIRM_TIMEOUT_SECONDS})
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_received(MESSAGES)
        hub.cluster.ctl("set_vm_memory_high_watermark", "absolute", "1MiB")
        try:
            wait_until("the alarm is named", lambda: "alarm" in readiness(hub)[1])
            # Longer than every confirm's patience, and than a probe that begins meanwhile could
            # wait for its channel.
            time.sleep(max(CONFIRM_TIMEOUT_SECONDS, PROBE_SECONDS + RPC_TIMEOUT_SECONDS) + 5)
            assert readiness(hub)[0] == 503
        finally:
            hub.cluster.ctl("set_vm_memory_high_watermark", "absolute", "3GiB")
        wait_readiness(hub, 200)
        wait_more(load, MESSAGES)
        assert broken(router, BrokerFailure.BLOCKED) >= 1
        assert (
            broken(router, BrokerFailure.CONNECTION_LOST)
            == broken(router, BrokerFailure.SILENT)
            == 0
        )
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.marked_duplicates == 0, (
        "an alarm is no reason to reconnect, so nothing was redelivered"
    )
    notices = [plain(line) for line in hub.log_lines() if b'"hubex.notice"' in line]
    down = [notice["text"] for notice in notices if notice["name"] == "session_down"]
    assert set(down) == {"blocked by a resource alarm of the broker"}, down
