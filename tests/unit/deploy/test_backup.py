"""The backup's scripts, with the real restic and a folder as its repository."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.deployment import DEPLOY
from tests.support.needs import installed
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def restic_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Debian 12 has a restic that is too old."""
    prefix = tmp_path_factory.mktemp("restic") / "environment"
    create = ["micromamba", "create", "--yes", "--quiet", "--override-channels"]
    installed([*create, "--channel=conda-forge", f"--prefix={prefix}", "restic=0.18"], "restic")
    return prefix / "bin"


class Machine:
    """A folder that stands for /etc/hubex, and one that stands for a mounted share."""

    def __init__(self, folder: Path, restic_folder: Path) -> None:
        self.etc, self.share = folder / "etc", folder / "share"
        self.stamp = self.etc / "last-backup"
        (self.etc / "tls").mkdir(parents=True)
        (self.etc / "admin.password").write_text("invented")
        (folder / "hubex").write_text("#!/bin/sh\necho 'version = 1'\n")
        (folder / "hubex").chmod(0o755)
        self.environment = os.environ | {
            "PATH": f"{folder}:{restic_folder}:{os.environ['PATH']}",
            "RESTIC_REPOSITORY": str(self.share),
            "RESTIC_PASSWORD": "invented",
            "RESTIC_CACHE_DIR": str(folder / "cache"),
        }

    def run(self, script: str, *options: str, **variables: str) -> int:
        text = (DEPLOY / "ansible/hubex/files" / script).read_text()
        text = re.sub(
            r"--retry-lock \w+", "--retry-lock 2s", text.replace("/etc/hubex", str(self.etc))
        )
        return subprocess.call(
            ["sh", "-c", text, script, *options], env=self.environment | variables
        )

    def restic(self, *arguments: str) -> str:
        return subprocess.check_output(["restic", *arguments], env=self.environment, text=True)


@pytest.fixture
def machine(tmp_path: Path, restic_folder: Path) -> Machine:
    return Machine(tmp_path, restic_folder)


def test_a_first_manual_backup_creates_a_restorable_repository_and_a_scheduled_one_does_not(
    machine: Machine,
) -> None:
    assert machine.run("backup.sh", "--scheduled") and not machine.share.exists()
    assert machine.run("backup.sh") == 0 and machine.stamp.exists()
    shutil.rmtree(machine.etc)
    machine.etc.mkdir()
    assert machine.run("restore.sh") == 0
    assert (machine.etc / "admin.password").read_text() == "invented"


def test_a_backup_fails_if_the_share_is_not_mounted_or_has_another_repository(
    machine: Machine,
) -> None:
    assert machine.run("backup.sh") == 0
    os.utime(machine.stamp, (1, 1))
    shutil.rmtree(machine.share)
    machine.share.mkdir()
    assert machine.run("backup.sh") and not any(machine.share.iterdir())
    machine.restic("init")
    assert machine.run("backup.sh", "--scheduled")
    assert machine.stamp.stat().st_mtime == 1


def test_a_backup_to_a_corrupt_repository_fails_and_writes_no_success_stamp(
    machine: Machine,
) -> None:
    assert machine.run("backup.sh") == 0
    machine.stamp.unlink()
    for pack in machine.share.glob("data/*/*"):
        pack.chmod(0o600)
        pack.write_bytes(bytes(pack.stat().st_size))
    assert machine.run("backup.sh", "--scheduled") and not machine.stamp.exists()


def test_the_lock_of_an_interrupted_prune_does_not_stop_the_next_backup(machine: Machine) -> None:
    assert machine.run("backup.sh") == 0
    # It holds its lock while it waits for a new password.
    command = ["restic", "key", "passwd"]
    with subprocess.Popen(command, env=machine.environment, stdin=subprocess.PIPE) as holder:
        wait_until("it has its lock", lambda: list(machine.share.glob(f"locks/{'?' * 64}")))
        holder.kill()
    assert machine.run("backup.sh", "--scheduled") == 0


def test_only_the_first_backup_of_a_day_on_the_chosen_machine_prunes(machine: Machine) -> None:
    def add_old_backups() -> None:
        for day in (10, 20, 30):
            machine.restic(
                "backup", "--host=old", f"--time=2020-01-{day} 00:00:00", str(machine.etc)
            )
            machine.restic(
                "backup", "--host=old", f"--time=2020-01-{day} 01:00:00", str(machine.etc)
            )

    def count_old() -> int:
        return machine.restic("snapshots", "--json", "--host=old").count('"short_id"')

    machine.restic("init")
    add_old_backups()
    assert machine.run("backup.sh", RESTIC_HOST="mq2") == 0 and count_old() == 6
    assert machine.run("backup.sh", RESTIC_HOST="mq2", HUBEX_BACKUP_PRUNES="yes") == 0
    assert count_old() == 6
    assert machine.run("backup.sh", RESTIC_HOST="mq1", HUBEX_BACKUP_PRUNES="yes") == 0
    assert count_old() < 6
