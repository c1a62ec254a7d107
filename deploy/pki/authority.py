"""A private certificate authority in a folder, for tests, demos and pilots.

In production the national PKI issues the certificates. In the folder, `ca.pem` and `crl` are
public, and only the owner can read the rest:

    ca.pem              the trusted authorities, the newest last, for servers and clients
    crl/<hash>.r0       each authority's revocation list, named as OpenSSL expects
    clients/<CN>.pem    a client's certificate and key, in one file so that both change at once
    servers/<name>.pem  a server's certificate and key
    ca/<CN>.pem         an authority's certificate and key
    books.json          what was issued and revoked

Files are replaced atomically, one process at a time changes the folder, and each change is written
to the audit log before it is made.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec import structs

from deploy.pki import making
from deploy.pki.books import PRIVATE, Books, Issued, Revocation, read_books, write_books
from deploy.pki.making import CertificateUse, Signer
from deploy.pki.revocation import parse_list
from router.settings.files import locked, write_atomically
from router.tls.contexts import PkiError, certificate_file
from router.tls.x509_fields import issuer_of

AUTHORITY_LIFETIME: Final = timedelta(days=3650)
"""How long an authority is valid: longer than any pilot, as replacing it involves all partners."""
LIFETIME: Final = timedelta(days=365)
"""How long a certificate is valid: a year, as with public authorities, so people learn to renew."""
PUBLIC: Final = 0o644
AUTHORITY_NAME: Final = "hubex CA"
MACHINE_FILE: Final = "authority-machine"
"""The file that names the machine which keeps a pilot's authority.

The playbook writes this file beside `broker.ca_file`.
"""

Begin = Callable[..., AbstractContextManager[object]]
"""A function that writes a command and its details to the audit log, and its outcome on exit.

