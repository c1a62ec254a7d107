"""An HTTP/1.1 server on loopback that counts its connections and its requests."""

import socket
import ssl
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread


class KeepAliveServer(ThreadingHTTPServer):
    """Use it in `with`. It answers `{}`, with the status that a path such as `/503` names.

    At `/hang-up` it closes the connection without an answer, and at `/cut` within the body.
    At `/sloppy` a header with a blank in its name hides the body's length from a client.
    """

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.connections: list[socket.socket] = []
        self.paths: list[str] = []
        Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    @property
    def open_connections(self) -> int:
        return sum(each.fileno() >= 0 for each in self.connections)


class _Handler(BaseHTTPRequestHandler):
    server: KeepAliveServer
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        self.server.connections.append(self.connection)
        with suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        self.server.paths.append(self.path)
        self.close_connection |= self.path in ("/hang-up", "/cut")
        if self.path == "/hang-up":
            return
        self.send_response(int(self.path[1:]) if self.path[1:].isdigit() else 200)
        if self.path == "/sloppy":
            self.send_header("Server Name", "sloppy")
        self.send_header("Location", "/elsewhere")
        self.send_header("Content-Length", "9" if self.path == "/cut" else "2")
        self.end_headers()
        self.wfile.write(b"{}")

    do_POST = do_GET

    def log_message(self, *_: object) -> None:
        pass
