"""The recipients of a load, in a process of their own: `python -m bench.generator.recipients`.

Every inbox is read to its end: a fence message is published into it and confirmed, and when it
arrives, everything before it has been read. If the broker returns a fence as unroutable, the inbox
no longer exists, and counts as read.
"""

import asyncio
import contextlib
import os
import time
from collections import Counter
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from bench.accounting.journal import NOWHERE, JournalWriter, RecordKind
from bench.failure import run_with_tasks
from bench.generator.amqp import Address, Publisher, Reader, peek, properties
from bench.generator.jobs import RUN_NUMBERS, ReadJob
from bench.generator.processes import END, FENCE, STATUS_SECONDS, Commands, main, report
from bench.messages.parsing import cause_of, read
from router.errors import BrokerError
from router.names import INBOX_EXCHANGE, PARKED
from router.tasks import TaskScope

BACK_OFF_SECONDS: Final = 0.3
QUIET_SECONDS: Final = 60.0
"""The silence after which a recipient reconnects (docs/protocol.md#reading-your-inboxes).

It is shorter than a real client's, but longer than every limit of a chaos run, so that a reader
stuck on a lost node is noticed.
"""
CONNECTING_AT_ONCE: Final = 8
FENCE_BODY: Final = b'{"fence":'
FENCE_CONFIRM_SECONDS: Final = 10.0


