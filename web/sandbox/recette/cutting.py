"""Plays the steps in which the hub cuts the software's connections, on the event loop.

Invariant: the pages cannot cut by themselves. They need a `Cutter`, which `hubex ihm` never gets,
whatever its settings (docs/reference/acceptance-book.md#cut-connections).
"""

import asyncio
import sqlite3
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Protocol

from clientlib.connect import ClientError
from clientlib.messages import summary
from router.core.directory.clients import Client
from router.observe.logs import complain_on_stderr
from router.settings.strict import SettingsError
from router.tasks import RestartedParts, TaskScope
from web.sandbox.recette import cuts, transitions
from web.sandbox.recette.run import Attempt, Run
from web.sandbox.recette.runner import TICK_SECONDS, Runner
from web.sandbox.recette.verdicts import is_fixed
from web.sandbox.robot.partner import Robots, surviving
from web.shared.parties import Parties, Party


class Cutter(Protocol):
    """Acts on the connections of a client's software, on all vhosts.

    The methods block for some seconds, and raise ClientError. All but `release` wait a moment for
    the software to be connected to `vhost`, and do nothing if it is not.
    """

    def hold(self, client: Client, vhost: str) -> bool:
        """Block the software's publishes as an alarm would, and return whether it is connected.

        The hold ends with a cut, with `release`, or after two minutes.
        """

    def release(self, client: Client, vhost: str) -> None:
        """End a hold without a cut."""

    def cut(self, client: Client, vhost: str) -> int:
        """Close the connections, and return their number."""

    def cut_while_answering(self, client: Client, vhost: str, sender: str) -> int:
        """Like `cut`, but first let the held software take and answer what `sender` has sent."""


class _Overtaken(Exception):
    """The step has ended, or has been started over or given up, while the hub was playing it."""


class Cutting:
    """Plays each step with a cut that has begun, and only one at a time for each client."""

    def __init__(
        self,
        cutter: Cutter,
        runner: Runner,
        parties: Parties,
        robots: Robots,
        parts: RestartedParts,
    ) -> None:
        self._cutter = cutter
        self._runner = runner
        self._parties = parties
        self._robots = robots
        self._tasks = TaskScope(partial(parts.failed, "cuts"))
        self._playing: dict[str, asyncio.Task[None]] = {}

    async def run(self) -> None:
        """Play the steps as they become due, until cancelled."""
        try:
            while True:
                more = self._runner.more
                with suppress(sqlite3.Error):
                    for run in self._runner.busy_runs():
                        task = self._playing.get(run.client)
                        if cuts.is_due_in(run) and (task is None or task.done()):
                            self._playing[run.client] = self._tasks.spawn(self._play(run))
                with suppress(TimeoutError):
                    await asyncio.wait_for(more.wait(), TICK_SECONDS)
        finally:
            await self._tasks.cancel_tasks()

    async def _play(self, run: Run) -> None:
        """Play a run's step. If the hub fails, the run ends unfinished: nobody else is to blame."""
        close = partial(self._runner.close_unfinished, run)
        try:
            with surviving(close), suppress(_Overtaken):
                if run.case.steps[run.at].type == "send":
                    self._note_cut(run, await self._once_connected(run, self._cutter.cut))
                else:
                    await self._send_across_a_cut(run)
        except (ClientError, SettingsError) as error:
            complain_on_stderr(f"no cut for {run.client}: {error}")
            close(type(error).__name__)

    async def _send_across_a_cut(self, run: Run) -> None:
        self._change(run, _forget_cases)
        connections = 0
        client = await self._client(run)  # to release even if it may no longer be cut
        if await self._once_connected(run, self._cutter.hold):
            try:
                await self._send(run, cuts.BEFORE_CUT)
                connections = await asyncio.to_thread(
                    self._cutter.cut_while_answering,
                    await self._client(run),
                    run.vhost,
                    run.partner,
                )
            except Exception:
                await asyncio.to_thread(self._cutter.release, client, run.vhost)
                raise
        self._note_cut(run, connections)
        await self._send(run, cuts.AFTER_CUT)
        # Not through `_change`: the last answer may have ended the step already.
        stored = self._runner.store.run(run.client, run.id)
        if stored is not None and _is_same_attempt(stored, run):
            transitions.confirm(stored, run.at, time.time())
            self._runner.save(stored)

    def _note_cut(self, run: Run, connections: int) -> None:
        self._change(run, lambda attempt: cuts.note_cut(attempt, connections, time.time()))

    async def _once_connected(self, run: Run, act: Callable[[Client, str], int]) -> int:
        """Repeat an action of the cutter until it finds the software, or the step's time is up."""
        until = time.monotonic() + run.timeout_seconds
        while True:
            client = await self._client(run)
            self._stored(run)
            found = await asyncio.to_thread(act, client, run.vhost)
            if found or time.monotonic() > until:
                return found

    async def _client(self, run: Run) -> Client:
        """Return a run's client if it may still be cut: the directory can change during a run."""
        party = await self._party(run.client, run.vhost)
        if not party.playable or cuts.why_not(party.client, self._parties.content.clients):
            raise ClientError(f"the connections of {run.client} may not be cut")
        return party.client

    async def _party(self, client_id: str, vhost: str) -> Party:
        if (party := await self._parties.named(f"{client_id}@{vhost}")) is None:
            raise ClientError(f"{client_id} has left {vhost}")
        return party

    async def _send(self, run: Run, numbers: range) -> None:
        """Send the cases with these numbers as the robot. Their ids are stored first."""
        robot = await self._party(run.partner, run.vhost)
        bodies = [
            self._runner.robots_message(run, run.at, content)
            for content in cuts.contents(run, run.at, numbers)
        ]
        ids = [summary(body).distribution_id for body in bodies]
        self._change(run, lambda attempt: attempt.message_ids.extend(ids))
        for body in bodies:
            await self._publish(robot, body, time.monotonic() + run.timeout_seconds)

    async def _publish(self, robot: Party, body: bytes, until: float) -> None:
        """Publish a message. A robot that is connecting, as after a start, is given time."""
        while time.monotonic() < until:
            with suppress(ClientError):
                return await self._robots.send(robot, body)
            await asyncio.sleep(TICK_SECONDS)
        await self._robots.send(robot, body)

    def _stored(self, run: Run) -> Run:
        """Return a run as it is stored now. Raises _Overtaken."""
        stored = self._runner.store.run(run.client, run.id)
        if stored is None or not _is_same_attempt(stored, run) or not cuts.is_due_in(stored):
            raise _Overtaken
        return stored

    def _change(self, run: Run, change: Callable[[Attempt], None]) -> None:
        """Change the stored attempt of the step that is being played. Raises _Overtaken."""
        stored = self._stored(run)
        change(stored.attempts[run.at])
        self._runner.save(stored)


def _is_same_attempt(stored: Run, run: Run) -> bool:
    is_repeated = stored.attempts[run.at].number != run.attempts[run.at].number
    return not is_repeated and not is_fixed(stored, time.time())


def _forget_cases(attempt: Attempt) -> None:
    """Let a step begin anew that a restart of the pages has interrupted."""
    attempt.message_ids = []
    attempt.answered = []
    attempt.cut = None
