"""A worker process, which runs one session for each vhost on one event loop.

The sessions start when the first version of the directory arrives. Each newer version replaces the
rules between two decisions, and starts a session for each new vhost.

SIGTERM, SIGINT or the exit of the supervisor starts a drain with a deadline. A second signal closes
the connections at once.
"""

import argparse
import asyncio
import gc
import math
import os
import signal
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import uvloop
from yarl import URL

from router.broker.connection import PersistentLink, own_url
from router.broker.monitor import monitor_of
from router.broker.queue_consumers import READ_TIMEOUT_SECONDS, READ_TIMEOUT_SECONDS_PER_CLIENT
from router.broker.statistics import Statistics
from router.core.assignment import Assignment
from router.core.directory.clients import DirectoryError
from router.core.directory.version import content_of
from router.core.protocol.overdue import has_deadlines
from router.core.routing.decisions import Rules
from router.directory.follower import DirectoryFollower
from router.directory.reader import DirectoryLink
from router.observe.crash_output import hide_values, report_unawaited, traceback_of
from router.observe.event_publisher import EventLink
from router.observe.events import Fact, Level, Notice
from router.observe.logs import EventLog
from router.observe.metrics import FLUSH_SECONDS, Counts
from router.observe.recorder import Recorder
from router.observe.sandbox import SandboxLink
from router.observe.stream import EventStream
from router.process.heartbeat import (
    SupervisorLink,
    crash_marks,
    refuse,
    replica_name,
    supervised_workers,
)
from router.process.machine import (
    UNSETTLED_MAX_BYTES,
    collect_closed_connections,
    collect_everything,
    exclude_from_collections,
    memory_faults,
)
from router.session.connections import Settings
from router.session.other_vhosts import OtherVhosts
from router.session.vhost import VhostSession
from router.settings.config import Config, from_bytes, load_config
from router.settings.strict import SettingsError
from router.status.health import STREAM_SILENT_SECONDS, DirectorySummary
from router.tasks import RestartedParts, TaskScope, until_one_ends
from router.tls.contexts import broker_tls, next_context

WAITS: Final = "waits for the directory (`hubex topology apply` writes its first version)"
"""The reason for not being ready that a worker reports until it has a directory."""
STARTING: Final = "its session is starting"
"""The reason for not being ready that a worker reports for a vhost that was just added."""
ORPHAN_DRAIN_SECONDS: Final = 8.0
"""The longest drain of a worker whose supervisor is gone, so that it exits within 10 s."""
OUTAGE_SECONDS: Final = 10.0
"""Health names a connection that has failed for this long while the sessions worked."""
EVENTS_PART: Final = "events"
SANDBOX_PART: Final = "sandbox"
FLUSH_PART: Final = "log and metrics"


