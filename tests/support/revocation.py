"""Certificates and revocation lists with any dates, and a distribution point on loopback."""

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key
from cryptography.x509.name import _ASN1Type

from deploy.pki.authority import Authority
from deploy.pki.making import Key, Signer, new_key
from router.settings.x509_fields import der_element

Answer = bytes | Callable[[BaseHTTPRequestHandler], None]

IN_TELETEX = x509.Name(
    [x509.NameAttribute(x509.NameOID.COMMON_NAME, "Autorit? ancienne", _ASN1Type.T61String)]
)
"""The name in which `in_latin1` and `list_in_latin1` put an "é" in place of the question mark."""


def signer_of(authority: Authority) -> Signer:
    content = max((authority.folder / "ca").iterdir()).read_bytes()
    key = load_pem_private_key(content, None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return Signer(x509.load_pem_x509_certificate(content), key)


def signed(
    by: Signer | None,
    subject: str | x509.Name,
    *urls: str,
    is_authority: bool = False,
    hours: float = 8000,
    key: Key | None = None,
    address: str = "",
    extensions: Iterable[x509.ExtensionType] = (),
    names_issuers_serial: bool = False,
) -> Signer:
    """Make a certificate that names these distribution points, and ends in so many hours. `by`
    None: a root. A server's certificate needs its IP `address`."""
    key, ends = key or new_key(), datetime.now(UTC) + timedelta(hours=hours)
    name = x509.Name.from_rfc4514_string(subject) if isinstance(subject, str) else subject
    issuer, issuers_key = (by.certificate.subject, by.key) if by else (name, key)
    serial, is_authority = x509.random_serial_number(), is_authority or by is None
    builder = x509.CertificateBuilder(
        issuer, name, key.public_key(), serial, ends - timedelta(days=365), ends
    )
    builder = builder.add_extension(x509.BasicConstraints(is_authority, None), critical=True)
    usage = x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        encipher_only=False,
        decipher_only=False,
    )
    builder = builder.add_extension(usage, critical=True)
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(issuers_key.public_key())
    if by and names_issuers_serial:
        above = [x509.DirectoryName(by.certificate.issuer)]
        issuer_id = x509.AuthorityKeyIdentifier(
            issuer_id.key_identifier, above, by.certificate.serial_number
        )
    builder = builder.add_extension(issuer_id, critical=False)
    builder = builder.add_extension(
        x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False
    )
    if address:
        server_names = x509.SubjectAlternativeName([x509.IPAddress(ip_address(address))])
        builder = builder.add_extension(server_names, critical=False)
    if points := [
        x509.DistributionPoint([x509.UniformResourceIdentifier(url)], None, None, None)
        for url in urls
    ]:
        builder = builder.add_extension(x509.CRLDistributionPoints(points), critical=False)
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return Signer(builder.sign(issuers_key, hashes.SHA256()), key)


def ends_of(signer: Signer) -> float:
    return signer.certificate.not_valid_after_utc.timestamp()


def made_list(
    signer: Signer,
    from_hours: float,
    to_hours: float,
    *extensions: x509.ExtensionType,
    revoked: Iterable[Signer] = (),
    other_entries: int = 0,
) -> bytes:
    """Make a list in DER, valid between so many hours from now.

    Beside the `revoked` certificates, the list has `other_entries` made-up serial numbers.
    """
    first, last = (datetime.now(UTC) + timedelta(hours=hours) for hours in (from_hours, to_hours))
    serials = [each.certificate.serial_number for each in revoked]
    serials += (x509.random_serial_number() for _ in range(other_entries))
    entries = [x509.RevokedCertificateBuilder(serial, first).build() for serial in serials]
    builder = x509.CertificateRevocationListBuilder(
        signer.certificate.subject, first, last, [], entries
    )
    builder = builder.add_extension(
        x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key()), False
    )
    for extension in extensions:
        builder = builder.add_extension(
            extension, critical=not isinstance(extension, x509.CRLNumber)
        )
    return builder.sign(signer.key, hashes.SHA256()).public_bytes(Encoding.DER)


def scope(
    *points: str | x509.Name,
    users: bool = False,
    authorities: bool = False,
    reason: x509.ReasonFlags | None = None,
) -> x509.ExtensionType:
    """Make the extension that limits a list to some points (URLs or names), subjects or reason."""
    names = [
        x509.UniformResourceIdentifier(each) if isinstance(each, str) else x509.DirectoryName(each)
        for each in points
    ]
    reasons = frozenset([reason]) if reason else None
    return x509.IssuingDistributionPoint(
        names or None, None, users, authorities, reasons, False, False
    )


def in_latin1(made: Signer, by: Signer) -> Signer:
    """Sign a certificate again, with `IN_TELETEX` in Latin-1, which `cryptography` cannot write."""
    der = _signed_in_latin1(made.certificate.tbs_certificate_bytes, by)
    return Signer(x509.load_der_x509_certificate(der), made.key)


def list_in_latin1(der: bytes, by: Signer) -> bytes:
    return _signed_in_latin1(x509.load_der_x509_crl(der).tbs_certlist_bytes, by)


def _signed_in_latin1(to_be_signed: bytes, by: Signer) -> bytes:
    sequence, bit_string = 0x30, 0x03
    ecdsa_with_sha256 = bytes.fromhex("300a06082a8648ce3d040302")
    changed = to_be_signed.replace(b"Autorit?", "Autorité".encode("latin-1"))
    signature = der_element(bit_string, b"\0" + by.key.sign(changed, ec.ECDSA(hashes.SHA256())))
    return der_element(sequence, changed + ecdsa_with_sha256 + signature)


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
