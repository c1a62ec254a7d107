"""A hub with a watch, and a ledger of what its history must say."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from admin.history_backup import days_in, export_history
from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.core.directory.version import Content
from tests.support.history import delivered, fill
from tests.support.hub import Hub
from tests.support.listening import free_port
from tests.support.waiting import wait_until
from tests.support.watch import Watch
from watch.api import EventsError
from watch.history.api import HistoryAnswer, HistoryClient, HistoryQuery, Topic
from watch.history.calendar import day_of, first_kept_day
from watch.history.copies import Copy, Weights

SENDER, READER = "fr.health.history.sends", "fr.health.history.reads"
CLIENTS = Client(SENDER), Client(READER)


class HistorySite:
    def __init__(self, hub: Hub, watch: Watch) -> None:
        self.hub = hub
        self.watch = watch
        self.delivered = 0
        self.refused = 0

    @classmethod
    @contextmanager
    def on(cls, cluster: LocalCluster, folder: Path, old_days: int = 0) -> Iterator[HistorySite]:
        """Start the site. Its watch already has one message on each of `old_days` earlier days."""
        with Hub(cluster, folder, CLIENTS, vhost="history") as hub, Watch(hub) as watch:
            site = cls(hub, watch)
            if old_days:
                times = (time.time() - 86_400 * days for days in range(2, old_days + 2))
                events = [delivered(at, SENDER, READER, "old") for at in times]
                fill(watch.file, Content(CLIENTS), events)
                site.delivered = old_days
            hub.apply()
            hub.start()
            watch.start()
            try:
                yield site
            finally:
                watch.kill()
                hub.cluster.up()
                hub.remove()

    def send(self, messages: int, refused: int = 0) -> None:
        sender, reader = self.hub.party(SENDER), self.hub.party(READER)
        for _ in range(messages):
            sender.send(body := sender.message(reader))
            self.hub.wait_event("forwarded", distribution_id=body["distributionID"])
        for _ in range(refused):
            sender.send(body := sender.message(reader) | {"distributionStatus": "wrong"})
            self.hub.wait_event("refused", distribution_id=body["distributionID"])
        self.delivered += messages
        self.refused += refused

    def ask(self, watch: Watch, *topics: Topic) -> HistoryAnswer:
        query = HistoryQuery(first_kept_day(time.time()), day_of(time.time()), topics)
        return HistoryClient(watch.settings).history(query)

    def expect(self, *watches: Watch) -> None:
        """Wait until the history of each watch has just what was sent."""

        def counts() -> list[tuple[int, int]]:
            try:
                rows = [row for watch in watches for row in self.ask(watch, "rows").rows]
            except EventsError:
                return []
            return [(row.delivered, row.refused) for row in rows]

        wanted = [(self.delivered, self.refused)] * len(watches)
        try:
            wait_until(f"the histories have {wanted}", lambda: counts() == wanted)
        except AssertionError as error:
            raise AssertionError(f"{error}, but {counts()}\n{self.hub.tail()}") from None

    def export(self) -> str:
        done = self.hub.hubex("topology", "export", "--history", "--config", str(self.hub.config))
        assert done.returncode == 0, done.stderr
        return done.stdout

    def days_on_broker(self) -> list[date]:
        """Return the days that a backup gets without a watch."""
        config = self.hub.bench.config
        without_watch = replace(config, watch=replace(config.watch, port=free_port()))
        days = []

        def note(line: bytes) -> None:
            (day, _), _ = msgspec.json.decode(line, type=Copy).about()
            days.append(day)

        export_history(without_watch, note, lambda _: None)
        return days

    def wait_shared(self) -> None:
        """Wait until a backup would have every message."""

        def is_shared() -> bool:
            saved = Weights()
            for copy in days_in(self.export().encode().splitlines(), pytest.fail):
                saved.note(copy)
            messages = sum(messages for messages, _ in saved.values())
            return messages == self.delivered + self.refused

        wait_until("a backup has the whole history", is_shared)

    def lose_broker(self) -> None:
        """Stop the watch, and give the hub an empty broker."""
        self.watch.kill()
        self.hub.kill()
        self.hub.disconnect()
        self.hub.cluster.delete_data()
        self.hub.cluster.up()
        self.hub.apply()
        self.hub.start()
