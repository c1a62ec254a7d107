"""Runs a load on a hub and checks that every message arrives; used by `hubex bench` and tests.

    with LoadRun(target, ring(clients), folder, rate=1000) as load:
        load.start()
        load.wait_received(2000)
        ...kill, restart, wait...
        result = load.finish(hub.is_idle)
    assert result.ok, result.faults

The result uses only what senders and recipients have seen. There is no result unless every inbox
was read to its end. An error that ends the load earlier carries the incomplete ledger as a note.
"""

import ipaddress
import secrets
import time
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, NamedTuple, Self

from bench.accounting.journal import RECORD_BYTES, Record, feed, records
from bench.accounting.ledger import Ledger, LedgerResult
from bench.failure import BenchFailure, LoadError, incomplete_ledger
from bench.generator.jobs import (
    RUN_NUMBERS,
    ReadJob,
    SendJob,
    Target,
    inboxes_of,
    mailboxes_of,
    routes_of,
)
from bench.generator.processes import BURST, FENCE, NEXT_STEP, PROBE, STOP, ChildProcess, wait_until
from bench.messages.bodies import BODIES_MIN, HEADLINE, PACK
from deploy.local.layout import BRIDGES
from router.core.directory.clients import Client

CONNECT_SECONDS: Final = 60.0
FENCE_SECONDS: Final = 120.0
IDLE_SECONDS: Final = 1.2
"""The pause between two idle checks: longer than the statistics interval of a local broker."""
LEDGER_SECONDS: Final = 0.5
"""The pause between two readings of the journals, each of which walks over all publishes."""


class LoadProgress(NamedTuple):
    """The counts of a running load, which are a fraction of a second old."""

    published: int
    confirmed: int
    received: int
    reported: int
    waiting: int
    """The messages that are due but not yet published, or that must be resent."""
    senders_connected: int
    recipients_connected: int
    why: str
    """The reason why one of the load's connections is down, or "" if all are up."""

    @property
    def arrived(self) -> int:
        """The number of messages and error reports that were received."""
        return self.received + self.reported


def wait_idle(is_idle: Callable[[], bool], seconds: float) -> bool:
    """Wait until the hub is idle twice in a row; return False on timeout."""
    deadline = time.monotonic() + seconds
    answers = 0
    while answers < 2 and time.monotonic() < deadline:
        answers = answers + 1 if is_idle() else 0
        time.sleep(IDLE_SECONDS)
    return answers == 2


