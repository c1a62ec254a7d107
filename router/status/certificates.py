"""When certificates expire: the router's own, those of the broker's nodes, and those of connected clients."""

import socket
import time
from collections.abc import Callable, Mapping
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.settings.sections import BrokerConfig, ConfigError
from router.settings.tls import PkiError, broker_tls, common_names, read_certificates

if TYPE_CHECKING:
    from cryptography import x509

FORGET_SECONDS: Final = 86_400.0
"""After a day without a certificate a name is dropped, for instance that of a replaced node."""
HANDSHAKE_SECONDS: Final = 5.0
Owner = tuple[str, str]
"""What a certificate is for (client, server) and its common name."""


class CertificateExpiry:
    """Keeps the last value of what cannot be read, so that an alert on it goes on. Empty without TLS.

    `expiries` may be called from any thread. `monitor` None: clients are left out.
    """

    def __init__(
        self, broker: BrokerConfig, monitor: Monitor | None = None, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._broker, self._monitor = broker, monitor
        self._clock = clock
        self._seen: dict[tuple[str, str], tuple[float, float]] = {}

    def expiries(self) -> Mapping[tuple[str, str], float]:
        """Return when each certificate expires, in epoch seconds, by (client or server, common name)."""
        return {owner: expires for owner, (expires, _) in self._seen.items()}

    def check(self) -> None:
        """Read the certificates again. Behind a balancer each handshake may reach another node of the broker."""
        if not self._broker.has_tls:
            return
        found = certificates_in_use(self._broker, self._monitor)
        now = self._clock()
        kept = {owner: seen for owner, seen in self._seen.items() if now - seen[1] < FORGET_SECONDS}
        # A new dictionary, because other threads read the old one.
        self._seen = kept | {owner: (expires, now) for owner, expires in found.items()}


def certificates_in_use(broker: BrokerConfig, monitor: Monitor | None) -> dict[Owner, float]:
    """Return the expiry, in epoch seconds, of each certificate that can be read."""
    # The router's own last: its file may be newer than the certificate of its connections.
    return {**_connected(monitor), **_shown(broker), **_own(broker)}


def own_authority(broker: BrokerConfig) -> str:
    """Return the CN of the issuer of the router's certificate, or "" if there is none to read."""
    from cryptography.x509.oid import NameOID

    try:
        issuer = read_certificates(Path(broker.certificate_file))[0].issuer
    except PkiError:
        return ""
    return "".join(str(each.value) for each in issuer.get_attributes_for_oid(NameOID.COMMON_NAME))


def _connected(monitor: Monitor | None) -> dict[Owner, float]:
    """Return each user's latest expiry: older connections may still use the previous certificate."""
    found: dict[Owner, float] = {}
    try:
        connections = monitor.connections() if monitor else []
    except ManagementError:
        return {}
    for connection in connections:
        # "2026-11-24T13:57:50Z - 2027-11-24T14:02:50Z"
        _, _, until = connection.peer_cert_validity.partition(" - ")
        try:
            expires = datetime.fromisoformat(until).timestamp()
        except ValueError:
            continue
        owner = ("client", connection.user)
        found[owner] = max(expires, found.get(owner, 0.0))
    return found


def _own(broker: BrokerConfig) -> dict[Owner, float]:
    try:
        certificate = read_certificates(Path(broker.certificate_file))[0]
    except PkiError:
        return {}
    return _entry("client", certificate)


def _shown(broker: BrokerConfig) -> dict[Owner, float]:
    """Return the expiry of the certificate of the broker node that answers."""
    try:
        files = broker_tls(broker)
        assert files is not None
        with (
            socket.create_connection((broker.host, broker.port), HANDSHAKE_SECONDS) as plain,
            files.context().wrap_socket(plain, server_hostname=broker.host) as connection,
        ):
            shown = connection.getpeercert(binary_form=True)
    except (ConfigError, OSError):
        return {}
    from cryptography import x509

    assert shown is not None
    return _entry("server", x509.load_der_x509_certificate(shown))


def _entry(use: str, certificate: "x509.Certificate") -> dict[Owner, float]:
    return {(use, ", ".join(common_names(certificate))): certificate.not_valid_after_utc.timestamp()}
