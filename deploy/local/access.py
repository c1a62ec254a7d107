"""Describes how to reach a local cluster, and writes a hub configuration for that cluster."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
import tomlkit

from deploy.local.credentials import (
    ADMIN,
    CLIENTS,
    MONITOR,
    ROUTER,
    WATCH,
    WATCH_TOKEN,
    Certificates,
    Passwords,
)
from deploy.local.layout import Layout
from deploy.local.ports import Ports


class ClusterAccess:
    """The addresses and credentials of a cluster.

    Clients connect to the balancer if there is one, else to the first node. Passwords and
    certificates exist after `up`. `certificates` is None without TLS.
    """

    admin_user: Final = ADMIN
    router_user: Final = ROUTER

    def __init__(
        self, layout: Layout, ports: Ports, secrets: Passwords, certificates: Certificates | None
    ) -> None:
        self.layout = layout
        self.ports = ports
        self._secrets = secrets
        self.certificates = certificates

    @property
    def address(self) -> str:
        return self.layout.balancer or self.layout.nodes[0]

    @property
    def amqp_port(self) -> int:
        return self.ports.amqp

    @property
    def management_url(self) -> str:
        scheme = "https" if self.certificates else "http"
        return f"{scheme}://{self.layout.admin or self.layout.nodes[0]}:{self.ports.management}"

    @property
    def management_ca_file(self) -> str:
        """The CA file with which the management API is verified; "" without TLS."""
        return str(self.certificates.authority.bundle) if self.certificates else ""

    @property
    def admin_password(self) -> str:
        return self._secrets.password(ADMIN)

    @property
    def router_password(self) -> str:
        return self._secrets.password(ROUTER)

    @property
    def clients_password(self) -> str:
        """The password that all clients share without TLS (`directory.clients_password_file`)."""
        return self._secrets.password(CLIENTS)

    def write_config(self, path: Path, **overrides: Any) -> Path:
        """Write a hubex.toml for this cluster and return its path.

        Each override is merged into the section of its name (`workers={"count": 2}`). Secrets stay
        in their files.
        """
        # The bridge of a cluster in namespaces exists on this machine only, so its traffic needs no
        # TLS.
        plain_bridge = bool(self.layout.host) and not self.certificates
        fitting: dict[str, Any] = {
            "broker": {
                "host": self.address,
                "port": self.amqp_port,
                "user": ROUTER,
                "plain_amqp": plain_bridge,
            },
            "management": {
                "url": self.management_url,
                "user": ADMIN,
                "password_file": self._secrets.file(ADMIN),
                "ca_file": self.management_ca_file,
                "plain_http": plain_bridge,
            },
            "monitor": {"user": MONITOR, "password_file": self._secrets.file(MONITOR)},
            "directory": {},
            "http": {"port": self.ports.hub_http},
            "watch": {
                "password_file": self._secrets.file(WATCH),
                "token_file": self._secrets.file(WATCH_TOKEN),
                "port": self.ports.watch_http,
            },
            "ihm": {"port": self.ports.ihm_http},
        }
        for section, keys in self._logins().items():
            fitting[section] |= keys
        for section, value in overrides.items():
            fitting[section] = {**fitting.get(section, {}), **value}
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(settings_toml(fitting), encoding="utf-8")
        return path

    def _logins(self) -> dict[str, dict[str, Path]]:
        """Return the settings with which the hub logs in, for each section of the configuration."""
        if self.certificates is None:
            return {
                "broker": {"password_file": self._secrets.file(ROUTER)},
                "directory": {"clients_password_file": self._secrets.file(CLIENTS)},
            }
        certificates = self.certificates
        router = certificates.client(ROUTER)
        return {
            "broker": {"ca_file": certificates.authority.bundle, "certificate_file": router},
            "management": {"certificate_file": certificates.client(ADMIN)},
            "directory": {"clients_certificates": router.parent},
            "watch": {"certificate_file": certificates.client(WATCH)},
        }


def settings_toml(table: Mapping[str, Any]) -> str:
    """Format `section -> {key: value}` as TOML. A value may be a path."""
    return tomlkit.dumps(msgspec.to_builtins(table, enc_hook=str))
