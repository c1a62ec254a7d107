"""The box: namespaces of our own, in which Kubernetes or Docker run and change no setting of the
machine (rig/)."""

import fcntl
import os
import platform
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import psutil

from deploy.local.broker_command import cache

ROOT: Final = Path(__file__).parents[2]
RIG: Final = Path(__file__).with_name("rig")
CACHE: Final = cache() / "kubernetes"
STATE: Final = CACHE / "state"
BUILD_SECONDS: Final = 1800
COMMAND_SECONDS: Final = 700
"""Less than the 840 s that a pod of the broker may wait for its stop: a stop that hangs fails."""
COMMANDS: Final = (
    "apt-get",
    "dpkg-deb",
    "micromamba",
    "unshare",
    "nsenter",
    "ip",
    "jq",
    "openssl",
    "mvn",
    "java",
    "unzip",
)
CONTROLLERS: Final = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids")
IN_RIG: Final = f'. "{RIG}/env.sh"; set -eo pipefail\n'


def obstacle() -> str:
    """Return why the box cannot run on this machine, or nothing."""
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        return "it needs Linux on x86-64"
    if os.geteuid():
        return "it needs root, to make namespaces"
    if missing := [command for command in COMMANDS if not shutil.which(command)]:
        return f"it needs Debian 12 with these commands: {', '.join(missing)}"
    # Mounting a controller that the machine has not mounted would change the machine.
    if not all(Path("/sys/fs/cgroup", name, "cgroup.procs").exists() for name in CONTROLLERS):
        return "it needs cgroups of version 1, and has never run on version 2"
    done = subprocess.run(
        ["unshare", "--net", "--mount", "--pid", "--fork", "true"], capture_output=True, text=True
    )
    return f"root may make no namespaces here: {done.stderr.strip()}" if done.returncode else ""


@contextmanager
def own_cache() -> Iterator[None]:
    """Keep other runs out of the cache."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def outside(script: str) -> str:
    """Run a script with the cache's programs and the machine's network. Return what it prints."""
    return _run(["bash", "-c", IN_RIG + script], os.environ | {"CACHE": str(CACHE)}, BUILD_SECONDS)


def _run(command: list[str], environment: dict[str, str], seconds: float) -> str:
    done = subprocess.run(
        command,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=seconds,
    )
    assert done.returncode == 0, f"{command[-1]}\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


class Box:
    """Runs scripts in the namespaces of a process, in a copy of the checkout's deploy/."""

    def __init__(self, pid: int) -> None:
        self._enter = [
            "nsenter",
            f"--target={pid}",
            "--net",
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--cgroup",
        ]
        self.checkout = STATE / "checkout"
        path = f"{sys.prefix}/bin:/usr/bin:/bin"
        self.environment = {
            "CACHE": str(CACHE),
            "HOME": str(STATE),
            "LANG": "C.UTF-8",
            "PATH": path,
        }

    def run(self, script: str) -> str:
        """Return what the script prints. It fails at its first failing command."""
        return _run(self._command(script), self.environment, COMMAND_SECONDS)

    def start(self, script: str) -> subprocess.Popen[str]:
        """Start a script, with pipes to it and from it."""
        pipe = subprocess.PIPE
        return subprocess.Popen(
            self._command(script), env=self.environment, stdin=pipe, stdout=pipe, text=True
        )

    def _command(self, script: str) -> list[str]:
        return [*self._enter, f"--wdns={self.checkout}", "bash", "-c", IN_RIG + script]


@contextmanager
def fresh_box() -> Iterator[Box]:
    """Open an empty box. All in it ends with the block, or with this process; its logs stay until
    the next one."""
    shutil.rmtree(STATE, ignore_errors=True)
    environment = os.environ | {"CACHE": str(CACHE)}
    with subprocess.Popen(
        [RIG / "box.sh"], env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as holder:
        assert holder.stdout and holder.stdout.readline() == b"ready\n", (
            "this machine refuses the box"
        )
        box = Box(psutil.Process(holder.pid).children()[0].pid)
        shutil.copytree(
            ROOT / "deploy",
            box.checkout / "deploy",
            ignore=shutil.ignore_patterns("__pycache__"),
        )
        yield box
