"""`traffic.py HOST TLS_FOLDER`: one client sends to another under the ledger, and both come back
after every cut.

Each line on standard input is answered by the number of messages that have arrived. At its end the
verdict is printed.

With `--unread`, a few messages go the other way, and are read only at the end of standard input.
"""

import itertools
import json
import secrets
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

from bench.accounting.ledger import Ledger, LedgerResult
from tests.deployed.documents import RECIPIENT, SENDER, VHOST
from tests.support.amqp import Amqp, Closed, Lost, Properties
from tests.support.messages import encoded, message
from tests.support.party import is_marked
from tests.support.tls import context
from tests.support.waiting import wait_until

PAUSE_SECONDS: Final = 0.1
SILENCE_SECONDS: Final = 20.0
CONNECT_SECONDS: Final = 4.0
"""A client gives up a silent connection, and a silent address, as
docs/protocol.md#when-a-machine-dies advises."""
HEARTBEAT_SECONDS: Final = 4
"""Without a heartbeat, a node would go on delivering to a reader whose balancer has died."""
SETTLE_SECONDS: Final = 180.0
UNREAD: Final = 100


class Outcome(msgspec.Struct):
    verdict: LedgerResult
    longest_gap_seconds: float
    median_confirm_seconds: float
    median_delivery_seconds: float


class Traffic:
    def __init__(self, host: str, tls: Path, sender: str, recipient: str) -> None:
        self._host, self._tls = host, tls
        self._sender, self._recipient = sender, recipient
        self._inbox = f"{recipient}.in.message"
        self._prefix = f"{sender}_{secrets.token_hex(4)}"
        self._numbers = itertools.count(1)
        self._ledger, self._lock = Ledger(), threading.Lock()
        self._stop = threading.Event()
        self.arrived: dict[int, float] = {}
        """Number -> when it first came."""
        self._published_at: dict[int, float] = {}
        self._confirm_seconds: list[float] = []
        self._sending = self._keep(sender, self._send, self._stop)

    def start_reading(self) -> None:
        self._keep(self._recipient, self._read, threading.Event())

    def stop_sending(self, after_confirms: int = 0) -> None:
        wait_until(
            "enough are confirmed",
            lambda: len(self._confirm_seconds) >= after_confirms,
            SETTLE_SECONDS,
        )
        self._stop.set()
        self._sending.join()

    def finish(self) -> Outcome:
        self.stop_sending()
        deadline = time.monotonic() + SETTLE_SECONDS
        while True:
            with self._lock:
                if not self._ledger.missing() or time.monotonic() > deadline:
                    gaps = (
                        later - earlier
                        for earlier, later in itertools.pairwise(self.arrived.values())
                    )
                    deliveries = [
                        at - self._published_at[number] for number, at in self.arrived.items()
                    ]
                    medians = map(statistics.median, (self._confirm_seconds, deliveries))
                    return Outcome(self._ledger.verdict(), max(gaps, default=0.0), *medians)
            time.sleep(1)

    def _keep(
        self, client: str, work: Callable[[Amqp], None], stop: threading.Event
    ) -> threading.Thread:
        def run() -> None:
            secret = context(self._tls / "ca.pem", self._tls / "clients" / f"{client}.pem")
            while not stop.wait(0.5):
                with (
                    suppress(OSError, Lost, Closed),
                    Amqp(
                        self._host,
                        5671,
                        VHOST,
                        client,
                        secret,
                        connect_seconds=CONNECT_SECONDS,
                        heartbeat_seconds=HEARTBEAT_SECONDS,
                    ) as amqp,
                ):
                    work(amqp)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def _send(self, amqp: Amqp) -> None:
        properties = Properties(content_type="application/json", delivery_mode=2)
        while not self._stop.wait(PAUSE_SECONDS):
            number = next(self._numbers)
            body = encoded(
                message(self._sender, self._recipient, identifier=f"{self._prefix}_{number}")
            )
            with self._lock:
                self._ledger.published(self._prefix, number, self._inbox)
                self._published_at[number] = time.monotonic()
            amqp.publish("hubsante", f"{self._sender}.out.message", body, properties)
            if amqp.confirm(SILENCE_SECONDS):
                with self._lock:
                    self._ledger.confirmed(self._prefix, number)
                    self._confirm_seconds.append(time.monotonic() - self._published_at[number])

    def _read(self, amqp: Amqp) -> None:
        amqp.consume(self._inbox, prefetch=50)
        while arrived := amqp.next(SILENCE_SECONDS):
            prefix, _, number = json.loads(arrived.body)["distributionID"].rpartition("_")
            with self._lock:
                if prefix != self._prefix:
                    pass  # of the guide's own commands, or of an earlier run
                elif arrived.redelivered and int(number) in self.arrived:
                    self._ledger.reread()
                else:
                    self.arrived.setdefault(int(number), time.monotonic())
                    self._ledger.received(
                        prefix, int(number), is_marked(arrived), self._inbox, 0, arrived.redelivered
                    )
            amqp.ack(arrived)


@contextmanager
def unread_messages(process: subprocess.Popen[str], run: Callable[[str], str]) -> Iterator[None]:
    """Keep messages in an inbox during the block, and then check that each of them arrives.

    `process` is this program with `--unread`, and `run` runs a command where rabbitmqctl works.
    """

    def waiting() -> int:
        listed = run(f"rabbitmqctl -s list_queues -p {VHOST} name messages_ready")
        return int(dict(map(str.split, listed.splitlines()))[f"{SENDER}.in.message"])

    with process:
        assert process.stdout and process.stdout.readline() == "sent\n"
        wait_until("they are in the inbox", lambda: waiting() >= UNREAD, SETTLE_SECONDS)
        yield
        verdict = msgspec.json.decode(process.communicate()[0], type=Outcome).verdict
    print(f"unread: {verdict.confirmed} confirmed, {verdict.delivered} delivered afterwards")
    assert verdict.ok and verdict.delivered >= UNREAD, verdict


def main(host: str, tls: str, *options: str) -> None:
    if "--unread" in options:
        traffic = Traffic(host, Path(tls), sender=RECIPIENT, recipient=SENDER)
        traffic.stop_sending(after_confirms=UNREAD)
        print("sent", flush=True)
        sys.stdin.read()
        traffic.start_reading()
    else:
        traffic = Traffic(host, Path(tls), sender=SENDER, recipient=RECIPIENT)
        traffic.start_reading()
        for _ in sys.stdin:
            print(len(traffic.arrived), flush=True)
    print(msgspec.json.encode(traffic.finish()).decode())


if __name__ == "__main__":
    main(*sys.argv[1:])
