"""The process `hubex watch`: it stores events, computes client statuses and serves its API.

The work is done in rounds: catch up with the stream, ask the broker about the clients, find the
late messages, and request notices for them.

The process may be killed at any time. Any number of watches may run, each with its own file. The
one that holds the lock sends the notices, and the others stand by.
"""

import asyncio
import fcntl
import os
import signal
import socket
import sqlite3
import sys
import time
from contextlib import ExitStack, closing, suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from clientlib.connect import BrokerRefusal, connected, refusals, watch_login
from router.broker.backoff import Backoff
from router.broker.management import ManagementError
from router.broker.monitor import monitor_of
from router.core.directory.clients import ClientOf, client_finder
from router.core.directory.version import Content, Version
from router.directory.reader import DirectoryLink
from router.observe.crash_output import report_unawaited, traceback_of
from router.settings.config import Config
from router.settings.sections import OtlpConfig
from router.settings.strict import SettingsError, SettingsFault
from router.status.http import HttpServer
from router.status.watches import WatchState
from router.tasks import RestartedParts, until_one_ends
from router.tls.contexts import file_ends, next_context
from storage.database import transaction
from watch.history.field_names import field_names
from watch.history.recording import HistoryRecorder
from watch.history.sharing import DaySync, HistorySharing
from watch.history.vocabulary import NO_NAMES, Vocabulary
from watch.process.metrics import WatchFindings
from watch.process.pages import WatchPages, require_token
from watch.process.store import FILE_ERRORS, Unusable, is_damage, open_store
from watch.status.client_status import ClientKey, ClientObservation, Judgement, judge
from watch.status.notices import publish_requests
from watch.status.outages import OutageFinder
from watch.status.readings import Readings
from watch.stream.listening import Listener, StreamEntry, announce

if TYPE_CHECKING:
    from watch.process.spans import Spans

ROUND_SECONDS: Final = 1.5
ROUND_MAX_SECONDS: Final = 5.0
REST_FACTOR: Final = 4
"""The pause after a round is this multiple of its duration, within the two bounds above."""
REST_SECONDS_PER_CLIENT: Final = 0.01
LARGE_REST_MAX_SECONDS: Final = 15.0
"""The limit of the longer pause on a hub with many clients.

A round costs the broker 2.5 ms for each client (docs/how-to/scale.md#limits).
"""
READING_STALE_SECONDS: Final = 10.0
"""While the management API fails, rounds are skipped until its reading is this much overdue.

Then the watch goes on without a reading, because a client may have reconnected since.
"""
HAND_OVER_SECONDS: Final = 2.0
"""A watch sends no notice for this much event time after taking the lock.

Meanwhile the events of the previous watch's notices arrive, so that none is repeated.
"""
STAND_IN_SECONDS: Final = 30.0
"""After this time a standby also reports the lost messages that nobody has reported.

The active watch may have lost its file together with the broker's data.
"""
TRIM_SECONDS: Final = 10.0
MORE_TRIM_SECONDS: Final = 2.0
"""The shorter pause while many old traces are being deleted in steps."""
DIRECTORY_SECONDS: Final = 10.0
"""How long the first event waits for the directory, without which the history knows no name."""
EVENTS_LOST: Final = (
    "events were lost: a message that waited until now is late only while it lies in its inbox"
)
DATA_LOST: Final = "the broker has lost its data"


async def watch(config: Config, server: HttpServer) -> None:
    """Run the watch until SIGTERM or SIGINT.

    Raises SettingsError at once if `watch.file` or `otlp.url` cannot be used.
    """
    with ExitStack() as stack:
        try:
            lock = os.open(
                f"{config.watch.file}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600
            )
            stack.callback(os.close, lock)
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            running = stack.enter_context(closing(Watch(config)))
        except (OSError, sqlite3.Error) as error:
            reason = (
                "another watch has it"
                if isinstance(error, BlockingIOError)
                else getattr(error, "strerror", error)
            )
            allowed = "a file of this watch alone, in a folder that it can write"
            raise SettingsError(
                SettingsFault("watch.file", f"cannot be used ({reason})", allowed)
            ) from None
        await running.run(server)


