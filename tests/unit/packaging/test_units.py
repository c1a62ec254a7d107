"""The services of deploy/systemd: taken by systemd, hardened, and those that the runbooks call
for."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from cli.app import groups
from router.settings.config import Config
from tests.support.needs import SYSTEMD

DEPLOY = Path(__file__).parents[3] / "deploy"
COMMANDS = (DEPLOY / "commands.sh").read_text(encoding="utf-8")
UNITS = {
    file.stem: file.read_text(encoding="utf-8") for file in (DEPLOY / "systemd").glob("*.service")
}
EXPOSURE_MAX = 20
"""Of 100, systemd's own measure; a service without any of it has 96."""

needs_systemd = pytest.mark.needs(SYSTEMD)


def analyze(*arguments: str | Path) -> None:
    done = subprocess.run(
        ["systemd-analyze", *map(str, arguments)], capture_output=True, text=True, timeout=60
    )
    assert done.returncode == 0 and not done.stderr, done.stdout + done.stderr


def test_runbook_commands_name_exactly_the_shipped_systemd_units() -> None:
    called = re.findall(r"echo (hubex[\w-]*) ;;$", COMMANDS, re.MULTILINE)
    assert set(called) == set(UNITS)


def test_the_backup_unit_runs_the_script_that_the_playbook_installs() -> None:
    (script,) = re.findall(
        r"^ExecStart=/bin/sh /usr/local/share/hubex/(.+) --scheduled$",
        UNITS["hubex-backup"],
        re.MULTILINE,
    )
    assert (DEPLOY / "ansible" / "hubex" / "files" / script).is_file()


@pytest.mark.parametrize("name", sorted(UNITS.keys() - {"hubex-backup"}))
def test_each_systemd_unit_runs_an_existing_hubex_command(name: str) -> None:
    (command,) = re.findall(r"^ExecStart=/opt/hubex/bin/hubex (\w+) ", UNITS[name], re.MULTILINE)
    assert command in groups()


def test_the_systemd_unit_signals_only_the_supervisor_and_allows_time_to_drain() -> None:
    (seconds,) = re.findall(r"^TimeoutStopSec=(\d+)$", UNITS["hubex"], re.MULTILINE)
    assert int(seconds) > Config().workers.drain_seconds + 5
    assert "\nKillMode=mixed\n" in UNITS["hubex"]


@needs_systemd
@pytest.mark.parametrize("name", UNITS)
def test_each_systemd_unit_passes_verification_and_the_security_threshold(
    name: str, tmp_path: Path
) -> None:
    unit = tmp_path / f"{name}.service"
    # Its program is not installed here, nor is its user.
    unit.write_text(
        re.sub(r"User=\w+", "User=daemon", UNITS[name]).replace(
            "/opt/hubex/bin/hubex", sys.executable
        )
    )
    timers = [shutil.copy(timer, tmp_path) for timer in (DEPLOY / "systemd").glob(f"{name}.timer")]
    analyze("verify", "--man=no", unit, *timers)
    analyze("security", "--offline=yes", f"--threshold={EXPOSURE_MAX}", unit)
