"""The history counts each event once, whatever happens to the watches and to the broker."""

import time
from datetime import date, timedelta
from functools import partial
from pathlib import Path

import psutil
import pytest

from admin.history_backup import restore_history
from deploy.local import LocalCluster, state_root, temporary_cluster
from router import names
from router.broker.queues import history_policy
from tests.support.bench_load import wait_more
from tests.support.history_site import SENDER, HistorySite
from tests.support.needs import RABBITMQ
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.support.watch import Watch
from watch.history.api import EpochPeriod, HubOutage
from watch.history.copies import Copy


def test_each_message_counts_once_across_a_kill_a_take_over_and_a_deleted_file(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with HistorySite.on(cluster, tmp_path) as site, Watch(site.hub, "second") as second:
        first = site.watch
        second.start()
        began = time.time()
        site.send(3, refused=1)
        site.expect(first, second)
        first.kill()
        site.send(2)
        wait_until("the standby has taken over", lambda: second.is_active)
        first.start()
        site.send(1, refused=1)
        site.expect(first, second)

        second.kill()
        second.remove_file()
        site.send(4)
        second.start()
        site.expect(first, second)
        for watch in (first, second):
            assert all(period.until < began + 2 for period in site.ask(watch).missing)
            wait_until("the sender is seen connected", partial(is_seen_connected, site, watch))


def is_seen_connected(site: HistorySite, watch: Watch) -> bool:
    clients = site.ask(watch, "clients").clients
    return any(each.client == SENDER and each.connected_seconds > 0 for each in clients)


def test_a_stop_of_the_routers_is_an_outage_also_for_a_watch_that_was_down(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with HistorySite.on(cluster, tmp_path) as site, Watch(site.hub, "second") as second:
        hub, watch = site.hub, site.watch
        site.send(1)
        site.expect(watch)
        began = time.time()
        hub.stop()
        stopped_at = time.time()

        def outages(watch: Watch) -> list[HubOutage]:
            return [each for each in site.ask(watch, "outages").hub_outages if each.until > began]

        (lasting,) = wait_until("the outage is listed", lambda: outages(watch))
        assert lasting.is_lasting
        started_at = time.time()
        hub.start()
        site.send(1)
        ended_by = time.time()
        second.start()
        site.expect(watch, second)
        for each in (watch, second):
            (outage,) = outages(each)
            assert began - 2 < outage.since < stopped_at < started_at < outage.until < ended_by
            assert not outage.is_lasting
            assert all(period.until < began for period in site.ask(each).missing)


@pytest.mark.parametrize("victim", ["watch", "router"])
def test_under_load_the_history_has_the_ledgers_count_unless_it_says_what_is_missing(
    cluster: LocalCluster, tmp_path: Path, victim: str
) -> None:
    with HistorySite.on(cluster, tmp_path) as site, site.hub.load(rate=200) as load:
        hub, watch = site.hub, site.watch
        began = time.time()
        load.start()
        for _ in range(2):
            wait_more(load, 500)
            if victim == "watch":
                watch.kill()
                watch.remove_file()
                watch.start()
            else:
                workers = psutil.Process(hub.running_pid).children()
                for worker in workers:  # a worker that outlives its supervisor ends in order
                    worker.kill()
                hub.kill()
                hub.start()
        wait_more(load, 200)
        assert load.stop_sending(PATIENCE_SECONDS)
        ledger = load.finish()
        assert ledger.ok, ledger
        if victim == "watch":
            site.delivered = ledger.delivered
            site.expect(watch)

        def gaps() -> list[EpochPeriod]:
            return [period for period in site.ask(watch).missing if period.until > began + 2]

        assert wait_until("it says what is missing", gaps) if victim == "router" else not gaps()
        (row,) = site.ask(watch, "rows").rows
        assert row.delivered <= ledger.delivered + ledger.marked_duplicates


def test_a_watch_works_without_the_streams_and_shares_once_they_are_made(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with HistorySite.on(cluster, tmp_path, old_days=2) as site:
        site.watch.kill()
        for name in (names.HISTORY, names.HISTORY_TODAY):
            site.hub.management.delete("queues", site.hub.bench.config.hub.vhost, name)
        site.watch.start()
        site.send(2)
        site.expect(site.watch)
        site.wait_shared()  # a backup gets from the watch what the broker lacks
        site.hub.apply()
        wait_until("the broker has the closed days", lambda: len(site.days_on_broker()) == 2)
        site.watch.kill()
        done = site.hub.hubex("topology", "export", "--history", "--config", str(site.hub.config))
        assert (done.returncode, len(done.stdout.splitlines())) == (0, 2)
        assert "without the days that are still open" in done.stderr


def test_apply_raises_the_limit_of_the_stream_and_keeps_its_days(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    """The stream's own argument allows 128 MiB."""
    with HistorySite.on(cluster, tmp_path) as site:
        hub = site.hub
        site.watch.kill()
        hub.management.delete("policies", hub.bench.config.hub.vhost, history_policy().name)
        days = [date(2025, 1, 1) + timedelta(number) for number in range(160)]
        copies = [Copy(f"{day}/1/1/0", bytes(2**20)) for day in days]
        restore_history(hub.bench.config, copies[:100])
        hub.apply()
        restore_history(hub.bench.config, copies[100:])
        assert set(days) <= set(site.days_on_broker())


@pytest.mark.needs(RABBITMQ)
def test_a_new_broker_gets_the_history_from_a_watch_that_has_survived(tmp_path: Path) -> None:
    with (
        temporary_cluster(state_root(), "test-history") as cluster,
        HistorySite.on(cluster, tmp_path, old_days=3) as site,
    ):
        site.send(2)
        site.expect(site.watch)
        site.lose_broker()
        site.send(1)
        site.watch.start()
        site.wait_shared()
        with Watch(site.hub, "new") as new:
            new.start()
            site.expect(site.watch, new)