class Recipients:
    """Reads the inboxes of all clients of a load, and writes each arrival to the journal."""

    def __init__(self, job: ReadJob) -> None:
        self.job = job
        self._journal = JournalWriter(Path(job.journal))
        self._clients = {client: index for index, client in enumerate(job.reports)}
        self._numbers = range(job.first_number, job.first_number + RUN_NUMBERS)
        self._places = {queue: index for index, queue in enumerate(job.inboxes)}
        self._seen = {queue: bytearray() for queue in job.inboxes}
        """Eight bytes for each queue entry that was read. A set would take ten times as much."""
        self._last_cause = ""
        self._breaks: Counter[str] = Counter()
        self._fence = FENCE_BODY + os.urandom(8).hex().encode().join((b'"', b'"}'))
        self._fenced: set[str] = set()
        self._counts: Counter[str] = Counter()
        self._connected: set[str] = set()
        self._connecting = asyncio.Semaphore(CONNECTING_AT_ONCE)
        self._why = "not connected yet"
        self._why_parked_unread = ""

    async def run(self, commands: Commands) -> None:
        """Read the inboxes until END, or after FENCE until each is read to its end."""
        try:
            complete = await run_with_tasks(lambda tasks: self._read(commands, tasks))
        finally:
            self._journal.close()
        self._report(done=complete)

    async def _read(self, commands: Commands, tasks: TaskScope) -> bool:
        """Follow the commands, and return whether every inbox was read to its end."""
        for user, inboxes in self.job.mailboxes.items():
            tasks.spawn_forever(self._live(user, inboxes))
        is_fencing = False
        while not commands.has(END):
            self._report()
            if commands.has(FENCE) and not is_fencing:
                is_fencing = True
                for vhost, unfenced in self._by_vhost().items():
                    tasks.spawn(self._put_fences(vhost, unfenced))
            if len(self._fenced) == len(self.job.inboxes) and await self._read_parked():
                return True
            await commands.wait(STATUS_SECONDS)
        return False

    async def _live(self, user: str, inboxes: tuple[str, ...]) -> None:
        """Read one client's inboxes until cancelled, reconnecting as needed."""
        address = self._address(self._vhost(user))
        password = self.job.target.clients_password
        for url in address.urls_in_turn(user, password):
            lost = asyncio.Event()

            def on_lost(reason: str, lost: asyncio.Event = lost) -> None:
                self._why = reason
                lost.set()

            reader = Reader(url, self._take, on_lost)
            try:
                async with self._connecting:
                    await reader.open(inboxes, self.job.prefetch)
                self._connected.add(user)
                await self._lost_or_quiet(lost, inboxes)
            except BrokerError as error:
                self._why = error.what
            finally:
                self._connected.discard(user)
                await reader.close()
            self._breaks.update(inboxes)
            await asyncio.sleep(BACK_OFF_SECONDS)

    async def _lost_or_quiet(self, lost: asyncio.Event, inboxes: tuple[str, ...]) -> None:
        before = -1
        while not lost.is_set():
            entries = sum(len(self._seen[queue]) for queue in inboxes)
            if entries == before:
                return
            before = entries
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(lost.wait(), QUIET_SECONDS)

    def _take(self, queue: str, raw_properties: bytes, body: bytes, redelivered: bool) -> None:
        if body.startswith(FENCE_BODY):
            if body == self._fence:  # not one of an earlier run
                self._fenced.add(queue)
            return
        arrival = read(raw_properties, body)
        place = self._places[queue]
        if arrival is None:
            self._note(RecordKind.RECEIVED, NOWHERE, 0, place)
            return
        if arrival.number not in self._numbers:
            self._counts["leftovers"] += 1
            return
        # A broker that missed an acknowledgement delivers the entry again with `redelivered`, a
        # flag that the hub cannot set. This happens when a node dies with the acknowledgement, or
        # when the recipient's node was frozen for too long.
        seen = self._seen[queue]
        entry = hash(arrival.entry).to_bytes(8, signed=True)
        is_reread = redelivered and seen.rfind(entry) >= 0
        kind = RecordKind.REREAD if is_reread else RecordKind.RECEIVED
        seen.extend(entry)
        if (
            kind is RecordKind.RECEIVED
            and arrival.status_code
            and queue == self.job.reports.get(arrival.client)
        ):
            kind = RecordKind.REPORTED
            place = arrival.status_code
            self._last_cause = cause_of(body)
            # The protocol has no status code of its own for a quota.
            self._counts["over_quota"] += "your quota" in self._last_cause
        self._note(
            kind,
            self._clients.get(arrival.client, NOWHERE),
            arrival.number,
            place,
            digest=0 if arrival.status_code else arrival.digest,
            marked=arrival.marked,
            redelivered=redelivered,
            delivery_count=arrival.delivery_count,
            connection=self._breaks[queue],
            publish=arrival.publish,
            first_seen=arrival.first_seen,
            is_position=arrival.is_position,
        )

    def _note(self, kind: RecordKind, client: int, number: int, place: int, **more: Any) -> None:
        self._journal.add(kind, client, number, place, **more)
        self._counts[kind.name.lower()] += 1

    def _vhost(self, client: str) -> str:
        return self.job.vhosts.get(client, self.job.target.address.vhost)

    def _address(self, vhost: str) -> Address:
        return replace(self.job.target.address, vhost=vhost)

    def _by_vhost(self) -> dict[str, set[str]]:
        """Return the inboxes of each vhost."""
        found: dict[str, set[str]] = {}
        for client, inboxes in self.job.mailboxes.items():
            found.setdefault(self._vhost(client), set()).update(inboxes)
        return found

    # ---- the end ---------------------------------------------------------------------------------

    async def _put_fences(self, vhost: str, missing: set[str]) -> None:
        """Publish a fence into each inbox in `missing`, reconnecting until all are confirmed."""
        target = self.job.target
        url = self._address(vhost).url(target.router_user, target.router_password)
        raw = properties("application/json", 2, "fence")
        while missing:
            answered = asyncio.Event()

            def on_confirm(queue: str, stored: bool, answered: asyncio.Event = answered) -> None:
                if stored:
                    missing.discard(queue)
                if not missing or not stored:
                    answered.set()

            publisher: Publisher[str] = Publisher(url, on_confirm, self._fencing_lost)
            try:
                await publisher.open()
                for queue in sorted(missing):
                    publisher.publish(INBOX_EXCHANGE, queue, raw, self._fence, queue)
                publisher.flush()
                await asyncio.wait_for(answered.wait(), FENCE_CONFIRM_SECONDS)
            except (BrokerError, TimeoutError) as error:
                self._why = f"fencing: {type(error).__name__}"
            finally:
                await publisher.close()
            self._fenced |= publisher.returned
            if missing:
                await asyncio.sleep(BACK_OFF_SECONDS)

    def _fencing_lost(self, reason: str) -> None:
        self._why = reason

    async def _read_parked(self) -> bool:
        """Write this run's parked messages to the journal, and return whether they could be read.

        At most `parked_max` messages are looked at, and only on the target's vhost. After the loss
        of a node, the parking queue may get its new leader later than the inboxes.
        """
        target = self.job.target
        url = target.address.url(target.router_user, target.router_password)
        try:
            bodies = await peek(url, PARKED, self.job.parked_max)
        except BrokerError as error:
            self._why_parked_unread = f"{PARKED} could not be read: {error.what}"
            return False
        for body in bodies:
            arrival = read(b"", body)
            if (
                arrival is not None
                and arrival.client in self._clients
                and arrival.number in self._numbers
            ):
                self._note(RecordKind.PARKED, self._clients[arrival.client], arrival.number, 0)
        return True

    def _report(self, done: bool = False) -> None:
        self._journal.flush()
        is_connected = len(self._connected) == len(self.job.mailboxes)
        report(
            {
                **self._counts,
                "flushed_ns": time.monotonic_ns(),
                "connected": len(self._connected),
                "fenced": len(self._fenced),
                "why": self._why_parked_unread if is_connected else self._why,
                "last_cause": self._last_cause,
                "done": done,
            }
        )


async def run(job: ReadJob, commands: Commands) -> None:
    await Recipients(job).run(commands)


if __name__ == "__main__":
    main(ReadJob, run)
