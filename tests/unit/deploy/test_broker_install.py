"""Which RabbitMQ local brokers run, and how it gets into the cache. A function stands in for
conda-forge."""

import asyncio
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from deploy.local import BrokerNotFound, broker_command, broker_install
from deploy.local.broker_command import (
    LOCK,
    find_broker,
    pinned_folder,
    pinned_packages,
    pinned_version,
)

pytestmark = pytest.mark.usefixtures("registry")

DEPLOY = Path(__file__).parents[3] / "deploy"
PINNED = pinned_version()


def lay_out(tools: Path, version: str) -> Path:
    """Make the files by which a RabbitMQ is recognised."""
    (tools.parent / "plugins" / f"rabbit_common-{version}").mkdir(parents=True)
    tools.mkdir()
    (tools / "rabbitmq-server").touch(0o755)
    return tools


class Registry:
    """conda-forge. `error` is raised when the files are there and the installation is not
    finished."""

    def __init__(self) -> None:
        self.downloads = 0
        self.error: BaseException | None = None

    async def download(self, folder: Path, _scratch: Path) -> None:
        self.downloads += 1
        lay_out(folder / "lib/rabbitmq/sbin", PINNED)
        await asyncio.sleep(0.05)
        if self.error:
            raise self.error


@pytest.fixture
def registry(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Registry:
    """An x86-64 machine without RabbitMQ, with an empty cache."""
    made = Registry()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv("HUBEX_RABBITMQ", raising=False)
    monkeypatch.setattr(broker_command, "MACHINE_FOLDERS", (tmp_path / "machine/sbin",))
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr(broker_install, "_install_rattler", lambda: None)
    monkeypatch.setattr(broker_install, "_download", made.download)
    return made


def test_every_rabbitmq_package_is_pinned_by_hash_and_not_by_url() -> None:
    assert all(re.fullmatch("[0-9a-f]{64}", package.sha256) for package in pinned_packages())
    assert "://" not in LOCK.read_text()


def test_concurrent_first_runs_download_the_pinned_rabbitmq_once_and_prefer_it(
    registry: Registry, tmp_path: Path
) -> None:
    lay_out(tmp_path / "machine/sbin", "4.3.6")
    with ThreadPoolExecutor() as pool:
        assert [run.result() for run in [pool.submit(broker_install.main) for _ in range(2)]] == [
            0,
            0,
        ]
    assert (registry.downloads, find_broker().version()) == (1, PINNED)


def test_an_interrupted_rabbitmq_installation_is_not_used_and_is_redone(registry: Registry) -> None:
    registry.error = KeyboardInterrupt()
    assert broker_install.main() == 130
    with pytest.raises(BrokerNotFound):
        find_broker()
    registry.error = None
    assert (broker_install.main(), find_broker().version()) == (0, PINNED)


@pytest.mark.parametrize(
    "slow_seconds, downloads", [(0, 1), (600, 2)], ids=["slow failure", "quick failure"]
)
def test_a_failed_rabbitmq_download_falls_back_to_the_system_rabbitmq(
    registry: Registry,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    slow_seconds: float,
    downloads: int,
) -> None:
    lay_out(tmp_path / "machine/sbin", "4.3.6")
    monkeypatch.setattr(broker_install, "SLOW_SECONDS", slow_seconds)
    registry.error = OSError("timed out")
    for _ in range(2):
        assert broker_install.main() == 0
        (line,) = capsys.readouterr().err.splitlines()
        assert f"using RabbitMQ 4.3.6, not {PINNED}" in line
    assert registry.downloads == downloads and not pinned_folder().exists()
    assert "timed out" in (tmp_path / "cache/hubex/download-failed").read_text()


def test_the_installer_asks_for_rabbitmq_4_on_a_platform_with_rabbitmq_3_and_no_pinned_build(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    lay_out(tmp_path / "machine/sbin", "3.13.7")
    assert broker_install.main() == 1
    assert "RabbitMQ 4 is not installed" in capsys.readouterr().err


def test_a_failed_rabbitmq_installation_says_why_and_is_retried_next_time(
    registry: Registry, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(broker_install, "SLOW_SECONDS", 0)
    registry.error = OSError("timed out")
    assert broker_install.main() == 1
    said = capsys.readouterr().err
    assert all(words in said for words in ("timed out", "HUBEX_RABBITMQ"))
    assert all(name in said for name in ("https_proxy", "SSL_CERT_FILE", "CONDA_CHANNEL_ALIAS"))
    registry.error = None
    assert broker_install.main() == 0


@pytest.mark.parametrize("home", ["my home", "o'neil", "CHU\\martin", "R&D", "a:b", "[1]"])
def test_a_home_from_which_rabbitmq_cannot_run_is_named_with_the_remedy_before_any_download(
    registry: Registry,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    home: str,
) -> None:
    monkeypatch.delenv("XDG_CACHE_HOME")
    monkeypatch.setenv("HOME", str(tmp_path / home))
    assert (broker_install.main(), registry.downloads) == (1, 0)
    said = capsys.readouterr().err
    assert f"{tmp_path}/{home}/.cache/hubex" in said
    assert "Point XDG_CACHE_HOME at a path without blanks" in said


@pytest.mark.parametrize(
    "variable, command",
    [
        ("/opt/rabbitmq/sbin", ["/opt/rabbitmq/sbin/rabbitmqctl"]),
        (
            "chroot /srv/r4 '/opt/rabbit mq/sbin/'",
            ["chroot", "/srv/r4", "/opt/rabbit mq/sbin/rabbitmqctl"],
        ),
        ("chroot /srv/none", ["chroot", "/srv/none", "/usr/lib/rabbitmq/bin/rabbitmqctl"]),
    ],
)
def test_a_rabbitmq_named_in_the_environment_is_used_without_a_download(
    registry: Registry, monkeypatch: pytest.MonkeyPatch, variable: str, command: list[str]
) -> None:
    monkeypatch.setenv("HUBEX_RABBITMQ", variable)
    assert (broker_install.main(), registry.downloads) == (0, 0)
    assert find_broker().command("rabbitmqctl")[2:] == command


def test_the_installer_exits_with_its_own_code_even_if_pythons_shutdown_would_crash(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The exit handler stands for a thread of rattler, whose crash depends on the scheduler."""
    monkeypatch.setenv("HUBEX_RABBITMQ", "/opt/rabbitmq/sbin")
    program = (
        "import atexit, os, runpy\n"
        "atexit.register(os._exit, 139)\n"
        f"runpy.run_module({broker_install.__name__!r}, run_name='__main__')"
    )
    assert subprocess.run([sys.executable, "-P", "-c", program]).returncode == 0


def test_a_command_prefix_in_the_environment_wraps_the_pinned_rabbitmq_and_its_erlang(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("HUBEX_RABBITMQ", "env X=1")
    assert broker_install.main() == 0
    _, path, *command = find_broker().command("rabbitmqctl")
    assert command == ["env", "X=1", f"{pinned_folder()}/lib/rabbitmq/sbin/rabbitmqctl"]
    assert path.startswith(f"PATH={pinned_folder()}/lib/erlang/bin:")


def test_a_configured_rabbitmq_folder_without_rabbitmq_raises_an_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("HUBEX_RABBITMQ", "/nowhere/sbin")
    with pytest.raises(BrokerNotFound, match="no RabbitMQ in /nowhere/sbin"):
        find_broker().version()
