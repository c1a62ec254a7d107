"""Which guest downloaded which certificate with its key. The audit log is the record: it outlives
invitations."""

from typing import Final

from cryptography import x509
from msgspec import Struct

from router.observe.audit import Audit

_ACTION: Final = "ihm kit"


class Download(Struct, frozen=True):
    """A kit that a guest downloaded. `serial` is its certificate's, in hexadecimal, or "" if it has
    none."""

    guest: str
    client: str
    serial: str


def note_download(audit: Audit, guest: str, client: str, identity: bytes) -> None:
    """Record a kit before it is sent. `identity` is its certificate and key in PEM, or b"". Raises
    AuditError."""
    serial = f"{x509.load_pem_x509_certificate(identity).serial_number:x}" if identity else ""
    audit.note(_ACTION, guest=guest, client=client, serial=serial)


def downloaded_keys(audit: Audit, guest: str) -> list[Download]:
    """Return each certificate whose key this guest may hold, once, the oldest first. Raises
    AuditError."""
    downloads = dict.fromkeys(audit.read(_ACTION, Download))
    return [download for download in downloads if download.guest == guest and download.serial != ""]
