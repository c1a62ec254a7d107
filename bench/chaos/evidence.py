"""Saves the evidence of a failed run: all logs, the load's journals, and a table of unmarked
duplicates.

None of it contains payload.
"""

import shutil
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from bench.job import inboxes_of, routes_of
from bench.journal import NOWHERE, Record, RecordKind, records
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
    """Copy the logs and journals of the run in `folder` into a new folder of `results`; return it.
    Raises OSError."""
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
    found: Iterable[Record], senders: Sequence[str], inboxes: Sequence[str]
) -> Iterator[tuple[str, ...]]:
    """Yield a row under `COPIES_HEADING` for every reading of each message that arrived unmarked
    more than once."""
    readings: dict[tuple[int, int], list[Record]] = {}
    for each in found:
        if each.kind in _READ and each.client != NOWHERE:
            readings.setdefault((each.client, each.number), []).append(each)
    for (client, number), of_message in readings.items():
        if sum(each.kind == RecordKind.RECEIVED and not each.marked for each in of_message) > 1:
            for each in of_message:
                yield (
                    f"{senders[client]}_{number}",
                    f"{each.nanoseconds / 1e9:.6f}",
                    RecordKind(each.kind).name.lower(),
                    inboxes[each.place],
                    *(
                        str(int(fact))
                        for fact in (each.marked, each.redelivered, each.delivery_count)
                    ),
                    *(str(fact) for fact in (each.connection, each.publish, each.first_seen)),
                )
