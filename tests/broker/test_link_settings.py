"""What a link's shovels ask of the partner's TLS (docs/how-to/link-hubs.md).

A TLS listener stands in for the partner's broker.
"""

import shutil
import socket
import ssl
import tempfile
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest
from msgspec.structs import replace

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.directory.file import read_directory_file, write_directory_file
from router.tls.contexts import read_certificates
from tests.support.hub import Hub
from tests.support.listening import free_port
from tests.support.modules import wait_for_log_line
from tests.support.partner import path_for
from tests.support.waiting import PATIENCE_SECONDS

PARTNER: Final = Client("fr.fire.hub", speaks_for=("fr.fire",))
WILDCARD: Final = "*.fire.example.org"
BYTES_BEFORE_SESSION_ID: Final = 5 + 4 + 2 + 32
"""A ClientHello begins with its record's header, its own, a version and a random (RFC 8446)."""

Call = Callable[..., socket.socket]


@pytest.fixture
def call_of_a_shovel(make_hub: Callable[..., Hub], tls_cluster: LocalCluster) -> Iterator[Call]:
    """Return a function that makes a link with these settings, and accepts its first connection."""
    certificates = tls_cluster.certificates
    assert certificates is not None
    (node,) = tls_cluster.nodes
    with socket.create_server(("127.0.0.1", 0)) as partner:
        partner.settimeout(PATIENCE_SECONDS)

        def accept(**settings: object) -> socket.socket:
            link = {
                "client": PARTNER.id,
                "host": "127.0.0.1",
                "port": partner.getsockname()[1],
                "tls_name": WILDCARD,
                "vhost": "wildcard",
                "ca_file": path_for(node, certificates.authority.bundle),
                "certificate_file": path_for(node, certificates.client("fr.health.hub")),
            }
            make_hub([PARTNER], on=tls_cluster, vhost="wildcard", links=[link | settings])
            connection, _ = partner.accept()
            return connection

        yield accept


@pytest.fixture
def partners_tls(tls_cluster: LocalCluster) -> ssl.SSLContext:
    """The TLS of an honest partner, whose certificate has a wildcard."""
    assert tls_cluster.certificates is not None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    certificate = tls_cluster.certificates.authority.issue(uuid.uuid4().hex, (WILDCARD,))
    context.load_cert_chain(certificate)
    return context


def greets(connection: socket.socket, context: ssl.SSLContext) -> bool:
    """Return whether the shovel finishes the handshake and begins to speak AMQP."""
    try:
        with context.wrap_socket(connection, server_side=True) as encrypted:
            return encrypted.recv(4) == b"AMQP"
    except OSError:
        return False


@pytest.mark.parametrize(
    "hosts",
    ({}, {"host": "127.0.0.2", "other_hosts": ["127.0.0.3", "127.0.0.1"]}),
    ids=("its only host", "the last of three hosts"),
)
@pytest.mark.parametrize("tls_name, connects", ((WILDCARD, True), ("*.police.example.org", False)))
def test_a_shovel_to_a_partner_hub_checks_its_certificate_against_the_configured_tls_name(
    call_of_a_shovel: Call,
    partners_tls: ssl.SSLContext,
    hosts: dict[str, object],
    tls_name: str,
    connects: bool,
) -> None:
    with call_of_a_shovel(tls_name=tls_name, **hosts) as connection:
        assert greets(connection, partners_tls) is connects


@pytest.mark.quick
def test_a_shovel_refuses_a_partner_with_only_tls_1_2_and_the_log_has_the_runbooks_word(
    call_of_a_shovel: Call, partners_tls: ssl.SSLContext, tls_cluster: LocalCluster
) -> None:
    partners_tls.maximum_version = ssl.TLSVersion.TLSv1_2
    with call_of_a_shovel() as connection:
        assert not greets(connection, partners_tls)
    wait_for_log_line(tls_cluster.nodes[0], "Shovel", "protocol_version")


@pytest.mark.quick
def test_a_shovel_sends_an_empty_legacy_session_id_and_greets_a_partner_with_tls_1_3(
    call_of_a_shovel: Call, partners_tls: ssl.SSLContext
) -> None:
    """An empty id shows that the shovel does not use the middlebox compatibility mode."""
    with call_of_a_shovel() as connection:
        hello = connection.recv(BYTES_BEFORE_SESSION_ID + 1, socket.MSG_PEEK | socket.MSG_WAITALL)
        session_id_bytes = hello[BYTES_BEFORE_SESSION_ID]
        assert session_id_bytes == 0
        assert greets(connection, partners_tls)


@pytest.mark.parametrize("folder", ("hub pompiers", "a+b&c=d", "100%25 #1?"))
def test_a_link_opens_its_files_whatever_signs_their_path_has(
    call_of_a_shovel: Call,
    partners_tls: ssl.SSLContext,
    tls_cluster: LocalCluster,
    folder: str,
) -> None:
    assert tls_cluster.certificates is not None
    with tempfile.TemporaryDirectory() as plain:
        (odd := Path(plain, folder)).mkdir()
        files = {
            "ca_file": tls_cluster.certificates.authority.bundle,
            "certificate_file": tls_cluster.certificates.client("fr.health.hub"),
        }
        settings = {key: str(shutil.copy(file, odd)) for key, file in files.items()}
        partners_tls.verify_mode = ssl.CERT_REQUIRED
        partners_tls.load_verify_locations(files["ca_file"])
        with (
            call_of_a_shovel(**settings) as connection,
            partners_tls.wrap_socket(connection, server_side=True) as secured,
        ):
            assert secured.recv(4) == b"AMQP"


def test_the_end_of_a_links_certificate_is_a_metric_until_the_link_is_removed(
    make_hub, tls_cluster
):
    (node,) = tls_cluster.nodes
    file = tls_cluster.certificates.client("fr.health.hub")
    link = {
        "client": PARTNER.id,
        "host": "127.0.0.1",
        "port": free_port(),
        "vhost": "ending",
        "ca_file": path_for(node, tls_cluster.certificates.authority.bundle),
        "certificate_file": path_for(node, file),
    }
    hub = make_hub([PARTNER], on=tls_cluster, vhost="ending", links=[link])
    foreign = {
        "src-uri": f"amqps://127.0.0.1:{free_port()}?certfile={tls_cluster.certificates.client('other')}",
        "src-queue": "other",
        "dest-uri": "amqp:///ending",
        "dest-queue": "other",
    }
    hub.management.put("parameters", "shovel", "ending", "other", body={"value": foreign})
    hub.start()
    ends = read_certificates(file)[0].not_valid_after_utc.timestamp()
    hub.wait_metric("hubex_certificate_expires_seconds", ends, use="link")
    directory = read_directory_file(path := hub.folder / "clients.toml")
    write_directory_file(path, replace(directory, content=replace(directory.content, links=())))
    hub.apply()
    hub.wait_metric("hubex_certificate_expires_seconds", 0, use="link")
