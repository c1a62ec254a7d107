"""No TLS client of hubex or of the kit sends a byte to a server that has another's certificate.

Both servers of these tests have a certificate of the trusted authority, so only the name tells them
apart. Each client must also talk to the server with the right name, or its refusal proves nothing.

The check of the load balancer is tested in router/status/test_balancer.py, and the shovels in
tests/broker/test_link_settings.py.
"""

import asyncio
import json
import shutil
import ssl
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import pytest
import uvloop
from yarl import URL

from bench.failure import LoadError
from bench.generator.amqp import Address, peek
from bench.running_hub.discovery import claim_inboxes
from clientlib.connect import BrokerRefusal, connected, router_login
from deploy.pki import list_stores
from deploy.pki.authority import Authority
from deploy.pki.fetching import download
from deploy.pki.stores import key_store, split, trust_store
from router import http_client
from router.broker.connection import Link, ignore, own_url
from router.broker.management import Management, ManagementError
from router.core.directory.clients import Client
from router.errors import BrokerError
from router.observe.shipping import ElasticsearchError, newest_shipped
from router.settings.sections import (
    BrokerConfig,
    Config,
    DirectoryConfig,
    ElasticsearchConfig,
    LoginConfig,
    ManagementConfig,
    OtlpConfig,
    WatchConfig,
)
from router.tls.contexts import (
    PkiError,
    broker_tls,
    client_tls,
    management_context,
    next_context,
    watch_tls,
)
from tests.support import kit
from tests.support.messages import message
from tests.support.needs import NODE
from tests.support.tls_server import LOOPBACK_NAMES, OTHER_NAME, TlsServer, TunnelProxy
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.unit.admin.trace.making import passed
from watch.process.spans import Spans
from web.sandbox.recette.remote import Remote, ServerRefused
from web.sandbox.specs import clients
from web.shared.provider import LoginAttempt, LoginError, Provider

USER: Final = "fr.health.samu"
AMQP_HEADER: Final = b"AMQP"
MISMATCH: Final = "mismatch, certificate is not valid for"
with_each_host = pytest.mark.parametrize("host", LOOPBACK_NAMES)


class Certificates(NamedTuple):
    """The files of one authority."""

    authority: Path
    client: Path
    right_name: Path
    other_name: Path


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    authority = Authority(tmp_path_factory.mktemp("pki"))
    authority.init()
    return Certificates(
        authority.bundle,
        authority.issue(USER),
        authority.issue("right", LOOPBACK_NAMES),
        authority.issue("other", (OTHER_NAME,)),
    )


def assert_checks_name(
    certificates: Certificates, connect: Callable[[int], object], expected: bytes
) -> None:
    """Assert that a client sends `expected` to the right server, and nothing to the other.

    `connect` is called with each server's port. It must handle its own error, which both cause.
    """
    with TlsServer(certificates.other_name) as server:
        connect(server.port)
        assert server.all_received() == b"", "the client has talked to a server of another name"
    with TlsServer(certificates.right_name) as server:
        connect(server.port)
        assert expected in server.all_received()


# ---- HTTPS ---------------------------------------------------------------------------------------


