"""Explains in plain words what is wrong with a certificate file, whichever authority issued it.

After the checks of this module, OpenSSL verifies the chain too (see `verification`). So a TLS peer
accepts any certificate in which no problem is found.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtensionOID, PublicKeyAlgorithmOID
from msgspec import Struct

from deploy.pki.making import EXTENDED_USAGE, CertificateUse
from deploy.pki.revocation import LIST_FILE, parse_list
from deploy.pki.verification import refusal
from router.tls.contexts import PkiError, common_names
from router.tls.signatures import is_root, is_same_authority, is_signed, weak_digest
from router.tls.x509_fields import extensions_of, issuer_of, issuers_serial, subject_of

AUTHORITIES_MAX: Final = 10
"""The most authorities that the broker accepts between a certificate and its root."""

CLIENT_CHAIN_MAX_BYTES: Final = 30 * 1024
"""The most that a client's certificates may have together, in DER (docs/protocol.md#connecting).

That leaves room for TLS's own fields within `max_handshake_size` (deploy/rabbitmq/advanced.config).
"""

CLIENT_KEY_ALGORITHMS: Final = {
    PublicKeyAlgorithmOID.RSAES_PKCS1_v1_5: "rsaEncryption",
    PublicKeyAlgorithmOID.EC_PUBLIC_KEY: "id-ecPublicKey",
}
"""The kinds of key that a client may have, with OpenSSL's names (docs/protocol.md#connecting)."""

TLS_CURVES: Final = ("secp256r1", "secp384r1", "secp521r1")

_E = ExtensionOID


class Checked(Struct, frozen=True):
    """The result of checking one file. Without `faults`, a broker accepts the file for `use`."""

    name: str
    use: CertificateUse
    issuer: str
    expires: datetime
    days_left: int
    faults: tuple[str, ...]


def check(
    certificates: Sequence[x509.Certificate],
    trusted: Sequence[x509.Certificate],
    logins: Collection[str] | None,
    now: datetime,
    crl_folder: Path | None = None,
) -> Checked:
    """Check a file's chain of certificates, leaf first, against the `trusted` ones.

    A client's CN must be among `logins`; None skips that. `crl_folder` has the broker's revocation
    lists. Revocation is checked only if it is given.
    """
    leaf = certificates[0]
    names = common_names(leaf)
    use = _role(leaf, logins)
    faults = [*_validity(leaf, now)]
    if _may_sign(leaf):
        faults.append(
            "is an authority's certificate: the client's or the server's own comes first in a file"
        )
    else:
        roots = [each for each in trusted if is_root(each)]
        path = _best_path(certificates, trusted, roots, now)
        valid = [each for each in trusted if _is_valid(each, now)]
        needed = _needed(path, valid, use)
        faults += [*_chain(path, roots, now), *_digests(needed)]
        faults += [*_usage(leaf, use), *_name(names, use, logins)]
        if use is CertificateUse.SERVER and not _has(leaf, _E.SUBJECT_ALTERNATIVE_NAME):
            faults.append(
                "a server's certificate names its hosts as subject alternative names; it has none"
            )
        if use is CertificateUse.CLIENT:
            faults += [*_key_algorithm(leaf), *_size(certificates)]
        lists = None if crl_folder is None else _read_lists(crl_folder)
        faults += _revocations(path, lists or ())
        if not faults and (why := _refusal(path, needed, roots, use, lists, now)):
            faults.append(
                f"the other side refuses it: {why} ({' < '.join(_subject(each) for each in path)})"
            )
    days = (leaf.not_valid_after_utc - now).days
    issuer = issuer_of(leaf).rfc4514_string()
    return Checked(", ".join(names), use, issuer, leaf.not_valid_after_utc, days, tuple(faults))


def _validity(certificate: x509.Certificate, now: datetime) -> Iterable[str]:
    if now >= certificate.not_valid_after_utc:
        yield f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    if now < certificate.not_valid_before_utc:
        yield f"not valid before {certificate.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"


def _is_valid(certificate: x509.Certificate, now: datetime) -> bool:
    return not any(_validity(certificate, now))


def _key_algorithm(certificate: x509.Certificate) -> Iterable[str]:
    """Yield a fault if the broker refuses a client with this kind of key.

    The OID decides, because `cryptography` shows an RSA-PSS key as an ordinary RSA key.
    """
    if certificate.public_key_algorithm_oid not in CLIENT_KEY_ALGORITHMS:
        kinds = " or ".join(CLIENT_KEY_ALGORITHMS.values())
        yield f"the broker refuses its kind of key: a client's key must be {kinds}"


