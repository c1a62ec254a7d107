"""A dead letter that finds no way to the hub is seen, in the management API of a real broker
(`messages_dlx`)."""

from pathlib import Path

import pytest

from deploy.local import LocalCluster
from router import names
from router.broker.monitor import monitor_of
from router.core.directory.clients import Client
from router.process.periodic_checks import StuckDeadLetters
from router.settings.config import load_config
from router.status.health import DirectorySummary
from tests.support.amqp import Properties
from tests.support.hub import A, Hub, removed_afterwards, wait_until


def test_a_dead_letter_whose_exchange_is_missing_is_counted_as_stuck(
    cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("router.process.periodic_checks.SLOW_PERIOD_SECONDS", 0.0)
    with Hub(cluster, tmp_path, (Client(A),), vhost="stuck") as hub, removed_afterwards(hub):
        hub.apply()
        stuck = StuckDeadLetters(
            monitor_of(load_config(hub.config, {})), lambda: DirectorySummary(vhosts=hub.vhosts)
        )

        def seen() -> int | None:
            stuck.check()
            return stuck.messages().get(hub.vhost)

        assert seen() == 0
        hub.management.delete("exchanges", hub.vhost, names.DEAD_INBOX)
        hub.admin.publish(
            "", Client(A).inbox("message"), b"{}", Properties(delivery_mode=2, expiration="1")
        )
        assert hub.admin.confirm()
        wait_until("the broker tells of it", lambda: seen() == 1)
        away = StuckDeadLetters(None, lambda: DirectorySummary(vhosts=hub.vhosts))
        away.check()
        assert away.messages() == {}
