"""Executes the acceptance runs of all vendors through the robots, on the event loop.

Invariant: a run is read, changed and stored without an `await` in between. A robot's message is
stored before it is published and until it is confirmed, so a run survives a restart of any process.
"""

import asyncio
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, suppress
from typing import Any, Final

from admin.health import fetch_health
from admin.trace.story import describe
from clientlib.connect import ClientError
from clientlib.inboxes import Received
from clientlib.messages import Summary, summary, use_case_of
from router.settings.strict import SettingsError
from router.status.health import Health
from router.tasks import until_one_ends
from watch.state import State
from web.sandbox import stories
from web.sandbox.messages.history import History
from web.sandbox.recette import arrivals, step_content, transitions
from web.sandbox.recette.run import MOST_REMARKS, Remark, Run, Supplier, step_that_sent
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.story import MESSAGE_PATH
from web.sandbox.recette.values import CASE, case_of
from web.sandbox.recette.verdicts import is_resumable
from web.sandbox.robot.partner import Claim, Robots, surviving
from web.shared.fairness import resting
from web.shared.parties import Parties, Party

TICK_SECONDS: Final = 1.0
IDLE_SECONDS: Final = 3600.0
"""The time without a change after which an attended run is idle.

An idle run accepts only messages of its own case, until a tester resumes it.
"""
LATE_SECONDS: Final = 600.0
"""How long an ended run still accepts late answers, duplicates and further messages of its case."""


