"""Tests of the hub's memory estimate, and of how memory and CPU limits are detected."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from router.process.machine import given_bytes, needed_bytes
from router.settings.control_groups import _groups, cpu_limits, memory_limits
from router.settings.sections import MIB
from tests.support.machine import Machine
from tests.support.needs import OPTIONAL

UNLIMITED = 9_223_372_036_854_771_712


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    machine = Machine(tmp_path)
    (machine.proc / "meminfo").write_text("MemTotal:        1000 kB\nMemFree:         10 kB\n")
    return machine


def test_required_memory_is_computed_from_workers_vhosts_and_buffer_limits() -> None:
    assert needed_bytes(2, 3, 128 * MIB) == (90 + 2 * (90 + 3 * 128)) * MIB


def test_available_memory_is_that_of_the_machine_when_no_cgroup_limits_it(machine: Machine) -> None:
    assert given_bytes(machine.proc) == 1000 * 1024
    machine.version_2("/user.slice")
    machine.limit("user.slice/memory.max", "max")
    assert given_bytes(machine.proc) == 1000 * 1024
    (machine.proc / "meminfo").unlink()
    assert given_bytes(machine.proc) is None


@pytest.mark.parametrize("file", ["memory.max", "a/memory.max", "a/b/memory.max"])
def test_available_memory_respects_the_limit_of_the_cgroup_or_its_ancestors(
    machine: Machine, file: str
) -> None:
    machine.version_2("/a/b")
    machine.limit("a/b/c/memory.max", "1")
    machine.limit(file, "5000")
    assert given_bytes(machine.proc) == 5000


def test_the_cgroup_v1_memory_limit_is_read_inside_a_container(machine: Machine) -> None:
    machine.version_1("/docker/x", root="/docker/x")
    machine.limit("memory/memory.limit_in_bytes", "7000")
    machine.limit("cpu,cpuacct/docker/x/memory.max", "1")
    assert given_bytes(machine.proc) == 7000
    machine.limit("memory/memory.limit_in_bytes", str(UNLIMITED))
    assert given_bytes(machine.proc) == 1000 * 1024


def test_a_cgroup_path_pointing_outside_the_mount_is_not_followed(machine: Machine) -> None:
    machine.version_2("/../..")
    machine.limit("../../memory.max", "1")
    machine.limit("memory.max", "6000")
    assert given_bytes(machine.proc) == 6000


def test_available_memory_is_detected_on_the_real_machine() -> None:
    found = given_bytes()
    assert found is not None and found > 100 * MIB


def test_no_cpu_limit_is_found_without_a_cgroup_quota(machine: Machine) -> None:
    assert list(cpu_limits(machine.proc)) == []
    machine.version_2("/a")
    machine.limit("a/cpu.max", "max 100000")
    assert list(cpu_limits(machine.proc)) == []


def test_cpu_quotas_are_read_from_the_own_cgroup_and_its_ancestors(machine: Machine) -> None:
    machine.version_2("/a/b")
    machine.limit("a/b/cpu.max", "300000 100000")
    machine.limit("a/cpu.max", "75000 50000")
    machine.limit("a/other/cpu.max", "1000 100000")
    assert list(cpu_limits(machine.proc)) == [3.0, 1.5]


def test_the_cgroup_v1_cpu_limit_is_read_from_the_quota_and_period_files(machine: Machine) -> None:
    machine.version_1("/a/b")
    machine.limit("cpu,cpuacct/a/b/cpu.cfs_quota_us", "-1")
    machine.limit("cpu,cpuacct/a/b/cpu.cfs_period_us", "100000")
    machine.limit("cpu,cpuacct/a/cpu.cfs_quota_us", "250000")
    machine.limit("cpu,cpuacct/a/cpu.cfs_period_us", "100000")
    assert list(cpu_limits(machine.proc)) == [2.5]


def test_memory_limits_are_read_for_a_nested_cgroup_inside_a_container(machine: Machine) -> None:
    machine.version_1("/docker/x/service", root="/docker/x")
    machine.limit("memory/service/memory.limit_in_bytes", "1000")
    machine.limit("memory/memory.limit_in_bytes", "2000")
    assert list(memory_limits(machine.proc)) == [1000, 2000]


@pytest.fixture
def limited() -> Iterator[Path]:
    """A real control group below this process's own, with one and a half CPUs."""
    parent = next(
        (group for group in _groups("cpu", Path("/proc")) if (group / "cpu.stat").exists()), None
    )
    if parent is None:
        pytest.skip(f"{OPTIONAL}needs a control group for CPU time")
    group = parent / f"hubex-test-{os.getpid()}"
    try:
        group.mkdir()
    except OSError as error:
        pytest.skip(f"{OPTIONAL}needs to make a control group: {error.strerror}")
    try:
        if (group / "cpu.max").exists():
            (group / "cpu.max").write_text("150000 100000")
        elif (group / "cpu.cfs_quota_us").exists():
            (group / "cpu.cfs_quota_us").write_text("150000")
        else:
            pytest.skip(f"{OPTIONAL}needs a parent control group that shares out CPU time")
        yield group
    finally:
        group.rmdir()


@pytest.mark.ci
def test_the_cpu_quota_of_a_real_cgroup_is_detected(limited: Path) -> None:
    count = "from router.settings.control_groups import cpu_limits; print(*cpu_limits())"
    enter = 'echo $$ > "$0" && exec "$@"'
    command = ["sh", "-c", enter, str(limited / "cgroup.procs"), sys.executable, "-c", count]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)
    assert done.stdout.split()[0] == "1.5"
