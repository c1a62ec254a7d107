"""Judges a downloaded revocation list, and finds its place among those that the broker has. Pure.

The broker refuses every client of an authority whose list is wrong, and lets a revoked one in by an old list. So a list
is taken only if a trusted authority signed it, it is valid now, and it is no older than the one that it replaces.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import count
from typing import TypeVar

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm

from deploy.pki.making import CLOCKS_APART, issuer_hash
from router.settings.tls import PkiError

RevocationList = x509.CertificateRevocationList
_Extension = TypeVar("_Extension", bound=x509.ExtensionType)


def distribution_points(certificate: x509.Certificate) -> tuple[str, ...]:
    """Return the HTTP addresses of the list in which this certificate would be revoked. Each has the same list."""
    points = _extension(certificate, x509.CRLDistributionPoints) or ()
    names = (name for point in points for name in point.full_name or ())
    return tuple(
        name.value
        for name in names
        if isinstance(name, x509.UniformResourceIdentifier) and name.value.lower().startswith(("http://", "https://"))
    )


def parse_list(content: bytes) -> RevocationList:
    """Read a list in DER or PEM. Raises PkiError."""
    try:
        found = (x509.load_pem_x509_crl if b"-----BEGIN" in content[:1024] else x509.load_der_x509_crl)(content)
        _ = found.issuer, found.extensions  # both are parsed when they are first asked for
    except (ValueError, TypeError, x509.DuplicateExtension, x509.InvalidVersion, x509.UnsupportedGeneralNameType):
        raise PkiError("it is no revocation list") from None
    return found


def place_of(
    new: RevocationList, authorities: Sequence[x509.Certificate], files: Mapping[str, bytes], now: datetime
) -> str:
    """Return the name of the file that gets this list, given the broker's `files`. Raises PkiError if it is refused."""
    signer = next((each for each in authorities if _signed(new, each)), None)
    if signer is None:
        raise PkiError(f"no trusted authority signed it (it claims to be of {new.issuer.rfc4514_string()})")
    if _extension(new, x509.DeltaCRLIndicator):
        raise PkiError("it is a delta list, which holds only the latest changes")
    if new.next_update_utc is None:
        raise PkiError("it has no end date")
    if new.next_update_utc <= now:
        raise PkiError(f"it ended on {new.next_update_utc:%Y-%m-%d %H:%M} UTC")
    if new.last_update_utc > now + CLOCKS_APART:
        raise PkiError(f"it is not valid before {new.last_update_utc:%Y-%m-%d %H:%M} UTC")
    name, present = _present(new, signer, files)
    if present is not None and _is_older(new, present):
        raise PkiError(f"it is older than the present one, of {present.last_update_utc:%Y-%m-%d %H:%M} UTC")
    return name


def _present(
    new: RevocationList, signer: x509.Certificate, files: Mapping[str, bytes]
) -> tuple[str, RevocationList | None]:
    """Return the file of the list that `new` follows, and that list; or else a damaged file, or the first free name.

    One name may have several lists: of an old and a new key, or for different parts of its certificates.
    """
    damaged, scope = "", _extension(new, x509.IssuingDistributionPoint)
    for name in (f"{issuer_hash(new.issuer)}.r{number}" for number in count()):
        if name not in files:
            break
        try:
            present = parse_list(files[name])
        except PkiError:
            damaged = damaged or name
            continue
        if _signed(present, signer) and _extension(present, x509.IssuingDistributionPoint) == scope:
            return name, present
    return damaged or name, None


def _is_older(new: RevocationList, present: RevocationList) -> bool:
    number, before = _extension(new, x509.CRLNumber), _extension(present, x509.CRLNumber)
    if number and before and number.crl_number < before.crl_number:
        return True
    return new.last_update_utc < present.last_update_utc


def _signed(revocations: RevocationList, authority: x509.Certificate) -> bool:
    usage = _extension(authority, x509.KeyUsage)
    if revocations.issuer != authority.subject or (usage is not None and not usage.crl_sign):
        return False
    try:
        return revocations.is_signature_valid(authority.public_key())  # type: ignore[arg-type]
    except (TypeError, ValueError, UnsupportedAlgorithm):
        return False


def _extension(of: x509.Certificate | RevocationList, kind: type[_Extension]) -> _Extension | None:
    try:
        return of.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None
