"""Reads and writes an authority's "books": the register of every certificate that it signed.

The register is books.json. Without it, a certificate could not be revoked by name.
"""

from collections.abc import Iterable
from datetime import datetime
from pathlib import Path

import msgspec
from msgspec import Struct, structs

from deploy.pki.making import CertificateUse
from router.settings.files import write_atomically
from router.tls.contexts import PkiError

PRIVATE: int = 0o600


class Issued(Struct, frozen=True):
    """A certificate that the authority has issued.

    `serial` is hexadecimal, and `authority` is the CN of the issuer. Only a server's certificate
    has `hosts`.
    """

    serial: str
    name: str
    use: CertificateUse
    authority: str
    expires: datetime
    hosts: tuple[str, ...] = ()
    revoked: datetime | None = None

    def valid(self, now: datetime) -> bool:
        """Return whether the certificate is neither revoked nor expired."""
        return self.revoked is None and now < self.expires


class Revocation(Struct, frozen=True):
    """An entry of a revocation list.

    `serial` is hexadecimal, and `authority` is the CN of the list's issuer.
    """

    serial: str
    authority: str
    at: datetime


class Books(Struct, frozen=True):
    """The register of an authority: its CNs and its issued certificates, both oldest first.

    There are several CNs after the authority was renewed. The last one signs new certificates.
    """

    authorities: tuple[str, ...]
    issued: tuple[Issued, ...] = ()
    unknown_revoked: tuple[Revocation, ...] = ()
    """Revoked certificates that are missing from `issued`.

    They were issued after the backup from which the register was restored.
    """

    def revocations(self) -> tuple[Revocation, ...]:
        """Return every revocation that the lists must have."""
        known = (
            Revocation(each.serial, each.authority, each.revoked)
            for each in self.issued
            if each.revoked
        )
        return (*known, *self.unknown_revoked)

    def with_revocations(self, revocations: Iterable[Revocation]) -> Books:
        """Return a copy of the register with these revocations added.

        A revocation that the register already has keeps its date.
        """
        present = {each.serial for each in self.revocations()}
        new = {each.serial: each for each in revocations if each.serial not in present}
        issued = tuple(
            structs.replace(each, revoked=new[each.serial].at) if each.serial in new else each
            for each in self.issued
        )
        issued_serials = {each.serial for each in issued}
        unknown = tuple(each for each in new.values() if each.serial not in issued_serials)
        return structs.replace(self, issued=issued, unknown_revoked=self.unknown_revoked + unknown)

    def latest(self, name: str) -> Issued | None:
        """Return the newest certificate of a name, even if it is revoked or expired."""
        return next((each for each in reversed(self.issued) if each.name == name), None)

    def with_revoked(self, name: str, now: datetime) -> Books:
        """Return a copy in which every valid certificate of the name is revoked."""
        issued = tuple(
            structs.replace(each, revoked=now) if each.name == name and each.valid(now) else each
            for each in self.issued
        )
        return structs.replace(self, issued=issued)


def read_books(path: Path) -> Books:
    """Read the authority's register of certificates. Raises PkiError."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=Books)
    except FileNotFoundError:
        raise PkiError(
            f"there is no authority in {path.parent}: `hubex pki init` makes one, "
            "`--folder` names another"
        ) from None
    except (OSError, msgspec.DecodeError) as error:
        raise PkiError(f"{path} cannot be read: {type(error).__name__}") from None


def write_books(path: Path, books: Books) -> None:
    """Write the authority's register of certificates atomically. Raises OSError."""
    write_atomically(
        path, msgspec.json.format(msgspec.json.encode(books), indent=1) + b"\n", PRIVATE
    )
