"""The size of a full history, and the time of its reports: `python -m bench.micro.history`.

The history has 300 clients and 3 000 keys of messages a day, drawn anew each day from 30 000. Each
client also has both histograms, errors, its presence and its certificate.
"""

import argparse
import random
import time
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from bench.micro.served import served
from router.core.directory.clients import Client
from router.core.directory.version import Content
from storage.database import transaction
from watch.history import days
from watch.history.calendar import day_of, end_of, start_of
from watch.history.copies import Copy
from watch.history.counting import count_presence
from watch.process.store import Store

CLIENTS: Final = [f"fr.health.samu{number:03}" for number in range(300)]
CONTENT: Final = Content(tuple(Client(it, editor=f"vendor{it[-1]}") for it in CLIENTS))
KEYS_A_DAY: Final = 3000
MODELS: Final = ("RS-EDA", "RC-EDA", "RS-RI", "RS-SR", "GEO-POS")


def make_day(day: date, chance: random.Random) -> days.Additions:
    at = start_of(day) + 3600
    new = count_presence(dict.fromkeys(CLIENTS, True), dict.fromkeys(CLIENTS, 2e9), at, 86_400)
    new.extend(days.SEEN, (), start_of(day), start_of(day), end_of(day) - 1)
    for number in chance.sample(range(10 * KEYS_A_DAY), KEYS_A_DAY):
        sender = CLIENTS[number % 300]
        reader = CLIENTS[(number + 1 + number // 1500) % 300]
        route = sender, sender, reader, reader, MODELS[number // 300 % 5]
        new.put(day, days.MESSAGES, (*route, "v3", "v3", "delivered"), chance.randrange(1, 999))
    for client in CLIENTS:
        for section, buckets in ((days.TO_INBOX, 3), (days.TO_ACKNOWLEDGEMENT, 38)):
            for bucket in chance.sample(range(buckets, buckets + 25), 12):
                new.put(day, section, (client, str(bucket)), chance.randrange(1, 500))
        for role in ("sent", "received"):
            new.put(day, days.LAST_USE, (client, "v3", role), int(1000 * at))
        error = client, "RS-EDA", "v3", "300", f"patient.field{chance.randrange(10)}", "type"
        new.put(day, days.ERRORS, error, 3)
        for section in (days.FIRST_ERROR, days.LAST_ERROR):
            new.put(day, section, error, int(1000 * at))
    return new


def fill(file: Path, today: date, count: int) -> None:
    chance = random.Random(1)  # noqa: S311
    with closing(Store(file, may_create=True)) as store:
        for ago in range(count):
            with transaction(store.database):
                store.history.append(make_day(today - timedelta(ago), chance), 1)
                store.history.fold()
        copy = Copy.of_day(store.history.day((today, 1)))
    print(
        f"file: {file.stat().st_size / 1e6:.1f} MB; a day's copy: {len(copy.packed) / 1e3:.0f} kB"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, default=400)
    parser.add_argument("--file", type=Path, help="keep the history in this file, or use it again")
    options = parser.parse_args()
    today = day_of(time.time())
    with TemporaryDirectory() as folder:
        file = options.file or Path(folder, "watch.sqlite")
        if not file.exists():
            fill(file, today, options.days)
        with served(file, Path(folder), CONTENT) as timed:
            last_month = f"{today.replace(day=1) - timedelta(1):%Y-%m}"
            for period in (("--month", last_month), ("--since", "365d")):
                for kind in ((), ("--by", "sender,model"), ("errors",)):
                    seconds, _ = timed("report", *kind, *period, "--json")
                    print(f"hubex report {' '.join((*kind, *period))}: {seconds:.2f} s")


if __name__ == "__main__":
    main()
