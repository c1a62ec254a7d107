"""`hubex watch` as a process: a subscription in each vhost and an HTTP server, until a signal ends it.

It can be killed and started again at any time. A second one is refused by the broker, and its pages say so.
"""

import asyncio
import signal
import sqlite3
import sys
import time
from typing import TYPE_CHECKING, Final

from admin.watch.database import Transaction
from admin.watch.index import Index
from admin.watch.listening import Batch, Listener
from admin.watch.metrics import Tally
from admin.watch.pages import WatchPages
from admin.watch.store import Store
from client.connect import watch_login
from router.broker.connection import cancelled
from router.settings.config import Config
from router.settings.directory_file import listed_content
from router.settings.sections import OtlpConfig
from router.settings.strict import SettingsError, SettingsFault
from router.status.http import HttpServer

if TYPE_CHECKING:
    from admin.watch.spans import Spans

TRIM_SECONDS: Final = 10.0


async def watch(config: Config, server: HttpServer) -> None:
    """Runs until SIGTERM or SIGINT. Raises SettingsError when the store cannot be used, before anything else."""
    spans = _spans(config.otlp)
    store = Store(config.watch.file)
    try:
        Index(store.database).create(time.time())
        tallies: dict[str, Tally] = {}
        pages = WatchPages(tallies, lambda: Store(config.watch.file), lambda: spans.lost_spans if spans else 0)
        pages.last_number = Index(store.database).last
        tallies |= {
            vhost.name: _tally(config, vhost.name, store, pages, tallies, spans)
            for vhost in listed_content(config).vhosts
        }
        stop = asyncio.Event()
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, stop.set)
        server.serve(pages.routes())
        tasks = [loop.create_task(tally.listener.run()) for tally in tallies.values()]
        tasks.append(loop.create_task(_trim_often(store, tallies)))
        failing = [loop.create_task(stop.wait()), *tasks]
        await asyncio.wait(failing, return_when=asyncio.FIRST_COMPLETED)
        crashed = [task.exception() for task in tasks if task.done()]
        await cancelled(*failing)
        if crashed and (error := crashed[0]) is not None:
            raise error
    finally:
        store.close()
        if spans is not None:
            spans.close()


def _spans(settings: OtlpConfig) -> "Spans | None":
    """Start the export of spans if `otlp.url` is set. Raises SettingsError if the SDK is not installed."""
    if not settings.url:
        return None
    try:
        from admin.watch.spans import Spans
    except ImportError:
        fault = SettingsFault("otlp.url", "needs the OpenTelemetry SDK", "no value, or install requirements-otel.lock")
        raise SettingsError(fault) from None
    return Spans(settings)


def _tally(
    config: Config, vhost: str, store: Store, pages: WatchPages, tallies: dict[str, Tally], spans: "Spans | None"
) -> Tally:
    index = Index(store.database)

    def take(batches: list[Batch]) -> None:
        with Transaction(store.database):
            events = index.take(vhost, batches, time.time())
            waited = store.take(events)
        pages.last_number = index.last
        if spans is not None:
            spans.add(events)
        tally.events += len(events)
        for waited_in, seconds in waited:
            tallies.get(waited_in, tally).acknowledged(seconds)

    def gap() -> None:
        tally.forgotten += store.forget(vhost)

    def say(text: str) -> None:
        print(f"hubex watch: {vhost}: {text}", file=sys.stderr, flush=True)

    def tell(why: str) -> None:
        say(why or "its certificate can be used again")

    tally = Tally(Listener(watch_login(config, vhost, tell), take, gap, say))
    return tally


async def _trim_often(store: Store, tallies: dict[str, Tally]) -> None:
    while True:
        await asyncio.sleep(TRIM_SECONDS)
        try:
            gone = store.trim(time.time())
            Index(store.database).trim(time.time())
        except sqlite3.Error:
            continue  # the listeners report it: they cannot store either
        for vhost, messages in gone.items():
            if vhost in tallies:  # else the configuration no longer has it
                tallies[vhost].forgotten += messages
