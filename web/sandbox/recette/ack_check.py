"""Fails the steps of a run that the software has read with automatic acknowledgement.

The broker counts reads some seconds late, so a run is watched for `COUNTED_SECONDS` after each step
has ended, and a report waits for that. Only the failure is stored. After a restart, a run is judged
by its subscriptions alone until a tester next moves it.
"""

import asyncio
import sqlite3
import time
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from msgspec import Struct

from clientlib.connect import ClientError
from router import names
from router.core.directory.clients import Client
from router.settings.strict import SettingsError
from web.sandbox.connection.automatic_ack import (
    Readings,
    fault_texts,
    has_automatic_consumer,
    read_inboxes,
    was_read_automatically,
)
from web.sandbox.recette.book import RecetteStep
from web.sandbox.recette.run import Run
from web.sandbox.recette.runner import TICK_SECONDS, Runner
from web.sandbox.recette.verdicts import is_fixed
from web.sandbox.robot.partner import surviving
from web.shared.parties import Parties

COUNTED_SECONDS: Final = 7.0
"""The time within which the management API counts a read. It collects every 5 s."""
REPORT_WAIT_SECONDS: Final = 20.0
KEPT_SECONDS: Final = 86_400.0
"""How long the baseline of a run that nobody moves is kept."""

_RunKey = tuple[str, str]
"""A run's client and id."""


class Baseline(Struct, frozen=True):
    """The readings of a client's inboxes before the steps that end after `at`, in epoch seconds."""

    at: float
    readings: Readings


class AckCheck:
    """Watches how the inboxes of runs are read. Use it on the event loop's thread."""

    def __init__(self, runner: Runner, parties: Parties) -> None:
        self._runner = runner
        self._parties = parties
        self._baselines: dict[_RunKey, Baseline] = {}
        self._watched_until: dict[_RunKey, float] = {}
        runner.on_save = self._watch

    async def run(self) -> None:
        """Look at the watched runs every second, until cancelled."""
        while True:
            await asyncio.sleep(TICK_SECONDS)
            with suppress(sqlite3.Error):
                for client, vhost in {(run.client, run.vhost) for run in self._watched_runs()}:
                    with surviving():
                        await self._look(client, vhost)

    async def prepare(self, run: Run) -> None:
        """Note the inboxes' counters. Call it before a step begins."""
        key = run.client, run.id
        if key in self._watched_until:  # the last step still needs its baseline
            return
        now = time.time()
        _, readings = await self._read(run.client, run.vhost)
        self._baselines = {
            other: each for other, each in self._baselines.items() if now - each.at < KEPT_SECONDS
        }
        if key not in self._watched_until:
            self._baselines[key] = Baseline(now, readings)

    async def wait_for(self, client: str, run_ids: Iterable[str]) -> None:
        """Wait until the ended steps of these runs are checked, or for `REPORT_WAIT_SECONDS`."""
        keys = {(client, run_id) for run_id in run_ids}
        until = time.monotonic() + REPORT_WAIT_SECONDS
        while not keys.isdisjoint(self._watched_until) and time.monotonic() < until:  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    def _watch(self, run: Run) -> None:
        ended_at = max(attempt.ended_at for attempt in run.attempts)
        if self._parties.config.monitor.configured and time.time() < ended_at + COUNTED_SECONDS:
            self._watched_until[run.client, run.id] = ended_at + COUNTED_SECONDS
            self._baselines.setdefault((run.client, run.id), Baseline(ended_at, {}))

    def _watched_runs(self) -> list[Run]:
        """Return the watched runs, and forget those that have been deleted."""
        runs = {key: self._runner.store.run(*key) for key in self._watched_until}
        self._watched_until = {key: self._watched_until[key] for key in runs if runs[key]}
        return [run for run in runs.values() if run]

    async def _read(self, client_id: str, vhost: str) -> tuple[Client | None, Readings]:
        with suppress(ClientError, SettingsError):
            if (party := await self._parties.named(f"{client_id}@{vhost}")) is not None:
                config = self._parties.config
                readings = await asyncio.to_thread(read_inboxes, config, party.client, [vhost])
                return party.client, readings
        return None, {}

    async def _look(self, client_id: str, vhost: str) -> None:
        asked_at = time.time()
        client, readings = await self._read(client_id, vhost)
        for key in [key for key in self._watched_until if key[0] == client_id]:
            run = self._runner.store.run(*key)
            if run is None or run.vhost != vhost:
                continue
            baseline = self._baselines.get(key, Baseline(asked_at, {}))
            if asked_at >= self._watched_until[key]:
                del self._watched_until[key]
                if run.is_closed:
                    self._baselines.pop(key, None)
            if client is None or is_fixed(run, asked_at):
                continue
            if fail_steps(run, client, baseline, readings, asked_at):
                self._runner.save(run)


def fail_steps(
    run: Run, client: Client, baseline: Baseline, readings: Readings, now: float
) -> bool:
    """Fail the steps since `baseline` that the readings blame, and return whether any changed.

    A subscription to any inbox blames them all. An inbox's counters blame a step that has put a
    message there, once the software's `basic.ack` of that message would have been counted.
    """
    subscribed = {queue for (_, queue), each in readings.items() if has_automatic_consumer(each)}
    emptied = {
        inbox[1]
        for inbox, before in baseline.readings.items()
        if inbox in readings
        and was_read_automatically(before.message_stats, readings[inbox].message_stats)
    }
    has_changed = False
    for step, attempt in zip(run.case.steps, run.attempts, strict=True):
        if attempt.ended_at < baseline.at:
            continue
        is_counted = now >= attempt.ended_at + COUNTED_SECONDS
        own = {client.inbox(kind) for kind in _kinds_filled_by(step) if is_counted}
        if queues := subscribed | (emptied & own):
            values_before = len(attempt.values)
            attempt.fail(now, *fault_texts(sorted(queues)))
            has_changed |= len(attempt.values) > values_before
    return has_changed


def _kinds_filled_by(step: RecetteStep) -> list[str]:
    """Return the kind of inbox that gets the robot's message or answer of a step, if any."""
    if step.type == "send":
        return [] if step.is_answer else [names.ACK]
    return [{"Ack": names.ACK, "Error": names.INFO}.get(step.distribution_kind, names.MESSAGE)]
