"""Opens connections to the hub's broker for clients and tools.

Every error of aiormq becomes a `BrokerRefusal`, whose text is one line for the user.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from contextlib import asynccontextmanager
from typing import Any, Final

import aiormq
from aiormq.abc import AbstractChannel, AbstractConnection
from aiormq.exceptions import (
    AMQPConnectionError,
    AMQPError,
    AuthenticationError,
    ChannelAccessRefused,
    ChannelNotFoundEntity,
    ConnectionClosed,
    ConnectionNotAllowed,
    DeliveryError,
    InvalidFrameError,
    ProbableAuthenticationError,
    PublishError,
)
from msgspec import Struct
from yarl import URL

from router.amqp.reader import OFFERED_FRAME_BYTES, Blocked, Event, Inbound
from router.broker.connection import amqp_url, is_broker_failure, tls_reason
from router.broker.transport import FrameTransport
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.core.directory.vhost_view import Directory
from router.directory.reader import version_in_force
from router.errors import BrokerError
from router.settings.config import Config
from router.settings.sections import host_and_port
from router.tasks import TaskScope, is_cancelled
from router.tls.contexts import (
    Tell,
    TlsFiles,
    broker_tls,
    client_tls,
    is_transient,
    next_context,
    nobody,
    watch_tls,
)

CONNECT_TIMEOUT_SECONDS: Final = 10.0
RPC_TIMEOUT_SECONDS: Final = 10.0
CLOSE_TIMEOUT_SECONDS: Final = 2.0
_NOT_ALLOWED: Final = 530
_REFUSED: Final = 403
_MISSING: Final = 404
_RETURNED: Final = 312
TOO_LARGE: Final = 311
"""AMQP's code for a body that is too large. RabbitMQ sends 406, which has other causes too."""

# aiormq logs a lost connection with a traceback. A BrokerRefusal says the same in one line.
logging.getLogger("aiormq").setLevel(logging.CRITICAL)


class ClientError(Exception):
    """A client or a tool cannot do its work. The text is one line for the user."""


class BrokerRefusal(ClientError):
    """The broker cannot be reached, or has refused an operation.

    `code` is the AMQP reply code, or 0 if there is none.
    """

    def __init__(self, text: str, code: int = 0) -> None:
        super().__init__(text)
        self.code = code

    @property
    def is_final(self) -> bool:
        """Whether a retry would be refused too."""
        return self.code in (_NOT_ALLOWED, _REFUSED, _MISSING, _RETURNED, TOO_LARGE)


class Login(Struct, frozen=True):
    """The address and credentials of a connection. `repr` does not show the password."""

    host: str
    port: int
    vhost: str
    user: str
    password: str
    heartbeat_seconds: int = 30
    name: str = "hubex"
    """The connection's name, as the broker's operators see it."""
    tls: TlsFiles | None = None
    """The certificate files with which to log in, or None to use the password.

    The files are read again for each connection.
    """

    def __repr__(self) -> str:
        return f"Login({self.user} at {_place(self)}, vhost {self.vhost})"

    @property
    def url(self) -> URL:
        return amqp_url(
            self.host,
            self.port,
            self.vhost,
            self.user,
            self.password,
            tls=self.tls is not None,
            heartbeat_seconds=self.heartbeat_seconds,
            name=self.name,
        )


async def directory_in_force(config: Config) -> Version:
    """Fetch the current version of the hub's directory. Raises ClientError or SettingsError."""
    login = router_login(config, config.hub.vhost, "hubex directory")
    try:
        async with connected(login) as connection, refusals(login):
            return await version_in_force(connection.channel)
    except BrokerError as error:
        raise ClientError(error.what) from None


async def client_in(config: Config, client_id: str, vhost: str = "") -> tuple[Client, Directory]:
    """Like `find_client`, in the directory that is in force."""
    return find_client(config, await directory_in_force(config), client_id, vhost)


