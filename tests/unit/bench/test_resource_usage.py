"""Tests the CPU and memory readings against real processes."""

import os
import subprocess
import sys

from bench.resource_usage import (
    cpu_seconds,
    describe_machine,
    load_average,
    peak_rss_bytes,
    tree,
    yardstick_us,
)

BURN = "import time\nend = time.process_time() + {}\nwhile time.process_time() < end: pass\n"


def test_an_exited_process_reports_zero_cpu_and_memory() -> None:
    with subprocess.Popen(["true"]) as ended:
        ended.wait()
    assert (tree(ended.pid), cpu_seconds(ended.pid), peak_rss_bytes(ended.pid)) == ((), 0, 0)


def test_cpu_time_of_a_process_includes_its_reaped_children() -> None:
    parent = (
        "import subprocess, sys\nsubprocess.run([sys.executable, '-c', "
        "sys.argv[1]])\nprint('reaped', flush=True)\n"
    )
    with subprocess.Popen(
        [sys.executable, "-c", parent + "sys.stdin.read()", BURN.format(0.3)],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    ) as process:  # fmt: skip
        assert process.stdout is not None and process.stdout.readline() == b"reaped\n"
        assert len(tree(process.pid)) == 1
        assert 0.25 < cpu_seconds(process.pid) < 3
        assert peak_rss_bytes(process.pid) > 1_000_000


def test_the_process_tree_includes_a_running_child() -> None:
    with subprocess.Popen(
        [sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE
    ) as child:
        assert child.pid in [process.pid for process in tree(os.getpid())]
        me = tree(os.getpid())[0]
        assert me.rss_bytes > 1_000_000


def test_the_bench_machine_description_has_cpu_memory_and_software_versions() -> None:
    machine = describe_machine({"rabbitmq": "3.10.8"})
    assert (
        machine.cores >= 1 and machine.memory_bytes > 10**8 and machine.kernel and machine.cpu_model
    )
    assert (
        machine.packages["msgspec"]
        and machine.python.startswith("3.")
        and machine.broker == {"rabbitmq": "3.10.8"}
    )
    assert load_average() >= 0


def test_the_cpu_calibration_time_grows_with_the_size_of_the_parsed_json() -> None:
    small, large = yardstick_us(b"[1]", 0.02), yardstick_us(b"[" + b"1," * 5000 + b"1]", 0.02)
    assert 0 < small * 20 < large
