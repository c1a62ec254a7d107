"""Three machines with systemd and SSH (rig/machines.sh), and the operator who runs the playbook on them."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

import psutil
import yaml

from deploy.local.broker_command import cache
from tests.deployed.box import RIG, ROOT
from tests.deployed.documents import commands

CACHE: Final = cache() / "machines"
NAMES: Final = ("mq1", "mq2", "mq3")
PATIENCE_SECONDS: Final = 1800


class Run(NamedTuple):
    """One run of the playbook."""

    output: str
    changed: dict[str, int]


class Machines:
    """Runs scripts on the machines, and on the operator's, where the home folder is `folder`."""

    def __init__(self, pid: int, folder: Path) -> None:
        self.folder, self.site = folder, folder / "site"
        self.log = folder / "playbook.log"
        """All that the playbook has printed."""
        self._enter = ["nsenter", f"--target={pid}", "--net", "--mount", "--pid", f"--wdns={ROOT}"]
        self._ssh = f"-i {folder}/key -o User=alice -o UserKnownHostsFile={folder}/known -o StrictHostKeyChecking=no"
        self._environment = {
            "PATH": f"{sys.prefix}/bin:{CACHE}/ansible/bin:/usr/sbin:{os.defpath}",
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

    def set(self, **variables: object) -> None:
        """Change the inventory."""
        file = self.site / "inventory.yml"
        inventory = yaml.safe_load(file.read_text())
        inventory["hubex"]["vars"] |= variables
        file.write_text(yaml.safe_dump(inventory))

    def playbook(self, options: str = "") -> str:
        """Return the documented command, as talkative as an operator may make it."""
        return f"{commands('hub.yml').strip()} -vvv --diff {options}"

    def play(self, options: str = "", *, fails: bool = False) -> Run:
        began = time.monotonic()
        output = self.run(f"set -o pipefail; {'!' * fails} {self.playbook(options)} 2>&1 | tee -a {self.log}")
        changed = {name: int(count) for name, count in re.findall(r"(?m)^(mq\d) +: ok=\d+ +changed=(\d+)", output)}
        print(f"playbook {options}: {time.monotonic() - began:.0f} s, changed {changed}")
        return Run(output, changed)


@contextmanager
def fresh_machines(folder: Path) -> Iterator[Machines]:
    """Boot three empty machines. They end with the block, or with this process; their files stay in `folder`."""
    subprocess.run([RIG / "machine-root.sh", cache()], check=True, stdin=subprocess.DEVNULL)
    command = [RIG / "machines.sh", CACHE / "root", folder]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline() == b"ready\n", "this machine refuses the containers"
        machines = Machines(psutil.Process(holder.pid).children()[0].children()[0].pid, folder)
        machines.site.mkdir()
        shutil.copy(ROOT / "deploy" / "ansible" / "inventory.yml", machines.site)
        machines.on_each("true")
        yield machines
