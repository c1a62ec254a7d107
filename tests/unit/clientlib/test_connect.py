import asyncio
import ssl

import aiormq
import pytest
from aiormq.exceptions import (
    AMQPConnectionError,
    AMQPError,
    ChannelAccessRefused,
    ChannelInvalidStateError,
    ChannelNotFoundEntity,
    ConnectionClosed,
    ConnectionNotAllowed,
    ProbableAuthenticationError,
)

from clientlib import connect
from clientlib.connect import (
    BrokerRefusal,
    ClientError,
    Login,
    client_in,
    client_login,
    connected,
    refusals,
)
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.settings.config import Config, load_config
from tests.unit.admin.topology.support import version

LOGIN = Login("127.0.0.1", 1, "v", "fr.health.a", "se/cr@t")


@pytest.mark.parametrize(
    ("error", "says", "code"),
    [
        (ProbableAuthenticationError("x"), "refuses the login of 'fr.health.a'", 403),
        (ConnectionClosed(530, "x"), "vhost 'v' is not on the broker", 530),
        (ConnectionClosed(320, "x"), "no broker answers", 0),
        (AMQPConnectionError(111, "refused"), "no broker answers at 127.0.0.1:1", 0),
        (ConnectionRefusedError(111, "refused"), "no broker answers", 0),
        (TimeoutError(), "does not answer", 0),
        (ChannelAccessRefused("x"), "does not let 'fr.health.a'", 403),
        (ChannelNotFoundEntity("x"), "has the topology been applied", 404),
        (AMQPError("x"), "ended the conversation (AMQPError)", 0),
        (ChannelInvalidStateError("x"), "was lost", 0),
        (Exception(), "was lost", 0),
    ],
)
def test_each_connection_error_becomes_a_one_line_hint_without_the_password(
    error: Exception, says: str, code: int
) -> None:
    async def fail() -> None:
        async with refusals(LOGIN):
            raise error

    with pytest.raises(BrokerRefusal) as caught:
        asyncio.run(fail())
    assert says in str(caught.value) and "\n" not in str(caught.value)
    assert caught.value.code == code
    assert "se/cr@t" not in str(caught.value)


@pytest.mark.parametrize(
    ("cause", "reason", "is_final"),
    [
        (ssl.SSLCertVerificationError(), "SAID_BY_OPENSSL", True),
        (ssl.SSLError(), "SSLV3_ALERT_CERTIFICATE_REVOKED", True),
        (ssl.SSLError(), "TLSV1_ALERT_INTERNAL_ERROR", False),
        (ssl.SSLEOFError(), "SAID_BY_OPENSSL", False),
        (ConnectionResetError(104, "reset"), "", False),
        (ConnectionRefusedError(111, "refused"), "", False),
    ],
)
def test_a_refused_certificate_is_a_permanent_error_and_an_interrupted_handshake_is_not(
    cause: OSError, reason: str, is_final: bool
) -> None:
    if isinstance(cause, ssl.SSLError):
        cause.reason = reason

    async def fail() -> None:
        async with refusals(LOGIN):
            raise AMQPConnectionError("x") from cause

    with pytest.raises(BrokerRefusal) as caught:
        asyncio.run(fail())
    assert caught.value.is_final is is_final


def test_bugs_and_cancellations_are_not_turned_into_broker_errors() -> None:
    async def fail(error: BaseException) -> None:
        async with refusals(LOGIN):
            raise error

    with pytest.raises(KeyError):
        asyncio.run(fail(KeyError()))

    async def cancelled() -> str:
        task = asyncio.create_task(fail_slowly())
        await asyncio.sleep(0)
        task.cancel()
        try:
            await task
        except asyncio.CancelledError:
            return "cancelled"
        return "no"

    async def fail_slowly() -> None:
        async with refusals(LOGIN):
            await asyncio.sleep(10)

    assert asyncio.run(cancelled()) == "cancelled"