def _size(certificates: Sequence[x509.Certificate]) -> Iterable[str]:
    """Yield a fault if a client's file is too large. A client sends all of it, needed or not."""
    size_bytes = sum(len(each.public_bytes(Encoding.DER)) for each in certificates)
    if size_bytes > CLIENT_CHAIN_MAX_BYTES:
        yield (
            f"its certificates have {size_bytes} bytes in DER, and a client may send "
            f"{CLIENT_CHAIN_MAX_BYTES}: keep only its own and its intermediate authorities"
        )


def _best_path(
    certificates: Sequence[x509.Certificate],
    trusted: Sequence[x509.Certificate],
    roots: Sequence[x509.Certificate],
    now: datetime,
) -> list[x509.Certificate]:
    """Return the chain to a valid root if there is one, or else the chain that shows the fault.

    A root that has ended does no harm beside its renewal, in ca.pem or in the file itself.
    """
    leaf, *sent = certificates
    valid_roots = [each for each in roots if _is_valid(each, now)]
    between = [each for each in (*sent, *trusted) if not is_root(each)]
    path = _path(leaf, [*between, *valid_roots], valid_roots)
    return (
        path if path[-1] in valid_roots and len(path) > 1 else _path(leaf, [*sent, *trusted], roots)
    )


def _path(
    leaf: x509.Certificate,
    authorities: Sequence[x509.Certificate],
    roots: Sequence[x509.Certificate],
) -> list[x509.Certificate]:
    """Return the chain from the leaf to a trusted root, or else the longest chain found.

    Like the broker, prefer the authorities that are in the file itself.
    """
    longest = [leaf]
    seen = [leaf]
    paths = [longest]
    while paths:
        path = paths.pop()
        if path[-1] in roots and len(path) > 1:
            return path
        longest = max(longest, path, key=len)
        above = [each for each in authorities if each not in seen and is_signed(path[-1], each)]
        seen += above
        paths += [[*path, each] for each in reversed(above)]
    return longest


def _chain(
    path: Sequence[x509.Certificate], roots: Sequence[x509.Certificate], now: datetime
) -> Iterable[str]:
    for above in path[1:]:
        # A root of version 1 has no extension with which to say that it is an authority.
        if not (_may_sign(above) or (above in roots and above.version is x509.Version.v1)):
            yield f"{_subject(above)} is not allowed to sign certificates"
        yield from (
            f"its authority {_subject(above)} is {fault}" for fault in _validity(above, now)
        )
    if len(path) == 1 or path[-1] not in roots:
        yield (
            f"no trusted root signed {_subject(path[-1])}: "
            f"{issuer_of(path[-1]).rfc4514_string()} is not there"
        )
    elif len(path) - 2 > AUTHORITIES_MAX:
        yield f"more than {AUTHORITIES_MAX} authorities lead to a root"


def _needed(
    path: Sequence[x509.Certificate], valid: Sequence[x509.Certificate], use: CertificateUse
) -> Sequence[x509.Certificate]:
    """Return the lower part of a chain, on whose signatures it rests (`weak` in hubex_tls.erl).

    It ends below the first authority that is trusted by its name and key. For a server, only a root
    is trusted so. `valid` are the valid certificates of ca.pem.
    """
    anchors = [each for each in valid if use is CertificateUse.CLIENT or is_root(each)]
    for at, above in enumerate(path[1:], start=1):
        if is_root(above) or any(is_same_authority(above, each) for each in anchors):
            return path[:at]
    return path


def _digests(needed: Sequence[x509.Certificate]) -> Iterable[str]:
    for each in needed:
        if digest := weak_digest(each):
            yield (
                f"its chain rests on {digest}, which the broker refuses: "
                f"have {_subject(each)} issued again with SHA-256"
            )


def _refusal(
    path: Sequence[x509.Certificate],
    needed: Sequence[x509.Certificate],
    roots: Sequence[x509.Certificate],
    use: CertificateUse,
    lists: Sequence[x509.CertificateRevocationList] | None,
    now: datetime,
) -> str:
    """Return why OpenSSL refuses a chain, apart from what the broker forgives, or ""."""
    *shown, root = path
    # The broker refuses a client that no list covers; clients ask for no list. OpenSSL would
    # choose a list by its name, and a partner's may have the same.
    is_client = use is CertificateUse.CLIENT
    if is_client and lists is not None:
        lists = [each for each in lists if is_signed(each, path[1])]
    else:
        lists = None
    # OpenSSL takes no renewal for a root that is named by its serial number. The broker does.
    serial = issuers_serial(shown[-1])
    named = (
        each for each in roots if each.serial_number == serial and is_same_authority(each, root)
    )
    root = next(named, root) if is_client else root
    checks_dates = _is_valid(root, now)
    if lists and not checks_dates:
        lists = [
            each for each in lists if each.last_update_utc <= now < (each.next_update_utc or now)
        ]
    ask = partial(refusal, use=use, lists=lists, checks_dates=checks_dates)
    if not any(map(weak_digest, shown)):
        return ask(shown, root)
    # Nothing rests on these weak signatures, but the constraints above them still hold.
    return ask(needed, path[len(needed)]) or ask(shown, root, checks_strength=False)