If the function raises, the change is not made.
"""


class Authority:
    """The private certificate authority that is kept in `folder`.

    Methods block. All raise PkiError (with one line of text), OSError, and whatever `begin` raises.
    """

    def __init__(
        self, folder: Path, begin: Begin = lambda _command, **_facts: nullcontext()
    ) -> None:
        self.folder = folder
        self._begin = begin
        self._begun = ExitStack()
        self.bundle = folder / "ca.pem"
        self.crl_folder = folder / "crl"
        self._books = folder / "books.json"

    def file(self, name: str, use: CertificateUse = CertificateUse.CLIENT) -> Path:
        """Return the path of a certificate and its key. Raises PkiError for an invalid name."""
        if not name or name.startswith(".") or "\0" in name:
            raise PkiError(f"{name!r} is not a valid certificate name: use no leading dot")
        return certificate_file(self.folder / f"{use}s", name)

    def exists(self) -> bool:
        return self._books.is_file()

    def issued(self) -> tuple[Issued, ...]:
        """Return every issued certificate, oldest first."""
        return read_books(self._books).issued

    # ---- changing it -----------------------------------------------------------------------------

    def init(self) -> bool:
        """Create the authority. Return False if it already exists."""
        with self._locked():
            if self.exists():
                return False
            self._publish(self._with_new_signer("pki init", Books(())))
            return True

    def issue(self, name: str, hosts: tuple[str, ...] = (), lifetime: timedelta = LIFETIME) -> Path:
        """Issue a certificate for a client, or for a server if `hosts` is given; return its file.

        Raises PkiError if the name already has a valid certificate: renew that instead.
        """
        use = CertificateUse.SERVER if hosts else CertificateUse.CLIENT
        with self._locked():
            books = read_books(self._books)
            last = books.latest(name)
            if last is not None and last.valid(_now()):
                raise PkiError(
                    f"{name} has a certificate until {last.expires:%Y-%m-%d}: renew it, "
                    "or revoke it first"
                )
            return self._issue("pki issue", books, name, use, hosts, lifetime)

    def renew(self, name: str) -> Path:
        """Issue a new key and certificate from the newest authority; return the file.

        The old certificate stays valid until it expires. Raises PkiError if the name has no
        certificate, or if its latest certificate is revoked.
        """
        with self._locked():
            books = read_books(self._books)
            last = books.latest(name)
            if last is None or last.revoked:
                raise PkiError(f"{name} has no certificate to renew: issue one")
            return self._issue("pki renew", books, name, last.use, last.hosts, LIFETIME)

    def renew_authority(self) -> str:
        """Create a new authority, which signs from now on, and return its name.

        Older authorities stay trusted. To finish the change, give everybody the new `ca.pem`, renew
        every certificate, and call `retire_authorities`.
        """
        with self._locked():
            books = self._with_new_signer("pki renew", read_books(self._books))
            self._publish(books)
            return books.authorities[-1]

    def renew_lists(self) -> None:
        """Write the revocation lists anew, from the revocations in books.json."""
        with self._locked():
            books = read_books(self._books)
            self._note("pki renew", lists=books.authorities)
            self._publish(books)

    def learn_revocations(self, lists: Sequence[bytes]) -> int:
        """Copy the revocations in the brokers' lists to books.json and the authority's lists.

        A restored authority does not know what was revoked after its backup, and its next list
        would let those certificates in again. `lists` are the contents of all lists that the nodes
        have. Returns how many revocations were new. Raises PkiError, and changes nothing, if the
        nodes trust other authorities than this backup does.
        """
        with self._locked():
            books = read_books(self._books)
            # Retired authorities count too: their lists stay on the nodes until the new ones are
            # brought there.
            names = {
                self._signer(file.stem).certificate: file.stem
                for file in (self.folder / "ca").glob("*.pem")
            }
            listed: dict[str, list[x509.RevokedCertificate]] = {}
            # A list that was fetched, and that none of our keys has signed, is a link's partner's.
            of_nodes = (parse_list(content, names) for content in lists)
            parsed = [each for each in of_nodes if each.signer or not each.urls]
            for each in parsed:
                if each.signer is None:
                    raise PkiError(
                        f"the nodes have a list of {issuer_of(each.crl).rfc4514_string()}, "
                        f"whose key is not in {self.folder}: restore a newer backup"
                    )
                listed.setdefault(names[each.signer], []).extend(each.crl)
            oldest = books.authorities[0]
            if oldest not in listed and not listed.keys().isdisjoint(books.authorities):
                raise PkiError(
                    f"the nodes no longer trust {oldest}, which {self.folder} does: "
                    "restore a newer backup"
                )

            merged = books.with_revocations(
                Revocation(f"{entry.serial_number:x}", name, entry.revocation_date_utc)
                for name, entries in listed.items()
                for entry in entries
            )
            learned = [
                each.serial for each in merged.revocations() if each not in books.revocations()
            ]
            # The nodes would refuse the backup's lists as older than theirs, even with the same
            # entries.
            own = (parse_list(file.read_bytes(), names) for file in self.crl_folder.glob("*.r0"))
            own_at = {each.signer: each.crl.last_update_utc for each in own}
            is_behind = any(
                each.crl.last_update_utc > own_at.get(each.signer, _now()) for each in parsed
            )
            if learned:
                self._note("pki revoke", serials=learned)
            if learned or is_behind:
                self._publish(merged)
            return len(learned)

    def retire_authorities(self) -> list[str]:
        """Stop trusting all authorities but the newest; return the names of those retired.

        Raises PkiError while a certificate that one of them signed has not been renewed.
        """
        with self._locked():
            books = read_books(self._books)
            newest = books.authorities[-1]
            names = sorted({each.name for each in books.issued})
            left = [name for name in names if _needs(books.latest(name), newest)]
            if left:
                raise PkiError(
                    f"not renewed yet by {newest}: {', '.join(left)}; "
                    "run `hubex pki renew` for each"
                )
            gone = list(books.authorities[:-1])
            self._note("pki revoke", authorities=gone)
            self._publish(structs.replace(books, authorities=(newest,)))
            for name in gone:  # or it would raise an alert when it ends
                self._list_file(self._signer(name)).unlink(missing_ok=True)
            return gone

    def revoke(self, name: str) -> int:
        """Revoke every valid certificate of this name, and return how many there were.

        The revocation lists are written anew. Raises PkiError if the name never had a certificate.
        """
        with self._locked():
            books = read_books(self._books)
            now = _now()
            if books.latest(name) is None:
                raise PkiError(
                    f"{name} has never had a certificate of the authority in {self.folder}"
                )
            serials = [
                each.serial for each in books.issued if each.name == name and each.valid(now)
            ]
            self._note("pki revoke", client=name, serials=serials)
            self._publish(books.with_revoked(name, now))
            return len(serials)

    # ---- inside ----------------------------------------------------------------------------------

    @contextmanager
    def _locked(self) -> Iterator[None]:
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with locked(self.folder), self._begun:
            yield

    def _note(self, command: str, **facts: object) -> None:
        """Audit a change. Its outcome is that of the block which holds the lock."""
        self._begun.enter_context(self._begin(command, **facts))

    def _issue(
        self,
        command: str,
        books: Books,
        name: str,
        use: CertificateUse,
        hosts: tuple[str, ...],
        lifetime: timedelta,
    ) -> Path:
        file = self.file(name, use)
        signer = self._signer(books.authorities[-1])
        key = making.new_key()
        try:
            certificate = making.new_certificate(signer, key, use, name, hosts, _now(), lifetime)
        except ValueError as error:
            raise PkiError(f"no certificate can be made for {name!r}: {error}") from None
        serial = f"{certificate.serial_number:x}"
        expires = certificate.not_valid_after_utc
        entry = Issued(serial, name, use, books.authorities[-1], expires, hosts)
        self._note(command, **{use: name}, serial=serial, authority=entry.authority, hosts=hosts)
        # Record the certificate first, so that every certificate in use can be revoked.
        write_books(self._books, structs.replace(books, issued=(*books.issued, entry)))
        _write_private(file, making.pem(certificate) + making.key_pem(key))
        return file

    def _with_new_signer(self, command: str, books: Books) -> Books:
        number = 1 + max((int(name.rpartition(" ")[2]) for name in books.authorities), default=0)
        name = f"{AUTHORITY_NAME} {number}"
        self._note(command, authority=name)
        signer = making.new_signer(name, _now(), AUTHORITY_LIFETIME)
        _write_private(
            self._signer_file(name), making.pem(signer.certificate) + making.key_pem(signer.key)
        )
        return structs.replace(books, authorities=(*books.authorities, name))

    def _publish(self, books: Books) -> None:
        """Write the revocation lists, the trust bundle and the register books.json.

        The lists come first, because the broker refuses the clients of an authority that has none.
        """
        signers = [self._signer(name) for name in books.authorities]
        for name, signer in zip(books.authorities, signers, strict=True):
            revoked = [
                (int(each.serial, 16), each.at)
                for each in books.revocations()
                if each.authority == name
            ]
            revocations = making.new_revocation_list(signer, revoked, _now())
            self.crl_folder.mkdir(mode=0o755, exist_ok=True)
            write_atomically(
                self._list_file(signer),
                revocations.public_bytes(serialization.Encoding.PEM),
                PUBLIC,
            )
        write_atomically(
            self.bundle, making.pem(*(signer.certificate for signer in signers)), PUBLIC
        )
        write_books(self._books, books)

    def _signer(self, name: str) -> Signer:
        content = self._signer_file(name).read_bytes()
        key = serialization.load_pem_private_key(content, None)
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        return Signer(x509.load_pem_x509_certificate(content), key)

    def _list_file(self, signer: Signer) -> Path:
        return self.crl_folder / f"{making.issuer_hash(signer.certificate.subject)}.r0"

    def _signer_file(self, name: str) -> Path:
        return self.folder / "ca" / f"{name}.pem"


def _needs(last: Issued | None, newest: str) -> bool:
    return last is not None and last.valid(_now()) and last.authority != newest


def _write_private(file: Path, content: bytes) -> None:
    file.parent.mkdir(mode=0o700, exist_ok=True)
    write_atomically(file, content, PRIVATE)


def _now() -> datetime:
    return datetime.now(UTC).replace(microsecond=0)
