"""A bug parks the messages of a client, each with its report; after the fix each is replayed."""

import subprocess
import sys
from collections.abc import Callable

from bench.accounting.journal import Record, RecordKind, records
from bench.generator.load_run import LoadRun
from bench.generator.processes import wait_until
from tests.support.hub import Hub
from tests.support.sabotage.allergic import VICTIM

CLIENTS = 4
EACH = 20
BUG = "internal_error"


def hubex(hub: Hub, *arguments: str) -> str:
    command = [sys.executable, "-c", "from cli.app import main; main()", *arguments]
    done = subprocess.run(
        [*command, "--config", str(hub.config)], capture_output=True, text=True, timeout=60
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def of_victim(load: LoadRun, kind: RecordKind, copies: int) -> list[Record]:
    """What came of the victim's messages, once so many have; the victim is the first client of the
    run."""

    def found() -> list[Record]:
        return [
            record
            for record in records(load.journals[1])
            if record.kind == kind and record.client == 0
        ]

    assert wait_until(lambda: len(found()) >= copies, 60.0), f"{len(found())} of {copies}"
    return found()


def test_messages_parked_because_of_a_bug_are_delivered_once_when_replayed_after_the_fix(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    assert hub.clients[0].id == VICTIM
    with hub.load(count=CLIENTS * EACH) as load:
        with hub.run("allergic") as router:
            router.wait_ready()
            load.start()
            load.wait_received(CLIENTS * EACH)
            reports = of_victim(load, RecordKind.REPORTED, EACH)
            assert {record.place for record in reports} == {500} and not any(
                record.marked for record in reports
            )
            listed = hubex(hub, "parked", "list", "--reason", BUG)
            assert f"{EACH} parked messages" in listed
            assert sum(f"{VICTIM}_{record.number}" in listed for record in reports) == EACH
            # Replayed into the same bug, each is parked again, and its sender is told again.
            assert f"{EACH} replayed" in hubex(hub, "parked", "replay", "--all", "--reason", BUG)
            again = of_victim(load, RecordKind.REPORTED, 2 * EACH)[EACH:]
            assert {record.number for record in again} == {record.number for record in reports}
            assert all(record.marked for record in again)
            assert f"{EACH} parked messages" in hubex(hub, "parked", "list")
            assert router.stop() == 0
        with hub.run() as router:
            router.wait_ready()
            assert f"{EACH} replayed" in hubex(hub, "parked", "replay", "--all", "--reason", BUG)
            verdict = load.finish(hub.idle)
            assert router.stop() == 0
        delivered = of_victim(load, RecordKind.RECEIVED, EACH)
    assert verdict.ok, verdict.faults
    assert verdict.confirmed == verdict.delivered == CLIENTS * EACH
    assert verdict.reports_by_code == {500: 2 * EACH} and verdict.parked == 0
    assert len(delivered) == len({record.number for record in delivered}) == EACH
    assert all(record.marked for record in delivered)
