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
        self._restic = restic_folder / "restic"
        self.books = self.etc / "tls" / "books.json"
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

    def change_books_after(self, command: str) -> None:
        """Let the authority change just when this command of restic has ended."""
        wrapper = self.etc.with_name("restic")
        wrapper.write_text(
            f'#!/bin/sh\n{self._restic} "$@" || exit\n'
            f'[ "$1" != {command} ] || printf changed >{self.books}\n'
        )
        wrapper.chmod(0o755)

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


@pytest.mark.parametrize(
    ("command", "export_status"), [("backup", 0), ("forget", 0), ("backup", 1)]
)
def test_a_running_backup_saves_a_change_of_the_authority_even_without_the_broker(
    machine: Machine, command: str, export_status: int
) -> None:
    machine.books.write_text("first")
    machine.etc.with_name("hubex").write_text(f"#!/bin/sh\nexit {export_status}\n")
    machine.change_books_after(command)
    assert machine.run("backup.sh", HUBEX_BACKUP_PRUNES="yes") == export_status
    assert machine.restic("dump", "latest", str(machine.books)) == "changed"


def test_a_restore_prints_the_times_of_the_keys_and_of_the_directory(
    machine: Machine, capfd: pytest.CaptureFixture[str]
) -> None:
    machine.environment["TZ"] = "UTC"
    (machine.etc / "directory-backup.toml").touch()
    machine.restic("init")
    for day, tags in enumerate(("authority", "authority", "machine,directory", "machine"), 1):
        taken_at = f"2020-01-0{day} 10:00:00"
        machine.restic("backup", f"--tag={tags}", f"--time={taken_at}", str(machine.etc))
    assert machine.run("restore.sh") == 0
    said = capfd.readouterr().out
    assert re.search("keys .* 2020-01-02 10:00:00 UTC.* directory.* 2020-01-03 10:00:00 UTC", said)


def test_a_restore_that_cannot_put_a_file_back_fails_and_the_next_one_adds_what_is_missing(
    machine: Machine, capfd: pytest.CaptureFixture[str]
) -> None:
    key, settings = machine.etc / "tls" / "ca" / "key.pem", machine.etc / "hubex.toml"
    key.parent.mkdir()
    for file in (key, settings, machine.books):
        file.write_text("saved")
    assert machine.run("backup.sh") == 0
    shutil.rmtree(machine.etc)
    machine.books.parent.mkdir(parents=True)
    settings.write_text("newer")
    key.parent.write_text("a file in the place of the folder")

    assert machine.run("restore.sh") != 0
    assert "restored" not in capfd.readouterr().out
    assert not machine.books.exists() and not (machine.etc / "admin.password").exists()

    key.parent.unlink()
    assert machine.run("restore.sh") == 0
    assert key.read_text() == machine.books.read_text() == "saved"
    assert settings.read_text() == "newer"
