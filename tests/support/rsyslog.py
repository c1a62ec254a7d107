"""An rsyslogd of our own with the shipped configuration, for other places and another port."""

import signal
import subprocess
import sys
from pathlib import Path
from shutil import which
from typing import Final

import psutil

from tests.support.deployment import DEPLOY
from tests.support.needs import Need

RSYSLOG: Final = Need("rsyslog", "rsyslog", lambda: bool(which("rsyslogd")))


class Rsyslog:
    def __init__(self, folder: Path, log: Path, port: int) -> None:
        text = (DEPLOY / "elk" / "rsyslog.conf").read_text(encoding="utf-8")
        for deployed, ours in (
            ("/var/log/hubex/hub.log", str(log)),
            ("/var/log/hubex-audit.log", str(log.with_name("hubex-audit.log"))),
            ("/var/spool/rsyslog", str(folder)),
            ("127.0.0.1:9200", f"127.0.0.1:{port}"),
            ("PATH=/opt/hubex/bin", f"PYTHONPATH={DEPLOY.parent} PATH={sys.prefix}/bin"),
        ):
            assert deployed in text, deployed
            text = text.replace(deployed, ours)
        self._config = folder / "rsyslog.conf"
        self._config.write_text(text, encoding="utf-8")
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        command = ["rsyslogd", "-n", "-f", str(self._config), "-iNONE"]
        self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL)

    def forwarder(self) -> psutil.Process:
        assert self._process is not None
        (program,) = psutil.Process(self._process.pid).children()
        return program

    def close(self, stop: signal.Signals = signal.SIGTERM) -> None:
        if self._process is not None:
            self._process.send_signal(stop)
            self._process.wait(30)
            self._process = None
