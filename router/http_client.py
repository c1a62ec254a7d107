"""The HTTP client of hubex, on urllib3.

Requests carry passwords and API keys, so they go directly to the configured address. Proxies of the
environment (`http_proxy`, `all_proxy`, `no_proxy` …) are ignored, no redirect is followed, and no
request is sent twice.

A connection lives for one request, or for one block of `reused_connections`. A connection that
lived for ever could stay on a node that is cut off, would miss a replaced certificate authority,
and would hold one of the load balancer's few places for the management API.
"""

import socket
import ssl
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property
from http import HTTPStatus
from http.client import BadStatusLine, HTTPException
from math import inf
from typing import Final, NamedTuple

import urllib3
from msgspec import Struct
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError, ProxyError, SSLError

from router.phrases import Wording

IDLE_MAX_SECONDS: Final = 2.0
"""A connection that has been idle for longer is replaced.

RabbitMQ closes an idle connection after 5 s, and a request that crossed that close would fail.
"""
ADDRESS_MAX_SECONDS: Final = 10.0
"""The longest time for connecting to one of a host's several addresses, before the next one."""


class NetworkFault(Wording):
    """The two faults that a stopped or hung server gives, which the pages show."""

    NO_ANSWER_IN_TIME = "pas de réponse à temps", "no answer in time"
    CONNECTION_REFUSED = "connexion refusée", "Connection refused"


class HttpError(OSError):
    """A request got no whole answer. The text is a few words, without any header of the request."""


class NoConnection(HttpError):
    """The network or the server is at fault: no address was reached, or TLS was refused."""


class InvalidRequest(HttpError):
    """The caller is at fault: HTTP cannot carry the address or a header."""


class UnusableCaFile(HttpError):
    """The configuration is at fault: the file of certificate authorities cannot be read."""


class ResponseTooLarge(HttpError):
    """The server is at fault: its answer exceeds the caller's limit."""


class Response(Struct, frozen=True):
    """A server's whole answer, with any status. The names of `headers` ignore case."""

    status: int
    reason: str
    headers: Mapping[str, str]
    body: bytes

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300


class _Route(NamedTuple):
    """Two requests may share a connection if they agree in all of these."""

    scheme: str | None
    host: str | None
    port: int | None
    proxy: str
    ca_file: str


class _Connection:
    """One thread's connection to a server, which urllib3 opens at the first request."""

    def __init__(self, route: _Route) -> None:
        tls = _tls_context(route.ca_file) if route.scheme == "https" else None
        self.manager = (
            urllib3.ProxyManager(route.proxy, ssl_context=tls)
            if route.proxy
            else urllib3.PoolManager(ssl_context=tls)
        )
        self._pool = self.manager.connection_from_host(route.host, route.port, route.scheme)
        self.used_at = time.monotonic()

    @cached_property
    def has_several_addresses(self) -> bool:
        host = self._pool.proxy.host if self._pool.proxy else self._pool.host
        with suppress(OSError, ValueError):  # the request itself will report it
            return len(socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)) > 1
        return False

    def close(self) -> None:
        # The manager would leave its sockets to the garbage collector.
        self._pool.close()


class _ThreadState(threading.local):
    idle: dict[_Route, _Connection] | None = None
    """The connections of the current `reused_connections` block, or None outside such a block."""


_thread: Final = _ThreadState()


@contextmanager
def reused_connections() -> Iterator[None]:
    """Let this thread's requests share one connection to each server, until the block ends.

    Put one round of queries or one command into the block, or decorate the function that runs it.
    A nested block joins the outer one. Other threads are not affected.
    """
    if _thread.idle is not None:
        yield
        return
    idle = _thread.idle = {}
    try:
        yield
    finally:
        _thread.idle = None
        for connection in idle.values():
            connection.close()


