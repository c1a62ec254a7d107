"""The backup's scripts, with the real restic and a folder as its repository."""

import json
import os
import re
import shutil
import subprocess
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from tests.support.deployment import DEPLOY
from tests.support.needs import installed
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

# Root may read every file, and the backup's account may not.
AS_ACCOUNT = [] if os.geteuid() else ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]


def date_in(days: float) -> str:
    return f"{datetime.now() + timedelta(days=days):%F %T}"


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
        self.renewal_seconds = 330
        """After so long, the script takes a lock that was not replaced for an ended process's."""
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
        text = text.replace("-ge 330", f"-ge {self.renewal_seconds}")
        return subprocess.call(
            [*AS_ACCOUNT, "sh", "-c", text, script, *options], env=self.environment | variables
        )

    def back_up(
        self, directory: str, *, days_ahead: float = 0, meanwhile: str = ":", **variables: str
    ) -> int:
        """Back up this directory, with a clock that is wrong by so many days.

        The command `meanwhile` runs just before restic reads the files.
        """
        programs = {
            "hubex": f"echo {directory}",
            "date": f'exec {shutil.which("date")} --date "{date_in(days_ahead)}" "$@"',
            "restic": f'if [ "$1" = backup ]; then {meanwhile}; '
            f'set -- "$@" --time "{date_in(days_ahead)}"; fi\nexec {self._restic} "$@"',
        }
        for name, text in programs.items():
            self.etc.with_name(name).write_text(f"#!/bin/sh\n{text}\n")
            self.etc.with_name(name).chmod(0o755)
        try:
            return self.run("backup.sh", **variables)
        finally:
            self.etc.with_name("date").unlink()
            self.etc.with_name("restic").unlink()

    def back_up_without_number(self, directory: str, *, days_ahead: float = 0) -> None:
        """Make a snapshot as release 4.6.0 does."""
        if not self.share.exists():
            self.restic("init")
        (self.etc / "directory-backup.toml").write_text(directory)
        when = f"--time={date_in(days_ahead)}"
        self.restic("backup", "--tag=machine,directory", when, str(self.etc))

    def lose(self) -> None:
        self.etc.rename(self.etc.with_name("lost"))
        self.etc.mkdir()

    def restored_directory(self) -> str:
        """Lose the machine, restore it, and return the directory that it then has."""
        self.lose()
        assert self.run("restore.sh") == 0
        return (self.etc / "clients.toml").read_text().strip()

    def days(self) -> list[str]:
        """Return the day of each snapshot."""
        return [each["time"][:10] for each in json.loads(self.restic("snapshots", "--json"))]

    def run_after(self, command: str, script: str) -> None:
        """Let a script run just when this command of restic has ended."""
        wrapper = self.etc.with_name("restic")
        wrapper.write_text(
            f'#!/bin/sh\n{self._restic} "$@" || exit\n[ "$1" != {command} ] || {script}\n'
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


@pytest.mark.parametrize(
    ("renewal_seconds", "is_renewed", "is_unlocked"),
    [(330, False, False), (0, True, False), (0, False, True)],
)
def test_another_machines_lock_is_removed_only_if_it_was_not_renewed_in_time(
    machine, renewal_seconds, is_renewed, is_unlocked
):
    """`restic unlock` would remove it whenever it looks old, so it must not even run."""
    assert machine.run("backup.sh") == 0
    machine.renewal_seconds = renewal_seconds
    command = [
        "unshare",
        "--map-root-user",
        "--uts",
        "sh",
        "-c",
        "hostname mq1; exec restic key passwd",
    ]
    with subprocess.Popen(command, env=machine.environment, stdin=subprocess.PIPE) as holder:
        wait_until("it has its lock", lambda: list(machine.share.glob(f"locks/{'?' * 64}")))
        unlocked = machine.etc.with_name("unlocked")
        renew = f"touch {machine.share}/locks/{'a' * 64}" if is_renewed else ":"
        machine.etc.with_name("restic").write_text(
            f'#!/bin/sh\n[ "$1" != unlock ] || touch {unlocked}\n{machine._restic} "$@"\n'
            f'status=$?\n[ "$1" != backup ] || {renew}\nexit $status\n'
        )
        machine.etc.with_name("restic").chmod(0o755)
        assert machine.run("backup.sh", "--scheduled")
        holder.kill()
    assert unlocked.exists() is is_unlocked


def test_the_backups_of_a_former_machine_age_out_except_its_last(machine):
    for days in (-800, -500, -100, -100, -10, -10, -9):
        assert machine.back_up("open", days_ahead=days, RESTIC_HOST="replaced") == 0
    for days in (-800, -500, -499):
        assert machine.back_up("open", days_ahead=days, RESTIC_HOST="older") == 0
    assert machine.back_up("open", RESTIC_HOST="mq1", HUBEX_BACKUP_PRUNES="yes") == 0
    assert sorted(machine.days()) == [date_in(days)[:10] for days in (-499, -100, -10, -9, 0)]


def test_a_pruning_machine_whose_clock_is_ahead_takes_no_other_for_a_former_one(machine):
    for days in (-40, -5, 0):
        assert machine.back_up("open", days_ahead=days, RESTIC_HOST="mq2") == 0
    assert machine.back_up("open", RESTIC_HOST="mq1") == 0
    before = machine.days()
    for days in (900, 901):
        assert (
            machine.back_up("open", days_ahead=days, RESTIC_HOST="mq1", HUBEX_BACKUP_PRUNES="yes")
            == 0
        )
        assert machine.back_up("open", RESTIC_HOST="mq2") == 0
    assert set(before) <= set(machine.days())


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
    machine.run_after(command, f"printf changed >{machine.books}")
    assert machine.run("backup.sh", HUBEX_BACKUP_PRUNES="yes") == export_status
    assert machine.restic("dump", "latest", str(machine.books)) == "changed"


def test_a_running_backup_saves_a_block_that_comes_after_its_export(machine: Machine) -> None:
    clients = machine.etc / "clients.toml"
    clients.write_text("open")
    machine.etc.with_name("hubex").write_text(f"#!/bin/sh\ncat {clients}\n")
    machine.run_after("backup", f"printf blocked >{clients}")
    assert machine.run("backup.sh") == 0
    assert machine.restored_directory() == "blocked"


def test_a_restore_brings_the_history_of_the_newest_directory_back(machine: Machine) -> None:
    assert machine.back_up('"$@"') == 0  # so each export is its own command line
    shutil.rmtree(machine.etc)
    machine.etc.mkdir()
    assert machine.run("restore.sh") == 0
    assert (machine.etc / "history-restored.jsonl").read_text() == "topology export --history\n"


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


@pytest.mark.parametrize("days_ahead", [(400, 0), (0, -400), (0, 400), (400,)], ids=str)
def test_a_restore_takes_the_last_backup_of_any_machine_whatever_its_clock_said(
    machine: Machine, days_ahead: tuple[int, ...]
) -> None:
    dates = []
    for index, days in enumerate(days_ahead):
        machine.books.write_text(f"books {index}")
        dates.append(date_in(days))
        assert machine.back_up(f"version {index}", days_ahead=days, RESTIC_HOST=f"mq{index}") == 0
    assert machine.restored_directory() == f"version {index}"
    assert machine.books.read_text() == f"books {index}"
    # No backup has inherited the date of another. Midnight may have passed.
    for day, date in zip(machine.days(), sorted(dates), strict=True):
        assert abs(datetime.fromisoformat(day) - datetime.fromisoformat(date)) < timedelta(days=1)


@pytest.mark.parametrize("days_ahead", [(-2, -1), (-2, 9, 10, -1), (9, -1), (-1, 9), (9,)], ids=str)
def test_a_restore_takes_the_last_of_the_backups_without_a_number(
    machine: Machine, days_ahead: tuple[int, ...]
) -> None:
    for days in days_ahead:
        machine.back_up_without_number(f"day {days}", days_ahead=days)
    assert machine.restored_directory() == f"day {days_ahead[-1]}"


def test_a_backup_comes_after_one_without_a_number_that_is_dated_ahead(machine: Machine) -> None:
    machine.back_up_without_number("open", days_ahead=9)
    assert machine.back_up("blocked") == 0
    assert machine.restored_directory() == "blocked"


def test_a_restore_takes_the_backup_that_was_made_after_a_rollback(machine: Machine) -> None:
    assert machine.back_up("open") == 0
    machine.back_up_without_number("blocked")
    assert machine.restored_directory() == "blocked"


def test_a_backup_reads_back_its_own_snapshot_and_not_one_that_is_dated_ahead(
    machine: Machine,
) -> None:
    assert machine.back_up("ahead", days_ahead=9) == 0
    machine.stamp.unlink()
    # The storage loses what the next backup writes.
    mark = machine.etc / "hubex.toml"
    mark.write_text("new")
    machine.run_after("backup", f"find {machine.share}/data -type f -newer {mark} -delete")
    assert machine.run("backup.sh") != 0 and not machine.stamp.exists()


@pytest.mark.parametrize(
    ("unreadable", "mode"), [("tls/ca/the key.pem", 0), ("tls/ca", 0), ("tls/ca", 0o600)]
)
def test_a_restore_takes_only_what_the_last_backup_could_not_read_from_an_earlier_one(
    machine: Machine, unreadable: str, mode: int, capfd: pytest.CaptureFixture[str]
) -> None:
    key, retired = machine.etc / "tls/ca/the key.pem", machine.etc / "tls/retired.pem"
    key.parent.mkdir()
    for file in (key, retired, machine.books):
        file.write_text("first")
    assert machine.back_up("open") == 0
    retired.unlink()
    # The script cannot foresee this failure.
    assert machine.back_up("open", meanwhile=f"chmod 0 '{key}'") != 0
    machine.books.write_text("revoked")
    (machine.etc / unreadable).chmod(mode)
    assert machine.back_up("blocked") != 0

    assert machine.restored_directory() == "blocked"
    assert (key.read_text(), machine.books.read_text()) == ("first", "revoked")
    assert not retired.exists() and not list(machine.etc.glob(".*"))
    assert "tls/ca/the key.pem from that of" in capfd.readouterr().out


def test_a_restore_fails_and_names_a_file_that_no_backup_has_until_the_operator_brings_it(
    machine: Machine, capfd: pytest.CaptureFixture[str]
) -> None:
    key = machine.etc / "new.pem"
    key.touch(mode=0)
    assert machine.back_up("blocked") != 0
    machine.lose()
    capfd.readouterr()
    assert machine.run("restore.sh") != 0
    assert "new.pem" in capfd.readouterr().err and not any(machine.etc.iterdir())

    key.write_text("brought")
    assert machine.run("restore.sh") == 0
    assert key.read_text() == "brought" and (machine.etc / "admin.password").exists()


def test_a_restore_fills_another_folder_and_says_when_there_is_no_backup(
    machine: Machine, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    pilot = tmp_path / "pilot"
    pilot.mkdir()
    assert machine.run("restore.sh", str(pilot)) == 0
    said = capfd.readouterr()
    assert not said.out and "There is no backup" in said.err
    assert machine.back_up("blocked") == 0
    assert machine.run("restore.sh", str(pilot)) == 0
    assert (pilot / "clients.toml").read_text() == "blocked\n"


def test_backups_that_are_dated_ahead_neither_stop_the_pruning_nor_push_out_the_others(
    machine: Machine,
) -> None:
    for days in (-100, -100, -10, -10, *range(40, 40 * 31, 40)):
        machine.back_up_without_number("open", days_ahead=days)
    before = machine.days()
    assert machine.back_up("blocked", HUBEX_BACKUP_PRUNES="yes") == 0
    after = machine.days()
    assert set(before) <= set(after) and after.count(before[2]) == 1
    assert machine.restored_directory() == "blocked"


def test_pruning_keeps_the_last_backup_and_the_last_whole_one_of_a_clock_that_was_behind(
    machine: Machine,
) -> None:
    key = machine.etc / "tls" / "key.pem"
    machine.books.write_text("first")
    # By their dates, only the oldest backup and the latest of that day would stay.
    noon = 0.5 - datetime.now().hour / 24 - 100
    for days in (0, -400, noon, noon - 0.01):
        key.write_text(f"day {days}")
        assert machine.back_up("open", days_ahead=days, RESTIC_HOST="mq2") == 0
    key.chmod(0)
    for days in (noon - 0.04, noon - 0.02):
        machine.books.write_text(f"day {days}")
        assert machine.back_up("open", days_ahead=days, RESTIC_HOST="mq2") != 0
    key.unlink()
    machine.books.unlink()
    assert machine.back_up("blocked", RESTIC_HOST="mq1", HUBEX_BACKUP_PRUNES="yes") == 0

    assert len(machine.days()) == 6
    assert machine.restored_directory() == "blocked"
    assert (key.read_text(), machine.books.read_text()) == (
        f"day {noon - 0.01}",
        f"day {noon - 0.02}",
    )


def test_a_file_that_is_deleted_during_a_backup_stays_deleted(machine: Machine) -> None:
    retired = machine.etc / "tls/retired.pem"
    retired.write_text("invented")
    assert machine.back_up("open") == 0
    assert machine.back_up("blocked", meanwhile=f"rm -f '{retired}'") == 0

    assert machine.restored_directory() == "blocked"
    assert not retired.exists()
