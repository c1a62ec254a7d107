"""Executes the acceptance runs of all vendors through the robots, on the event loop.

Invariant: a run is read, changed and stored without an `await` in between. A robot's message is
stored before it is published and until it is confirmed, so a run survives a restart of any process.
"""

import asyncio
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import Any, Final

from admin.health import fetch_health
from admin.models.fields import Models
from admin.trace.story import describe
from clientlib.connect import ClientError
from clientlib.inboxes import Received
from clientlib.language import split_cause
from clientlib.messages import Summary, summary, use_case_of
from router.settings.pack_folders import pack_folder
from router.settings.strict import SettingsError
from router.status.health import Health
from router.tasks import until_one_ends
from watch.state import State
from web.sandbox import stories
from web.sandbox.messages.store import MessageStore
from web.sandbox.recette import arrivals, cuts, step_content, transitions
from web.sandbox.recette.ownership import IDLE_SECONDS, choose, in_play, is_idle
from web.sandbox.recette.run import MOST_REMARKS, Remark, Run, Supplier, step_that_sent
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.story import MESSAGE_PATH
from web.sandbox.recette.values import CASE, case_of
from web.sandbox.recette.verdicts import LATE_SECONDS, fixed_at, is_finished, is_fixed, is_resumable
from web.sandbox.recette.view import models_in
from web.sandbox.robot.partner import Claim, Robots, surviving
from web.sandbox.specs.samples import is_sample
from web.shared.fairness import resting
from web.shared.parties import Parties, Party

TICK_SECONDS: Final = 1.0