def request(
    method: str,
    url: str,
    *,
    timeout_seconds: float,
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    proxy: str = "",
    ca_file: str = "",
    max_bytes: float = inf,
) -> Response:
    """Send a request once, and return the answer. Blocks, and raises HttpError.

    `timeout_seconds` applies to connecting and to each read. If the host has several addresses,
    each gets that time to connect, up to `ADDRESS_MAX_SECONDS`.

    `proxy` is "http://host:port", or "" for none. `ca_file` is a PEM file of the certificate
    authorities to trust, or "" for those of the system. `max_bytes` limits the answer's body.
    """
    with _typed_errors():
        target = urllib3.util.parse_url(url)
        route = _Route(target.scheme, target.host, target.port, proxy, ca_file)
        connection = _take_idle(route) or _Connection(route)
        connect_seconds = timeout_seconds
        if timeout_seconds > ADDRESS_MAX_SECONDS and connection.has_several_addresses:
            connect_seconds = ADDRESS_MAX_SECONDS
        # A malformed header can hide the body's length. Then only the server's close ends it.
        closing = {"Connection": "close"} if _thread.idle is None else {}
        is_healthy = False
        try:
            with connection.manager.urlopen(
                method,
                url,
                headers={**closing, **(headers or {})},
                body=body,
                timeout=urllib3.Timeout(connect=connect_seconds, read=timeout_seconds),
                retries=False,
                redirect=False,
                preload_content=False,
            ) as answer:
                response = _read_whole(answer, max_bytes)
            # Asking for an object that does not exist is an ordinary query, and no failure.
            is_healthy = response.is_success or response.status == HTTPStatus.NOT_FOUND
            return response
        finally:
            if is_healthy and _thread.idle is not None:
                connection.used_at = time.monotonic()
                _thread.idle[route] = connection
            else:
                connection.close()


def _take_idle(route: _Route) -> _Connection | None:
    connection = (_thread.idle or {}).pop(route, None)
    if connection and time.monotonic() - connection.used_at > IDLE_MAX_SECONDS:
        connection.close()
        return None
    return connection


def _tls_context(ca_file: str) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(cafile=ca_file or None)
    except OSError as error:
        raise UnusableCaFile(f"{ca_file} cannot be used: {_describe(error)}") from None


def _read_whole(answer: urllib3.BaseHTTPResponse, max_bytes: float) -> Response:
    body = bytearray()
    # We ask for no compression, so a body that claims one is not inflated.
    for chunk in answer.stream(decode_content=False):
        body += chunk
        if len(body) > max_bytes:
            raise ResponseTooLarge(f"the answer is larger than {max_bytes} bytes")
    return Response(answer.status, answer.reason or "", answer.headers, bytes(body))


@contextmanager
def _typed_errors() -> Iterator[None]:
    """Turn the errors of urllib3 and of the layers below it into HttpError."""
    try:
        yield
    except HttpError:
        raise
    except ValueError:  # its text would quote the header, which may be a secret
        raise InvalidRequest("HTTP cannot carry this address, or these credentials") from None
    except (ConnectTimeoutError, NewConnectionError, ProxyError, SSLError) as error:
        raise NoConnection(_describe(error)) from None
    except (urllib3.exceptions.HTTPError, HTTPException, OSError) as error:
        raise HttpError(_describe(error)) from None


def _describe(error: BaseException) -> str:
    """Describe a network error in a few words, by the system's error that urllib3 has wrapped."""
    if isinstance(error, TimeoutError):
        return NetworkFault.NO_ANSWER_IN_TIME()
    if isinstance(error, ConnectionRefusedError):
        return NetworkFault.CONNECTION_REFUSED()
    if isinstance(error, OSError):
        return error.strerror or str(error) or type(error).__name__
    for wrapped in (error.__cause__, *error.args):
        if isinstance(wrapped, BaseException):
            return _describe(wrapped)
    if isinstance(error, BadStatusLine):
        return f"the answer is not HTTP: {error!r:.100}"
    # The text of another error may quote the body, which can hold a token.
    return f"a broken answer ({type(error).__name__})"
