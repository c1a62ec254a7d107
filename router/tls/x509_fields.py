"""Reads the names and extensions of certificates and revocation lists. No I/O.

Older authorities write an accented name as a TeletexString in Latin-1. OpenSSL and Erlang read such
a name, but `cryptography` takes it for UTF-8 and fails. So the functions here then read the field
from a copy whose texts are in UTF-8. Each raises ValueError if the field is malformed even there.
"""

import unicodedata
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

Signed = x509.Certificate | x509.CertificateRevocationList

_DEPTH_MAX: Final = 16
"""How deep to look for names. The limit keeps a crafted download from exhausting the stack."""
_OCTET_STRING: Final = 0x04
_TELETEX_STRING: Final = 0x14
_CONSTRUCTED: Final = 0x20
"""The bit of a tag which says that the content consists of further elements."""
_LONG_LENGTH: Final = 0x80
"""The bit of a length's first byte which says that the other bits count the length's bytes."""


def subject_of(certificate: x509.Certificate) -> x509.Name:
    with suppress(ValueError):
        return certificate.subject
    return _certificate_in_utf8(certificate).subject


def issuer_of(signed: Signed) -> x509.Name:
    with suppress(ValueError):
        return signed.issuer
    return _copy_in_utf8(signed).issuer


def extensions_of(signed: Signed) -> x509.Extensions:
    with suppress(ValueError):
        return signed.extensions
    return _copy_in_utf8(signed).extensions


def issuers_serial(certificate: x509.Certificate) -> int | None:
    """Return the serial number by which a certificate names its issuer, if it does."""
    with suppress(x509.ExtensionNotFound):
        named = extensions_of(certificate).get_extension_for_class(x509.AuthorityKeyIdentifier)
        return named.value.authority_cert_serial_number
    return None


def folded(name: x509.Name) -> str:
    """Return a text by which names are compared, as `hash` in hubex_tls_x509.erl does.

    It ignores their string types, their case, extra blanks and how an accent is composed.
    """
    return repr(
        [
            sorted((each.oid.dotted_string, _words(each.value)) for each in part)
            for part in name.rdns
        ]
    )


def _words(value: str | bytes) -> list[str]:
    text = value if isinstance(value, str) else value.decode("latin-1")
    return [word for word in unicodedata.normalize("NFKC", text.casefold()).split(" ") if word]


def der_element(tag: int, content: bytes) -> bytes:
    """Encode one element in DER: its tag, its length and its content."""
    length = len(content).to_bytes((len(content).bit_length() + 7) // 8 or 1, "big")
    head = (tag,) if len(content) < _LONG_LENGTH else (tag, _LONG_LENGTH | len(length))
    return bytes(head) + length + content


def _copy_in_utf8(signed: Signed) -> Signed:
    """Return a copy for reading fields only: its signature no longer fits."""
    if isinstance(signed, x509.Certificate):
        return _certificate_in_utf8(signed)
    return _list_in_utf8(signed.public_bytes(Encoding.DER))


def _certificate_in_utf8(certificate: x509.Certificate) -> x509.Certificate:
    return x509.load_der_x509_certificate(_in_utf8(certificate.public_bytes(Encoding.DER)))


@lru_cache(maxsize=1)  # A list may be long, and its issuer is compared with each known authority.
def _list_in_utf8(der: bytes) -> x509.CertificateRevocationList:
    return x509.load_der_x509_crl(_in_utf8(der))


def _in_utf8(der: bytes, depth: int = 0) -> bytes:
    """Return these elements with each TeletexString in UTF-8. Raises ValueError if it is no DER."""
    if depth > _DEPTH_MAX:
        return der
    return b"".join(
        der_element(tag, _content_in_utf8(tag, content, depth)) for tag, content in _elements(der)
    )


def _content_in_utf8(tag: int, content: bytes, depth: int) -> bytes:
    if tag & _CONSTRUCTED:
        return _in_utf8(content, depth + 1)
    if tag == _OCTET_STRING:
        # An extension's value is DER inside an octet string, but a key's identifier is any bytes.
        with suppress(ValueError):
            return _in_utf8(content, depth + 1)
    if tag == _TELETEX_STRING:
        try:
            content.decode()
        except UnicodeDecodeError:
            return content.decode("latin-1").encode()
    return content


def _elements(der: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the tag and the content of each element. Raises ValueError if one is cut short."""
    end = 0
    while end < len(der):
        tag, length = der[end : end + 2]
        start = end + 2
        if length & _LONG_LENGTH:
            start += length - _LONG_LENGTH
            length = int.from_bytes(der[end + 2 : start], "big")
        end = start + length
        if end > len(der):
            raise ValueError("an element is cut short")
        yield tag, der[start:end]
