"""A link to a partner whose certificate has a wildcard. A TLS listener stands in for the partner's
broker."""

import socket
import ssl
from collections.abc import Callable

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.hub import Hub
from tests.support.waiting import PATIENCE_SECONDS

PARTNER = Client("fr.fire.hub", speaks_for=("fr.fire",))


@pytest.mark.parametrize(
    "hosts",
    ({"host": "127.0.0.1"}, {"host": "127.0.0.2", "other_hosts": ["127.0.0.3", "127.0.0.1"]}),
    ids=("its only host", "the last of three hosts"),
)
@pytest.mark.parametrize(
    "tls_name, connects", (("*.fire.example.org", True), ("*.police.example.org", False))
)
def test_a_shovel_to_a_partner_hub_checks_its_certificate_against_the_configured_tls_name(
    make_hub: Callable[..., Hub],
    tls_cluster: LocalCluster,
    hosts: dict[str, object],
    tls_name: str,
    connects: bool,
) -> None:
    certificates = tls_cluster.certificates
    assert certificates is not None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    own_name = f"wildcard-{len(hosts)}-{connects}".lower()
    context.load_cert_chain(certificates.authority.issue(own_name, ("*.fire.example.org",)))
    with socket.create_server(("127.0.0.1", 0)) as partner:
        partner.settimeout(PATIENCE_SECONDS)
        link = {
            "client": PARTNER.id,
            **hosts,
            "port": partner.getsockname()[1],
            "tls_name": tls_name,
            "vhost": "wildcard",
            "ca_file": certificates.authority.bundle,
            "certificate_file": certificates.client("fr.health.hub"),
        }
        make_hub([PARTNER], on=tls_cluster, vhost="wildcard", links=[link])
        with partner.accept()[0] as connection:
            try:
                with context.wrap_socket(connection, server_side=True) as encrypted:
                    greeting = encrypted.recv(4)
            except OSError:
                greeting = b""
    assert (greeting == b"AMQP") is connects
