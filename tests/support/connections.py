"""A client's connection, as the management API lists it."""

from datetime import UTC, datetime
from typing import Any

NOW = datetime(2026, 11, 24, 12, 0, tzinfo=UTC)
OVER_TLS: dict[str, Any] = {
    "name": "10.0.0.7:4711 -> 10.0.0.1:5671",
    "user": "fr.health.a",
    "vhost": "v",
    "connected_at": 1_795_000_000_500,
    "client_properties": {"product": "lib", "version": "1.2", "capabilities": {}},
    "ssl": True,
    "ssl_protocol": "tlsv1.3",
    "peer_cert_validity": "2026-11-01T00:00:00Z - 2026-12-24T11:00:00Z",
}
