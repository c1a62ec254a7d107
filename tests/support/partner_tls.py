"""A link to a stand-in for the partner's broker, which shows any chain of certificates."""

import socket
import ssl
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from cryptography import x509

from deploy.pki.making import Signer, pem
from router.core.directory.clients import Client
from router.settings.files import write_atomically
from tests.support.hub import Hub
from tests.support.partner import FAR_USER, path_for
from tests.support.revocation import signed
from tests.support.tls_site import Site, load_chain
from tests.support.waiting import PATIENCE_SECONDS, wait_until

PARTNER: Final = Client("fr.fire.hub", speaks_for=("fr.fire",))
TLS_NAME: Final = "hub.fire.example.org"
BELIEVED: Final = "believed"
REVOKED: Final = "SSLV3_ALERT_CERTIFICATE_REVOKED"


def server_of(authority: Signer, *urls: str) -> Signer:
    """Make a certificate for the partner's broker, which names these distribution points."""
    names = x509.SubjectAlternativeName([x509.DNSName(TLS_NAME)])
    return signed(authority, f"CN={TLS_NAME}", *urls, extensions=[names])


def showing(site: Site, *chain: Signer) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    load_chain(context, site.folder, *chain)
    return context


def new_ca_file(site: Site, *trusted: Signer) -> Path:
    """Write a file for a link's `ca_file`, with a name that the node has not cached yet."""
    file = site.authority.folder / f"partner-{uuid.uuid4().hex}.pem"
    write_atomically(file, pem(*(each.certificate for each in trusted)))
    return file


def link_to(site: Site, port: int, ca_file: Path) -> dict[str, object]:
    """Return the settings of a link to a partner on this port of loopback."""
    assert site.cluster.certificates is not None
    (node,) = site.cluster.nodes
    return {
        "host": "127.0.0.1",
        "port": port,
        "tls_name": TLS_NAME,
        "ca_file": path_for(node, ca_file),
        "certificate_file": path_for(node, site.cluster.certificates.client(FAR_USER)),
    }


class StandIn:
    """The listener at which a link's shovels wait until the test shows one of them a chain."""

    def __init__(self, site: Site, listener: socket.socket, ca_file: Path) -> None:
        self._site, self._listener, self.ca_file = site, listener, ca_file

    def verdict(self, *chain: Signer) -> str:
        """Return `BELIEVED` if a shovel begins to speak AMQP, or else the shovel's alert."""
        context = showing(self._site, *chain)
        return wait_until("a shovel judges the chain", lambda: self._next_verdict(context))

    def _next_verdict(self, context: ssl.SSLContext) -> str:
        """Return "" if the connection ends without a verdict, as when its shovel has given up."""
        connection, _ = self._listener.accept()
        connection.settimeout(PATIENCE_SECONDS)
        try:
            with connection, context.wrap_socket(connection, server_side=True) as encrypted:
                return BELIEVED if encrypted.recv(4) == b"AMQP" else ""
        except ssl.SSLEOFError, ConnectionError:
            return ""
        except ssl.SSLError as error:
            assert "ALERT" in error.reason, f"the stand-in itself has failed: {error}"
            return error.reason

    def believed(self, chains: dict[str, list[Signer]]) -> list[str]:
        """Return the names of those chains that the link believes."""
        return [name for name, chain in chains.items() if self.verdict(*chain) == BELIEVED]

    def wait_revoked(self, *chain: Signer) -> None:
        wait_until("the partner counts as revoked", lambda: self.verdict(*chain) == REVOKED)


@contextmanager
def stand_in(site: Site, make_hub: Callable[..., Hub], *trusted: Signer) -> Iterator[StandIn]:
    """Make a link whose `ca_file` has these certificates. No router runs."""
    ca_file = new_ca_file(site, *trusted)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE_SECONDS)
        link = link_to(site, listener.getsockname()[1], ca_file)
        link |= {"client": PARTNER.id, "vhost": "stand-in"}
        make_hub([PARTNER], on=site.cluster, vhost="stand-in", links=[link])
        yield StandIn(site, listener, ca_file)