def find_client(
    config: Config, version: Version, client_id: str, vhost: str
) -> tuple[Client, Directory]:
    """Look a client up in a version, and return it with the directory of one of its vhosts.

    That vhost is `vhost`, or by default the first vhost in which the client receives. Raises
    ClientError or SettingsError.
    """
    directories = version.directories(config.hub.id)
    if vhost and vhost not in directories:
        raise ClientError(f"vhost {vhost!r} is not in the directory: {_listed(directories)}")
    for name, directory in directories.items():
        client = directory.by_id.get(client_id)
        if client is not None and (name == vhost if vhost else client.receives_on(name)):
            return client, directory
    raise ClientError(
        f"client {client_id!r} is not on {_listed([vhost] if vhost else directories)}: "
        "`hubex clients list`"
    )


async def as_in_force(config: Config, client: Client) -> Client:
    """Return a client's current entry in the directory. Raises the same errors as `client_in`.

    A consumer calls this for each new connection, because the client's `test` flag may have
    changed.
    """
    return (await client_in(config, client.id))[0]


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(repr, names))


def client_login(config: Config, client: Client, vhost: str, connection_name: str = "") -> Login:
    """Return a client's login, by its certificate or by the clients' shared password.

    The password is used only if the broker has no TLS. Raises SettingsError, or ClientError if
    neither can be used.
    """
    name = connection_name or f"hubex client {client.id}"
    if (found := client_tls(config, client.users)) is not None:
        user, tls = found
        return _login(config, vhost, user, "", name, tls)
    password = config.directory.clients_password()
    if not password or config.broker.has_tls:
        raise ClientError(
            "clients log in by certificate on this broker; to act as one, "
            "directory.clients_certificates (without TLS,"
            " directory.clients_password_file) must be set (local broker only)"
        )
    return _login(config, vhost, client.users[0], password, name, None)


def router_login(config: Config, vhost: str, name: str) -> Login:
    """Return the router's login, for use by tools. Raises SettingsError."""
    return _login(
        config, vhost, config.broker.user, config.broker.secret(), name, broker_tls(config.broker)
    )


def watch_login(config: Config, tell: Tell = nobody) -> Login:
    """Return the login of `hubex watch`. Raises SettingsError.

    `tell` is called with the reason when the certificate files become unusable (see `TlsFiles`).
    """
    user = config.watch.user
    password = config.watch.secret()
    return _login(config, config.hub.vhost, user, password, "hubex watch", watch_tls(config, tell))


def _login(
    config: Config, vhost: str, user: str, password: str, name: str, tls: TlsFiles | None
) -> Login:
    broker = config.broker
    return Login(
        host=broker.host,
        port=broker.port,
        vhost=vhost,
        user=user,
        password=password,
        heartbeat_seconds=broker.heartbeat_seconds,
        name=name,
        tls=tls,
    )


@asynccontextmanager
async def connected(
    login: Login, say: Callable[[str], None] = lambda _: None
) -> AsyncIterator[AbstractConnection]:
    """Open a connection for the duration of the block. Raises BrokerRefusal if that fails.

    Read the properties of messages received on it with `router.broker.transport.raw_properties`.
    `say` is called with a line when a resource alarm of the broker blocks the connection.
    """

    def report_alarm(events: list[Event]) -> None:
        if Blocked(True) in events:
            say("the broker has an alarm and takes no message: waiting for its end")

    inbound = Inbound(OFFERED_FRAME_BYTES, 0)
    transport = FrameTransport(inbound, report_alarm, _ignore, _ignore)
    connection = aiormq.Connection(
        login.url, transport_factory=transport, context=next_context(login.tls)
    )
    async with refusals(login), asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
        try:
            await connection.connect()
        except InvalidFrameError as error:
            # aiormq raises this error if `connection.open` is answered by a close, which is how the
            # broker refuses access to a vhost.
            raise ConnectionNotAllowed(_NOT_ALLOWED, "") from error
    inbound.max_frame_bytes = connection.connection_tune.frame_max or OFFERED_FRAME_BYTES
    try:
        yield connection
    finally:
        await close_quietly(connection)