def _subject(certificate: x509.Certificate) -> str:
    return subject_of(certificate).rfc4514_string()


def _may_sign(certificate: x509.Certificate) -> bool:
    extensions = extensions_of(certificate)
    if not _has(certificate, _E.BASIC_CONSTRAINTS):
        return False
    if not extensions.get_extension_for_class(x509.BasicConstraints).value.ca:
        return False
    return (
        not _has(certificate, _E.KEY_USAGE)
        or extensions.get_extension_for_class(x509.KeyUsage).value.key_cert_sign
    )


def _read_lists(folder: Path) -> list[x509.CertificateRevocationList]:
    """Read all lists, as the broker does: it ignores the hash in a name, and unreadable files."""
    lists = []
    for file in sorted(folder.glob("*")):
        with suppress(PkiError, OSError):
            if LIST_FILE.fullmatch(file.name):
                lists.append(parse_list(file.read_bytes(), ()).crl)
    return lists


def _revocations(
    path: Sequence[x509.Certificate], lists: Sequence[x509.CertificateRevocationList]
) -> Iterable[str]:
    """Yield a fault for each certificate of a chain that its issuer's key has revoked."""
    for certificate, issuer in zip(path, path[1:], strict=False):
        if any(
            is_signed(each, issuer)
            and each.get_revoked_certificate_by_serial_number(certificate.serial_number) is not None
            for each in lists
        ):
            yield f"certificate revoked: {_subject(certificate)}"


def _role(certificate: x509.Certificate, logins: Collection[str] | None) -> CertificateUse:
    """Return the role in which to judge a certificate. In doubt it is the stricter one, a client's.

    Host names do not tell: national clients log in with server certificates.
    """
    is_login = any(name in (logins or ()) for name in common_names(certificate))
    if is_login or not _allows(certificate, CertificateUse.SERVER):
        return CertificateUse.CLIENT
    if not _allows(certificate, CertificateUse.CLIENT):
        return CertificateUse.SERVER
    is_server = logins is not None and _has(certificate, _E.SUBJECT_ALTERNATIVE_NAME)
    return CertificateUse.SERVER if is_server else CertificateUse.CLIENT


def _allows(certificate: x509.Certificate, use: CertificateUse) -> bool:
    """Return whether the extended key usage allows a use. Without that extension, all are."""
    if not _has(certificate, _E.EXTENDED_KEY_USAGE):
        return True
    allowed = extensions_of(certificate).get_extension_for_class(x509.ExtendedKeyUsage).value
    return EXTENDED_USAGE[use] in allowed


def _usage(certificate: x509.Certificate, use: CertificateUse) -> Iterable[str]:
    if use is CertificateUse.CLIENT and not _allows(certificate, use):
        yield "extended key usage lacks clientAuth"
    try:
        key = certificate.public_key()
    except UnsupportedAlgorithm, ValueError:
        yield "its key is of an unknown kind"
        return
    if isinstance(key, ec.EllipticCurvePublicKey) and key.curve.name not in TLS_CURVES:
        yield f"its key is on the curve {key.curve.name}: use one of {', '.join(TLS_CURVES)}"
    if _has(certificate, _E.KEY_USAGE):
        key_usage = extensions_of(certificate).get_extension_for_class(x509.KeyUsage).value
        if not key_usage.digital_signature:
            yield "key usage lacks digitalSignature"


def _name(
    names: Sequence[str], use: CertificateUse, logins: Collection[str] | None
) -> Iterable[str]:
    if len(names) != 1:
        yield f"has {len(names)} common names: the broker's user is the one common name"
    elif use is CertificateUse.CLIENT and logins is not None and names[0] not in logins:
        yield f"CN {names[0]!r} is no login of the directory"


def _has(certificate: x509.Certificate, oid: x509.ObjectIdentifier) -> bool:
    return any(extension.oid == oid for extension in extensions_of(certificate))
