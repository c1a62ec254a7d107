"""A broker with TLS, to which a test adds authorities, clients and revocation lists."""

import secrets
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import msgspec

from deploy.local import LocalCluster
from deploy.pki.fetching import FAILED, PARTNERS, fetch_lists
from deploy.pki.list_stores import update_folder
from deploy.pki.making import Signer, issuer_hash, key_pem, pem
from router.broker.node_report import ListedNode
from router.settings.files import write_atomically
from router.status.dependencies import METHOD_FRAME, PROTOCOL_HEADER
from router.status.revocation import revocation_parts, revocations_of
from tests.support.revocation import Answer, signed
from tests.support.waiting import PATIENCE_SECONDS, wait_until


def load_chain(context: ssl.SSLContext, folder: Path, own: Signer, *chain: Signer) -> None:
    """Make one side of TLS show these certificates, however weak their signatures are."""
    file = folder / "chain.pem"
    file.write_bytes(pem(*(each.certificate for each in (own, *chain))) + key_pem(own.key))
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.load_cert_chain(file)


class Site:
    """The shared broker, with further authorities and their distribution point."""

    def __init__(
        self, cluster: LocalCluster, folder: Path, url: str, answers: dict[str, Answer]
    ) -> None:
        assert cluster.certificates is not None
        self.cluster, self.folder, self.url, self.answers = cluster, folder, url, answers
        self.authority = cluster.certificates.authority
        self._trusted = self.authority.bundle.read_bytes()

    def trust(self, *authorities: Signer) -> None:
        write_atomically(
            self.authority.bundle, self._trusted + pem(*(each.certificate for each in authorities))
        )

    def add_user(self, name: str) -> None:
        """Health misses a list only for a certificate that names a user of the broker."""
        (node,) = self.cluster.nodes
        if name not in {user["name"] for user in node.api("users")}:
            node.tool("rabbitmqctl", "add_user", name, secrets.token_hex())

    def client(self, by: Signer, path: str) -> Signer:
        return signed(by, "CN=client", self.url + path)

    def fetch(self, *sources: Signer) -> None:
        (file := self.folder / "source").write_bytes(pem(*(each.certificate for each in sources)))
        update = partial(fetch_lists, [str(file)], self.authority.bundle, proxy="", say=print)
        # The node may still show the partner of the test before, whose lists are gone.
        changes = update_folder(
            self.authority.crl_folder, lambda files: update({**files, PARTNERS: b""})
        )
        assert not changes.get(FAILED)

    def put(self, of: Signer, number: int, content: bytes) -> None:
        write_atomically(self._list_file(of, number), content)

    def remove(self, of: Signer, number: int) -> None:
        self._list_file(of, number).unlink()

    def _list_file(self, of: Signer, number: int) -> Path:
        return self.authority.crl_folder / f"{issuer_hash(of.certificate.subject)}.r{number}"

    def put_source(self, *certificates: Signer) -> None:
        """Make these certificates known to the node, as a fetch would, but fetch no list."""
        content = pem(*(each.certificate for each in certificates))
        write_atomically(self.authority.crl_folder / "source-of-a-test", content)

    def context(self, client: Signer, *chain: Signer) -> ssl.SSLContext:
        context = ssl.create_default_context(cadata=self._trusted.decode())
        load_chain(context, self.folder, client, *chain)
        return context

    @contextmanager
    def connection(self, context: ssl.SSLContext, port: int = 0) -> Iterator[ssl.SSLSocket]:
        """Make a TLS handshake, by default with the clients' port."""
        host = self.cluster.address
        address = (host, port or self.cluster.amqp_port)
        with (
            socket.create_connection(address, PATIENCE_SECONDS) as plain,
            context.wrap_socket(plain, server_hostname=host) as connection,
        ):
            yield connection

    def refusal(self, context: ssl.SSLContext) -> str:
        """Return "" if the broker greets this client, or else its alert or the socket's error."""
        try:
            with self.connection(context) as connection:
                connection.sendall(PROTOCOL_HEADER)
                return "" if connection.recv(1) == METHOD_FRAME else "closed"
        except (ssl.SSLError, ConnectionError) as error:
            return getattr(error, "reason", None) or type(error).__name__

    def gets_in(self, client: Signer, *chain: Signer) -> bool:
        return not self.refusal(self.context(client, *chain))

    def refusals(self, client: Signer, *chain: Signer) -> set[str]:
        """Return what `refusal` says with TLS 1.2 and with TLS 1.3."""
        context = self.context(client, *chain)
        refusals = set()
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context.maximum_version = version
            refusals.add(self.refusal(context))
        return refusals

    def verdict(self, client: Signer, *chain: Signer) -> str:
        """Return "in", "revoked" or the refusal, which must be the same with TLS 1.2 and 1.3."""
        (refusal,) = self.refusals(client, *chain)
        return {"": "in", "SSLV3_ALERT_CERTIFICATE_REVOKED": "revoked"}.get(refusal, refusal)

    def wait_in(self, client: Signer, *chain: Signer) -> None:
        wait_until("the client gets in", lambda: self.gets_in(client, *chain))

    def wait_health(self, worst: str, words: str) -> None:
        def is_said() -> bool:
            nodes = msgspec.convert(
                self.cluster.nodes[0].api("nodes?columns=name,running,applications"),
                list[ListedNode],
            )
            said = [
                (part.health.name, f"{part.name}: {part.why}")
                for part in revocation_parts(revocations_of(nodes))
            ]
            print(said)
            found = max(
                (health for health, _ in said), key=["UP", "DEGRADED", "DOWN"].index, default=""
            )
            return found == worst and any(words in text for _, text in said)

        wait_until(f"health is {worst}: {words}", is_said)
