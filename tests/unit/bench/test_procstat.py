"""CPU of a tree and RSS, against real processes."""

import os
import subprocess
import sys
import time

from bench.procstat import (
    cpu_seconds,
    describe_machine,
    load_average,
    peak_rss_bytes,
    tree,
    yardstick_us,
)

BURN = "import time\nend = time.process_time() + {}\nwhile time.process_time() < end: pass\n"


def test_a_process_that_is_gone_has_nothing() -> None:
    with subprocess.Popen(["true"]) as ended:
        ended.wait()
    assert (tree(ended.pid), cpu_seconds(ended.pid), peak_rss_bytes(ended.pid)) == ((), 0, 0)


def test_a_child_s_cpu_counts_while_it_lives_and_after_it_was_waited_for() -> None:
    parent = (
        "import subprocess, sys\nsubprocess.run([sys.executable, '-c', sys.argv[1]])\nprint('reaped', flush=True)\n"
    )
    with subprocess.Popen(
        [sys.executable, "-c", parent + "sys.stdin.read()", BURN.format(0.3)],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    ) as process:  # fmt: skip
        assert process.stdout is not None and process.stdout.readline() == b"reaped\n"
        assert len(tree(process.pid)) == 1
        assert 0.25 < cpu_seconds(process.pid) < 3
        assert peak_rss_bytes(process.pid) > 1_000_000


def test_a_living_child_is_in_the_tree() -> None:
    with subprocess.Popen([sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE) as child:
        deadline = time.monotonic() + 5
        while child.pid not in [process.pid for process in tree(os.getpid())]:
            assert time.monotonic() < deadline
        me = tree(os.getpid())[0]
        assert me.rss_bytes > 1_000_000


def test_the_machine_is_described() -> None:
    machine = describe_machine({"rabbitmq": "3.10.8"})
    assert machine.cores >= 1 and machine.memory_bytes > 10**8 and machine.kernel and machine.cpu_model
    assert machine.packages["msgspec"] and machine.python.startswith("3.") and machine.broker == {"rabbitmq": "3.10.8"}
    assert load_average() >= 0


def test_the_yardstick_is_the_time_of_one_parse() -> None:
    small, large = yardstick_us(b"[1]", 0.02), yardstick_us(b"[" + b"1," * 5000 + b"1]", 0.02)
    assert 0 < small * 20 < large
