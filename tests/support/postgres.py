"""A private PostgreSQL on loopback, and the ways in which a vendor's database can fail."""

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import psutil

from tests.support.listening import free_port
from tests.support.needs import POSTGRESQL, need, postgresql_programs
from tests.support.waiting import wait_until

HOST: Final = "127.0.0.1"
USER: Final = "vendor"
DATABASE: Final = "postgres"


class Postgres:
    """One server. Each outage is a context manager, after which the server works again."""

    def __init__(self, folder: Path) -> None:
        self.port = free_port()
        self._folder = folder
        self._programs = max(postgresql_programs())
        # PostgreSQL refuses to run as root.
        self._owner = "nobody" if os.geteuid() == 0 else None
        if self._owner:
            shutil.chown(folder, self._owner)
        self._run("initdb", "--no-sync", "--no-locale", "-A", "trust", "-E", "UTF8", "-U", USER)

    def start(self) -> None:
        options = f"-h {HOST} -p {self.port} -k '' -c fsync=off"
        self._run("pg_ctl", "start", "--log", "log", "--options", options)

    def stop(self, mode: str) -> None:
        self._run("pg_ctl", "stop", "--mode", mode)

    def query(self, statement: str) -> list[str]:
        """Run a statement, and return its rows."""
        return self._run("psql", *self._psql_options(), "--command", statement).splitlines()

    @contextmanager
    def stopped(self) -> Iterator[None]:
        self.stop("fast")
        try:
            yield
        finally:
            self.start()

    @contextmanager
    def read_only(self) -> Iterator[None]:
        """Refuse every write, as a standby does during a failover."""
        self._set_read_only("on")
        try:
            yield
        finally:
            self._set_read_only("off")

    @contextmanager
    def shutting_down(self) -> Iterator[None]:
        """Refuse new sessions, and wait for one long session to end."""
        others = "backend_type = 'client backend' and pid <> pg_backend_pid()"
        psql = [str(self._programs / "psql"), *self._psql_options()]
        with subprocess.Popen(
            psql, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as session:

            def ask(statement: str) -> None:
                assert session.stdin and session.stdout
                print(statement, file=session.stdin, flush=True)
                assert session.stdout.readline()

            ask("select 'connected';")
            self._run("pg_ctl", "stop", "--mode", "smart", "--no-wait")
            wait_until("the shutdown begins", lambda: "stopping" in self._pid_file.read_text())
            ask(f"select count(pg_terminate_backend(pid)) from pg_stat_activity where {others};")
            try:
                yield
            finally:
                session.communicate()
                wait_until("the shutdown ends", lambda: not self._pid_file.exists())
                self.start()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Keep the connections open and accept new ones, but answer nothing."""
        server = psutil.Process(int(self._pid_file.read_text().partition("\n")[0]))
        server.suspend()
        processes = [server, *server.children()]
        _send_signal(processes, signal.SIGSTOP)
        try:
            yield
        finally:
            _send_signal(processes, signal.SIGCONT)

    @property
    def _pid_file(self) -> Path:
        return self._folder / "data" / "postmaster.pid"

    def _set_read_only(self, value: str) -> None:
        self.query(f"alter system set default_transaction_read_only = {value}")
        self.query("select pg_reload_conf()")
        wait_until(
            "the server has read its settings",
            lambda: self.query("show default_transaction_read_only") == [value],
        )

    def _psql_options(self) -> list[str]:
        address = f"postgresql://{USER}@{HOST}:{self.port}/{DATABASE}"
        return ["--no-psqlrc", "--no-align", "--tuples-only", "--dbname", address]

    def _run(self, program: str, *arguments: str) -> str:
        done = subprocess.run(
            [self._programs / program, *arguments],
            cwd=self._folder,
            env={"PGDATA": "data"},
            user=self._owner,
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout


def _send_signal(processes: list[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(number)


@contextmanager
def private_postgres() -> Iterator[Postgres]:
    need(POSTGRESQL)
    # The server's account may not enter pytest's temporary folders, or a TMPDIR in the cache.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        server = Postgres(Path(folder))
        server.start()
        try:
            yield server
        finally:
            server.stop("immediate")
