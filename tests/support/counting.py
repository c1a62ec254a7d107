"""From a worker's counts to /metrics, without the processes between."""

import msgspec

from router.observe.metrics import Counts, MetricUpdate
from router.process.supervisor_metrics import WorkerMetrics


def added_up(counts: Counts, totals: WorkerMetrics | None = None, worker: int = 0) -> WorkerMetrics:
    """`totals`, or new ones, with all that has changed in a worker's counts, as it comes over the
    link."""
    totals = totals or WorkerMetrics()
    for part in counts.changes():
        totals.take(
            worker, msgspec.json.decode(msgspec.json.encode(part), type=tuple[MetricUpdate, ...])
        )
    return totals
