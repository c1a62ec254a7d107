"""Converts certificates to PKCS12, the format that Java and Windows expect."""

from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12

from router.tls.contexts import PkiError

PASSWORD: Final = "changeit"  # noqa: S105
"""The password of every store. It is Java's default; the file's mode is what protects the key."""
_ENCRYPTION: Final = serialization.BestAvailableEncryption(PASSWORD.encode())


def split(content: bytes) -> tuple[bytes, bytes]:
    """Split a PEM text into its certificates and its key. Raises PkiError."""
    certificates, key = _read(content)
    plain = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates), plain


def key_store(content: bytes, name: str) -> bytes:
    """Build a PKCS12 store with a certificate, its key and its chain. Raises PkiError."""
    (first, *others), key = _read(content)
    return pkcs12.serialize_key_and_certificates(name.encode(), key, first, others, _ENCRYPTION)


def trust_store(authorities: bytes) -> bytes:
    """Build a PKCS12 store of authorities, marked as trusted: Java ignores unmarked ones."""
    certificates = x509.load_pem_x509_certificates(authorities)
    named = [
        pkcs12.PKCS12Certificate(each, f"hub-{at}".encode()) for at, each in enumerate(certificates)
    ]
    return pkcs12.serialize_java_truststore(named, _ENCRYPTION)


def _read(content: bytes) -> tuple[list[x509.Certificate], ec.EllipticCurvePrivateKey]:
    try:
        key = serialization.load_pem_private_key(content, None)
        certificates = x509.load_pem_x509_certificates(content)
    except ValueError as error:
        raise PkiError(f"no certificate with its key: {error}") from None
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return certificates, key
