"""Computes when certificates and their chains expire. No I/O. Times are epoch seconds."""

from collections.abc import Sequence
from typing import Final

from cryptography import x509

from router.tls.signatures import is_root, is_same_authority, is_signed
from router.tls.x509_fields import issuer_of, issuers_serial, subject_of

DAY_SECONDS: Final = 86_400
Certificates = Sequence[x509.Certificate]


def chain_ends(shown: Certificates, trusted: Certificates, *, is_server: bool = False) -> int:
    """Return when the first certificate of `shown`, or an authority in its chain, expires.

    A TLS peer builds the chain from the intermediate authorities in `shown` and from its own roots
    in `trusted`. If several chains are possible, the one that lasts longest counts. But a server's
    clients may use OpenSSL, which takes no renewal for an issuer that is named by serial number.
    """
    first, *others = shown
    issuers = [each for each in others if is_signed(first, each) and not is_root(each)]
    issuers = issuers or [each for each in trusted if is_signed(first, each)]
    issuers = issuers or [each for each in others if is_signed(first, each)]
    if not issuers or is_root(first):
        return _ends(first)
    if is_server:
        issuers = [
            each for each in issuers if each.serial_number == issuers_serial(first)
        ] or issuers
    others, trusted = ([each for each in some if each not in issuers] for some in (others, trusted))
    return min(
        _ends(first),
        max(chain_ends([issuer, *others], trusted, is_server=is_server) for issuer in issuers),
    )


def authority_ends(trusted: Certificates, now: float, others: Certificates = ()) -> dict[str, int]:
    """Return the expiry time of each authority by name, leaving out replaced authorities.

    An authority that was issued again with the same name and key ends with its renewal. The broker
    takes only a renewal in `trusted`, and none in `others`
    (docs/how-to/renew-a-certificate.md#change-the-authority).
    """
    ends: dict[str, int] = {}
    known = (*trusted, *others)
    for each in known:
        if any(_renews(other, each, now) for other in trusted):
            continue
        is_reissued = not is_root(each) and any(_reissues(other, each) for other in known)
        if is_reissued or not any(_replaces(other, each, now) for other in known):
            names = subject_of(each).get_attributes_for_oid(x509.NameOID.COMMON_NAME)
            name = str(names[0].value) if names else subject_of(each).rfc4514_string()
            ends[name] = min(_ends(each), ends.get(name, _ends(each)))
    return ends


def with_all_below(trusted: Certificates, others: Certificates) -> list[x509.Certificate]:
    """Return `trusted`, and those of `others` that have a chain to one of them, valid or not."""
    found = list(trusted)
    for issuer in found:  # The list grows during the loop.
        found += [each for each in others if each not in found and is_signed(each, issuer)]
    return found


def _reissues(new: x509.Certificate, old: x509.Certificate) -> bool:
    """Return whether `new` is a later certificate with the name and the key of `old`."""
    is_later = (_ends(new), new.not_valid_before_utc) > (_ends(old), old.not_valid_before_utc)
    return is_later and is_same_authority(new, old)


def _renews(new: x509.Certificate, old: x509.Certificate, now: float) -> bool:
    """Return whether `new` is `old` issued again by its issuer, in time to take over."""
    is_in_time = new.not_valid_before_utc.timestamp() <= max(now, _ends(old))
    return is_in_time and _reissues(new, old) and issuer_of(new) == issuer_of(old)


def _replaces(new: x509.Certificate, old: x509.Certificate, now: float) -> bool:
    """Return whether a new authority replaces an old one, whose expiry then needs no alert.

    Clients may depend on the old authority until it expires. If the new one has another name, it
    may be unrelated, so the old expiry is reported for one more day.
    """
    if not new.not_valid_before_utc.timestamp() <= max(now, _ends(old)) < _ends(new):
        return False
    if subject_of(new) == subject_of(old):
        return _ends(old) <= now
    return _ends(old) + DAY_SECONDS <= now and new.not_valid_before_utc > old.not_valid_before_utc


def _ends(certificate: x509.Certificate) -> int:
    return int(certificate.not_valid_after_utc.timestamp())
