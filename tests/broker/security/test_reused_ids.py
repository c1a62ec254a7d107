"""A client that reuses ids delays nobody's notices (docs/delivery.md#overdue)."""

import time
from collections.abc import Callable

import psutil
import pytest

from router.core.directory.clients import Client, Format
from tests.support.hub import Hub
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.support.watch import Watch

SENDER, ABSENT = "fr.health.sends", "fr.health.absent"
TESTER, PARTNER = "fr.health.editor-test", "fr.fire.testhub"
IDS, PARTIES = 60, 64


@pytest.mark.long
def test_reused_message_ids_neither_slow_the_delivery_watch_nor_delay_overdue_notices(
    make_hub: Callable[..., Hub],
) -> None:
    """It sends each of some ids to each party behind a partner hub, again and again."""
    tester = Client(TESTER, test=True)
    partner = Client(PARTNER, format=Format.JSON, test=True, speaks_for=("fr.fire.test",))
    hub = make_hub(
        (Client(SENDER), Client(ABSENT), tester, partner), deadlines=(), workers={"count": 1}
    )
    hub.start()
    sender, floods, other = hub.party(SENDER), hub.party(TESTER), hub.party(PARTNER)
    with Watch(hub) as watch:
        watch.start()
        assert watch.process is not None
        process = psutil.Process(watch.process.pid)

        def flood(*, is_reused: bool) -> float:
            """Write to each party so often, and return the watch's processor seconds."""
            before = sum(process.cpu_times()[:2])
            for party in range(PARTIES):
                for number in range(IDS):
                    identifier = f"{TESTER}_{number}" if is_reused else None
                    floods.publish(floods.message(f"fr.fire.test.r{party}", identifier=identifier))
                assert floods.amqp.confirm()
            # The watch keeps only so many events of one client, so another client's message marks
            # the end.
            wait_until("the flood is routed", lambda: not hub.waiting())
            other.send(last := other.message(TESTER))
            floods.take("message")
            watch.wait_stored(last["distributionID"])
            return sum(process.cpu_times()[:2]) - before

        distinct_seconds, within_limit_seconds = flood(is_reused=False), flood(is_reused=True)
        sender.send(case := sender.message(ABSENT))
        began, reused_seconds = time.monotonic(), [within_limit_seconds]
        while not sender.amqp.depth(sender.inbox("info")):
            assert time.monotonic() - began < PATIENCE_SECONDS, "no notice"
            hub.admin.call("queue_purge", queue=partner.inbox("message"))
            reused_seconds.append(flood(is_reused=True))
        sender.reported(500, case["distributionID"], f"{ABSENT} is not connected")
    print(
        f"{IDS * PARTIES} messages: {distinct_seconds:.2f} s, "
        f"with reused ids {max(reused_seconds):.2f} s at most"
    )
    assert within_limit_seconds < 3 * distinct_seconds
