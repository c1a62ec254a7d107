"""Revocation lists with any dates, and a distribution point on loopback."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from deploy.pki.authority import Authority
from deploy.pki.making import Signer

Answer = bytes | Callable[[BaseHTTPRequestHandler], None]


def signer_of(authority: Authority) -> Signer:
    content = max((authority.folder / "ca").iterdir()).read_bytes()
    key = load_pem_private_key(content, None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return Signer(x509.load_pem_x509_certificate(content), key)


def made_list(signer: Signer, from_hours: float, to_hours: float, *extensions: x509.ExtensionType) -> bytes:
    """An empty list in DER, valid between so many hours from now."""
    first, last = (datetime.now(UTC) + timedelta(hours=hours) for hours in (from_hours, to_hours))
    builder = x509.CertificateRevocationListBuilder(signer.certificate.subject, first, last)
    for extension in (x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key()), *extensions):
        builder = builder.add_extension(extension, critical=False)
    return builder.sign(signer.key, hashes.SHA256()).public_bytes(Encoding.DER)


@contextmanager
def distribution_point(answers: dict[str, Answer]) -> Iterator[str]:
    """Serve `answers` by path, as they are at each request, and 404 for the rest. Gives its URL."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            answer = answers.get(self.path)
            with suppress(ConnectionError):
                if callable(answer):
                    answer(self)
                    return
                self.send_response(404 if answer is None else 200)
                self.end_headers()
                self.wfile.write(answer or b"")

        def log_message(self, format: str, *args: object) -> None: ...

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