@pytest.fixture
def trusted_by_system(certificates: Certificates, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the authority one of the system's, for the clients that have no setting for it."""
    monkeypatch.setenv("SSL_CERT_FILE", str(certificates.authority))


@pytest.fixture(params=["directly", "through a proxy"])
def proxy(request: pytest.FixtureRequest) -> Iterator[str]:
    """The URL of a proxy that the test must use, or "" for none."""
    if request.param == "directly":
        yield ""
        return
    with TunnelProxy() as running:
        yield running.url
    assert running.targets, "the client has not used the proxy"


@with_each_host
@pytest.mark.parametrize("trust", ["ca_file", "system"])
def test_the_http_client_sends_a_password_only_to_a_server_with_the_right_name(
    certificates: Certificates, request: pytest.FixtureRequest, trust: str, host: str, proxy: str
) -> None:
    if trust == "system":
        request.getfixturevalue("trusted_by_system")

    def get(server: TlsServer) -> http_client.Response:
        return http_client.request(
            "GET",
            f"https://{host}:{server.port}/",
            headers={"Authorization": "the password"},
            ca_file=str(certificates.authority) if trust == "ca_file" else "",
            proxy=proxy,
            timeout_seconds=PATIENCE_SECONDS,
        )

    with TlsServer(certificates.other_name) as server:
        with pytest.raises(http_client.NoConnection, match=MISMATCH):
            get(server)
        assert server.all_received() == b""
    with TlsServer(certificates.right_name) as server:
        get(server)
        assert b"the password" in server.all_received()


def test_the_management_client_sends_its_password_only_to_a_server_with_the_right_name(
    certificates: Certificates,
) -> None:
    def connect(port: int) -> None:
        url = f"https://localhost:{port}"
        with suppress(ManagementError):
            Management(url, "admin", "secret", ca_file=str(certificates.authority)).get("whoami")

    assert_checks_name(certificates, connect, b"Authorization: Basic")


def test_the_login_asks_only_an_identity_provider_with_the_right_name(
    certificates: Certificates, proxy: str
) -> None:
    def connect(port: int) -> None:
        settings = LoginConfig(
            issuer=f"https://localhost:{port}",
            operator_groups=("operators",),
            ca_file=str(certificates.authority),
            proxy=proxy,
        )
        with suppress(LoginError):
            Provider(settings, "https://hub.example/").identify("code", LoginAttempt("s", "n", "v"))

    assert_checks_name(certificates, connect, b"GET /.well-known/openid-configuration")


@pytest.mark.usefixtures("trusted_by_system")
def test_a_revocation_list_is_downloaded_only_from_a_server_with_the_right_name(
    certificates: Certificates, proxy: str
) -> None:
    def connect(port: int) -> None:
        with suppress(PkiError):
            download(f"https://localhost:{port}/list.crl", proxy)

    assert_checks_name(certificates, connect, b"GET /list.crl")


@pytest.mark.usefixtures("trusted_by_system")
def test_the_check_of_the_log_asks_only_an_elasticsearch_with_the_right_name(
    certificates: Certificates, proxy: str
) -> None:
    def connect(port: int) -> None:
        with suppress(ElasticsearchError):
            newest_shipped(ElasticsearchConfig(url=f"https://localhost:{port}", proxy=proxy), "hub")

    assert_checks_name(certificates, connect, b"/_search")


def test_the_check_of_the_log_trusts_the_authority_in_elasticsearchs_ca_file(
    certificates: Certificates, proxy: str
) -> None:
    def connect(port: int, ca_file: str = str(certificates.authority)) -> None:
        settings = ElasticsearchConfig(
            url=f"https://localhost:{port}", ca_file=ca_file, proxy=proxy
        )
        with suppress(ElasticsearchError):
            newest_shipped(settings, "hub")

    assert_checks_name(certificates, connect, b"/_search")
    with TlsServer(certificates.right_name) as server:
        connect(server.port, ca_file="")
        assert server.all_received() == b""


def test_the_check_of_the_log_names_a_ca_file_that_cannot_be_used(tmp_path: Path) -> None:
    settings = ElasticsearchConfig(url="https://localhost:1", ca_file=str(tmp_path / "absent"))
    with pytest.raises(
        ElasticsearchError, match=r"^elasticsearch\.ca_file .*absent cannot be used"
    ):
        newest_shipped(settings, "hub")


@pytest.mark.usefixtures("trusted_by_system")
def test_the_token_of_an_invitation_is_sent_only_to_a_server_with_the_right_name(
    certificates: Certificates,
) -> None:
    def connect(port: int) -> None:
        with suppress(ServerRefused):
            Remote(f"https://localhost:{port}/#the-token", USER, ignore).fetch("/")

    assert_checks_name(certificates, connect, b"Bearer the-token")


def test_the_token_of_a_pod_is_sent_only_to_a_kubernetes_api_with_the_right_name(
    certificates: Certificates, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "namespace").write_text("hub")
    (tmp_path / "token").write_text("the-token")
    shutil.copy(certificates.authority, tmp_path / "ca.crt")
    monkeypatch.setattr(list_stores, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")

    def connect(port: int) -> None:
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(port))
        with suppress(PkiError):
            list_stores.update_config_map("lists", lambda _: {})

    assert_checks_name(certificates, connect, b"Bearer the-token")


def test_the_watch_exports_spans_only_to_a_collector_with_the_right_name(
    certificates: Certificates,
) -> None:
    def connect(port: int) -> None:
        spans = Spans(
            OtlpConfig(
                url=f"https://localhost:{port}/v1/traces", ca_file=str(certificates.authority)
            )
        )
        spans.add(passed("a_1"))
        spans.close()

    assert_checks_name(certificates, connect, b"POST /v1/traces")


# ---- AMQP ----------------------------------------------------------------------------------------


def config_for(certificates: Certificates, host: str, port: int) -> Config:
    """Return a configuration in which every user has the same certificate."""
    file = str(certificates.client)
    return Config(
        broker=BrokerConfig(
            host=host, port=port, ca_file=str(certificates.authority), certificate_file=file
        ),
        management=ManagementConfig(certificate_file=file),
        watch=WatchConfig(certificate_file=file),
        directory=DirectoryConfig(clients_certificates=str(certificates.client.parent)),
    )


def context_of_client(config: Config) -> ssl.SSLContext:
    found = client_tls(config, [USER])
    assert found is not None
    _, files = found
    return files.context()


CONTEXT_OF_USER: Final[dict[str, Callable[[Config], ssl.SSLContext | None]]] = {
    "router": lambda config: next_context(broker_tls(config.broker)),
    "watch": lambda config: next_context(watch_tls(config)),
    "administrator": management_context,
    "client": context_of_client,
}


async def open_link(url: URL, context: ssl.SSLContext | None) -> None:
    with suppress(BrokerError):
        await Link(url, 0, ignore, ignore, ignore, context).open()


@with_each_host
@pytest.mark.parametrize("user", CONTEXT_OF_USER)
def test_each_user_of_the_hub_talks_only_to_a_broker_with_the_right_name(
    certificates: Certificates, user: str, host: str
) -> None:
    def connect(port: int) -> None:
        config = config_for(certificates, host, port)
        url = own_url(config.broker, "vhost", USER, "", "test")
        uvloop.run(open_link(url, CONTEXT_OF_USER[user](config)))

    assert_checks_name(certificates, connect, AMQP_HEADER)


@with_each_host
def test_a_command_talks_only_to_a_broker_with_the_right_name(
    certificates: Certificates, host: str
) -> None:
    async def connect(port: int) -> None:
        with suppress(BrokerRefusal):
            async with connected(router_login(config_for(certificates, host, port), "vhost", "")):
                pass

    assert_checks_name(certificates, lambda port: asyncio.run(connect(port)), AMQP_HEADER)


def bench_address(certificates: Certificates, port: int) -> Address:
    return Address(
        "localhost",
        port,
        "vhost",
        ca_file=str(certificates.authority),
        certificate_file=str(certificates.client),
        fails_over=True,
    )


def test_the_load_generator_talks_only_to_a_broker_with_the_right_name(
    certificates: Certificates,
) -> None:
    """The generator passes no context: aiormq makes one from the query of the URL."""

    def connect(port: int) -> None:
        uvloop.run(open_link(bench_address(certificates, port).url(USER, ""), None))

    assert_checks_name(certificates, connect, AMQP_HEADER)


def test_the_bench_peeks_only_into_a_broker_with_the_right_name(certificates: Certificates) -> None:
    def connect(port: int) -> None:
        with suppress(BrokerError):
            asyncio.run(peek(bench_address(certificates, port).url(USER, ""), "queue", 1))

    assert_checks_name(certificates, connect, AMQP_HEADER)


def test_the_load_test_claims_inboxes_only_on_a_broker_with_the_right_name(
    certificates: Certificates,
) -> None:
    def connect(port: int) -> None:
        with suppress(LoadError), claim_inboxes(bench_address(certificates, port)):
            pass

    assert_checks_name(certificates, connect, AMQP_HEADER)


# ---- the kit -------------------------------------------------------------------------------------


def write_kit(folder: Path, certificates: Certificates, address: str) -> None:
    """Write the example clients, with the files that they read before they connect."""
    facts = clients.facts(Client(USER), {"vhost": True}, address, "sample.json", 1_000_000)
    for name in clients.NAMES:
        (folder / name).write_text(clients.filled(name, facts), "utf-8")
    identity = certificates.client.read_bytes()
    authority = certificates.authority.read_bytes()
    certificate, key = split(identity)
    files = {
        "sample.json": json.dumps(message(USER, "fr.health.other")).encode(),
        "autorite.pem": authority,
        "autorite.p12": trust_store(authority),
        "certificat.pem": certificate,
        "cle.pem": key,
        "certificat.p12": key_store(identity, USER),
    }
    for name, content in files.items():
        (folder / name).write_bytes(content)


def python_of_the_tests(_folder: Path, _oldest: bool) -> list[str]:
    """Install nothing, because the tests have pika."""
    return [sys.executable, "client.py"]


@pytest.mark.parametrize(
    ("install", "complaint"),
    [
        pytest.param(python_of_the_tests, MISMATCH, id="python"),
        pytest.param(kit.node, "does not match", id="node", marks=pytest.mark.needs(NODE)),
        pytest.param(kit.java, "No subject alternative", id="java", marks=pytest.mark.long),
    ],
)
def test_an_example_client_talks_only_to_a_broker_with_the_right_name(
    certificates: Certificates, tmp_path: Path, install: kit.Install, complaint: str
) -> None:
    """One run meets both certificates, because Java needs seconds to start.

    Node and Java get their oldest libraries: a new amqp-client checks the name without being asked.
    """
    with TlsServer(certificates.other_name) as server:
        write_kit(tmp_path, certificates, f"127.0.0.1:{server.port}")
        with kit.running(tmp_path, *install(tmp_path, True)) as program:

            def has_refused_or_talked() -> bool:
                has_refused = any(complaint in line for line in program.said("reconnexion"))
                return has_refused or any(server.received)

            wait_until("the client has judged the certificate", has_refused_or_talked, kit.SECONDS)
            assert server.all_received() == b""
            server.show(certificates.right_name)
            wait_until(
                "the client talks", lambda: AMQP_HEADER in server.all_received(), kit.SECONDS
            )


def test_the_source_of_the_java_example_turns_on_the_check_of_host_names() -> None:
    """An old amqp-client checks only if asked, and CI has no time for the real test above."""
    lines = [line.strip() for line in clients.template("Client.java").splitlines()]
    after_tls = lines[lines.index("factory.useSslProtocol(tls);") + 1]
    assert after_tls.startswith("factory.enableHostnameVerification();")
