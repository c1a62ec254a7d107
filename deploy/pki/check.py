"""Explains in plain words what is wrong with a certificate file, whichever authority issued it.

After the checks of this module, OpenSSL verifies the chain too (see `verification`). So a TLS peer
accepts any certificate in which no problem is found.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.x509.oid import ExtensionOID
from msgspec import Struct

from deploy.pki.making import EXTENDED_USAGE, CertificateUse
from deploy.pki.verification import refusal
from router.settings.chains import is_signed
from router.settings.tls import common_names

AUTHORITIES_MAX: Final = 10
"""The most authorities that the broker accepts between a certificate and its root."""

_E = ExtensionOID


class Checked(Struct, frozen=True):
    """The result of checking one file. Without `faults`, a broker accepts the file for `use`."""

    name: str
    use: CertificateUse | None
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
    lists. Revocation is checked only if it is given, and only for a client's certificate.
    """
    leaf = certificates[0]
    names = common_names(leaf)
    use = _use(leaf)
    faults = [*_validity(leaf, now)]
    if _may_sign(leaf):
        faults.append(
            "is an authority's certificate: the client's or the server's own comes first in a file"
        )
    else:
        roots = [each for each in trusted if is_signed(each, each)]
        path = _path(leaf, [*certificates[1:], *trusted], roots)
        faults += [*_chain(path, roots, now), *_usage(leaf, use), *_name(names, use, logins)]
        if use is CertificateUse.SERVER and not _has(leaf, _E.SUBJECT_ALTERNATIVE_NAME):
            faults.append(
                "a server's certificate names its hosts as subject alternative names; it has none"
            )
        if not faults and use is not None:
            *shown, root = path
            # The broker uses revocation lists; clients do not.
            if why := refusal(
                shown, root, use, crl_folder if use is CertificateUse.CLIENT else None
            ):
                faults.append(
                    "the other side refuses it: "
                    f"{why} ({' < '.join(_subject(each) for each in path)})"
                )
    days = (leaf.not_valid_after_utc - now).days
    issuer = leaf.issuer.rfc4514_string()
    return Checked(", ".join(names), use, issuer, leaf.not_valid_after_utc, days, tuple(faults))


def _validity(certificate: x509.Certificate, now: datetime) -> Iterable[str]:
    if now >= certificate.not_valid_after_utc:
        yield f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    if now < certificate.not_valid_before_utc:
        yield f"not valid before {certificate.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"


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
        if not _may_sign(above):
            yield f"{_subject(above)} is not allowed to sign certificates"
        yield from (
            f"its authority {_subject(above)} is {fault}" for fault in _validity(above, now)
        )
    if len(path) == 1 or path[-1] not in roots:
        yield (
            f"no trusted root signed {_subject(path[-1])}: "
            f"{path[-1].issuer.rfc4514_string()} is not there"
        )
    elif len(path) - 2 > AUTHORITIES_MAX:
        yield f"more than {AUTHORITIES_MAX} authorities lead to a root"


def _subject(certificate: x509.Certificate) -> str:
    return certificate.subject.rfc4514_string()


def _may_sign(certificate: x509.Certificate) -> bool:
    extensions = certificate.extensions
    if not _has(certificate, _E.BASIC_CONSTRAINTS):
        return False
    if not extensions.get_extension_for_class(x509.BasicConstraints).value.ca:
        return False
    return (
        not _has(certificate, _E.KEY_USAGE)
        or extensions.get_extension_for_class(x509.KeyUsage).value.key_cert_sign
    )


def _use(certificate: x509.Certificate) -> CertificateUse | None:
    """Return whether a certificate is for a client or for a server; None if it names neither use.

    A certificate that allows both, as those of linked hubs do, counts as a server's if it names
    hosts.
    """
    if not _has(certificate, _E.EXTENDED_KEY_USAGE):
        return None
    allowed = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    uses = [
        use
        for use in (CertificateUse.SERVER, CertificateUse.CLIENT)
        if EXTENDED_USAGE[use] in allowed
    ]
    return (
        uses[-1]
        if uses and not _has(certificate, _E.SUBJECT_ALTERNATIVE_NAME)
        else next(iter(uses), None)
    )


def _usage(certificate: x509.Certificate, use: CertificateUse | None) -> Iterable[str]:
    if use is None:
        yield "extended key usage is neither clientAuth nor serverAuth"
    if _has(certificate, _E.KEY_USAGE):
        if not certificate.extensions.get_extension_for_class(
            x509.KeyUsage
        ).value.digital_signature:
            yield "key usage lacks digitalSignature"


def _name(
    names: Sequence[str], use: CertificateUse | None, logins: Collection[str] | None
) -> Iterable[str]:
    if len(names) != 1:
        yield f"has {len(names)} common names: the broker's user is the one common name"
    elif use is CertificateUse.CLIENT and logins is not None and names[0] not in logins:
        yield f"CN {names[0]!r} is no login of the directory"


def _has(certificate: x509.Certificate, oid: x509.ObjectIdentifier) -> bool:
    return any(extension.oid == oid for extension in certificate.extensions)
