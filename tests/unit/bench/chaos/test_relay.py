"""Tests the TCP proxy with which a chaos run cuts the router off from the broker."""

import os
import signal
import socket
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.chaos.relay import HOST, RelayJob
from bench.generator.processes import ChildProcess, wait_until

MIB = 1024 * 1024


class Echo(threading.Thread):
    """A TCP echo server that serves one connection at a time."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.server = socket.create_server((HOST, 0))
        self.port: int = self.server.getsockname()[1]

    def stop(self) -> None:
        """Stop listening."""
        if self.server.fileno() >= 0:
            # A close alone would not wake the one who accepts.
            self.server.shutdown(socket.SHUT_RDWR)
            self.server.close()

    def run(self) -> None:
        while True:
            try:
                connection, _ = self.server.accept()
            except OSError:
                return
            with connection:
                try:
                    while data := connection.recv(65536):
                        connection.sendall(data)
                except ConnectionError:
                    continue


@pytest.fixture
def echo() -> Iterator[Echo]:
    echo = Echo()
    echo.start()
    yield echo
    echo.stop()


@pytest.fixture
def relay(echo: Echo, tmp_path: Path) -> Iterator[ChildProcess]:
    process = ChildProcess("bench.chaos.relay", RelayJob(HOST, echo.port), tmp_path / "stderr")
    assert wait_until(lambda: process.counts["port"] > 0, 20)
    yield process
    process.end()


def connect(relay: ChildProcess) -> socket.socket:
    return socket.create_connection((HOST, relay.counts["port"]), timeout=20)


def exactly(connection: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count and (piece := connection.recv(count - len(data))):
        data += piece
    return data


def test_the_chaos_tcp_proxy_passes_megabytes_intact_in_both_directions(
    relay: ChildProcess,
) -> None:
    data = os.urandom(8 * MIB)
    with connect(relay) as connection:
        sending = threading.Thread(target=connection.sendall, args=(data,))
        sending.start()
        time.sleep(0.2)  # all that fits in between fits, and the rest waits
        assert exactly(connection, len(data)) == data
        sending.join()


def test_the_chaos_tcp_proxy_closes_one_side_when_the_other_closes(relay: ChildProcess) -> None:
    with connect(relay) as connection:
        connection.sendall(b"last words")
        assert exactly(connection, 10) == b"last words"
        connection.shutdown(socket.SHUT_WR)
        assert connection.recv(1) == b""


def test_the_chaos_tcp_proxy_closes_the_connection_when_its_upstream_is_down(
    relay: ChildProcess, echo: Echo
) -> None:
    echo.stop()
    with connect(relay) as connection:
        assert connection.recv(1) == b""


def test_a_frozen_chaos_tcp_proxy_holds_data_and_delivers_it_when_resumed(
    relay: ChildProcess,
) -> None:
    with connect(relay) as connection:
        connection.sendall(b"before")
        assert exactly(connection, 6) == b"before"
        os.kill(relay.pid, signal.SIGSTOP)
        connection.sendall(b"meanwhile")
        connection.settimeout(0.3)
        with pytest.raises(TimeoutError):
            connection.recv(1)
        os.kill(relay.pid, signal.SIGCONT)
        connection.settimeout(20)
        assert exactly(connection, 9) == b"meanwhile"