class Runner:
    """Drives acceptance runs: sends the robot's messages, takes the vendor's, and times steps.

    To wait for a change of any run, await the event `more`: each change sets it and then replaces
    it. Methods raise sqlite3.Error.
    """

    def __init__(self, store: RunStore, parties: Parties, robots: Robots, history: History) -> None:
        self.store = store
        self._parties = parties
        self._robots = robots
        self._history = history
        self.more = asyncio.Event()
        self.why_away = ""
        """The reason for which all timeouts are suspended, or "" while the hub is up."""
        self.on_save: Callable[[Run], None] = lambda _: None
        """A callback that gets each run that has just been stored."""
        self._started_at = time.time()
        self._heard = history.last_change
        self._back_at: dict[str, float] = {}
        """The last time at which each robot could not exchange messages, by the robot's id."""
        self._maybe_busy = store.open_ids()
        """The (client, run id) of each run that may have a message to publish or a running timeout.
        """
        robots.script = self._take

    async def run(self) -> None:
        """Publish the robots' messages and enforce the steps' timeouts, until cancelled."""
        await until_one_ends(self._publish_often(), self._keep_time())

    def start(self, run: Run, replaces: str = "") -> Run:
        """Store a new run, begin its first step unless it is already closed, and return it.

        A run that a tester can resume is given up only if `replaces` is its id. Otherwise a tester
        who starts its case again, as by a double click, gets that run back.

        An attended run closes the client's earlier attended run of the same case, and an unattended
        run closes the other unattended runs. The oldest runs beyond the store's limits are deleted.
        """
        for other in self.store.open_runs(run.client):
            is_same = (other.edition.key, other.number) == (run.edition.key, run.number)
            if other.is_attended != run.is_attended or run.is_attended and not is_same:
                continue
            if is_resumable(other) and other.id != replaces:
                self.play(other)
                return other
            other.is_closed = True
            self.save(other)
        if not run.is_closed:
            self.go_to(run, 0)
        self.save(run)
        self.store.trim(run.client)
        return run

    def play(self, run: Run) -> None:
        """Store a run as the one that gets a message for which several runs are waiting."""
        self.store.make_current(run)
        self.save(run)

    def go_to(self, run: Run, at: int) -> None:
        """Move a run to step `at`. The caller saves the run.

        If the robot sends in this step and the step has not begun yet, queue the robot's message.
        """
        if (content := transitions.begin(run, at, time.time())) is not None:
            self._enqueue(run, at, content)

    def send_again(self, run: Run, at: int) -> None:
        """Queue the robot's message of step `at` once more. The caller saves the run."""
        self._enqueue(run, at, transitions.reopen(run, at, time.time()))

    def save(self, run: Run) -> None:
        """Store a run. An unattended run first advances to its next open step, or is closed."""
        while not run.is_attended and not run.is_closed and run.attempts[run.at].ended_at:
            if run.at + 1 == len(run.attempts):
                run.is_closed = True
            else:
                self.go_to(run, run.at + 1)
        run.changed_at = max(time.time(), run.changed_at + 0.001)
        self.store.save(run)
        self._maybe_busy.add((run.client, run.id))
        self.on_save(run)
        self._wake()

    def is_paused(self, run: Run) -> bool:
        """Return whether a tester must resume a run before its current step can end.

        That is so if the run is idle, or if the message that it awaits would go to another run.
        """
        if run.is_closed or not run.is_attended:
            return False
        now = time.time()
        if run.timed and not _is_live(run, now):
            return True
        if (at := run.awaited) is None:
            return False
        runs = [each for each in self.store.open_runs(run.client) if each.partner == run.partner]
        chosen = _choose(runs, [], "", step_content.write(run, at)[0], now)
        return chosen is None or chosen.id != run.id

    def why_waiting(self, run: Run) -> str:
        """Return the reason for which the timeouts of a run are suspended, or ""."""
        return self._robots.trouble_of(f"{run.partner}@{run.vhost}") or (
            self.why_away if _has_waited(run) else ""
        )

    def _closing_on_error(self, run: Run) -> AbstractContextManager[None]:
        """Return a context manager that closes this run as unfinished on an unexpected error."""

        def close(error_name: str) -> None:
            if (stored := self.store.run(run.client, run.id)) is not None:
                texts = (
                    f"Le hub ne peut pas jouer cette étape ({error_name}).",
                    f"The hub cannot play this step ({error_name}).",
                )
                stored.attempts[stored.at].remark(time.time(), *texts)
                stored.is_closed = True
                self.save(stored)

        return surviving(close)

    def _busy_runs(self) -> list[Run]:
        """Return the runs that have a message to publish or a running timeout.

        Any other run is not read from the database again until it is next saved.
        """
        runs = [
            run
            for key in self._maybe_busy
            if (run := self.store.run(*key)) is not None and _is_busy(run)
        ]
        self._maybe_busy = {(run.client, run.id) for run in runs}
        return runs

    def _wake(self) -> None:
        self.more.set()
        self.more = asyncio.Event()

    def _enqueue(self, run: Run, at: int, content: dict[str, Any]) -> None:
        step = run.case.steps[at]
        attempt = run.attempts[at]
        pack = self._parties.packs[run.vhost]
        body = stories.wrap(
            content, pack, run.partner, run.client, step.distribution_kind, step.status
        )
        attempt.unconfirmed = body.decode()
        attempt.message_ids = [*attempt.message_ids[-20:], summary(body).distribution_id]

    # ---- what the robot receives -----------------------------------------------------------------

    def _take(
        self, robot: Party, received: Received, read: Summary, envelope: dict[str, Any]
    ) -> Claim:
        """Apply a message that a robot received to its run, and return how the robot answers."""
        content = use_case_of(envelope)
        pack = self._parties.packs[robot.vhost]
        now = time.time()
        about = step_content.reference_in(content)
        if not received.publisher:  # the hub's own report
            for run in self.store.open_since(now - IDLE_SECONDS) if "error" in content else ():
                if run.partner == robot.client.id and step_that_sent(run, about) is not None:
                    with self._closing_on_error(run):
                        transitions.take_report(run, content["error"], now)
                        self.save(run)
            return Claim.NONE
        is_the_pages = self._history.lists.is_sent_by_page(received.publisher, read.distribution_id)
        supplier: Supplier = "page" if is_the_pages else "software"
        # A second copy, or a late answer, of a case that has just ended must not count for the next
        # one.
        for run in self.store.closed_with(
            received.publisher, now - LATE_SECONDS, about or read.distribution_id
        ):
            if step_that_sent(run, about or read.distribution_id) is not None:
                # The message may be a refusal that follows the acknowledgement.
                if about and not run.is_attended and run.awaited is None:
                    arrivals.take(run, read, envelope, pack, now, supplier)
                    self.save(run)
                return Claim.ACKNOWLEDGE
        runs = [
            run
            for run in self.store.open_runs(received.publisher)
            if run.partner == robot.client.id
        ]
        ended = self.store.ended_in_case(received.publisher, now - LATE_SECONDS, case_of(content))
        ended = [run for run in ended if run.partner == robot.client.id]
        chosen = _choose(runs, ended, read.distribution_id, content, now) if content else None
        if chosen is None:
            return Claim.NONE
        at = None
        with self._closing_on_error(chosen):
            at = arrivals.take(chosen, read, envelope, pack, now, supplier)
            self.save(chosen)
        if at is None and case_of(content) != chosen.ids.get(CASE):
            # The run has only noted the message, in case it was meant for the current step. The
            # robot answers as usual (docs/how-to/editors/test-with-the-robot.md).
            return Claim.NONE
        following = () if at is None else chosen.case.steps[at + 1 : at + 2]
        is_refused_next = any(
            (step.type, step.model) == ("receive", "RS-ERROR") for step in following
        )
        return Claim.SILENCE if is_refused_next else Claim.ACKNOWLEDGE

    # ---- what the robot sends --------------------------------------------------------------------

    async def _publish_often(self) -> None:
        while True:
            more = self.more
            with suppress(sqlite3.Error), surviving():
                for run in self._busy_runs():
                    for at in (
                        at for at, attempt in enumerate(run.attempts) if attempt.unconfirmed
                    ):
                        # After a broker error, the next round sends the message with the same id.
                        with suppress(ClientError, SettingsError), self._closing_on_error(run):
                            await self._publish(run, at)
            with suppress(TimeoutError):
                async with asyncio.timeout(TICK_SECONDS):
                    await more.wait()

    async def _publish(self, run: Run, at: int) -> None:
        body = run.attempts[at].unconfirmed
        began_at = time.time()
        if (robot := await self._parties.named(f"{run.partner}@{run.vhost}")) is None:
            return
        await self._robots.send(robot, body.encode(), run.case.steps[at].copies)
        stored = self.store.run(run.client, run.id)
        if stored is not None and stored.attempts[at].unconfirmed == body:
            transitions.confirm(stored, at, began_at)
            async with resting():  # saving may write the next message, and so on for the whole case
                self.save(stored)

    # ---- time, and what the hub has refused ------------------------------------------------------

    async def _keep_time(self) -> None:
        while True:
            await asyncio.sleep(TICK_SECONDS)
            with suppress(sqlite3.Error, ClientError, SettingsError), surviving():
                self._note_refusals()
                if waiting := [run for run in self._busy_runs() if _has_waited(run)]:
                    await self._expire(waiting)

    async def _expire(self, runs: list[Run]) -> None:
        """Fail the overdue steps of these runs, unless the hub or their robot is down."""
        asked_at = time.time()
        health = await asyncio.to_thread(fetch_health, self._parties.config.http)
        reason = next((part.why for part in health.parts if part.health is Health.DOWN), "down")
        reason = reason if health.health is Health.DOWN else ""
        if reason != self.why_away:
            self.why_away = reason
            self._wake()
        for old in runs:
            if self.why_waiting(old):
                self._back_at[old.partner] = time.time()
            elif (run := self.store.run(old.client, old.id)) is not None and not run.is_closed:
                with self._closing_on_error(run):
                    if transitions.expire(
                        run, asked_at, self._back_at.get(run.partner, self._started_at)
                    ):
                        self.save(run)

    def _note_refusals(self) -> None:
        """Add a remark to open runs for each message of the vendor that the hub has refused.

        The refusals come from the history, because a refused message never reaches the robot.
        """
        if self._heard == self._history.last_change:
            return
        runs = self.store.open_since(time.time() - IDLE_SECONDS)
        heard = self._heard
        self._heard = self._history.last_change
        refusals = {
            party: [*self._refusals(heard, *party)]
            for party in {(run.vhost, run.client) for run in runs}
        }
        for run in runs:
            attempt = run.attempts[run.at if run.awaited is None else run.awaited]
            before = attempt.remarks
            for each in refusals[run.vhost, run.client]:
                if each.at >= run.started_at:
                    attempt.remark(each.at, *each.text, each.distribution_id)
            if attempt.remarks is not before:
                self.save(run)

    def _refusals(self, heard: int, vhost: str, client: str) -> Iterator[Remark]:
        changed = self._history.lists.changed_since(heard, vhost, client)
        refused = [
            each
            for each in changed
            if (each.vhost, each.publisher, each.state) == (vhost, client, State.REFUSED)
        ]
        for message in refused[-MOST_REMARKS:]:
            if status := self._history.status(message, client):
                french, _, english = (
                    (describe(status).cause or message.reason)
                    .replace(MESSAGE_PATH, "$")
                    .partition(" / ")
                )
                texts = f"Refusé par le hub : {french}", f"Refused by the hub: {english or french}"
                yield Remark(message.at, texts, message.id)


