"""Three machines with systemd and SSH (rig/machines.sh), and the operator who runs the playbook on
them."""

import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

import psutil
import yaml

from deploy.local.broker_command import cache, pinned_folder
from tests.deployed.box import RIG, ROOT
from tests.deployed.documents import LAST_RELEASE_COMMIT, commands

CACHE: Final = cache() / "machines"
NAMES: Final = ("mq1", "mq2", "mq3")
PATIENCE_SECONDS: Final = 1800
NEW_LINE: Final = "\n"
OPERATOR: Final = "10.0.0.1"
PACKAGE_SOURCE: Final = {
    "hubex_rabbitmq_source": f"http://{OPERATOR}:8001",
    "hubex_rabbitmq_key_url": f"http://{OPERATOR}:8001/key.asc",
}
"""The makers' source cannot be reached from the machines."""
BACKUPS: Final = f"rest:http://{OPERATOR}:8002/"


class Run(NamedTuple):
    """One run of the playbook."""

    output: str
    changed: dict[str, int]


class Machines:
    """Runs scripts on the machines, and on the operator's, where the home folder is `folder`."""

    def __init__(self, rig: subprocess.Popen[bytes], folder: Path) -> None:
        self._rig = rig
        pid = psutil.Process(rig.pid).children()[0].children()[0].pid
        self.folder, self.site = folder, folder / "site"
        self.log = folder / "playbook.log"
        """All that the playbook has printed."""
        self._enter = ["nsenter", f"--target={pid}", "--net", "--mount", "--pid", f"--wdns={ROOT}"]
        self._ssh = (
            f"-i {folder}/key -o User=alice -o UserKnownHostsFile=/dev/null -o "
            "StrictHostKeyChecking=no"
        )
        self._environment = {
            "PATH": f"{self.site}/ansible/bin:{sys.prefix}/bin:/usr/sbin:{os.defpath}",
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": str(CACHE / "wheels"),
            "HOME": str(folder),
            "LANG": "C.UTF-8",
            "ANSIBLE_SSH_COMMON_ARGS": self._ssh,
            "ANSIBLE_SSH_CONTROL_PATH_DIR": "/run/ansible",
        }

    def start(self, script: str) -> subprocess.Popen[str]:
        """Start a script in the checkout, with pipes to it and from it."""
        command, pipe = [*self._enter, "bash", "-ec", script], subprocess.PIPE
        return subprocess.Popen(command, env=self._environment, stdin=pipe, stdout=pipe, text=True)

    def run(self, script: str) -> str:
        """Return what the script prints. It fails at its first failing command."""
        process = self.start(script)
        output = process.communicate(timeout=PATIENCE_SECONDS)[0]
        assert process.returncode == 0, f"{script}\n{output[-6000:]}"
        return output.strip()

    def on(self, name: str, script: str) -> str:
        """Run a script as root of one machine."""
        as_root = shlex.quote(f"sudo bash -ec {shlex.quote(script)}")
        return self.run(f"ssh -q -o ConnectionAttempts=120 {self._ssh} {name} {as_root}")

    def on_each(self, script: str) -> list[str]:
        return [self.on(name, script) for name in NAMES]

    def power_off(self, name: str) -> None:
        """Let a machine vanish with all its processes. Nobody is told."""
        self._tell_rig(f"power_off {name}")

    def boot_empty(self, name: str) -> None:
        """Start a new machine with the name and the address of one that is off."""
        self._tell_rig(f"boot {name}")
        self.on(name, "true")

    def _tell_rig(self, command: str) -> None:
        assert self._rig.stdin and self._rig.stdout
        self._rig.stdin.write(f"{command}\n".encode())
        self._rig.stdin.flush()
        assert self._rig.stdout.readline() == b"ready\n"

    def set_round_trip(self, milliseconds: float) -> None:
        """Delay the network. A round trip between two machines passes a cable four times, and the
        operator's twice."""
        self._tell_rig(f"delay {milliseconds / 4:g}")

    def set(self, **variables: object) -> None:
        """Change the inventory."""
        file = self.site / "inventory.yml"
        inventory = yaml.safe_load(file.read_text())
        inventory["hubex"]["vars"] |= variables
        file.write_text(yaml.safe_dump(inventory))

    def playbook(self, options: str = "") -> str:
        """Return the documented command, as talkative as an operator may make it."""
        return f"{commands('deploy/ansible/hub.yml' + NEW_LINE).strip()} -vvv --diff {options}"

    def play(self, options: str = "", *, fails: bool = False) -> Run:
        began = time.monotonic()
        output = self.run(
            f"set -o pipefail; {'!' * fails} {self.playbook(options)} 2>&1 | tee -a {self.log}"
        )
        changed = {
            name: int(count)
            for name, count in re.findall(r"(?m)^(mq\d) +: ok=\d+ +changed=(\d+)", output)
        }
        print(f"playbook {options}: {time.monotonic() - began:.0f} s, changed {changed}")
        return Run(output, changed)


@contextmanager
def fresh_machines(folder: Path) -> Iterator[Machines]:
    """Boot three empty machines, and prepare the operator's by the guide's commands.

    They end with the block, or with this process; their files stay in `folder`.
    """
    rabbitmq_4_2 = pinned_folder() / "lib" / "rabbitmq"
    subprocess.run(
        [RIG / "machine-root.sh", cache(), rabbitmq_4_2, LAST_RELEASE_COMMIT],
        check=True,
        stdin=subprocess.DEVNULL,
    )
    with subprocess.Popen(
        [RIG / "machines.sh", CACHE, folder], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as rig:
        assert rig.stdout and rig.stdout.readline() == b"ready\n", (
            "this machine refuses the containers"
        )
        machines = Machines(rig, folder)
        machines.run(commands("python3.14 -m venv ~/site/ansible"))
        machines.set(**PACKAGE_SOURCE)
        machines.on_each("true")
        yield machines
