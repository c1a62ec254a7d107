"""Certificates and revocation lists with any dates, and a distribution point on loopback."""

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key
from cryptography.x509.name import _ASN1Type

from deploy.pki.authority import Authority
from deploy.pki.making import Signer, new_key
from router.tls.x509_fields import der_element

Answer = bytes | Callable[[BaseHTTPRequestHandler], None]

SEQUENCE, BIT_STRING = 0x30, 0x03
"""Tags of DER."""
IN_TELETEX = x509.Name(
    [x509.NameAttribute(x509.NameOID.COMMON_NAME, "Autorit? ancienne", _ASN1Type.T61String)]
)
"""The name in which `in_latin1` and `list_in_latin1` put an "é" in place of the question mark."""
ECDSA_WITH_SHA256 = bytes.fromhex("300a06082a8648ce3d040302")
RSA_WITH_SHA256 = bytes.fromhex("300d06092a864886f70d01010b0500")
RSA_WITH_WEAK_DIGEST = {
    "SHA-1": (bytes.fromhex("300d06092a864886f70d0101050500"), hashes.SHA1()),
    "MD5": (bytes.fromhex("300d06092a864886f70d0101040500"), hashes.MD5()),
}
"""The identifiers of signature algorithms, in DER."""


def signer_of(authority: Authority) -> Signer:
    content = max((authority.folder / "ca").iterdir()).read_bytes()
    key = load_pem_private_key(content, None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return Signer(x509.load_pem_x509_certificate(content), key)


def new_rsa_key() -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(65537, 2048)


def _digest_for(key: object) -> hashes.SHA256 | None:
    is_eddsa = isinstance(key, ed25519.Ed25519PrivateKey | ed448.Ed448PrivateKey)
    return None if is_eddsa else hashes.SHA256()


def signed(
    by: Signer | None,
    subject: str | x509.Name,
    *urls: str,
    is_authority: bool = False,
    hours: float = 8000,
    key: Any = None,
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
    return Signer(builder.sign(issuers_key, _digest_for(issuers_key)), key)


def namesake_of(authority: Signer) -> Signer:
    """Make a root with this authority's name and another key, as another pilot has."""
    return signed(None, authority.certificate.subject)


def ends_of(signer: Signer) -> float:
    return signer.certificate.not_valid_after_utc.timestamp()


def made_list(
    signer: Signer,
    from_hours: float,
    to_hours: float,
    *extensions: x509.ExtensionType,
    revoked: Iterable[Signer] = (),
    other_entries: int = 0,
    rsa_padding: padding.PSS | None = None,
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
    made = builder.sign(signer.key, _digest_for(signer.key), rsa_padding=rsa_padding)
    return made.public_bytes(Encoding.DER)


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
    return _signed_der(to_be_signed.replace(b"Autorit?", "Autorité".encode("latin-1")), by)


def _signed_der(to_be_signed: bytes, by: Signer) -> bytes:
    signature = by.key.sign(to_be_signed, ec.ECDSA(hashes.SHA256()))
    return _with_signature(to_be_signed, ECDSA_WITH_SHA256, signature)


def _with_signature(to_be_signed: bytes, algorithm: bytes, signature: bytes) -> bytes:
    bits = der_element(BIT_STRING, b"\0" + signature)
    return der_element(SEQUENCE, to_be_signed + algorithm + bits)


def with_weak_digest(made: Signer, by: Signer, digest: str = "SHA-1") -> Signer:
    """Sign a certificate again with an RSA key and SHA-1 or MD5, which `cryptography` refuses."""
    assert isinstance(by.key, rsa.RSAPrivateKey)
    algorithm, weak_hash = RSA_WITH_WEAK_DIGEST[digest]
    to_be_signed = made.certificate.tbs_certificate_bytes.replace(RSA_WITH_SHA256, algorithm)
    signature = by.key.sign(to_be_signed, padding.PKCS1v15(), weak_hash)
    der = _with_signature(to_be_signed, algorithm, signature)
    return Signer(x509.load_der_x509_certificate(der), made.key)


def with_only(made: Signer, by: Signer, *kept: type[x509.ExtensionType]) -> Signer:
    """Sign a certificate again, with only these of its extensions."""
    extensions = [each for each in made.certificate.extensions if isinstance(each.value, kept)]
    return _with_extensions(made, by, extensions)


def in_loose_der(made: Signer, by: Signer) -> Signer:
    """Sign a peer's certificate again, with a default value that strict DER leaves out."""
    oid = x509.BasicConstraints.oid
    is_no_authority = x509.UnrecognizedExtension(oid, bytes.fromhex("3003010100"))
    others = [each for each in made.certificate.extensions if each.oid != oid]
    return _with_extensions(made, by, [x509.Extension(oid, True, is_no_authority), *others])


def _with_extensions(made: Signer, by: Signer, extensions: list[x509.Extension[Any]]) -> Signer:
    old = made.certificate
    builder = x509.CertificateBuilder(
        old.issuer,
        old.subject,
        made.key.public_key(),
        old.serial_number,
        old.not_valid_before_utc,
        old.not_valid_after_utc,
        extensions,
    )
    return Signer(builder.sign(by.key, hashes.SHA256()), made.key)


def in_version_1(made: Signer, by: Signer) -> Signer:
    """Sign a certificate again in X.509 version 1, which `cryptography` cannot write."""
    version_3 = bytes.fromhex("a003020102")
    without_extensions = with_only(made, by).certificate.tbs_certificate_bytes
    _, _, later_fields = without_extensions.partition(version_3)
    der = _signed_der(der_element(SEQUENCE, later_fields), by)
    return Signer(x509.load_der_x509_certificate(der), made.key)


def for_pss_only(made: Signer, by: Signer) -> Signer:
    """Sign a certificate again, with its RSA key marked as one of the kind RSA-PSS."""
    rsa_encryption = bytes.fromhex("06092a864886f70d0101010500")
    rsassa_pss = bytes.fromhex("06092a864886f70d01010a3000")
    to_be_signed = made.certificate.tbs_certificate_bytes.replace(rsa_encryption, rsassa_pss)
    return Signer(x509.load_der_x509_certificate(_signed_der(to_be_signed, by)), made.key)


def chain_of_size(
    issuer: Signer, subject: str, size_bytes: int, authorities: Sequence[Signer] = ()
) -> list[Signer]:
    """Make a client's certificate. Return it and the `authorities`, with so many bytes in DER."""
    padding_bytes = 0
    # The sizes of a signature and of a serial number vary, so this takes a few tries.
    while True:
        filler = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3"), bytes(padding_bytes))
        chain = [signed(issuer, subject, extensions=[filler]), *authorities]
        made_bytes = sum(len(each.certificate.public_bytes(Encoding.DER)) for each in chain)
        if made_bytes == size_bytes:
            return chain
        padding_bytes += size_bytes - made_bytes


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