@pytest.mark.parametrize("fails", (False, True))
def test_a_cancellation_that_races_with_a_broker_reply_is_not_lost(fails: bool) -> None:
    """A failing call can swallow a cancellation."""

    async def asked(answer: asyncio.Future[None]) -> None:
        async with refusals(LOGIN):
            await asyncio.wait_for(answer, 10)
            if fails:
                raise TimeoutError

    async def cancelled() -> bool:
        answer = asyncio.get_running_loop().create_future()
        task = asyncio.create_task(asked(answer))
        await asyncio.sleep(0)
        answer.set_result(None)
        task.cancel()
        await asyncio.wait({task})
        return task.cancelled()

    assert asyncio.run(cancelled())


def test_a_cancellation_raised_by_aiormq_is_reported_as_a_lost_connection() -> None:
    async def fail() -> None:
        async with refusals(LOGIN):
            raise asyncio.CancelledError

    with pytest.raises(BrokerRefusal, match="was lost"):
        asyncio.run(fail())


def test_connecting_to_a_closed_port_reports_that_no_broker_answers() -> None:
    async def try_it() -> None:
        async with connected(LOGIN):
            pass

    with pytest.raises(BrokerRefusal, match="no broker answers at 127.0.0.1:1"):
        asyncio.run(try_it())


@pytest.mark.parametrize("vhost", ["/", "15-nexsis_v1.9", "a/b", "é 50%"])
def test_the_amqp_url_escapes_special_characters_in_vhost_and_password(vhost: str) -> None:
    async def parsed() -> tuple[str, str, str]:
        connection = aiormq.Connection(Login("h", 1, vhost, "fr.health.a", "se/cr@t:%").url)
        return connection.vhost, connection.url.user or "", connection.url.password or ""

    assert asyncio.run(parsed()) == (vhost, "fr.health.a", "se/cr@t:%")


def test_the_repr_of_a_login_hides_its_password() -> None:
    assert "se/cr@t" not in repr(LOGIN)


def test_a_client_uses_the_given_vhost_or_else_its_receiving_vhost_and_unknown_ones_fail(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clients = (
        Client("fr.health.a", receives=("one",)),
        Client("fr.health.b", vhosts=("two",)),
        Client("fr.health.moved", receives=("two",)),
    )
    before = version(*clients, Client("fr.health.c"), vhosts=("one", "two"))

    async def directory_in_force(_: Config) -> Version:
        return version(*clients, after=before, vhosts=("one", "two"))

    monkeypatch.setattr(connect, "directory_in_force", directory_in_force)
    config = load_config(None, {})

    def vhost_of(client_id: str, vhost: str = "") -> str:
        client, directory = asyncio.run(client_in(config, client_id, vhost))
        assert client.id == client_id
        return directory.vhost

    assert vhost_of("fr.health.a") == "one"
    assert vhost_of("fr.health.a", "two") == "two"
    assert vhost_of("fr.health.b") == vhost_of("fr.health.moved") == "two"
    for unknown in ("fr.health.c", "fr.health.d"):
        with pytest.raises(ClientError, match=unknown):
            vhost_of(unknown)
    with pytest.raises(ClientError, match="is not on 'one'"):
        vhost_of("fr.health.b", "one")
    with pytest.raises(ClientError, match="'three' is not in the directory"):
        vhost_of("fr.health.a", "three")


def test_logging_in_as_a_client_fails_without_a_configured_client_password() -> None:
    with pytest.raises(ClientError, match="clients_password_file"):
        client_login(load_config(None, {}), Client("fr.health.a"), "one")


def test_a_connection_not_allowed_error_names_the_vhost() -> None:
    # While a connection is in use aiormq has a type of its own for AMQP's 530.
    async def fail() -> None:
        async with refusals(LOGIN):
            raise ConnectionNotAllowed("x")

    with pytest.raises(BrokerRefusal, match="vhost 'v'"):
        asyncio.run(fail())
