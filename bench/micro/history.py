"""What the history costs a watch: `python -m bench.micro.history --clients 1000`.

Each client writes to 10 others in 8 models, and is acknowledged. It also has both histograms,
errors, its presence and its certificate. The command prints the size of the history, the CPU time
that counting takes, and the time and the watch's memory for each kind of report.
"""

import argparse
import multiprocessing
import random
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from itertools import product
from pathlib import Path
from subprocess import DEVNULL
from tempfile import TemporaryDirectory
from typing import Final

from bench.interference import warning_if_busy
from bench.micro.served import served
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from router.observe.events import Action, MessageEvent, message_event
from storage.database import transaction
from watch.history import days
from watch.history.calendar import day_of, end_of, start_of
from watch.history.copies import Copy
from watch.history.coverage import BatchTimes
from watch.history.vocabulary import Vocabulary
from watch.process.run import ROUND_SECONDS, TRIM_SECONDS, least_rest_seconds
from watch.process.store import Store
from watch.stream.event_time import Stamp

PARTNERS: Final = 10
MODELS: Final = ("RS-EDA", "RC-EDA", "RS-EDA-MAJ", "RS-DR", "RS-RR", "RS-RI", "RS-SR", "GEO-POS")
MESSAGES_PER_SECOND: Final = 30
BATCHES_PER_SECOND: Final = 10
COUNTED_SECONDS: Final = 1800
ORIGIN: Final = 1
REPORTS: Final = (
    (),
    ("errors",),
    ("errors", "--trial"),
    ("--by", "sender,model"),
    ("--by", "sender,recipient,model"),
    ("--by", "sender,day"),
    ("--by", "sender,recipient,day"),
)


def directory_of(count: int) -> Content:
    ids = (f"fr.health.samu{number:03}" for number in range(count))
    clients = tuple(Client(each, editor=f"vendor{each[-1]}", vhosts=("v",)) for each in ids)
    return Content(clients, vhosts=(Vhost("v", "v3"),))


CONTENT: Final = directory_of(300)


def routes(content: Content) -> Iterator[tuple[Client, Client, str]]:
    """Yield each sender, recipient and model."""
    clients = content.clients
    for number, step, model in product(range(len(clients)), range(PARTNERS), (*MODELS, "RC-REF")):
        yield clients[number], clients[(number + 1 + 7 * step) % len(clients)], model


def make_day(store: Store, content: Content, day: date, chance: random.Random) -> days.Figures:
    at = start_of(day) + 3600
    ids = [client.id for client in content.clients]
    tally = store.tally()
    tally.count_presence(dict.fromkeys(ids, True), at, 86_400)
    tally.count_certificates(dict.fromkeys(ids, 2e9), at)
    new = tally.history
    for section in (days.COUNTED, days.OBSERVED):
        new.add_period(section, start_of(day), min(end_of(day), time.time()))
    for sender, reader, model in routes(content):
        route = sender.id, sender.id, reader.id, reader.id, model, "v3", "v3", "delivered"
        key: tuple[str, ...] = *route, sender.editor, reader.editor, "v", "v", ""
        new.put(day, days.MESSAGES, key, chance.randrange(1, 99))
    for client in content.clients:
        for section, buckets in ((days.TO_INBOX, 3), (days.TO_ACKNOWLEDGEMENT, 38)):
            for bucket in chance.sample(range(buckets, buckets + 25), 12):
                new.put(day, section, (client.id, str(bucket)), chance.randrange(1, 500))
        for role in ("sent", "received"):
            new.put(day, days.LAST_USE, (client.id, "v3", role), int(1000 * at))
        field = f"patient.field{chance.randrange(10)}"
        error = client.id, client.editor, "RS-EDA", "v3", "300", field, "type"
        tried = client.id, client.editor, "v", "next"
        for model in (*MODELS, "RC-REF"):
            new.put(day, days.TRIAL, (*tried, model, "passed"), chance.randrange(1, 999))
        new.put(day, days.TRIAL, (*tried, "RS-EDA", "refused"), 3)
        errors = {days.OF_ERRORS: error, days.OF_TRIAL_ERRORS: (*tried, "RS-EDA", field, "enum")}
        for (counts, *times), key in errors.items():
            new.put(day, counts, key, 3)
            for section in times:
                new.put(day, section, key, int(1000 * at))
    return new[day]


