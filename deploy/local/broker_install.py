"""Installs RabbitMQ into the user's cache, without root.

The launcher `./hubex` runs this module, and so do the commands of an installed wheel.
It installs the pinned packages of conda-forge. If that fails, the machine's RabbitMQ is used.
One installer works at a time. A folder is used only once it has the marker file `COMPLETE`, so the
next run repeats an interrupted installation.
"""

import asyncio
import importlib
import os
import platform
import re
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

from deploy.local.broker_command import (
    COMPLETE,
    UNUSABLE_IN_PATH,
    BrokerNotFound,
    cache,
    find_broker,
    is_plain_path,
    named_broker,
    pinned_folder,
    pinned_packages,
    pinned_version,
)
from router.settings.files import locked

RATTLER_LOCK: Final = Path(__file__).parents[2] / "requirements/broker.lock"
ANSWER_SECONDS: Final = 15
"""The timeout for a registry's first answer, and so the delay if a firewall drops all packets."""
DOWNLOAD_SECONDS: Final = 900
SLOW_SECONDS: Final = 3.0
RETRY_SECONDS: Final = 3600.0
"""After a download that failed slowly, do not try again for this long."""
DOWNLOAD_ADVICE: Final = (
    "This download does not read pip's settings. Name your proxy in https_proxy,\n"
    "a file with its certificate authority in SSL_CERT_FILE, or a mirror (its URL\n"
    "without /conda-forge) in CONDA_CHANNEL_ALIAS."
)
_URL: Final = re.compile(
    r"""(?P<scheme>\w+://) (?:[^/\s]*@)? (?P<host>[^/\s?#]+) [/?#]\S*? (?=[)'"]?(?:\s|$))""",
    re.VERBOSE,
)
_PATH_OF_URL: Final = re.compile(r"(url: |': )/\S+")
"""How pip names a URL without its host, when a connection has failed."""


class InstallError(Exception):
    """An installation failed. The text says why."""


def main() -> int:
    """Make sure that a RabbitMQ is installed, and return the exit code.

    Nothing is installed if HUBEX_RABBITMQ names a RabbitMQ. If the pinned version cannot be
    installed, print a warning and accept the machine's own, or return 1 if there is none.
    """
    try:
        if not named_broker() and not os.path.exists(pinned_folder() / COMPLETE):
            _install()
    except BrokerNotFound as missing:
        _say(str(missing))
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


def _install() -> None:
    """Install the pinned RabbitMQ or find another. Raises BrokerNotFound."""
    try:
        _install_pinned_once()
        return
    except InstallError as error:
        reason = error
    try:
        find_broker()
    except BrokerNotFound as missing:
        with suppress(OSError):
            _failure_note().unlink()  # Without any broker, the next command must try again.
        raise BrokerNotFound(f"from conda-forge: {reason.__cause__ or reason}\n{missing}") from None
    _say(f"using RabbitMQ {find_broker().version()}, not {pinned_version()}: {reason}")


def _install_pinned_once() -> None:
    """Install the pinned RabbitMQ, unless another process has just done so. Raises InstallError."""
    folder = pinned_folder()
    if not is_plain_path(folder):
        raise InstallError(
            f"RabbitMQ cannot run from '{cache()}'.\n"
            f"Point XDG_CACHE_HOME at a path without blanks or any of {UNUSABLE_IN_PATH}"
        )
    scratch = cache() / "scratch"
    try:
        cache().mkdir(parents=True, exist_ok=True)
        with locked(cache()):
            if (folder / COMPLETE).exists():
                return
            for leftover in (folder, scratch):
                shutil.rmtree(leftover, ignore_errors=True)
            scratch.mkdir()
            try:
                # In place, not by a rename: the packages' files get the folder's path written into
                # them.
                _install_pinned(folder, scratch)
            except InstallError:
                shutil.rmtree(folder, ignore_errors=True)
                raise
            finally:
                shutil.rmtree(scratch, ignore_errors=True)
            (folder / COMPLETE).touch()
    except OSError as error:
        raise InstallError(f"{cache()}: {error.strerror}") from None


