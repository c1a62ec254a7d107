"""Asks OpenSSL, in memory, whether a TLS peer would accept a certificate chain.

No private key is needed, because a peer verifies the chain before it asks for proof of the key. The
check runs a TLS 1.2 handshake, where the chain is not encrypted, up to that point.
"""

import os
import ssl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from deploy.pki.making import CertificateUse, key_pem, new_certificate, new_key, new_signer, pem
from router.settings.files import open_memory_file

_HANDSHAKE: Final = b"\x16\x03\x03"
"""The first bytes of a TLS 1.2 record with handshake messages. The record's length follows."""
_CERTIFICATE: Final = b"\x0b"
_RECORD_MAX_BYTES: Final = 16_384
_NO_CHECK_TIME: Final = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, for which Python has no name."""


def refusal(
    chain: Sequence[x509.Certificate],
    anchor: x509.Certificate,
    use: CertificateUse,
    lists: Sequence[x509.CertificateRevocationList] | None,
    *,
    checks_strength: bool = True,
    checks_dates: bool = True,
) -> str:
    """Return OpenSSL's reason for refusing the chain (leaf first), or "" if it is accepted.

    Only `anchor` is trusted, which need not be a root. A client's chain is verified as a server
    would verify it, and a server's as a client would. One of `lists` must cover the leaf; with
    None, revocation is not checked. Without `checks_strength`, any digest and size of key passes.
    """
    client = _new(ssl.PROTOCOL_TLS_CLIENT)
    server = _new(ssl.PROTOCOL_TLS_SERVER)
    client.check_hostname = False
    client.verify_mode = ssl.CERT_NONE
    with _as_file(_any_certificate()) as file:
        server.load_cert_chain(file)
    judge = server if use is CertificateUse.CLIENT else client
    judge.verify_mode = ssl.CERT_REQUIRED
    judge.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    in_pem = b"".join(each.public_bytes(Encoding.PEM) for each in lists or ())
    with _as_file(pem(anchor) + in_pem) as file:
        judge.load_verify_locations(cafile=file)
    if lists is not None:
        judge.verify_flags |= ssl.VerifyFlags.VERIFY_CRL_CHECK_LEAF
    if not checks_dates:
        judge.verify_flags |= _NO_CHECK_TIME
    if not checks_strength:
        judge.set_ciphers("DEFAULT:@SECLEVEL=0")

    to_client = ssl.MemoryBIO()
    to_server = ssl.MemoryBIO()
    asking = client.wrap_bio(to_client, to_server)
    answering = server.wrap_bio(to_server, to_client, server_side=True)
    _go_on(asking)
    _go_on(answering)
    if use is CertificateUse.CLIENT:
        to_server.write(_shown(chain))
        return _go_on(answering)
    hello = _first_message(to_client.read())
    to_client.write(_records(hello) + _shown(chain))
    return _go_on(asking)


def _new(protocol: int) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_2
    return context


def _go_on(side: ssl.SSLObject) -> str:
    """Continue the handshake; return why the certificate is refused, or ""."""
    try:
        side.do_handshake()
    except ssl.SSLWantReadError:
        return ""
    except ssl.SSLCertVerificationError as error:
        return error.verify_message
    except ssl.SSLError as error:
        # Comes after the chain was accepted: its key does not fit the cipher, which follows from
        # our certificate.
        return (
            ""
            if error.reason == "WRONG_CERTIFICATE_TYPE"
            else (error.reason or "unreadable").replace("_", " ").lower()
        )
    raise AssertionError("no handshake ends without the key")


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Give the path of a file in memory, because OpenSSL reads keys and lists only from files."""
    with os.fdopen(open_memory_file("certificate"), "wb") as file:
        file.write(content)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"


@cache
def _any_certificate() -> bytes:
    now = datetime.now(UTC)
    day = timedelta(days=1)
    key = new_key()
    return pem(
        new_certificate(
            new_signer("any", now, day), key, CertificateUse.SERVER, "any", (), now, day
        )
    ) + key_pem(key)


# ---- TLS 1.2 on the wire -------------------------------------------------------------------------


def _shown(chain: Sequence[x509.Certificate]) -> bytes:
    """Encode a chain as the handshake's Certificate message."""
    listed = b"".join(_sized(each.public_bytes(Encoding.DER)) for each in chain)
    return _records(_CERTIFICATE + _sized(_sized(listed)))


def _sized(content: bytes) -> bytes:
    return len(content).to_bytes(3, "big") + content


def _records(message: bytes) -> bytes:
    parts = (
        message[at : at + _RECORD_MAX_BYTES] for at in range(0, len(message), _RECORD_MAX_BYTES)
    )
    return b"".join(_HANDSHAKE + len(part).to_bytes(2, "big") + part for part in parts)


def _first_message(flight: bytes) -> bytes:
    """Extract the ServerHello, which fits in the first record."""
    header = len(_HANDSHAKE) + 2
    return flight[header : header + 4 + int.from_bytes(flight[header + 1 : header + 4], "big")]