class Watch:
    """Connects the stream, the store, the client statuses and the API, on one event loop."""

    def __init__(self, config: Config) -> None:
        self._settings = config.watch
        self._ca_file = config.broker.ca_file
        self._spans = _spans(config.otlp)
        self._login = watch_login(
            config, lambda reason: _print_status(reason or "its certificate can be used again")
        )
        self._readings = Readings(monitor) if (monitor := monitor_of(config)) else None
        self._store = open_store(config.watch.file, _print_status)
        self._client_of: ClientOf = str
        self._packs_folder = config.packs.folder
        self._vocabulary = NO_NAMES
        self._has_directory = asyncio.Event()
        self._version: Version | None = None
        self._recorder = HistoryRecorder(self._store.history)
        self._directory_origin: int | None = None
        self._trouble: dict[str, str] = {}
        self._parts = RestartedParts(
            lambda part, error: _print_bug(part, type(error).__name__, traceback_of(error))
        )
        self._event_time = -inf
        self._sends_from = inf
        self._trimmed_at = -inf
        self._outages = OutageFinder()
        self.findings = WatchFindings()

    def close(self) -> None:
        self._store.close()
        if self._spans is not None:
            self._spans.close()

    async def run(self, server: HttpServer) -> None:
        stop = asyncio.Event()
        login = self._login
        loop = asyncio.get_running_loop()
        report_unawaited(loop, partial(_print_bug, "a callback"))
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, stop.set)
        try:
            self._settings.pages_secret()
        except SettingsError as error:  # senders get their overdue notices all the same
            _print_status(f"its pages refuse everybody, also `hubex trace`: {error}")
        server.serve(
            require_token(WatchPages(self.findings, self._settings.file).routes(), self._settings)
        )
        directory = DirectoryLink(
            login.url,
            lambda: next_context(login.tls),
            self._take_directory,
            lambda reason: self._report_trouble("directory", reason),
        )
        await until_one_ends(
            stop.wait(),
            self._parts.run("directory", directory.run),
            self._parts.run("events", self._listen_forever),
            self._parts.run("announcements", self._announce_forever),
        )

    def _take_directory(self, version: Version) -> None:
        self._version = version
        self.findings.content = version.content
        self._client_of = client_finder(version.content.clients)
        # The clock of the machine that made a change may be ahead.
        changed_at = {name: min(at, time.time()) for name, at in version.changed_at.items()}
        self._vocabulary = Vocabulary(version.content, field_names(self._packs_folder), changed_at)
        self._directory_origin = version.first_number
        self._has_directory.set()
        self._report_trouble("directory", "")

    def _new_exchange(self) -> DaySync:
        store = self._store
        return DaySync(store.history, store.origin, store.position().clock.sure_at)

    def _report_trouble(self, part: str, reason: str) -> None:
        """Print the error of a part of the watch if it has changed; "" means that it works."""
        if reason != self._trouble.get(part, ""):
            _print_status(f"{part}: {reason or 'working again'}")
        self._trouble[part] = reason

    async def _announce_forever(self) -> None:
        """Announce the watch's state to the routers, and reconnect if the broker fails.

        The connection is separate, so that the watch can announce a failure of its other parts.
        """
        while True:
            with suppress(BrokerRefusal):  # the directory's link reports the same
                async with connected(self._login) as connection, refusals(self._login):
                    await announce(connection, self._state)
            await asyncio.sleep(ROUND_SECONDS)

    def _state(self) -> WatchState:
        listener = self.findings.listener
        name = f"{socket.gethostname()}/{os.getpid()}"
        troubles = self._trouble | self._parts.faults()
        trouble = next((f"{part}: {reason}" for part, reason in troubles.items() if reason), "")
        is_active, seconds = (
            (listener.is_active, listener.behind_seconds) if listener else (False, 0.0)
        )
        clock_seconds = self._readings.clock_ahead_seconds if self._readings else 0
        behind_seconds = int(seconds) if seconds >= 2 else 0
        ends = file_ends(self._settings.certificate_file, self._ca_file)
        return WatchState(
            name, is_active, behind_seconds, clock_seconds, trouble, certificate_ends=ends
        )

    # ---- reading the stream ----------------------------------------------------------------------

    async def _listen_forever(self) -> None:
        """Read the stream; reconnect after each failure, and rebuild the file if it is damaged."""
        backoff = Backoff()
        findings = self.findings
        while True:
            try:
                if findings.damage:
                    self._store.close()
                    self._store = open_store(self._settings.file, _print_status, findings.damage)
                    self._event_time = -inf
                    self._outages = OutageFinder()
                    self._recorder = HistoryRecorder(self._store.history)
                    findings.damage = ""
                    findings.judgement = Judgement()
                    findings.heard_at = -inf
                async with connected(self._login) as connection, refusals(self._login):
                    report = partial(self._report_trouble, "history")
                    sharing = HistorySharing(
                        connection, partial(refusals, self._login), self._new_exchange, report
                    )
                    await self._work(Listener(connection), sharing)
            except BrokerRefusal as error:
                self._report_trouble("events", str(error))
            except FILE_ERRORS as error:
                findings.damage = str(error) if is_damage(error) else findings.damage
                self._report_trouble("file", f"cannot be used ({error})")
            finally:
                findings.listener = None
            await asyncio.sleep(backoff.seconds())

    async def _work(self, listener: Listener, sharing: HistorySharing) -> None:
        """Check whether the broker has lost the stream, then read and judge until an error."""
        position = self._store.position()
        has_read_before = position.offset >= 0
        if has_read_before and not await listener.is_same_stream(position.offset, position.key):
            self._directory_origin = await listener.directory_origin()
            lost = self._store.leave_stream(self._directory_origin)
            _print_status(
                EVENTS_LOST
                if lost is None
                else f"{DATA_LOST}: the senders of {lost} messages will be told"
            )
            position = self._store.position()
        with suppress(TimeoutError):
            await asyncio.wait_for(self._has_directory.wait(), DIRECTORY_SECONDS)
        self.findings.listener = listener
        self._sends_from = inf
        self._report_trouble("events", "")
        await until_one_ends(
            listener.read(position.offset, self.take, position.stored_at),
            self._judge_forever(listener, sharing),
            sharing.run(),
        )

    def take(self, entries: list[StreamEntry]) -> None:
        """Store entries of the stream, update the metrics, export spans and trim the file when due.

        Raises the errors of `Store`, and Unusable if an HTTP request has found the file damaged.
        """
        taken = self._store.take(entries, self._client_of, self._directory_origin, self._vocabulary)
        self._report_trouble("file", "")
        if taken.has_gap:
            _print_status(EVENTS_LOST)
        findings = self.findings
        counts = self.findings.counts
        index = self._store.index
        findings.last_number = index.last
        counts["hubex_watch_unreadable_total"] += taken.unreadable
        counts["hubex_watch_forgotten_total"] += taken.untracked
        for wait in taken.waits:
            findings.waits.labels(wait.vhost).observe(wait.seconds)
        # Only the active watch exports spans. It has caught up, so these events are not old ones.
        if self._spans is not None and self._sends_from < inf:
            self._spans.add(taken.kept)
            counts["hubex_watch_spans_lost_total"] = self._spans.lost_spans
        if findings.damage:
            raise Unusable(findings.damage)
        pause_seconds = MORE_TRIM_SECONDS if self._store.has_more_to_trim else TRIM_SECONDS
        if time.monotonic() - self._trimmed_at > pause_seconds:
            forgotten = self._store.trim(time.time(), self._settings.trace_days)
            counts["hubex_watch_forgotten_total"] += forgotten
            self._trimmed_at = time.monotonic()

    # ---- judging ---------------------------------------------------------------------------------

    async def _judge_forever(self, listener: Listener, sharing: HistorySharing) -> None:
        was_active = None
        while True:
            asked_at = time.time()
            asked_monotonic = time.monotonic()
            await listener.catch_up()
            self._store.catch_up(asked_at)
            if self._version is not None:
                self._recorder.note_vendors(self._version, asked_at, self._store.origin)
            await listener.try_lock()
            sharing.note_round(asked_monotonic, listener.is_active)
            if listener.is_active != was_active:
                was_active = listener.is_active
                _print_status("sends the notices" if listener.is_active else "stands by")
                self._sends_from = (
                    self._store.position().time.now + HAND_OVER_SECONDS
                    if listener.is_active
                    else inf
                )
            began = time.monotonic()
            # Read the watermark first: events stored during the query may be newer than its answer.
            known_until = self._store.position().time.known_until
            content = self.findings.content
            if content:
                seen = await self._read_broker(content)
                if seen is not None:
                    await self._judge(content, seen, known_until)

            rest_seconds = min(
                max(ROUND_SECONDS, REST_FACTOR * (time.monotonic() - began)), ROUND_MAX_SECONDS
            )
            await asyncio.sleep(max(rest_seconds, least_rest_seconds(content)))

    async def _read_broker(self, content: Content) -> dict[ClientKey, ClientObservation] | None:
        """Return the broker's observation of each client, and count its connected time.

        The result is empty if the broker cannot be asked, and None if the round is to be skipped.
        """
        if (readings := self._readings) is None:
            return {}
        try:
            seconds = await asyncio.to_thread(readings.renew, content)
        except ManagementError as error:
            self._report_trouble("management API", str(error))
            overdue_seconds = time.monotonic() - readings.read_at - least_rest_seconds(content)
            return None if overdue_seconds < READING_STALE_SECONDS else {}
        self._report_trouble("management API", "")
        present = {client for (_, client), each in readings.seen.items() if each.is_connected}
        is_connected = {client.id: client.id in present for client in content.clients}
        self._store.observe(is_connected, readings.certificate_ends, is_continued=seconds > 0)
        return readings.seen

    async def _judge(
        self, content: Content, seen: dict[ClientKey, ClientObservation], now: float
    ) -> None:
        """Judge whether each client is served, and request reports to the senders of late messages.

        `now` is the event time up to which the workers' events are complete. A standby requests
        only the reports of lost messages, and only after `STAND_IN_SECONDS`.
        """
        findings = self.findings
        table = self._store.waiting
        judgement = judge(
            content,
            table.all(),
            seen,
            table.acknowledged_at(),
            now,
            time.time(),
            table.failures.all(),
            returning_cases=findings.judgement.returning_cases,
        )
        findings.outages = self._outages.find(judgement.inboxes, now, time.monotonic())
        findings.judgement = Judgement(
            judgement.statuses,
            judgement.late,
            awaited=judgement.awaited,
            returning_cases=judgement.returning_cases,
        )  # all that the pages and the next round need
        if now > self._event_time:
            self._event_time = now
            findings.heard_at = time.monotonic()
        self._report_trouble("workers", "" if findings.hears else "none that is ready is heard")
        with transaction(self._store.database):
            table.drop(judgement.gone, now)
            self._recorder.note_outages(self._outages, self._store.origin)
        left_over = [
            (message, overdue)
            for message, overdue in judgement.requests
            if message.is_lost and now >= message.stamp + STAND_IN_SECONDS
        ]
        requests = judgement.requests if now >= self._sends_from else left_over
        try:
            await publish_requests(self._login, requests, table, findings.notices)
            self._report_trouble("notices", "")
        except BrokerRefusal as error:
            self._report_trouble("notices", str(error))


def least_rest_seconds(content: Content | None) -> float:
    """Return the shortest pause between two rounds that the size of the hub allows."""
    clients = content.clients_by_vhost().total() if content else 0
    return min(clients * REST_SECONDS_PER_CLIENT, LARGE_REST_MAX_SECONDS)


def _spans(settings: OtlpConfig) -> Spans | None:
    """Start exporting spans if `otlp.url` is set. Raises SettingsError if the SDK is missing."""
    if not settings.url:
        return None
    try:
        from watch.process.spans import Spans
    except ImportError:
        fault = SettingsFault(
            "otlp.url", "needs the OpenTelemetry SDK", "no value, or install requirements/otel.lock"
        )
        raise SettingsError(fault) from None
    return Spans(settings)


def _print_bug(part: str, error_class: str, place: str) -> None:
    _print_status(f"{part}: internal error: {error_class} at {place}")


def _print_status(text: str) -> None:
    print(f"hubex watch: {text}", file=sys.stderr, flush=True)
