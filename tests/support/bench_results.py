"""Sample results and journal records of a bench."""

from bench.accounting.journal import Record, RecordKind
from bench.accounting.ledger import Ledger, LedgerResult
from bench.reports.benchmark_result import ROUTER, SHOVEL, Result, Round, RunOptions
from bench.resource_usage import Machine

MACHINE = Machine(
    "A CPU", 2, 2**34, "6.1", "3.11.7", {"aiormq": "7.2"}, {"rabbitmq": "3.10.8", "erlang": "25"}
)
OPTIONS = RunOptions(
    messages=1000, run_up=100, rounds=3, clients=5, workers=2, prefetch=64, seed=1, mix="rc-eda",
    forwarders=(ROUTER, SHOVEL),
)  # fmt: skip


def verdict(lost: int = 0) -> LedgerResult:
    ledger = Ledger()
    for number in range(lost):
        ledger.published("fr.health.a", number)
        ledger.confirmed("fr.health.a", number)
    return ledger.verdict()


def a_round(number: int, forwarder: str, seconds: float, lost: int = 0) -> Round:
    return Round(
        number=number,
        forwarder=forwarder,
        messages=1000,
        seconds=seconds,
        cpu_seconds=0.04 if forwarder == ROUTER else 0.0,
        broker_cpu_seconds=0.1,
        yardstick_us=8.0,
        workers_rss_bytes=(40 * 2**20, 41 * 2**20) if forwarder == ROUTER else (),
        verdict=verdict(lost),
    )


def a_result(*rounds: Round) -> Result:
    return Result(
        command="run",
        started="2026-01-01T00:00:00+0000",
        options=OPTIONS,
        body_bytes_mean=3300.0,
        machine=MACHINE,
        load_before=0.2,
        rounds=rounds,
    )


MS = 1_000_000
FORMATS = ("json", "xml")


def record(kind: RecordKind, number: int, at_ms: float, place: int = 0, client: int = 0) -> Record:
    return Record(
        kind=kind,
        marked=0,
        client=client,
        place=place,
        redelivered=0,
        delivery_count=0,
        connection=0,
        digest=0,
        publish=0,
        first_seen=0,
        number=number,
        nanoseconds=int(at_ms * MS),
    )