class LoadRun:
    """One load. Use it as a context manager, which ends its processes.

    Methods raise BenchFailure if one of those processes has failed. The broker must be on loopback
    or on the bridge of a local cluster, unless all clients have the ids reserved for the bench.

    - `pairs` are (sender, recipient) clients that exist on the broker with the target's password. A
      client may be the sender of only one pair, and nobody else may read the inboxes. Recipients
      may be on other vhosts.
    - `rate` is the messages per second of all senders together. With 0, each sender publishes as
      fast as confirms come, with `window` messages in flight.
    - `count` is the total number of messages. With 0, sending goes on until `finish`.
    - `burst` is the number of extra messages that `publish_burst` sends at once.
    - `size_bytes`, `pack` and `xml_senders` are explained in `Bodies` and `routes_of`.
    - `dominant_share` is explained in `sender_of`, and needs a `rate`.
    - Without `read_live`, the inboxes are read only at the end.
    - `steps` replace `rate` and `count` by several of each, which `start_step` sends in turn. Each
      pair must then be listed in both directions, and acknowledges the cases that it receives.
    - `on_records` gets the records that the ledger gets.
    """

    def __init__(
        self,
        target: Target,
        pairs: Sequence[tuple[Client, Client]],
        folder: Path,
        *,
        rate: float = 0.0,
        count: int = 0,
        window: int = 200,
        seed: int = 1,
        mix: dict[str, float] | None = None,
        invalid_share: float = 0.0,
        read_live: bool = True,
        bodies: int = BODIES_MIN,
        burst: int = 0,
        size_bytes: int = 0,
        xml_senders: float = 0.0,
        pack: str = PACK.name,
        steps: tuple[tuple[float, int], ...] = (),
        prefetch: int = 300,
        on_records: Callable[[list[Record]], None] = lambda _: None,
        dominant_share: float = 0.0,
    ) -> None:
        if not all(client.is_bench for pair in pairs for client in pair):
            address = ipaddress.IPv4Address(target.address.host)
            if not (address.is_loopback or address in BRIDGES):
                raise ValueError(f"{address} is not a loopback address: a load may not go there")
        self._on_records = on_records
        folder.mkdir(parents=True, exist_ok=True)
        name = secrets.token_hex(4)
        mailboxes = mailboxes_of(pairs)
        routes = routes_of(pairs, xml_senders)
        self._inboxes = inboxes_of(pairs)
        self._clients = [route.sender for route in routes]
        all_clients = [client for pair in pairs for client in pair]
        read_as = {
            queue: client.wire_format.value for client in all_clients for queue in client.inboxes
        }
        self.formats = tuple(read_as[queue] for queue in self._inboxes)
        """The format of each inbox, `json` or `xml`, indexed by a journal record's `place`."""
        # Another run has other numbers, whatever its machine's clock says. All have 18 digits.
        first = (10**7 + secrets.randbelow(9 * 10**7)) * RUN_NUMBERS
        self._send = SendJob(
            target=target,
            routes=routes,
            inboxes=self._inboxes,
            journal=str(folder / f"{name}.sent"),
            seed=seed,
            started=time.time(),
            mix=mix or dict(HEADLINE),
            invalid_share=invalid_share,
            rate=rate,
            count=count,
            window=window,
            bodies=bodies,
            first_number=first,
            burst=burst,
            size_bytes=size_bytes,
            pack=pack,
            steps=steps,
            arrivals_journal=str(folder / f"{name}.read"),
            dominant_share=dominant_share,
        )
        reports = {route.sender: route.reports for route in routes}
        home = target.address.vhost
        vhosts = {
            client.id: client.vhosts[0]
            for client in all_clients
            if client.vhosts and home not in client.vhosts
        }
        self._read = ReadJob(
            target,
            reports,
            mailboxes,
            self._inboxes,
            self._send.arrivals_journal,
            vhosts,
            first,
            prefetch=prefetch,
        )
        self.journals = Path(self._send.journal), Path(self._read.journal)
        """The senders' and the recipients' journals, complete once all inboxes have been read."""
        self._read_live = read_live
        self._sending: ChildProcess | None = None
        self._reading: ChildProcess | None = None
        self._ledger = Ledger()
        self._fed = dict.fromkeys(self.journals, 0)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        for process in (self._sending, self._reading):
            if process is not None:
                process.end()
        if error is not None:
            self._feed()
            error.add_note(incomplete_ledger(self._ledger.verdict()))

    # ---- while it runs ---------------------------------------------------------------------------

    def start(self) -> None:
        """Start the load, and wait until all senders are connected or a publish is confirmed.

        With `read_live`, the recipients are started and connected first.
        """
        if self._read_live:
            self.start_reading()
        self._sending = ChildProcess(
            "bench.generator.senders", self._send, self.journals[0].with_suffix(".sent.stderr")
        )
        self._wait(
            "senders did not connect",
            lambda: (
                self.progress().senders_connected == len(self._clients)
                or self.progress().confirmed > 0
            ),
            CONNECT_SECONDS,
            BenchFailure,
        )

    def start_reading(self) -> ChildProcess:
        """Start the recipients and wait until they are connected, unless they were started."""
        if self._reading is None:
            errors = self.journals[1].with_suffix(".read.stderr")
            self._reading = ChildProcess("bench.generator.recipients", self._read, errors)
            self._wait(
                "recipients did not connect",
                lambda: self.progress().recipients_connected == len(self._read.mailboxes),
                CONNECT_SECONDS,
                BenchFailure,
            )
        return self._reading

    def publish_burst(self) -> None:
        """Make the senders publish `burst` extra messages at once. This needs a fixed `rate`."""
        self._sender.send(BURST)

    def start_step(self) -> None:
        """Make the senders publish the next of the `steps`."""
        self._sender.send(NEXT_STEP)

    def publish_probes(self) -> None:
        """Make each sender publish one message of each type. This needs `steps`."""
        self._sender.send(PROBE)

    @property
    def processes(self) -> tuple[ChildProcess, ChildProcess]:
        """The senders' and the recipients' process, once both are started."""
        assert self._reading is not None
        return self._sender, self._reading

    def ledger_so_far(self) -> LedgerResult:
        """Return the ledger's counts. Its `lost` includes the messages that are under way."""
        self._feed()
        return self._ledger.verdict()

    @property
    def connected(self) -> bool:
        """Whether all senders and recipients are connected."""
        progress = self.progress()
        wanted = len(self._clients), len(self._read.mailboxes)
        return (progress.senders_connected, progress.recipients_connected) == wanted

    def check(self) -> None:
        """Raise BenchFailure if a load process has failed."""
        for process in (self._sending, self._reading):
            if process is not None:
                process.check()

    def progress(self) -> LoadProgress:
        """Return the current counts. Raises LoadError if a load process has failed."""
        sent, read = (self._counts(process) for process in (self._sending, self._reading))
        return LoadProgress(
            published=sent["published"],
            confirmed=sent["confirmed"],
            received=read["received"],
            reported=read["reported"],
            waiting=sent["waiting"],
            senders_connected=sent["connected"],
            recipients_connected=read["connected"],
            why=next(
                (
                    process.why
                    for process in (self._sending, self._reading)
                    if process and process.why
                ),
                "",
            ),
        )

    def wait_received(self, count: int, seconds: float = 60.0) -> None:
        """Wait until `count` messages and reports have been read.

        Raises LoadError after `seconds` without progress.
        """
        self.wait_count("no message arrived", lambda: self.progress().arrived, count, seconds)

    # ---- the end ---------------------------------------------------------------------------------

    def stop_sending(self, seconds: float = 60.0) -> bool:
        """Stop sending new messages; return whether those in flight were confirmed in time.

        If they were not, the senders' process is ended.
        """
        self._sender.send(STOP)
        if self._sender.wait_done(seconds):
            return True
        self._sender.end()
        return False

    def wait_sent(self, seconds: float) -> None:
        """Wait until all `count` messages are confirmed. Raises LoadError after `seconds`."""
        if not self._sender.wait_done(seconds):
            raise LoadError(
                f"not all messages were confirmed in {seconds:.0f} s: "
                f"{self.progress().why or 'no reason'}"
            )

    def finish(
        self, is_idle: Callable[[], bool] | None = None, *, settle_seconds: float = 90.0
    ) -> LedgerResult:
        """End the load and return the ledger's result. The hub must still be running.

        Stop sending, wait until every confirmed message has arrived and the hub is idle, and read
        every inbox to its end. A wait ends after `settle_seconds` without progress, which should
        exceed the 71 s that the hub's retries of a message take. Raises LoadError if an inbox could
        not be read to its end.
        """
        self.stop_sending(settle_seconds)
        self.start_reading()
        # A slow hub has lost nothing: go on as long as fewer are missing.
        while (left := self.missing()) and wait_until(
            lambda: self.missing() < left, settle_seconds, LEDGER_SECONDS
        ):
            pass
        if is_idle is not None:
            wait_idle(is_idle, settle_seconds)
        return self.read_to_the_end()

    def missing(self) -> int:
        """Count the confirmed publishes that have neither arrived nor been reported so far."""
        self.check()
        self._feed()
        return self._ledger.missing()

    def read_to_the_end(self) -> LedgerResult:
        """Read every inbox to its end and return the ledger's result.

        Raises BenchFailure if that takes longer than `FENCE_SECONDS`.
        """
        reading = self.start_reading()
        reading.send(FENCE)
        if not reading.wait_done(FENCE_SECONDS):
            fenced = f"{reading.counts['fenced']} of {len(self._inboxes)} inboxes"
            raise BenchFailure(f"{fenced} could be read to their end: {reading.why or 'no reason'}")
        self._feed()
        return self._ledger.verdict()

    # ---- inside ----------------------------------------------------------------------------------

    @property
    def _sender(self) -> ChildProcess:
        assert self._sending is not None  # started
        return self._sending

    def _counts(self, process: ChildProcess | None) -> Counter[str]:
        if process is None:
            return Counter()
        process.check()
        return process.counts

    def wait_count(
        self, what: str, counted: Callable[[], int], wanted: int, seconds: float
    ) -> None:
        """Wait until `counted` reaches `wanted`. Raises LoadError if it stalls for `seconds`."""
        while (seen := counted()) < wanted:
            self._wait(f"after {seen} of {wanted}, {what}", lambda: counted() > seen, seconds)

    def _wait(
        self,
        what: str,
        test: Callable[[], bool],
        seconds: float,
        error: type[LoadError] = LoadError,
    ) -> None:
        if not wait_until(test, seconds):
            progress = self.progress()
            connected = (
                f"{progress.senders_connected} senders and {progress.recipients_connected} "
                "recipients connected"
            )
            raise error(f"{what} in {seconds:.0f} s: {connected}, {progress.why or 'no reason'}")

    def _feed(self) -> None:
        """Pass the journals' new records to the ledger, and to `on_records`.

        The senders' journal is read last and passed first, so each arrival follows its publish.
        """
        read = self._new_records(self.journals[1])
        found = self._new_records(self.journals[0]) + read
        feed(self._ledger, self._clients, self._inboxes, iter(found))
        self._ledger.compact()
        self._on_records(found)

    def _new_records(self, journal: Path) -> list[Record]:
        found = list(records(journal, self._fed[journal])) if journal.exists() else []
        self._fed[journal] += len(found) * RECORD_BYTES
        return found