class Worker:
    """The state of a running worker: its sessions, its log, its metrics and its supervisor link."""

    def __init__(self, config: Config, index: int) -> None:
        self._config = config
        self._index = index
        self._workers = supervised_workers(os.environ)
        self._replica = replica_name(os.environ)
        self._marks = crash_marks(os.environ)
        self._events = EventStream()
        self._tasks = TaskScope(self._task_failed)
        """The tasks whose failure stops the worker."""
        self._has_failed = False
        self._parts = RestartedParts(self._part_failed)
        self._part_faults: dict[str, str] = {}
        self._not_ready_at = time.monotonic()
        offer_events = self._contained(EVENTS_PART, self._events.offer)
        self._log = EventLog(config.log.target, worker=index, tee=offer_events)
        self._counts = Counts()
        self._sessions: dict[str, VhostSession] = {}
        self._running: list[asyncio.Task[None]] = []
        self._why: dict[str, str] = {}
        """The reason why each session is not ready, by vhost; "" for a session that is ready."""
        self._joining: set[str] = set()
        """The vhosts that were added to a running worker and whose sessions are not ready yet.

        These sessions do not count against the worker's readiness.
        """
        self._are_streams_silent = False
        self._link = SupervisorLink.from_environment(os.environ)
        self._stop = asyncio.Event()
        self._drain_seconds = config.workers.drain_seconds
        self._stop_now = asyncio.Event()
        self._recorders: dict[str, Recorder] = {}
        self._tls = broker_tls(config.broker, self._certificates_read)
        self._sandbox = SandboxLink(
            self._url(config.hub.vhost, "sandbox"), lambda: next_context(self._tls)
        )
        self._directory = DirectoryFollower(
            config, self._replace_rules, self._report_state, self._notice
        )

    async def run(self) -> int:
        """Route messages until asked to stop, then drain. Return the exit code.

        The worker also stops if a task that routing needs has failed. The code is then 1, and
        otherwise 0.
        """
        loop = asyncio.get_running_loop()
        report_unawaited(loop, self._callback_failed)
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._asked_to_stop)
        loop.add_signal_handler(signal.SIGHUP, self._directory.read_packs)
        self._link.start(self._orphaned)
        self._link.ready(False, WAITS)

        # Start the background tasks. The sessions start when the directory arrives.
        own = self._config.hub.vhost
        follower = self._directory
        link = DirectoryLink(
            self._url(own, "directory"),
            lambda: next_context(self._tls),
            follower.take,
            lambda why: follower.failed(f"{own}: {why}"),
        )
        events = EventLink(
            self._url(own, "events"),
            self._events,
            self._id(self._index),
            lambda: next_context(self._tls),
        )
        self._tasks.spawn_forever(follower.run())
        self._tasks.spawn_forever(link.run())
        self._tasks.spawn_forever(self._parts.run(FLUSH_PART, lambda: self._flush_often(events)))
        self._tasks.spawn_forever(self._parts.run(SANDBOX_PART, self._sandbox.run))
        # The events have a scope of their own, because they outlive the sessions.
        publishing = TaskScope(self._task_failed)
        publishing.spawn_forever(self._parts.run(EVENTS_PART, events.run))
        await self._stop.wait()

        # Drain the sessions, unless a second signal cuts that short.
        await until_one_ends(self._drain(), self._stop_now.wait())
        await self._tasks.cancel_tasks()

        # Send the last events, metrics and log lines.
        self._flush(math.inf)
        with self._parts.contain(EVENTS_PART):
            await events.drain()
        await publishing.cancel_tasks()
        self._link.finish(self._counts.changes())
        self._log.close(2.0)
        return 1 if self._has_failed else 0

    # ---- the directory ---------------------------------------------------------------------------

    def _replace_rules(self, rules: dict[str, Rules]) -> None:
        """Give each session its new rules, and start one for each new vhost.

        If a vhost in use was removed, stop the worker instead, so that the supervisor restarts it.
        Do nothing if the worker is already stopping.
        """
        if self._stop.is_set():
            return
        content = content_of(self._directory.version)
        if any(content.vhost(name) is None for name in self._sessions):
            self._notice("info", "vhost_removed", "a vhost was removed: starting again")
            self._stop.set()
            return
        is_running = bool(self._sessions)
        for vhost, session in self._sessions.items():
            before = session.rules.pack
            session.replace_rules(rules[vhost])
            if session.rules.pack is not before:
                collect_everything()
        for vhost in [name for name in rules if name not in self._sessions]:
            self._recorders[vhost] = Recorder(
                self._log,
                self._counts,
                self._index,
                vhost,
                (),
                self._send_counts,
                self._contained(SANDBOX_PART, self._sandbox.offer),
                self._directory.trial_failed,
            )
            self._why[vhost] = STARTING
            if is_running:
                self._joining.add(vhost)
            self._start_session(vhost, rules[vhost])
            exclude_from_collections()
        for vhost, session in self._sessions.items():
            self._recorders[vhost].know(session.rules.directory.routes.clients.values())

    def _report_state(self) -> None:
        """Send the supervisor this worker's readiness, directory version and problems."""
        version = self._directory.version
        faults = list(self._directory.faults())
        waiting = [
            f"{name}: {why}" for name, why in self._why.items() if why and name not in self._joining
        ]
        if not self._sessions:
            waiting = faults[:1] or [WAITS]
        faults += [
            f"vhost {name} is not served yet: {self._why[name]}" for name in sorted(self._joining)
        ]
        content = content_of(version)
        faults += self._directory.slips
        faults += memory_faults(self._config, len(content.vhosts))
        needs_watch = version is not None and has_deadlines(content.deadlines)
        number = version.number if version else 0
        senders = tuple(
            (name, len(session.rules.directory.senders)) for name, session in self._sessions.items()
        )
        layout = DirectorySummary(number, content.vhosts, content.shovels, needs_watch, senders)
        self._link.ready(
            not waiting,
            "; ".join(waiting),
            layout,
            tuple(faults),
            self._part_faults,
            self._are_streams_silent,
        )

    # ---- sessions --------------------------------------------------------------------------------

    def _start_session(self, vhost: str, rules: Rules) -> None:
        config = self._config
        recorder = self._recorders[vhost]
        # The broker refuses larger messages. Doubling allows for a broker with a higher limit.
        max_body_bytes = 2 * config.delivery.max_message_bytes
        confirm_timeout = config.delivery.confirm_timeout_seconds
        session = VhostSession(
            url=lambda role: self._url(vhost, role),
            rules=rules,
            assignment=Assignment(
                self._id(self._index),
                {self._id(index) for index in range(self._workers)},
                (),
                vhost,
            ),
            statistics=self._statistics(vhost, recorder, len(rules.directory)),
            settings=Settings(
                worker=self._id(self._index),
                prefetch=config.workers.prefetch,
                confirm_timeout_seconds=confirm_timeout,
                pending_max_bytes=config.workers.undecided_max_bytes,
                unsettled_max_bytes=UNSETTLED_MAX_BYTES,
                max_body_bytes=max_body_bytes,
            ),
            observer=recorder,
            marks=self._marks,
            status=lambda ready, why: self._session_status(vhost, ready, why),
            tls=lambda: next_context(self._tls),
            others=OtherVhosts(
                vhost,
                self._url,
                lambda: next_context(self._tls),
                max_body_bytes,
                confirm_timeout,
                lambda why: recorder.notice("warning", "other_vhost", why),
                self._parts,
            ),
        )
        self._sessions[vhost] = session
        self._running.append(self._tasks.spawn(session.run()))

    def _id(self, index: int) -> str:
        """Return the id of this supervisor's worker `index`, which is unique on the broker."""
        return f"{self._replica}-{index}"

    def _statistics(self, vhost: str, recorder: Recorder, clients: int) -> Statistics:
        """Return a session's access to the management API. Raises ConfigError."""

        def log_reading(why: str) -> None:
            if why:
                recorder.notice("warning", "consumers_unread", why)
            else:
                recorder.notice(
                    "info", "consumers_read", "the management API tells again who consumes what"
                )

        monitor = monitor_of(
            self._config, READ_TIMEOUT_SECONDS + clients * READ_TIMEOUT_SECONDS_PER_CLIENT
        )
        return Statistics(monitor, vhost, self._config.broker.user, log_reading)

    def _url(self, vhost: str, role: str) -> URL:
        broker = self._config.broker
        return own_url(
            broker, vhost, broker.user, broker.secret(), f"hubex worker {self._index} {role}"
        )

    # ---- changes of state ------------------------------------------------------------------------

    def _session_status(self, vhost: str, ready: bool, why: str) -> None:
        """Log a change in a session's readiness, and report it to the supervisor."""
        before = self._why[vhost]
        self._why[vhost] = why
        if ready and before != "":
            self._recorders[vhost].notice("info", "session_ready", "consuming")
            collect_closed_connections()
        elif not ready and why != "stopped":
            self._recorders[vhost].notice("warning", "session_down", why)
            # In a long outage no session becomes ready, and each failed attempt leaves garbage.
            collect_closed_connections()
        if ready:
            self._joining.discard(vhost)
        self._report_state()

    def _task_failed(self, error: BaseException) -> None:
        """Stop the worker, so that the supervisor starts a new one."""
        self._has_failed = True
        self._stop.set()
        self._log_bug("a task that routing needs failed: the worker starts again", error)

    def _part_failed(self, part: str, error: BaseException) -> None:
        self._log_bug(f"the task for {part} failed, and is tried again", error)
        # The failing part may be the one that usually flushes the log and reports the faults.
        self._log.flush()
        self._part_faults = self._part_faults | self._parts.faults()
        self._report_state()

    def _contained[T](self, part: str, offer: Callable[[T], None]) -> Callable[[T], None]:
        """Wrap a part's function that routing calls, so that its errors do not reach routing."""

        def contained(value: T) -> None:
            with self._parts.contain(part):
                offer(value)

        return contained

    def _log_bug(self, text: str, error: BaseException) -> None:
        self._notice(
            "error", "internal_error", text, error=type(error).__name__, place=traceback_of(error)
        )

    def _callback_failed(self, error: str, place: str) -> None:
        self._notice("error", "internal_error", "a callback failed", error=error, place=place)

    def _asked_to_stop(self) -> None:
        if self._stop.is_set():
            self._stop_now.set()
        self._stop.set()

    def _orphaned(self) -> None:
        self._notice("warning", "orphaned", "the supervisor is gone: draining")
        self._drain_seconds = min(self._drain_seconds, ORPHAN_DRAIN_SECONDS)
        self._stop.set()

    async def _drain(self) -> None:
        """Drain the sessions, then wait up to 3 s more for their tasks to end."""
        if not self._sessions:
            return
        stops = [session.stop(self._drain_seconds) for session in self._sessions.values()]
        await asyncio.wait([self._tasks.spawn(stop) for stop in stops])
        await asyncio.wait(self._running, timeout=3.0)

    # ---- metrics and log -------------------------------------------------------------------------

    async def _flush_often(self, events: EventLink) -> None:
        while True:
            await asyncio.sleep(FLUSH_SECONDS)
            self._flush(time.time())
            self._check_parts(events)
            self._check_streams(events)

    def _check_parts(self, events: EventLink) -> None:
        """Report the parts that have had an internal error, or whose connection keeps failing.

        The time in which a session was not ready does not count, because the broker as a whole may
        have been away.
        """
        now = time.monotonic()
        if not self._sessions or any(self._why.values()):
            self._not_ready_at = now
        links: dict[str, PersistentLink] = {EVENTS_PART: events, SANDBOX_PART: self._sandbox}
        for session in self._sessions.values():
            links |= session.extra_links
        faults = self._parts.faults()
        for part, link in links.items():
            outage = link.outage
            if outage and now - max(outage.began_at, self._not_ready_at) >= OUTAGE_SECONDS:
                faults.setdefault(part, f"its connection keeps failing: {outage.why}")
        if faults != self._part_faults:
            self._part_faults = faults
            self._report_state()

    def _check_streams(self, events: EventLink) -> None:
        """Report a problem if the event stream does not confirm although all sessions are working.

        A resource alarm does not count, because it blocks the sessions as well as the stream.
        """
        is_blocked = any(
            "blocked" in session.connection_states().values() for session in self._sessions.values()
        )
        are_silent = events.unanswered_seconds >= STREAM_SILENT_SECONDS and not (
            is_blocked or any(self._why.values())
        )
        if are_silent != self._are_streams_silent:
            self._are_streams_silent = are_silent
            self._report_state()

    def _write_deferred_events(self, wall: float) -> None:
        for recorder in self._recorders.values():
            recorder.write_deferred(wall)

    def _flush(self, wall: float) -> None:
        """Hand on the events, metrics and log lines that are due at the epoch time `wall`."""
        with self._parts.contain(FLUSH_PART):
            self._write_deferred_events(wall)
            # After a failure above, the events are not complete, and the watch must not think so.
            are_ready = [not why for vhost, why in self._why.items() if vhost not in self._joining]
            self._events.progress.advance(time.monotonic(), are_ready)
        self._send_counts()
        self._log.flush()

    def _send_counts(self) -> None:
        """Send the metrics to the supervisor. An exception is reported, and is not raised."""
        with self._parts.contain(FLUSH_PART):
            self._count()
            self._link.count(self._counts.changes())

    def _count(self) -> None:
        """Copy the current gauges and totals of the sessions and the log into the metrics."""
        cell = self._counts.cell
        for vhost, session in self._sessions.items():
            for name, value in session.gauges().items():
                cell(f"hubex_{name}", vhost).n = value
            for queue, subscribed in session.subscriptions().items():
                cell("hubex_queue_subscribers", vhost, queue).n = subscribed
            for (name, use), share in session.sender_gauges().items():
                cell(f"hubex_{name}", vhost, *use).n = share
            for role, now in session.connection_states().items():
                for state in ("open", "blocked", "down"):
                    cell("hubex_connections", vhost, role, state).n = int(state == now)
            for failure, count in session.broken.items():
                cell("hubex_broker_failures_total", vhost, failure).n = count
            cell("hubex_hand_overs_total", vhost).n = session.hand_overs
        cell("hubex_log_lines_lost_total").n = self._log.lost_lines
        cell("hubex_log_written_seconds").n = self._log.written_at
        self._counts.cell("hubex_loop_lag_seconds").n = self._link.lag_seconds
        cell("hubex_events_published_total").n = self._events.published
        cell("hubex_events_dropped_total").n = self._events.dropped

    def _certificates_read(self, reason: str) -> None:
        """Log why the certificate files are unusable. An empty reason means they work again."""
        if reason:
            self._notice("warning", "certificates_unread", reason)
        else:
            self._notice("info", "certificates_read", "the certificate files can be used again")

    def _notice(self, level: Level, name: str, text: str, **facts: Fact) -> None:
        at = datetime.now(UTC)
        self._log.event(
            Notice(at=at, worker=self._index, level=level, action=name, text=text, facts=facts)
        )


def main(arguments: list[str] | None = None) -> int:
    """Run a worker, and return its exit code.

    The supervisor passes `--index`, and the configuration on standard input. To run a worker by
    hand, pass `--config`.
    """
    parser = argparse.ArgumentParser()
    parser.add_argument("--index", type=int, default=0)
    parser.add_argument("--config", type=Path, default=None)
    options = parser.parse_args(arguments)
    hide_values()
    # Turn garbage collection off until `exclude_from_collections`: nothing that is loaded at the
    # start becomes garbage, and the collections would take 0.1 s.
    gc.disable()
    try:
        if options.config is not None:
            config = load_config(options.config, os.environ)
        else:
            config = from_bytes(sys.stdin.buffer.read())
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            return runner.run(Worker(config, options.index).run())
    except (SettingsError, DirectoryError) as error:
        return refuse(os.environ, str(error))


if __name__ == "__main__":
    sys.exit(main())
