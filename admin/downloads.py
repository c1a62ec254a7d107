"""Audits which guest downloaded which certificate with its private key.

Downloads are kept in the audit log, because that log outlives invitations.
"""

from typing import Final

from cryptography import x509
from msgspec import Struct

from router.observe.audit import Audit

_ACTION: Final = "ihm kit"


class Download(Struct, frozen=True):
    """A starter kit that a guest downloaded.

    `serial` is the serial number of the kit's certificate in hexadecimal, or "" if it has none.
    """

    guest: str
    client: str
    serial: str


def note_download(audit: Audit, guest: str, client: str, identity: bytes) -> None:
    """Write a kit's download to the audit log, before the kit is sent. Raises AuditError.

    `identity` is the kit's certificate and key in PEM, or b"" if the kit has none.
    """
    serial = f"{x509.load_pem_x509_certificate(identity).serial_number:x}" if identity else ""
    audit.note(_ACTION, guest=guest, client=client, serial=serial)


def downloaded_keys(audit: Audit, guest: str) -> list[Download]:
    """Return this guest's distinct downloads that contained a private key, oldest first.

    Raises AuditError.
    """
    downloads = dict.fromkeys(audit.read(_ACTION, Download))
    return [download for download in downloads if download.guest == guest and download.serial != ""]


def downloaded_serials(audit: Audit) -> set[str]:
    """Return the serial numbers of the certificates that any guest has. Raises AuditError."""
    return {download.serial for download in audit.read(_ACTION, Download)}
