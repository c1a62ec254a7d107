"""Counts the instructions that a message costs a worker or a watch, with valgrind's tool callgrind.

Unlike a time, the count does not depend on what else the machine does. `count_instructions` runs
this module as a program under callgrind (docs/how-to/contributors/measure.md#count-instructions).
"""

import csv
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bench.micro.data_path import BATCH_MESSAGES, SCENARIOS, DataPath, make_batches
from bench.micro.watch_path import WatchPath, make_event_batches
from router.process.machine import exclude_from_collections

LAST_RELEASE: Final = Path(__file__).with_name("instructions.csv")
"""A CSV file with each scenario's name, description and count (thousands) in the last release."""
WATCH: Final = "watch"
SCENARIO_NAMES: Final = (*SCENARIOS, WATCH)
WARM_UP_BATCHES: Final = 4
COUNTED_BATCHES: Final = 2


class CountError(Exception):
    """The instructions could not be counted. The text says why."""


def count_instructions(scenarios: Sequence[str]) -> list[float]:
    """Return the instructions for one message of each scenario. Raises CountError."""
    unknown = [name for name in scenarios if name not in SCENARIO_NAMES]
    if unknown:
        raise CountError(
            f"no message is called {unknown[0]}; there are {', '.join(SCENARIO_NAMES)}"
        )
    if not (shutil.which("valgrind") and shutil.which("vgdb")):
        raise CountError("valgrind is not installed; on Debian, run `apt install valgrind`")

    with tempfile.TemporaryDirectory() as folder:
        command = [
            "valgrind",
            "--quiet",
            "--tool=callgrind",
            "--instr-atstart=no",
            "--dump-before=getppid",
            f"--callgrind-out-file={folder}/counts",
            *(sys.executable, "-P", "-m", __name__, *scenarios),
        ]
        environment = os.environ | {"PYTHONHASHSEED": "0"}
        finished = subprocess.run(command, env=environment, stderr=subprocess.PIPE, text=True)
        if finished.returncode:
            raise CountError(f"the run under valgrind failed:\n{finished.stderr}")
        # Each scenario makes two dumps: one of all that came before it, and one of its own work.
        dumps = [Path(folder, f"counts.{2 * number}") for number in range(1, len(scenarios) + 1)]
        return [_read_total(dump) / (COUNTED_BATCHES * BATCH_MESSAGES) for dump in dumps]


def _read_total(dump: Path) -> int:
    text = dump.read_text(errors="replace") if dump.exists() else ""
    total = re.search(r"^totals: ([1-9]\d*)", text, re.MULTILINE)
    if total is None:
        raise CountError("callgrind counted nothing")
    return int(total[1])


def compare_with_last_release(scenarios: Sequence[str], counts: Sequence[float]) -> list[list[str]]:
    """Return a table that compares each scenario's count with that of the last release.

    The table is in thousands of instructions, and its first row is the heading.
    """
    _, *rows = csv.reader(LAST_RELEASE.read_text().splitlines())
    released = {row[0]: row for row in rows}
    table = [["name", "message", "last release", "now", "change"]]
    for name, instructions in zip(scenarios, counts, strict=True):
        thousands = instructions / 1000
        before = released[name][-1]
        change = f"{thousands / int(before) - 1:+.0%}" if before else "new"
        table.append([*released[name], f"{thousands:.0f}", change])
    return table


# ---- the program that runs under callgrind -------------------------------------------------------


def _start_counting() -> None:
    """Turn on callgrind's instrumentation, which is off at first so that packs load quickly."""
    command = ["vgdb", "--max-invoke-ms=0", f"--pid={os.getpid()}", "instrumentation", "on"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as request:
        while request.poll() is None:
            pass  # valgrind reads the request only while this process computes


def _dump_counts() -> None:
    """Make callgrind write its counts and reset them. Nothing else here calls `getppid`."""
    os.getppid()


def prepare(name: str, batches: int) -> tuple[DataPath | WatchPath, list[bytes]]:
    """Return the code that a scenario measures, and `batches` batches of input for it."""
    if name == WATCH:
        return WatchPath(), make_event_batches(batches)
    return DataPath(SCENARIOS[name]), make_batches(SCENARIOS[name], batches)


def _run(scenarios: Sequence[str]) -> None:
    prepared = []
    for name in scenarios:
        path, batches = prepare(name, WARM_UP_BATCHES + COUNTED_BATCHES)
        path.process(batches[:WARM_UP_BATCHES])
        prepared.append((path, batches[WARM_UP_BATCHES:]))
    exclude_from_collections()

    _start_counting()
    for path, batches in prepared:
        _dump_counts()
        path.process(batches)
        _dump_counts()
    for path, _ in prepared:
        path.check_outcomes((WARM_UP_BATCHES + COUNTED_BATCHES) * BATCH_MESSAGES)
        path.close()


if __name__ == "__main__":
    _run(sys.argv[1:])
