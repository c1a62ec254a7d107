"""Control rooms that fail reach the pager through a real Prometheus and Alertmanager, at the
shipped times."""

import re
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.core.protocol.overdue import Reason
from tests.support.hub import Hub, removed_afterwards
from tests.support.monitoring import monitoring
from tests.support.party import Party
from tests.support.watch import Watch
from tests.unit.deploy.monitoring.deployed import needs_monitoring

pytestmark = needs_monitoring
VHOST: Final = "pager"
CASES: Final = 3
PAGED_WITHIN_SECONDS: Final = 180
PATIENCE_SECONDS: Final = 240


def reject_all(party: Party) -> None:
    party.amqp.consume(party.inbox("message"), prefetch=CASES)
    for _ in range(CASES):
        arrived = party.amqp.next()
        assert arrived is not None
        party.amqp.reject(arrived)


FAULTS: Final[dict[str, tuple[Callable[[Party], object], Reason, str]]] = {
    "absent": (Party.close, Reason.NOT_CONNECTED, "is not connected"),
    "rejecting": (reject_all, Reason.REJECTING, "rejects its cases"),
    "hung": (
        lambda party: party.amqp.consume(party.inbox("message"), prefetch=10),
        Reason.NOT_READING,
        "is connected and does not read its messages",
    ),
    "mute": (
        lambda party: (
            party.take_many("message", CASES),
            party.amqp.consume(party.inbox("message")),
        ),
        Reason.NOT_ACKNOWLEDGING,
        "does not acknowledge its messages",
    ),
}
"""Name -> what the client does with its cases, the verdict, and the page's words."""
PHONES: Final = {name: f"02 33 00 00 1{number}" for number, name in enumerate(FAULTS)}


def client(name: str, is_test: bool) -> Client:
    return Client(
        f"fr.health.{'test' if is_test else 'samu'}-{name}",
        test=is_test,
        phone=PHONES.get(name, ""),
    )


def test_failing_real_clients_reach_the_pager_and_test_clients_do_not(
    cluster: LocalCluster, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    clients = [client(name, is_test) for name in ("sender", *FAULTS) for is_test in (True, False)]
    folder = tmp_path_factory.mktemp("monitoring")
    with (
        Hub(cluster, tmp_path, clients, vhost=VHOST, deadlines=(), workers={"count": 1}) as hub,
        removed_afterwards(hub),
        Watch(hub) as watch,
    ):
        hub.apply()
        hub.start()
        watch.start()
        with monitoring(
            folder, hub.http_port, cluster.ports.prometheus, watch_port=watch.port, is_hurried=False
        ) as told:
            began: dict[str, float] = {}
            # Test clients first: a page for one would not come later than that for its real twin.
            for is_test in (True, False):
                sender = hub.party(client("sender", is_test).id)
                for name, (fail, _, _) in FAULTS.items():
                    recipient = hub.party(client(name, is_test).id)
                    began[name] = time.monotonic()
                    for _ in range(CASES):
                        sender.send(sender.message(recipient))
                    fail(recipient)

            for name, (_, reason, words) in FAULTS.items():
                real = client(name, False)
                page = told.wait(
                    "pager", "HubClientWaiting", "firing", PATIENCE_SECONDS, client=real.id
                )
                text, seconds = page["annotations"]["summary"], page["at"] - began[name]
                print(f"paged after {seconds:.0f} s: {text}")
                assert seconds < PAGED_WITHIN_SECONDS
                # The first call may come before the last of the cases is old enough to count.
                assert re.sub(r": \d ", f": {CASES} ", text, count=1) == (
                    f"{real.id} {words}: {CASES} did not get through on {VHOST}. "
                    f"Telephone: {real.phone}"
                )
                assert watch.wait_verdict(client(name, True).id, reason).waiting == CASES

            pages = [each for each in told.alerts if each["receiver"] == "pager"]
            print("all that paged:", sorted({each["labels"]["alertname"] for each in pages}))
            assert [
                each
                for each in pages
                if "fr.health.test-" in str(each) or each["status"] != "firing"
            ] == []
