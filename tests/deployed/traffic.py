"""`traffic.py HOST TLS_FOLDER`: one client sends to another under the ledger, and both come back
after every cut.

Each line on standard input is answered by the number of messages that have arrived. At its end the
verdict is printed.
"""

import itertools
import json
import secrets
import statistics
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from bench.ledger import Ledger, LedgerResult
from tests.deployed.documents import RECIPIENT, SENDER, VHOST
from tests.support.amqp import Amqp, Closed, Lost, Properties
from tests.support.messages import encoded, message
from tests.support.party import is_marked
from tests.support.tls import context

PAUSE_SECONDS: Final = 0.1
SILENCE_SECONDS: Final = 20.0
CONNECT_SECONDS: Final = 4.0
"""A client gives up a silent connection, and a silent address, as
docs/protocol.md#when-a-machine-dies advises."""
SETTLE_SECONDS: Final = 180.0
INBOX: Final = f"{RECIPIENT}.in.message"


class Outcome(msgspec.Struct):
    verdict: LedgerResult
    longest_gap_seconds: float
    median_confirm_seconds: float
    median_delivery_seconds: float


class Traffic:
    def __init__(self, host: str, tls: Path) -> None:
        self._host, self._tls = host, tls
        self._prefix = f"{SENDER}_{secrets.token_hex(4)}"
        self._numbers = itertools.count(1)
        self._ledger, self._lock = Ledger(), threading.Lock()
        self._stop = threading.Event()
        self.arrived: dict[int, float] = {}
        """Number -> when it first came."""
        self._published_at: dict[int, float] = {}
        self._confirm_seconds: list[float] = []
        self._sender = self._keep(SENDER, self._send, self._stop)
        self._keep(RECIPIENT, self._read, threading.Event())

    def finish(self) -> Outcome:
        self._stop.set()
        self._sender.join()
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
                        self._host, 5671, VHOST, client, secret, connect_seconds=CONNECT_SECONDS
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
            body = encoded(message(SENDER, RECIPIENT, identifier=f"{self._prefix}_{number}"))
            with self._lock:
                self._ledger.published(self._prefix, number, INBOX)
                self._published_at[number] = time.monotonic()
            amqp.publish("hubsante", f"{SENDER}.out.message", body, properties)
            if amqp.confirm(SILENCE_SECONDS):
                with self._lock:
                    self._ledger.confirmed(self._prefix, number)
                    self._confirm_seconds.append(time.monotonic() - self._published_at[number])

    def _read(self, amqp: Amqp) -> None:
        amqp.consume(INBOX, prefetch=50)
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
                        prefix, int(number), is_marked(arrived), INBOX, 0, arrived.redelivered
                    )
            amqp.ack(arrived)


if __name__ == "__main__":
    traffic = Traffic(sys.argv[1], Path(sys.argv[2]))
    for _ in sys.stdin:
        print(len(traffic.arrived), flush=True)
    print(msgspec.json.encode(traffic.finish()).decode())