class Runner:
    """Drives acceptance runs: sends the robot's messages, takes the vendor's, and times steps.

    To wait for a change of any run, await the event `more`: each change sets it and then replaces
    it. Methods raise sqlite3.Error.
    """

    def __init__(
        self, store: RunStore, parties: Parties, robots: Robots, message_store: MessageStore
    ) -> None:
        self.store = store
        self._parties = parties
        self._robots = robots
        self._message_store = message_store
        self.more = asyncio.Event()
        self.why_away = ""
        """The reason for which all timeouts are suspended, or "" while the hub is up."""
        self.on_save: Callable[[Run], None] = lambda _: None
        """A callback that gets each run that has just been stored."""
        self._started_at = time.time()
        self._heard = message_store.last_change
        self._back_at: dict[str, float] = {}
        """The last time at which each robot could not exchange messages, by the robot's id."""
        self._maybe_busy = store.open_ids()
        """The (client, run id) of each run that may have a message to publish or a running timeout.
        """
        self._closes_at: dict[tuple[str, str], float] = {}
        """When each open run that has ended gets its fixed verdict, by (client, run id)."""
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
            is_same = other.plays_same_case_as(run)
            if other.is_attended != run.is_attended or run.is_attended and not is_same:
                continue
            if is_resumable(other) and other.id != replaces:
                self.play(other)
                return other
            other.is_closed = True
            self.save(other)
        if run.is_closed:
            self.save(run)
        else:
            self.go_to(run, 0)
            self.play(run)
        self.store.trim(run.client)
        return run

    def play(self, run: Run) -> None:
        """Store a run as the one that gets the messages of nobody's case.

        An attended run pauses the client's other attended runs with the same robot.
        """
        for other in self.store.open_runs(run.client) if run.is_attended else ():
            is_rival = other.is_attended and other.partner == run.partner and other.id != run.id
            if is_rival and not other.is_set_aside:
                other.is_set_aside = True
                self.store.save(other)
        run.is_set_aside = False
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
        now = time.time()
        run.ended_at = (run.ended_at or now) if is_finished(run) else 0.0
        run.changed_at = max(now, run.changed_at + 0.001)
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
        if run.timed and is_idle(run, now):
            return True
        if (at := run.awaited) is None:
            return False
        runs = [each for each in self.store.open_runs(run.client) if each.partner == run.partner]
        chosen = choose(runs, "", "", step_content.write(run, at)[0], now)
        return chosen is None or chosen.id != run.id

    def why_waiting(self, run: Run) -> str:
        """Return the reason for which the timeouts of a run are suspended, or ""."""
        return self._robots.trouble_of(f"{run.partner}@{run.vhost}") or (
            self.why_away if _has_waited(run) else ""
        )

    def close_unfinished(self, run: Run, error_name: str) -> None:
        """Close a run as unfinished, because the hub has met an error in its current step."""
        if (stored := self.store.run(run.client, run.id)) is not None:
            texts = (
                f"Le hub ne peut pas jouer cette étape ({error_name}).",
                f"The hub cannot play this step ({error_name}).",
            )
            stored.attempts[stored.at].remark(time.time(), *texts)
            stored.is_closed = True
            self.save(stored)

    def robots_message(self, run: Run, at: int, content: dict[str, Any]) -> bytes:
        """Return a new message from the run's robot to its client, for step `at`."""
        step = run.case.steps[at]
        pack = self._parties.packs[run.vhost]
        return stories.wrap(
            content, pack, run.partner, run.client, step.distribution_kind, step.status
        )

    def busy_runs(self) -> list[Run]:
        """Return the runs that have a message to publish, a cut to make or a running timeout.

        Any other run is not read from the database again until it is next saved, or due to close.
        """
        runs = {key: run for key in self._maybe_busy if (run := self.store.run(*key)) is not None}
        self._closes_at |= {
            key: fixed_at(run) for key, run in runs.items() if run.ended_at and not run.is_closed
        }
        self._maybe_busy = {key for key, run in runs.items() if _is_busy(run)}
        return [runs[key] for key in self._maybe_busy]

    def _closing_on_error(self, run: Run) -> AbstractContextManager[None]:
        """Return a context manager that closes this run as unfinished on an unexpected error."""
        return surviving(partial(self.close_unfinished, run))

    def _wake(self) -> None:
        self.more.set()
        self.more = asyncio.Event()

    def _enqueue(self, run: Run, at: int, content: dict[str, Any]) -> None:
        attempt = run.attempts[at]
        body = self.robots_message(run, at, content)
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
        if not received.publisher:
            if "error" in content:
                self._take_hub_report(robot, content["error"], now)
            return Claim.NONE
        runs = self._runs_about(received.publisher, robot, read, content, now)
        chosen = choose(runs, read.distribution_id, read.distribution_kind, content, now)
        if chosen is None or not content:
            return Claim.NONE
        for other in in_play(runs, now) if case_of(content) == chosen.ids.get(CASE) else ():
            if CASE not in other.ids and arrivals.wants(other, content):
                arrivals.note_other_owner(other, chosen, read.distribution_id, now)
                self.save(other)
        if is_fixed(chosen, now):  # a second copy, a late answer, or the end of an old case
            return Claim.ACKNOWLEDGE
        is_the_pages = self._message_store.lists.is_sent_by_page(
            received.publisher, read.distribution_id
        )
        supplier: Supplier = "page" if is_the_pages else "software"
        at = None
        with self._closing_on_error(chosen):
            for _, attempt in () if chosen.is_closed else chosen.timed:
                transitions.note_outage(attempt, self._last_outage_end(chosen))
            if is_sample(content, received.publisher, self._models_of(robot)):
                arrivals.note_sample(chosen, read.distribution_id, now)
                self.save(chosen)
                # The robot's usual answers would look like the next step to the tester.
                return Claim.ACKNOWLEDGE if arrivals.wants(chosen, content) else Claim.NONE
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

    def _take_hub_report(self, robot: Party, error: dict[str, Any], now: float) -> None:
        about = step_content.reference_in({"error": error})
        for run in self._changeable_runs(now):
            if run.partner == robot.client.id and step_that_sent(run, about) is not None:
                with self._closing_on_error(run):
                    transitions.take_report(run, error, now)
                    self.save(run)

    def _changeable_runs(self, now: float) -> list[Run]:
        """Return all clients' open runs that are not idle and whose verdict is not fixed."""
        return [run for run in self.store.open_since(now - IDLE_SECONDS) if not is_fixed(run, now)]

    def _runs_about(
        self, client: str, robot: Party, read: Summary, content: dict[str, Any], now: float
    ) -> list[Run]:
        """Return a client's open runs with a robot, then the closed ones that a message may be of.

        A late message of a run that has ended must not count for the next run.
        """
        runs = self.store.open_runs(client)
        about = step_content.reference_in(content) or read.distribution_id
        has_open_run = bool(runs)
        if about:
            runs += self.store.closed_with(client, now - LATE_SECONDS, about)
        if case_id := case_of(content):
            runs += self.store.closed_with(
                client, 0 if has_open_run else now - LATE_SECONDS, case_id
            )
        return [run for run in runs if run.partner == robot.client.id]

    def _models_of(self, robot: Party) -> Models:
        return models_in(pack_folder(robot.pack, self._parties.config.packs.folder))

    # ---- what the robot sends --------------------------------------------------------------------

    async def _publish_often(self) -> None:
        while True:
            more = self.more
            with suppress(sqlite3.Error), surviving():
                for run in self.busy_runs():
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
        if stored is None or is_fixed(stored, time.time()):
            return
        if stored.attempts[at].unconfirmed == body:
            transitions.confirm(stored, at, began_at)
            async with resting():  # saving may write the next message, and so on for the whole case
                self.save(stored)

    # ---- time, and what the hub has refused ------------------------------------------------------

    async def _keep_time(self) -> None:
        while True:
            await asyncio.sleep(TICK_SECONDS)
            with suppress(sqlite3.Error, ClientError, SettingsError), surviving():
                self._note_refusals()
                self._close_fixed_runs()
                if waiting := [run for run in self.busy_runs() if _has_waited(run)]:
                    await self._expire(waiting)

    def _close_fixed_runs(self) -> None:
        now = time.time()
        for key in [key for key, moment in self._closes_at.items() if moment <= now]:
            run = self.store.run(*key)
            if run is not None and not run.is_closed and is_fixed(run, now):
                run.is_closed = True
                self.save(run)
            del self._closes_at[key]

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
                    if transitions.expire(run, asked_at, self._last_outage_end(run)):
                        self.save(run)

    def _last_outage_end(self, run: Run) -> float:
        """Return when a run's robot was last cut off, or else when this process started."""
        return self._back_at.get(run.partner, self._started_at)

    def _note_refusals(self) -> None:
        """Add a remark to open runs for each message of the vendor that the hub has refused.

        The refusals come from the message store, because a refused message never reaches the robot.
        """
        if self._heard == self._message_store.last_change:
            return
        runs = [run for run in self._changeable_runs(time.time()) if not run.ended_at]
        heard = self._heard
        self._heard = self._message_store.last_change
        refusals = {
            party: [*self._refusals(heard, *party)]
            for party in {(run.vhost, run.client) for run in runs}
        }
        for run in runs:
            attempt = run.waiting_attempt
            before = attempt.remarks
            for each in refusals[run.vhost, run.client]:
                if each.at >= run.started_at:
                    attempt.remark(each.at, *each.text, each.distribution_id)
            if attempt.remarks is not before:
                self.save(run)

    def _refusals(self, heard: int, vhost: str, client: str) -> Iterator[Remark]:
        changed = self._message_store.lists.changed_since(heard, vhost, client)
        refused = [
            each
            for each in changed
            if (each.vhost, each.publisher, each.state) == (vhost, client, State.REFUSED)
        ]
        for message in refused[-MOST_REMARKS:]:
            if status := self._message_store.status(message, client):
                cause = describe(status).cause or message.reason
                french, english = split_cause(cause.replace(MESSAGE_PATH, "$"))
                texts = f"Refusé par le hub : {french}", f"Refused by the hub: {english}"
                yield Remark(message.at, texts, message.id)


def _is_busy(run: Run) -> bool:
    if run.is_closed or is_idle(run, time.time()):
        return False
    has_to_publish = any(attempt.unconfirmed for attempt in run.attempts)
    return bool(run.timed) or has_to_publish or cuts.is_due_in(run)


def _has_waited(run: Run) -> bool:
    """Return whether a step with a timeout has been waiting for longer than one tick."""
    return any(time.time() - attempt.began_at > TICK_SECONDS for _, attempt in run.timed)
