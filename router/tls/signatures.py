"""Verifies the signatures of certificates and revocation lists, as a broker node does. No I/O.

`cryptography`'s own checks refuse SHA-1 and MD5, and want a name spelled in one way. Here, who has
signed is one question, and whether the digest is good enough is another
(docs/concepts/broker.md#the-check-of-a-chain).
"""

from contextlib import suppress
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import dsa, ec, ed448, ed25519, padding, rsa
from cryptography.x509.oid import SignatureAlgorithmOID

from router.tls.x509_fields import Signed, folded, issuer_of, subject_of

_UNUSABLE: Final = (ValueError, TypeError, UnsupportedAlgorithm)
_MASK_DIGESTS: Final = (hashes.SHA256, hashes.SHA384, hashes.SHA512, hashes.SHA224, hashes.SHA1)


def is_signed(signed: Signed, issuer: x509.Certificate) -> bool:
    """Return whether a certificate or list names `issuer`, whose key has signed it."""
    try:
        if folded(issuer_of(signed)) != folded(subject_of(issuer)):
            return False
        _verify(signed, issuer)
    except (*_UNUSABLE, InvalidSignature):
        return False
    return True


def is_root(certificate: x509.Certificate) -> bool:
    return is_signed(certificate, certificate)


def is_same_authority(one: x509.Certificate, other: x509.Certificate) -> bool:
    """Return whether two certificates have one name and one key, and so vouch for the same."""
    try:
        has_same_name = folded(subject_of(one)) == folded(subject_of(other))
        return has_same_name and one.public_key() == other.public_key()
    except _UNUSABLE:
        return False


def weak_digest(certificate: x509.Certificate) -> str:
    """Return "SHA-1" or "MD5" if the certificate is signed with that digest, or else ""."""
    with suppress(*_UNUSABLE):
        match certificate.signature_hash_algorithm:
            case hashes.SHA1():
                return "SHA-1"
            case hashes.MD5():
                return "MD5"
    return ""


def _verify(signed: Signed, issuer: x509.Certificate) -> None:
    """Raise InvalidSignature, or one of `_UNUSABLE`, unless the issuer's key has signed."""
    key = issuer.public_key()
    digest = signed.signature_hash_algorithm
    if isinstance(signed, x509.Certificate):
        content = signed.tbs_certificate_bytes
    else:
        content = signed.tbs_certlist_bytes
    if isinstance(key, ed25519.Ed25519PublicKey | ed448.Ed448PublicKey):
        key.verify(signed.signature, content)
    elif digest is None:
        raise InvalidSignature
    elif isinstance(key, ec.EllipticCurvePublicKey):
        key.verify(signed.signature, content, ec.ECDSA(digest))
    elif isinstance(key, rsa.RSAPublicKey):
        if signed.signature_algorithm_oid == SignatureAlgorithmOID.RSASSA_PSS:
            _verify_pss(key, signed.signature, content, digest)
        else:
            key.verify(signed.signature, content, padding.PKCS1v15(), digest)
    elif isinstance(key, dsa.DSAPublicKey):  # last, because the library warns of this name
        key.verify(signed.signature, content, digest)
    else:
        raise InvalidSignature


def _verify_pss(
    key: rsa.RSAPublicKey, signature: bytes, content: bytes, digest: hashes.HashAlgorithm
) -> None:
    """Like the broker, take a salt of any length and any digest in the mask."""
    for mask in _MASK_DIGESTS:
        with suppress(InvalidSignature):
            scheme = padding.PSS(padding.MGF1(mask()), padding.PSS.AUTO)
            return key.verify(signature, content, scheme, digest)
    raise InvalidSignature