def _is_live(run: Run, now: float) -> bool:
    return not run.is_closed and (not run.is_attended or now - run.changed_at < IDLE_SECONDS)


def _is_busy(run: Run) -> bool:
    return _is_live(run, time.time()) and (
        bool(run.timed) or any(attempt.unconfirmed for attempt in run.attempts)
    )


def _has_waited(run: Run) -> bool:
    """Return whether a step with a timeout has been waiting for longer than one tick."""
    return any(time.time() - attempt.began_at > TICK_SECONDS for _, attempt in run.timed)


def _choose(
    runs: list[Run], ended: list[Run], distribution_id: str, content: dict[str, Any], now: float
) -> Run | None:
    """Return the run that a vendor's message belongs to, or else a run that waits, or None.

    `runs` are the open runs, the most recently played first. `ended` are the runs of the message's
    case that have just ended.
    """
    ids = {distribution_id, step_content.reference_in(content)} - {""}
    case_id = case_of(content)
    live = [run for run in runs if _is_live(run, now)]
    of_case = [run for run in runs if case_id and run.ids.get(CASE) == case_id]
    choices = (
        *(run for run in runs if any(step_that_sent(run, each) is not None for each in ids)),
        *(run for run in (*of_case, *live) if arrivals.wants(run, content)),
        *of_case,
        *ended,
        *(run for run in live if not run.attempts[run.at].ended_at),
    )
    return next(iter(choices), None)
