"""`hubex watch` as a process: it stores the hub's events and serves its pages, until a signal ends it.

It can be killed and started again at any time. A second one gets no events while the first one runs.
"""

import asyncio
import signal
import sqlite3
import sys
import time
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from client.connect import watch_login
from router.broker.connection import cancel_all
from router.broker.monitor import monitor_of
from router.observe.events import MessageEvent
from router.settings.config import Config
from router.settings.sections import OtlpConfig
from router.settings.strict import SettingsError, SettingsFault
from router.status.http import HttpServer
from watch.database import Transaction
from watch.index import Index
from watch.listening import Batch, Listener
from watch.metrics import WatchMetrics
from watch.notices import Notices
from watch.pages import WatchPages, require_token
from watch.presence import Presence
from watch.store import Store

if TYPE_CHECKING:
    from watch.spans import Spans

TRIM_SECONDS: Final = 10.0


async def watch(config: Config, server: HttpServer) -> None:
    """Run until SIGTERM or SIGINT. Raises SettingsError at once if the store or `otlp.url` cannot be used."""
    with closing(Store(config.watch.file)) as store:
        await Watch(config, store).run(server)


class Watch:
    """Connects the queue, the store, the metrics and the pages. Belongs to the event loop's thread."""

    def __init__(self, config: Config, store: Store) -> None:
        self._store, self._index = store, Index(store.database)
        self._index.create(time.time())
        login = watch_login(config, lambda why: _say(why or "its certificate can be used again"))
        open_store = partial(Store, config.watch.file)
        self._listener = Listener(login, self.take, _say)
        self._notices = Notices(store.database, self._listener, monitor_of(config), _say)
        self._presence = Presence(store, monitor_of(config), self._notices.directory)
        self.metrics = WatchMetrics(self._listener, self._notices, open_store)
        self._pages = WatchPages(self._listener, self.metrics, open_store)
        self._pages.last_number = self._index.last
        self._settings, self._spans = config.watch, _spans(config.otlp)

    async def run(self, server: HttpServer) -> None:
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        try:
            self._settings.pages_secret()
        except SettingsError as error:  # senders get their overdue notices all the same
            _say(f"its pages refuse everybody, also `hubex trace`: {error}")
        server.serve(require_token(self._pages.routes(), self._settings))
        work = stop.wait(), self._listener.run(), self._notices.run(), self._presence.run(), self._trim_often()
        tasks = [asyncio.create_task(each) for each in work]
        done, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        await cancel_all(*pending)
        if self._spans is not None:
            self._spans.close()
        for task in done:
            task.result()

    def take(self, batches: list[Batch]) -> None:
        """Store the batches that are new, all or none. Raises sqlite3.Error."""
        events: list[MessageEvent] = []
        waited: list[tuple[str, float]] = []
        forgotten, now = 0, time.time()
        with Transaction(self._store.database):
            for batch in batches:
                step = self._index.advance(batch, now)
                if step > 1:
                    _say("events were lost: messages that waited until now are no longer watched")
                    forgotten += self._store.forget()
                if step > 0:
                    waited += self._store.take(self._index.add(batch, now))
                    self._store.daily.count_events(batch.events)
                    events += batch.events
                if batch.complete_until:
                    self._store.owed.hear(batch.worker, batch.complete_until)
        self._pages.last_number = self._index.last
        self.metrics.events += len(events)
        self.metrics.forgotten += forgotten
        for vhost, seconds in waited:
            self.metrics.count_acknowledgement(vhost, seconds)
        if self._spans is not None:
            self._spans.add(events)
            self.metrics.lost_spans = self._spans.lost_spans

    async def _trim_often(self) -> None:
        while True:
            await asyncio.sleep(TRIM_SECONDS)
            with suppress(sqlite3.Error):  # the listener reports it, because it cannot store either
                self.metrics.forgotten += self._store.trim(time.time())
                self._index.trim(time.time())


def _spans(settings: OtlpConfig) -> "Spans | None":
    """Start the export of spans if `otlp.url` is set. Raises SettingsError if the SDK is not installed."""
    if not settings.url:
        return None
    try:
        from watch.spans import Spans
    except ImportError:
        fault = SettingsFault("otlp.url", "needs the OpenTelemetry SDK", "no value, or install requirements-otel.lock")
        raise SettingsError(fault) from None
    return Spans(settings)


def _say(text: str) -> None:
    print(f"hubex watch: {text}", file=sys.stderr, flush=True)