def _install_pinned(folder: Path, scratch: Path) -> None:
    if (sys.platform, platform.machine(), platform.libc_ver()[0]) != ("linux", "x86_64", "glibc"):
        raise InstallError("that is for x86-64 Linux with glibc")
    note = _failure_note()
    failed = InstallError(f"see {str(note).replace(f'{Path.home()}/', '~/', 1)}")
    if note.exists() and note.stat().st_mtime > time.time():
        raise failed
    started = time.monotonic()
    try:
        _install_rattler()
        started = time.monotonic()
        try:
            asyncio.run(_download(folder, scratch))
        except Exception as error:  # rattler's errors have no common class.
            raise InstallError(f"{_without_tokens(str(error))}\n{DOWNLOAD_ADVICE}") from error
    except (InstallError, OSError) as error:
        pause_seconds = RETRY_SECONDS if time.monotonic() - started > SLOW_SECONDS else 0
        advice = "hubex tries again within an hour, or as soon as this file is deleted."
        note.write_text(f"The download from conda-forge failed:\n{error}\n{advice}\n")
        os.utime(note, (time.time() + pause_seconds,) * 2)
        raise failed from error
    note.unlink(missing_ok=True)


def _without_tokens(error: str) -> str:
    """Cut each URL in an error's text down to its host, because the rest may hold a token."""
    mirror = _mirror()
    if "/" in mirror and "://" not in mirror:  # rattler quotes a mirror that lacks its scheme.
        host = mirror.rpartition("@")[2].partition("/")[0]
        error = error.replace(mirror, f"{host}/…")
    return _PATH_OF_URL.sub(r"\1/…", _URL.sub(r"\g<scheme>\g<host>/…", error))


def _mirror() -> str:
    # rattler reads https_proxy and SSL_CERT_FILE by itself, but not conda's setting for a mirror.
    return os.environ.get("CONDA_CHANNEL_ALIAS", "").rstrip("/")


def _failure_note() -> Path:
    """Return the file that says why the last download failed.

    The file's modification time is the earliest time for the next attempt.
    """
    return cache() / "download-failed"


def _has_rattler() -> bool:
    """Return whether py-rattler is installed completely.

    pip writes the file INSTALLER after it has unpacked the package. The module itself proves
    nothing: importing a half-written library kills the process with a bus error.
    """
    return any(found.read_text("INSTALLER") for found in distributions(name="py-rattler"))


def _install_rattler() -> None:
    if _has_rattler():
        return
    # With --ignore-installed, pip overwrites what an interrupted installation has left.
    options = (
        f"--no-deps --no-compile --quiet --no-input --retries 1 --timeout {ANSWER_SECONDS} "
        "--require-hashes --ignore-installed"
    )
    _run([sys.executable, "-P", "-m", "pip", "install", *options.split(), "-r", str(RATTLER_LOCK)])
    importlib.invalidate_caches()


async def _download(folder: Path, scratch: Path) -> None:
    """Download the pinned packages, check their hashes, and install them without their scripts."""
    rattler = importlib.import_module("rattler")  # Only a machine that lacks the broker has it.
    mirror = _mirror()
    channel = rattler.Channel(f"{mirror}/conda-forge" if mirror else "conda-forge").base_url
    records = []
    for package in pinned_packages():
        file = f"{package.name}-{package.version}-{package.build}.conda"
        build = rattler.BuildString(package.build)
        sha256 = bytes.fromhex(package.sha256)
        record = rattler.PackageRecord(
            package.name, package.version, build, 0, package.platform, sha256=sha256
        )
        records.append(
            rattler.RepoDataRecord(record, file, f"{channel}{package.platform}/{file}", channel)
        )
    # rattler.install retries for a long time, so fetch the first, tiny package to see at once
    # whether the channel answers. download_bytes cannot read a mirror that is a local folder.
    if not channel.startswith("file:"):
        streaming = importlib.import_module("rattler.package_streaming")
        await streaming.download_bytes(rattler.Client(timeout=ANSWER_SECONDS), records[0].url)
    _say(f"installing RabbitMQ {pinned_version()} into {cache()} (once)")
    client = rattler.Client(timeout=DOWNLOAD_SECONDS)
    await rattler.install(
        records, folder, cache_dir=scratch, client=client, execute_link_scripts=False
    )


def _run(command: list[str]) -> None:
    """Run a command quietly. Raises InstallError with the last line of its error output."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode:
        raise InstallError(_without_tokens(done.stderr.strip().rpartition("\n")[2]))


def _say(text: str) -> None:
    print(f"hubex: {text}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    # Skip Python's shutdown. A thread of rattler can crash the process during it, and the launcher
    # would take a complete installation for a failed one.
    os._exit(main())
