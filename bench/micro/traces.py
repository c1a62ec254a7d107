"""The size of the watch's traces, and the time of `hubex trace` with its start, without a broker.

The arguments are numbers of traces: `python -m bench.micro.traces 1000000 10000000`.

The traces are 29 days of cases among 300 clients: five messages each, with their acknowledgements.
"""

import os
import random
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from bench.interference import warning_if_busy
from bench.micro.served import ROUNDS, served
from router.observe.events import Action, MessageEvent, message_event
from storage.database import transaction
from watch.process.store import Store
from watch.traces.index import Index

CLIENTS: Final = [f"fr.health.samu{number}" for number in range(100, 400)]
SECONDS: Final = 29 * 86_400
CASE_MESSAGES: Final = 5
OPEN_CASES: Final = 1000
"""So many cases go on at once, so that the messages of one lie apart."""


def make_events(count: int) -> Iterator[MessageEvent]:
    """Yield `count` events, in which all that is random in real ones is random too."""
    chance = random.Random(1)  # noqa: S311
    began = time.time() - SECONDS

    def event(number: int, sender: str, recipient: str, **fields: str) -> MessageEvent:
        return message_event(
            Action.FORWARDED,
            at=datetime.fromtimestamp(began + SECONDS * number / count, UTC),
            worker=chance.randrange(2),
            host=f"hub-{chance.randrange(3)}",
            vhost="15-15_v2.1",
            distribution_id=f"{sender}_{uuid.UUID(int=chance.getrandbits(128))}",
            sender=sender,
            client=sender,
            recipient=recipient,
            queue=f"{recipient}.{'ack' if 'references' in fields else 'message'}",
            body_sha256=chance.randbytes(32).hex(),
            body_bytes=chance.randrange(1000, 9000),
            duration_ns=chance.randrange(2_000_000, 30_000_000),
            **fields,
        )

    for number in range(count // 2):
        case = number // (CASE_MESSAGES * OPEN_CASES) * OPEN_CASES + number % OPEN_CASES
        sender = CLIENTS[case % len(CLIENTS)]
        recipient = chance.choice(CLIENTS)
        about = {"kind": "Report", "use_case": "RC-EDA", "case_id": f"{sender}.DRFR{case:09}"}
        message = event(2 * number, sender, recipient, **about)
        yield message
        about = {"kind": "Ack", "use_case": "RC-REF", "references": message.distribution_id}
        yield event(2 * number + 1, recipient, sender, **about)


def fill(file: Path, count: int) -> MessageEvent:
    """Store `count` events, and return the first."""
    events = make_events(count)
    with closing(Store(file, may_create=True)) as store:
        while batch := list(islice(events, 1024)):
            with transaction(store.database):
                # A new index has not read the clock yet, so it takes each date as it is given.
                Index(store.database).add(batch, batch[-1].at.timestamp())
        return store.index.following(0, 1).events[0].event


def measure(count: int, folder: Path) -> None:
    file = folder / "watch.sqlite"
    first = fill(file, count)
    print(f"{count} traces: {file.stat().st_size / count:.0f} bytes each")
    searches = {
        "id": [first.distribution_id],
        "case": [first.case_id],
        "end of a case": [first.case_id[-4:], "--from", first.sender],
        "silent client": ["--from", "fr.health.samu999", "--since", "30d"],
        "pair of clients": ["--from", CLIENTS[0], "--to", CLIENTS[1], "--since", "30d"],
        "usual client": ["--from", first.sender, "--since", "30d"],
    }
    with served(file, folder) as timed:
        for name, words in searches.items():
            began = _cpu_seconds()
            seconds, output = timed("trace", "--json", *words)
            cpu = f"{(_cpu_seconds() - began) / ROUNDS:.2f} s of CPU"
            count = len(output.splitlines())
            print(f"  {name}: {seconds:.2f} s, {cpu}, for {count} messages", flush=True)


def _cpu_seconds() -> float:
    """Return the CPU time so far of the watch's pages, which run here, and of the commands."""
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


if __name__ == "__main__":
    for size in sys.argv[1:]:
        with TemporaryDirectory() as temporary, warning_if_busy(print):
            measure(int(size), Path(temporary))