def _ignore(_: object) -> None:
    """Ignore a transport callback: aiormq handles all frames here."""


@asynccontextmanager
async def refusals(login: Login) -> AsyncIterator[None]:
    """Turn aiormq's errors inside the block into BrokerRefusal.

    aiormq cancels its own futures when a connection is lost; that becomes a BrokerRefusal too. If
    the calling task itself was cancelled, CancelledError is raised, even if a library has swallowed
    it.
    """
    try:
        yield
    except Exception as error:
        if not is_broker_failure(error):
            raise
        raise BrokerRefusal(*_explained(error, login)) from error
    except asyncio.CancelledError:
        raise BrokerRefusal(f"the connection to {_place(login)} was lost") from None
    finally:
        if is_cancelled():
            raise asyncio.CancelledError


def _place(login: Login) -> str:
    return host_and_port(login.host, login.port)


def _explained(error: Exception, login: Login) -> tuple[str, int]:
    """Return a one-line explanation of an error, and its AMQP reply code.

    The explanation is chosen by the error's type and code, never by its text.
    """
    match error:
        case ProbableAuthenticationError():
            who = f"the broker at {_place(login)} refuses the login of {login.user!r}"
            wrong = "" if login.tls else "wrong password, or "
            return f"{who}: {wrong}a user that it does not have", _REFUSED
        case AuthenticationError():
            return (
                f"the broker at {_place(login)} takes no login by "
                f"{'certificate' if login.tls else 'password'}",
                _REFUSED,
            )
        case ConnectionClosed() if _code(error) == _NOT_ALLOWED or isinstance(
            error, ConnectionNotAllowed
        ):
            return (
                f"vhost {login.vhost!r} is not on the broker at {_place(login)}, "
                f"or {login.user!r} may not enter it",
                _NOT_ALLOWED,
            )
        case ChannelAccessRefused():
            return (
                f"the broker does not let {login.user!r} do this in vhost {login.vhost!r}",
                _REFUSED,
            )
        case ChannelNotFoundEntity():
            return (
                f"an exchange or a queue is missing in vhost {login.vhost!r}: "
                "has the topology been applied?",
                _MISSING,
            )
        case PublishError():
            return "the broker returned the message: no queue takes its key", _RETURNED
        case DeliveryError():
            return "the broker did not store the message (nack): its queue is full, or ill", 0
        case TimeoutError():
            return f"the broker at {_place(login)} does not answer", 0
        case AMQPConnectionError() if reason := tls_reason(error):
            code = 0 if is_transient(error.__cause__) else _REFUSED
            return f"no TLS with {_place(login)}: {reason}", code
        case AMQPConnectionError() | OSError():
            return f"no broker answers at {_place(login)}, or the connection to it was lost", 0
        case _ if not isinstance(error, AMQPError):
            return f"the connection to {_place(login)} was lost", 0
        case _:
            return (
                f"the broker at {_place(login)} ended the conversation ({type(error).__name__})",
                _code(error),
            )


def _code(error: Exception) -> int:
    return error.args[0] if error.args and isinstance(error.args[0], int) else 0


async def close_quietly(part: AbstractConnection | AbstractChannel) -> None:
    """Close a connection or a channel within 2 s, ignoring errors."""
    await run_within(part.close(), CLOSE_TIMEOUT_SECONDS)


async def run_within(work: Coroutine[Any, Any, Any], seconds: float) -> None:
    """Run `work` for at most `seconds`, then cancel it without waiting. Ignore its errors."""
    task = TaskScope(lambda _: None).spawn(work)
    try:
        await asyncio.wait({task}, timeout=seconds)
    finally:
        task.cancel()
