"""Checks that the machines reach each other on every port, and that their clocks agree.

Run both commands on each machine:

    check_network.py listen ADDRESS PEERS PARITY RANGE…     prints the ports that it serves
    check_network.py probe NAME ADDRESS PORTS               prints each problem, and then exits 1

A closed port and a firewall that rejects look the same, so `listen` opens the ports that are free
and answers with its time. It takes only the even or the odd ports (PARITY 0 or 1), so that a
running RabbitMQ node still finds a free port.
"""

import json
import os
import selectors
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import groupby

LISTEN_SECONDS = 30.0
CONNECT_SECONDS = 3.0
THREADS = 128
GREETING = b"time?"
GREETING_SECONDS = 0.5
"""How long to wait for `GREETING`, which only a probe sends.

The balancers and nodes of a running hub connect to these ports too.
"""
CLOCK_TOLERANCE_SECONDS = 2.0
"""The largest accepted difference between two clocks.

`hubex health` reports 5 s or more (router/broker/monitor.py). Synchronised clocks differ by
milliseconds.
"""


def listen(address: str, peers: int, parity: int, ranges: list[str]) -> None:
    """Print the ports to probe, and answer on the free ones until each peer has connected.

    The answers come from a background process, which ends after `LISTEN_SECONDS` at the latest.
    The script exits with an error if `address` does not belong to this machine.
    """
    selector = selectors.DefaultSelector()
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    ports: dict[str, list[int]] = {"answering": [], "in_use": []}
    with socket.socket(family) as trial:
        try:
            trial.bind((address, 0))
        except OSError:
            sys.exit(f"{address} is no address of this machine: correct its hubex_address.")
    for each in ranges:
        first, _, last = each.partition("-")
        for port in range(int(first), int(last or first) + 1):
            if port % 2 != parity:
                continue
            try:
                server = socket.create_server((address, port), family=family)
            except OSError:
                # A taken port of a range may be the end of a connection, on which nobody listens.
                ports["in_use"] += [] if last else [port]
                continue
            selector.register(server, selectors.EVENT_READ, [])
            ports["answering"].append(port)
    print(json.dumps(ports), flush=True)
    if os.fork() == 0:
        _detach()
        _answer(selector, peers)


def _detach() -> None:
    os.setsid()
    nowhere = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(nowhere, stream)


def _answer(selector: selectors.BaseSelector, peers: int) -> None:
    deadline = time.monotonic() + LISTEN_SECONDS
    while selector.get_map() and time.monotonic() < deadline:
        for key, _ in selector.select(1.0):
            server = key.fileobj
            visitors = key.data
            assert isinstance(server, socket.socket)
            with suppress(OSError):
                connection, visitor = server.accept()
                with connection:
                    connection.settimeout(GREETING_SECONDS)
                    if connection.recv(len(GREETING)) == GREETING:
                        connection.sendall(repr(time.time()).encode())
                        visitors.append(visitor)
            if len(visitors) >= peers:
                selector.unregister(server)
                server.close()


def probe(name: str, address: str, ports: dict[str, list[int]]) -> list[str]:
    """Return a sentence for each problem between this machine and another.

    `ports` is what `listen` printed on the other machine.
    """

    def visit(port: int) -> float | None:
        """Return the least number of seconds by which the other machine's clock differs.

        Return None if the port cannot be reached. A port that another program serves does not tell
        the time, and gives 0.
        """
        before = time.time()
        try:
            with socket.create_connection((address, port), CONNECT_SECONDS) as connection:
                if port in ports["in_use"]:
                    return 0.0
                connection.sendall(GREETING)
                theirs = float(connection.recv(64))
        except (OSError, ValueError):
            return None
        return max(0.0, before - theirs, theirs - time.time())

    all_ports = sorted(ports["answering"] + ports["in_use"])
    with ThreadPoolExecutor(THREADS) as threads:
        offsets = dict(zip(all_ports, threads.map(visit, all_ports), strict=True))
    faults = []
    if closed := [port for port, offset in offsets.items() if offset is None]:
        faults.append(
            f"{name} ({address}) cannot be reached on TCP {_as_ranges(closed)}: open the firewall."
        )
    offset_seconds = max((offset for offset in offsets.values() if offset is not None), default=0.0)
    if offset_seconds > CLOCK_TOLERANCE_SECONDS:
        faults.append(
            f"The clock of {name} differs by {offset_seconds:.0f} s: synchronise both with NTP."
        )
    return faults


def _as_ranges(ports: list[int]) -> str:
    """Join consecutive even (or odd) ports into ranges, as in "6000 to 6500"."""
    runs = (
        [port for _, port in run]
        for _, run in groupby(enumerate(ports), lambda pair: pair[1] - 2 * pair[0])
    )
    return ", ".join(str(run[0]) if len(run) == 1 else f"{run[0]} to {run[-1]}" for run in runs)


if __name__ == "__main__":
    if sys.argv[1] == "listen":
        listen(sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), sys.argv[5:])
    else:
        sys.exit("\n".join(probe(sys.argv[2], sys.argv[3], json.loads(sys.argv[4]))) or 0)
