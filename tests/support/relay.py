"""A TCP relay on loopback whose connections a test can cut or silence: what was under way is
lost."""

import contextlib
import socket
import struct
import threading

_RESET = struct.pack("ii", 1, 0)
"""SO_LINGER: a close that drops what was not sent yet."""


def _reset(end: socket.socket) -> None:
    with contextlib.suppress(OSError):
        end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
        end.shutdown(socket.SHUT_RDWR)
    end.close()


class Relay:
    """Leave it by `with`. `target` may be set after the first connection was refused."""

    def __init__(
        self, host: str = "127.0.0.1", port: int = 0, target_host: str = "127.0.0.1"
    ) -> None:
        self.target = 0
        self._target_host = target_host
        self.is_silent = False
        """Once True, nothing passes in either direction, not even the end of a connection, as with
        a frozen machine."""
        self.accepted = 0
        self.cuts = 0
        """Connections that were cut."""
        self._listener = socket.create_server((host, port))
        self.port: int = self._listener.getsockname()[1]
        self._open: set[socket.socket] = set()
        self._near: set[socket.socket] = set()
        self._abandoned: set[socket.socket] = set()
        self._lock = threading.Lock()
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> Relay:
        return self

    def __exit__(self, *_: object) -> None:
        # On Linux, a close alone leaves the waiting `accept` to take one more connection.
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self.cut()

    @property
    def is_used(self) -> bool:
        return bool(self._open)

    def cut(self) -> None:
        """End all connections at once; new ones are taken."""
        with self._lock:
            ends, self._open = self._open, set()
        self.cuts += len(ends) // 2
        for end in ends:
            _reset(end)

    def cut_clients(self) -> None:
        """End all connections on the client's side only, as a firewall may. The target sees them
        open and silent. New ones are taken."""
        with self._lock:
            near = self._open & self._near
            self._abandoned |= self._open
        for end in near:
            _reset(end)

    def passes(self, data: bytes, source: socket.socket, sink: socket.socket) -> bool:
        """Return whether to pass these bytes on. A subclass may lose some."""
        return not self.is_silent

    def _accept(self) -> None:
        with contextlib.suppress(OSError):  # closed: the end
            while True:
                near, _ = self._listener.accept()
                self.accepted += 1
                try:
                    far = socket.create_connection((self._target_host, self.target), timeout=5)
                except OSError:
                    near.close()
                    continue
                far.settimeout(None)
                with self._lock:
                    self._open |= {near, far}
                    self._near.add(near)
                for source, sink in ((near, far), (far, near)):
                    threading.Thread(target=self._pump, args=(source, sink), daemon=True).start()

    def _pump(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65_536):
                if source not in self._abandoned and self.passes(data, source, sink):
                    sink.sendall(data)
        if self.is_silent or source in self._abandoned:
            return
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
