"""Audits which guest downloaded which certificate with its private key.

Downloads are kept in the audit log, because that log outlives invitations.
"""

from typing import Final

from cryptography import x509
from msgspec import Struct

from router.observe.audit import Audit, Begun

_ACTION: Final = "ihm kit"


class Download(Struct, frozen=True):
    """A starter kit that a guest downloaded.

    `serial` is the serial number of the kit's certificate in hexadecimal, or "" if it has none.
    """

    guest: str
    client: str
    serial: str


def begin_download(audit: Audit, guest: str, client: str, identity: bytes) -> Begun:
    """Write a kit's download to the audit log, before the kit is sent. Raises AuditError.

    `identity` is the kit's certificate and key in PEM, or b"" if the kit has none.
    """
    serial = f"{x509.load_pem_x509_certificate(identity).serial_number:x}" if identity else ""
    return audit.begin(_ACTION, guest=guest, client=client, serial=serial)


def downloaded_keys(audit: Audit, guest: str) -> list[Download]:
    """Return this guest's distinct downloads that contained a private key, oldest first.

    Raises AuditError.
    """
    return [download for download in downloads(audit) if download.guest == guest]


def downloads(audit: Audit) -> list[Download]:
    """Return all guests' distinct downloads that contained a private key. Raises AuditError."""
    return [
        download for download in dict.fromkeys(audit.read(_ACTION, Download)) if download.serial
    ]
