"""The books of an authority: every certificate that it signed, so that each can be revoked."""

from collections.abc import Iterable
from datetime import datetime
from pathlib import Path

import msgspec
from msgspec import Struct, structs

from deploy.pki.making import Use
from router.settings.files import write_atomically
from router.settings.tls import PkiError

PRIVATE: int = 0o600


class Issued(Struct, frozen=True):
    """A certificate. `serial` is hexadecimal; `authority` is the CN of its issuer; `hosts` are a
    server's."""

    serial: str
    name: str
    use: Use
    authority: str
    expires: datetime
    hosts: tuple[str, ...] = ()
    revoked: datetime | None = None

    def valid(self, now: datetime) -> bool:
        """Return whether the certificate is neither revoked nor expired."""
        return self.revoked is None and now < self.expires


class Revocation(Struct, frozen=True):
    """An entry of a revocation list. `serial` is hexadecimal; `authority` is the CN of the list's
    issuer."""

    serial: str
    authority: str
    at: datetime


class Books(Struct, frozen=True):
    """The CNs of the authorities and the issued certificates, both oldest first. The last authority
    signs."""

    authorities: tuple[str, ...]
    issued: tuple[Issued, ...] = ()
    unknown_revoked: tuple[Revocation, ...] = ()
    """Revoked certificates that `issued` lacks, because they were issued after the backup from
    which the books came."""

    def revocations(self) -> tuple[Revocation, ...]:
        """Return every revocation that the lists must have."""
        known = (
            Revocation(each.serial, each.authority, each.revoked)
            for each in self.issued
            if each.revoked
        )
        return (*known, *self.unknown_revoked)

    def with_revocations(self, revocations: Iterable[Revocation]) -> "Books":
        """Return a copy that also has these revocations. Those that the books already have keep
        their dates."""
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

    def with_revoked(self, name: str, now: datetime) -> "Books":
        """Return a copy in which every valid certificate of the name is revoked."""
        issued = tuple(
            structs.replace(each, revoked=now) if each.name == name and each.valid(now) else each
            for each in self.issued
        )
        return structs.replace(self, issued=issued)


def read_books(path: Path) -> Books:
    """Read the authority's books. Raises PkiError."""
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
    """Write the authority's books atomically. Raises OSError."""
    write_atomically(
        path, msgspec.json.format(msgspec.json.encode(books), indent=1) + b"\n", PRIVATE
    )
