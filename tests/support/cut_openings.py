"""A relay that cuts one connection after the other, each at a later point of its opening."""

import socket
import threading

from tests.support.relay import Relay

QUIET_SECONDS = 0.3
"""A connection that is quiet for this long has opened, and is cut before its point."""


class OpeningCutter(Relay):
    """Cuts at each of the first `points` packets, TLS included, `rounds` times.

    Call `connects` before each connection. In every second round, the packet itself still passes.
    """

    def __init__(self, host: str, port: int, points: int, rounds: int) -> None:
        super().__init__(target_host=host)
        self.target = port
        self._plan = [(point, turn % 2 == 0) for turn in range(rounds) for point in range(points)]
        self._packets_left = 0
        self._passes_last = False
        self._timer: threading.Timer | None = None
        self._counting = threading.Lock()

    def connects(self) -> int:
        """Return the port for the next connection: the broker's own when all cuts are made."""
        with self._counting:
            if self._timer is not None:
                self._timer.cancel()
            self.cut()
            if not self._plan:
                return self.target
            self._packets_left, self._passes_last = self._plan.pop(0)
            return self.port

    def passes(self, data: bytes, source: socket.socket, sink: socket.socket) -> bool:
        with self._counting:
            if self._timer is not None:
                self._timer.cancel()
            self._packets_left -= 1
            if self._packets_left >= 0:
                self._timer = threading.Timer(QUIET_SECONDS, self.cut)
                self._timer.start()
                return True
        if self._passes_last:
            sink.sendall(data)
        # The relay then closes both sides in order, which is what makes aiormq raise a bare error.
        raise ConnectionAbortedError
