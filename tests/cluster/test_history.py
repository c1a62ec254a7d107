"""On three nodes, the history outlives a machine's disk, and comes back from a backup."""

from pathlib import Path

from deploy.local import LocalCluster
from router import names
from tests.support.history_site import SENDER, HistorySite
from tests.support.local_cluster import leader_of
from tests.support.waiting import wait_until


def test_the_history_outlives_a_machines_disk_and_then_the_whole_site(
    three: LocalCluster, tmp_path: Path
) -> None:
    three.up()
    with HistorySite.on(three, tmp_path, old_days=3) as site:
        hub, watch = site.hub, site.watch
        site.send(3, refused=1)
        site.wait_shared()
        wait_until("the broker has the closed days", lambda: len(site.days_on_broker()) == 3)

        node = leader_of(three, hub.bench.config.hub.vhost, names.HISTORY)
        watch.kill()
        watch.remove_file()
        node.kill9()
        node.delete_data()
        hub.disconnect()
        hub.party(SENDER).amqp  # noqa: B018 (it connects)
        watch.start()
        site.expect(watch)
        wait_until(
            "the sender's certificate is known",
            lambda: any(each.certificate_ends for each in site.ask(watch, "clients").clients),
        )

        backup = tmp_path / "history-backup.jsonl"
        backup.write_text(site.export())
        site.lose_broker()
        watch.remove_file()
        watch.start()
        site.send(2)  # on the backup's last day, and before the restore
        for days in (4, 0):
            restore = "topology", "apply", "--history", str(backup), "--config", str(hub.config)
            assert f"history: {days} day(s) restored" in hub.hubex(*restore).stdout
            site.expect(watch)
