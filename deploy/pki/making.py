"""Creates keys, certificates and revocation lists. The module `authority` stores them.

A certificate is either for a client or for a server. Keys are ECDSA P-256: all TLS 1.2 and 1.3
stacks support them, and a handshake costs the broker a tenth of what it costs with RSA.
"""

import hashlib
import ipaddress
from collections.abc import Iterable
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from router.tls.x509_fields import der_element

Key = ec.EllipticCurvePrivateKey
CLOCKS_APART: Final = timedelta(minutes=5)
"""How far a new certificate is backdated, because the clocks of other machines may be late."""

_SET = 0x31
_SEQUENCE = 0x30
_OID = 0x06
_UTF8_STRING = 0x0C


class CertificateUse(StrEnum):
    CLIENT = "client"
    SERVER = "server"


EXTENDED_USAGE: Final = {
    CertificateUse.CLIENT: ExtendedKeyUsageOID.CLIENT_AUTH,
    CertificateUse.SERVER: ExtendedKeyUsageOID.SERVER_AUTH,
}


class Signer:
    """An authority's certificate with its key."""

    def __init__(self, certificate: x509.Certificate, key: Key) -> None:
        self.certificate = certificate
        self.key = key


def new_key() -> Key:
    return ec.generate_private_key(ec.SECP256R1())


def new_signer(name: str, now: datetime, lifetime: timedelta) -> Signer:
    """Create a self-signed authority that may not sign other authorities."""
    key = new_key()
    usage = _usage(key_cert_sign=True, crl_sign=True)
    builder = (
        _builder(_common_name(name), _common_name(name), key.public_key(), now, lifetime)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
    )
    return Signer(builder.sign(key, hashes.SHA256()), key)


def new_certificate(
    signer: Signer,
    key: Key,
    use: CertificateUse,
    name: str,
    hosts: Iterable[str],
    now: datetime,
    lifetime: timedelta,
) -> x509.Certificate:
    """Create a certificate with CN `name` that expires no later than its signer.

    `hosts` are a server's addresses.

    Raises ValueError if the name is too long or a host is invalid.
    """
    lifetime = min(lifetime, signer.certificate.not_valid_after_utc - now)
    builder = (
        _builder(_common_name(name), signer.certificate.subject, key.public_key(), now, lifetime)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(digital_signature=True), critical=True)
        .add_extension(x509.ExtendedKeyUsage([EXTENDED_USAGE[use]]), critical=False)
        .add_extension(_authority_key(signer), critical=False)
    )
    if alternatives := [_host(host) for host in hosts]:
        builder = builder.add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
    return builder.sign(signer.key, hashes.SHA256())


def new_revocation_list(
    signer: Signer, revoked: Iterable[tuple[int, datetime]], now: datetime
) -> x509.CertificateRevocationList:
    """Create a revocation list from serial numbers and their dates.

    It expires only with the authority, because an expired list makes the broker refuse everybody.
    """
    builder = (
        x509.CertificateRevocationListBuilder()
        .issuer_name(signer.certificate.subject)
        .last_update(now - CLOCKS_APART)
        .next_update(signer.certificate.not_valid_after_utc)
        .add_extension(_authority_key(signer), critical=False)
        .add_extension(x509.CRLNumber(int(now.timestamp() * 1000)), critical=False)
    )
    for serial, at in revoked:
        entry = x509.RevokedCertificateBuilder().serial_number(serial).revocation_date(at).build()
        builder = builder.add_revoked_certificate(entry)
    return builder.sign(signer.key, hashes.SHA256())


def issuer_hash(name: x509.Name) -> str:
    """Return the hash under which OpenSSL looks up the revocation list of an issuer.

    It is eight hexadecimal digits of the SHA-1 of the canonical name (ASCII in lower case, single
    spaces, UTF-8).
    """
    parts = (b"".join(sorted(map(_canonical, part))) for part in name.rdns)
    canonical = b"".join(der_element(_SET, part) for part in parts)
    return hashlib.sha1(canonical, usedforsecurity=False).digest()[3::-1].hex()


def pem(*certificates: x509.Certificate) -> bytes:
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates)


def key_pem(key: Key) -> bytes:
    """Encode a key as PEM without a password: the file's mode protects it."""
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    now: datetime,
    lifetime: timedelta,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCKS_APART + min(lifetime, timedelta(0)))
        .not_valid_after(now + lifetime)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _authority_key(signer: Signer) -> x509.AuthorityKeyIdentifier:
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key())


def _usage(
    *, digital_signature: bool = False, key_cert_sign: bool = False, crl_sign: bool = False
) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=digital_signature,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=key_cert_sign,
        crl_sign=crl_sign,
        encipher_only=False,
        decipher_only=False,
    )


def _host(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _canonical(attribute: x509.NameAttribute[str | bytes]) -> bytes:
    value = attribute.value.encode() if isinstance(attribute.value, str) else attribute.value
    first, second, *others = map(int, attribute.oid.dotted_string.split("."))
    oid = b"".join(map(_base_128, (40 * first + second, *others)))
    text = b" ".join(value.lower().split())
    return der_element(_SEQUENCE, der_element(_OID, oid) + der_element(_UTF8_STRING, text))


def _base_128(number: int) -> bytes:
    shifts = range((max(number.bit_length(), 1) - 1) // 7 * 7, -1, -7)
    return bytes(number >> shift & 0x7F | (0x80 if shift else 0) for shift in shifts)
