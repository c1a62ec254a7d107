"""Saves the evidence of a failed chaos run, without any payload.

The evidence is all logs, the load's journals, and a table of duplicates that arrived without the
duplicate flag.
"""

import shutil
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from bench.accounting.journal import NOWHERE, Record, RecordKind, records
from bench.generator.jobs import inboxes_of, routes_of
from deploy.local import LocalCluster
from router.core.directory.clients import Client

JOURNALS: Final = ("*.sent", "*.read")
COPIES_HEADING: Final = (
    "message",
    "at_s",
    "what",
    "inbox",
    "marked",
    "redelivered",
    "delivery_count",
    "connection",
    "publish",
    "first_seen_ms",
)
_READ: Final = (RecordKind.RECEIVED, RecordKind.REREAD)


def keep(
    cluster: LocalCluster, folder: Path, results: Path, pairs: Sequence[tuple[Client, Client]]
) -> Path:
    """Copy a run's logs and journals from `folder` to a new folder in `results`; return its path.

    Raises OSError.
    """
    kept = results / f"{time.strftime('%Y%m%dT%H%M%S')}-chaos-logs"
    sources = {node.short_name: node.folder / "log" for node in cluster.nodes} | {"router": folder}
    if cluster.balancer:
        sources["balancer"] = cluster.balancer.folder
    for name, source in sources.items():
        (kept / name).mkdir(parents=True, exist_ok=True)
        for log in (*source.glob("*.log*"), *source.glob("*.stderr")):
            shutil.copyfile(log, kept / name / log.name)
    senders = [line.sender for line in routes_of(pairs)]
    inboxes = inboxes_of(pairs)
    for journal in (path for pattern in JOURNALS for path in (folder / "load").glob(pattern)):
        shutil.copyfile(journal, kept / journal.name)
        if rows := [
            "\t".join(row) for row in unmarked_copies(list(records(journal)), senders, inboxes)
        ]:
            table = kept / f"{journal.name}.copies.tsv"
            table.write_text("\n".join(("\t".join(COPIES_HEADING), *rows, "")), encoding="utf-8")
    return kept


def unmarked_copies(
    journal: Iterable[Record], senders: Sequence[str], inboxes: Sequence[str]
) -> Iterator[tuple[str, ...]]:
    """Yield a row for each delivery of a message that arrived twice without the duplicate flag.

    The columns are those of `COPIES_HEADING`.
    """
    readings: dict[tuple[int, int], list[Record]] = {}
    for record in journal:
        if record.kind in _READ and record.client != NOWHERE:
            readings.setdefault((record.client, record.number), []).append(record)
    for (client, number), deliveries in readings.items():
        if (
            sum(record.kind == RecordKind.RECEIVED and not record.marked for record in deliveries)
            > 1
        ):
            for record in deliveries:
                yield (
                    f"{senders[client]}_{number}",
                    f"{record.nanoseconds / 1e9:.6f}",
                    RecordKind(record.kind).name.lower(),
                    inboxes[record.place],
                    *(
                        str(int(fact))
                        for fact in (record.marked, record.redelivered, record.delivery_count)
                    ),
                    *(str(fact) for fact in (record.connection, record.publish, record.first_seen)),
                )