def fill(file: Path, today: date, count: int, content: Content = CONTENT) -> None:
    """Write a history of some days. All but today repeat yesterday's counts, which is quicker."""
    chance = random.Random(1)  # noqa: S311
    with closing(Store(file, may_create=True)) as store, transaction(store.database):
        history = store.history
        for day in (today, today - timedelta(1)):
            history.merge(days.Day(day, ORIGIN, make_day(store, content, day, chance)), ORIGIN)
        for earlier in (today - timedelta(ago) for ago in range(2, count)):
            store.database.execute(
                """INSERT INTO history_section
                SELECT section, ?, origin, columns FROM history_section WHERE day = ?""",
                (earlier.isoformat(), day.isoformat()),
            )
            whole = {str(int(start_of(earlier))): int(end_of(earlier))}
            store.database.execute(
                "DELETE FROM history_section WHERE day = ? AND section IN (?, ?)",
                (earlier.isoformat(), days.COUNTED, days.OBSERVED),
            )
            periods = {earlier: {days.COUNTED: whole, days.OBSERVED: whole}}
            history.append(days.Additions(periods), ORIGIN)
        history.fold()


def counting_share(file: Path, content: Content) -> float:
    """Return the share of a core that counting takes on a full day, with one copy of that day.

    This plays what a watch does for the history and the last 24 hours, without the traces.
    """
    chance = random.Random(2)  # noqa: S311
    all_routes = list(routes(content))
    vocabulary = Vocabulary(content)
    is_connected = {client.id: True for client in content.clients}
    certificate_ends = dict.fromkeys(is_connected, 2e9)
    round_batches = int(BATCHES_PER_SECOND * max(ROUND_SECONDS, least_rest_seconds(content)))
    began = max(time.time() - COUNTED_SECONDS, start_of(day_of(time.time())))
    spent_seconds = 0.0
    with closing(Store(file, may_create=True)) as store:
        for number in range(1, COUNTED_SECONDS * BATCHES_PER_SECOND):
            seconds = number / BATCHES_PER_SECOND
            at = began + seconds
            chosen = chance.choices(all_routes, k=MESSAGES_PER_SECOND // BATCHES_PER_SECOND)
            events = [_delivery(at, *route) for route in chosen]
            batch = BatchTimes(Stamp("hub/0.a", number, seconds, seconds), at, seconds, (at,))
            before = time.process_time()
            with store.history.changed_coverage() as coverage:
                tally = store.tally(vocabulary)
                coverage.hear(batch, at, tally.history)
                tally.count(events)
                store.add(tally, ORIGIN)
            if number % round_batches == 0:
                store.observe(is_connected, certificate_ends, is_continued=True)
            if number % int(TRIM_SECONDS * BATCHES_PER_SECOND) == 0:
                with transaction(store.database):
                    store.history.trim(began + seconds // 600 * 600, ORIGIN)
            spent_seconds += time.process_time() - before
        before = time.process_time()
        copy = Copy.of_day(store.history.day((day_of(began), ORIGIN)))
        copy_seconds = time.process_time() - before
    print(f"a day's copy: {len(copy.packed) / 2**20:.2f} MiB, made in {copy_seconds:.1f} s")
    return spent_seconds / COUNTED_SECONDS + copy_seconds / 86_400


def _delivery(at: float, sender: Client, reader: Client, model: str) -> MessageEvent:
    return message_event(
        Action.FORWARDED,
        at=datetime.fromtimestamp(at, UTC),
        sender=sender.id,
        client=sender.id,
        recipient=reader.id,
        queue=f"{reader.id}.in.message",
        vhost="v",
        use_case=model,
        duration_ns=5_000_000,
    )


def time_reports(file: Path, clients: int) -> None:
    """Serve the file in this process, which has done nothing else, and print each report's cost."""
    last_month = f"{day_of(time.time()).replace(day=1) - timedelta(1):%Y-%m}"
    with served(file, file.parent, directory_of(clients), stdout=DEVNULL) as timed:
        print(f"the server alone: {_peak_mib()} MiB")
        for period, kind in product((("--month", last_month), ("--since", "365d")), REPORTS):
            words = "report", *kind, *period
            try:
                result = f"{timed(*words, '--json')[0]:.2f} s"
            except SystemExit as refusal:
                result = str(refusal).strip()[:60]
            print(
                f"hubex {' '.join(words)}: {result}; at most {_peak_mib()} MiB so far", flush=True
            )


def _peak_mib() -> int:
    """Return this program's largest resident memory. `ru_maxrss` would include its parent's."""
    status = dict(line.split(":", 1) for line in Path("/proc/self/status").read_text().splitlines())
    return int(status["VmHWM"].split()[0]) // 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=300)
    parser.add_argument("--days", type=int, default=400)
    options = parser.parse_args()
    content = directory_of(options.clients)
    with TemporaryDirectory() as folder, warning_if_busy(print):
        file = Path(folder, "watch.sqlite")
        fill(file, day_of(time.time()), options.days, content)
        print(f"file: {file.stat().st_size / 2**20:.0f} MiB")
        print(f"counting: {counting_share(file, content):.2%} of a core", flush=True)
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as other_process:
            other_process.submit(time_reports, file, options.clients).result()


if __name__ == "__main__":
    main()
