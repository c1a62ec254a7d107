"""A TLS server that records what its clients reveal to it, and two proxies."""

import select
import socket
import socketserver
import ssl
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, Final, Self

from tests.support.waiting import PATIENCE_SECONDS, wait_until

OTHER_NAME: Final = "other.invalid"
LOOPBACK_NAMES: Final = ("localhost", "127.0.0.1")
_REFUSAL: Final = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
_MAX_BYTES: Final = 65536


class _LoopbackServer(socketserver.ThreadingTCPServer):
    """Serves on a free port during a `with` block, whose end waits for every connection."""

    def __init__(self, handler: type[socketserver.BaseRequestHandler]) -> None:
        super().__init__(("127.0.0.1", 0), handler)
        self.port = self.server_address[1]

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.005}).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class TlsServer(_LoopbackServer):
    """Shows a certificate, reads a client's first bytes, and refuses the client with status 400.

    An AMQP client cannot read that answer, so it gives up too.
    """

    def __init__(self, certificate: Path) -> None:
        super().__init__(socketserver.BaseRequestHandler)
        self.received: list[bytes] = []
        """The first decrypted bytes of each connection, or b"" if the client left without any."""
        self.show(certificate)

    def show(self, certificate: Path) -> None:
        """Use this certificate for the connections from now on."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        self._context = context

    def all_received(self) -> bytes:
        """Wait for the outcome of at least one connection, and return what the clients sent."""
        wait_until("a client has connected to the TLS server", lambda: bool(self.received))
        return b"".join(self.received)

    def finish_request(self, request: Any, client_address: Any) -> None:
        request.settimeout(PATIENCE_SECONDS)
        first_bytes = b""
        with suppress(OSError), self._context.wrap_socket(request, server_side=True) as encrypted:
            first_bytes = encrypted.recv(_MAX_BYTES)
            encrypted.sendall(_REFUSAL)
        self.received.append(first_bytes)


class TlsProxy(_LoopbackServer):
    """Ends its clients' TLS with `near`, and passes their data to a server over its own TLS."""

    def __init__(self, near: ssl.SSLContext, target: tuple[str, int], far: ssl.SSLContext) -> None:
        super().__init__(socketserver.BaseRequestHandler)
        self.near = near
        """Replace it to show another certificate to the connections from then on."""
        self._target, self._far = target, far
        self.open_connections: set[ssl.SSLSocket] = set()
        self.is_swallowing = False
        """Whether what clients send goes to `swallowed`, and never to the server."""
        self.swallowed = b""

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        for connection in list(self.open_connections):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self.server_close()

    def finish_request(self, request: Any, client_address: Any) -> None:
        request.settimeout(PATIENCE_SECONDS)
        with (
            suppress(OSError),
            self.near.wrap_socket(request, server_side=True) as near,
            socket.create_connection(self._target, PATIENCE_SECONDS) as plain,
            self._far.wrap_socket(plain, server_hostname=self._target[0]) as far,
        ):
            self.open_connections.add(near)
            try:
                self._pass_on(near, far)
            finally:
                self.open_connections.remove(near)

    def _pass_on(self, near: ssl.SSLSocket, far: ssl.SSLSocket) -> None:
        while readable := select.select([near, far], [], [], PATIENCE_SECONDS)[0]:
            source = readable[0]
            data = source.recv(_MAX_BYTES)
            if not data:
                return
            if source is near and self.is_swallowing:
                self.swallowed += data
            else:
                (far if source is near else near).sendall(data)


class TunnelProxy(_LoopbackServer):
    """An HTTP proxy that answers CONNECT with a tunnel to that port of this machine."""

    def __init__(self) -> None:
        super().__init__(_Tunnel)
        self.url = f"http://127.0.0.1:{self.port}"
        self.targets: list[str] = []
        """The `host:port` of each tunnel."""


class _Tunnel(BaseHTTPRequestHandler):
    server: TunnelProxy

    def do_CONNECT(self) -> None:
        self.server.targets.append(self.path)
        near = self.connection
        with socket.create_connection(("127.0.0.1", int(self.path.rpartition(":")[2]))) as far:
            self.send_response_only(200)
            self.end_headers()
            with suppress(OSError):
                while readable := select.select([near, far], [], [], PATIENCE_SECONDS)[0]:
                    source = readable[0]
                    data = source.recv(_MAX_BYTES)
                    if not data:
                        return
                    (far if source is near else near).sendall(data)
