"""Sets up the hub that a bench runs on: clients, configuration and topology on a local cluster."""

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from msgspec import structs

from admin.topology.file import apply
from bench.generator.amqp import Address
from bench.generator.jobs import Target
from bench.messages.bodies import PACK
from bench.reports.benchmark_result import DEFAULT_PREFETCH
from deploy.local import LocalCluster, LocalClusterError
from router.broker.management import Management, ManagementError, NotFound, management_of
from router.broker.queues import DEFAULT_DISPATCH_MAX_BYTES, own_max_bytes
from router.core.directory.clients import Client, Format
from router.core.directory.vhosts import HEALTH, Vhost
from router.core.protocol.overdue import Deadline
from router.directory.file import write_directory
from router.names import CASES, CASES_COPY, HUB_PREFIXES, PARKED, PROBE
from router.settings.config import Config, load_config
from router.settings.pack_folders import pack_folders
from router.settings.sections import TopologyConfig

VHOST: Final = "bench"
OLDER: Final = f"{VHOST}-v2"
"""The vhost for clients of the previous model version. It exists only with `all_packs`."""
DEFAULT_INBOX_MAX_BYTES: Final = TopologyConfig().inbox_max_bytes
MARKER_INBOX: Final = "fr.health.bench.marker"
NO_DEADLINES: Final = (Deadline("*", 0),)
"""Disables acknowledgement deadlines, because a load's recipients never answer a message."""
RESTING: Final = (PARKED, PROBE, CASES, CASES_COPY)
"""Queues that may hold messages while the hub has nothing to do."""


def make_client(client_id: str, form: Format | None = None, vhosts: tuple[str, ...] = ()) -> Client:
    """Create a client of the bench."""
    return Client(client_id, "bench", format=form, vhosts=vhosts)


def make_clients(count: int, xml_share: float = 0.0) -> list[Client]:
    """Create `count` clients of the health service, of which the share `xml_share` read XML.

    Their queues and routing keys have the default names, such as `<id>.in.message`.
    """
    return [
        make_client(
            f"fr.health.bench.c{index:03d}", Format.XML if _is_due(index, xml_share) else None
        )
        for index in range(count)
    ]


def with_older_recipients(
    pairs: Sequence[tuple[Client, Client]], share: float
) -> list[tuple[Client, Client]]:
    """Return the pairs with `share` of the recipients replaced by clients on older schemas."""
    older = [make_client(f"{sender.id}.older", vhosts=(OLDER,)) for sender, _ in pairs]
    return [
        (sender, older[index] if _is_due(index, share) else recipient)
        for index, (sender, recipient) in enumerate(pairs)
    ]


def _is_due(index: int, share: float) -> bool:
    return int((index + 1) * share) > int(index * share)


class BenchHub:
    """A hub for `clients`, in its own vhost on a running cluster.

    `all_packs` adds an idle vhost for each other shipped model pack, so that a worker loads all
    packs. `vhosts`, if given, replaces these default vhosts. `sections` replace the configuration
    sections of the same name.
    """

    def __init__(
        self,
        cluster: LocalCluster,
        folder: Path,
        clients: Sequence[Client],
        *,
        vhost: str = VHOST,
        workers: int = 0,
        prefetch: int = DEFAULT_PREFETCH,
        dispatch_max_bytes: int = DEFAULT_DISPATCH_MAX_BYTES,
        inbox_max_bytes: int = DEFAULT_INBOX_MAX_BYTES,
        all_packs: bool = False,
        vhosts: Sequence[Vhost] = (),
        deadlines: Sequence[Deadline] = NO_DEADLINES,
        sections: dict[str, Any] | None = None,
    ) -> None:
        self.cluster = cluster
        self.folder = folder
        self.vhost = vhost
        self.clients = tuple(
            structs.replace(client, vhosts=client.vhosts or (vhost,)) for client in clients
        )
        idle = [pack for pack in pack_folders(folder) if all_packs and pack != PACK.name]
        folder.mkdir(parents=True, exist_ok=True)
        idle_vhosts = (Vhost(f"{vhost}-{pack}", pack, HEALTH) for pack in idle)
        self.vhosts = tuple(vhosts) or (Vhost(vhost, PACK.name, HEALTH), *idle_vhosts)
        write_directory(
            folder / "clients.toml", self.clients, vhosts=self.vhosts, deadlines=tuple(deadlines)
        )
        self._sections: dict[str, Any] = {
            "hub": {"vhost": f"{vhost}-hub"},
            "ihm": {"vhosts": [each.name for each in self.vhosts]},
            "directory": {"file": str(folder / "clients.toml")},
            "topology": {
                "disk_budget_bytes": own_max_bytes(dispatch_max_bytes, len(self.vhosts)),
                "inbox_max_bytes": inbox_max_bytes,
            },
            "workers": {"count": workers, "prefetch": prefetch},
            "log": {"target": str(folder / "events.log")},
            **(sections or {}),
        }
        self.config_file = cluster.write_config(folder / "hubex.toml", **self._sections)
        self.config: Config = load_config(self.config_file, {})
        self.api: Management = management_of(self.config)

    def variant(self, name: str, **sections: dict[str, Any]) -> Path:
        """Write the configuration of another router of this hub, and return its path.

        `sections` are added, or replace the sections of the same name.
        """
        return self.cluster.write_config(self.folder / f"{name}.toml", **self._sections | sections)

    def apply(self) -> None:
        """Create the queues, bindings and permissions, and with TLS each client's certificate.

        Raises SettingsError or ManagementError.
        """
        if self.cluster.certificates is not None:
            for client in self.clients:
                self.cluster.certificates.client(client.id)
        apply(self.config, self.api, say=lambda _: None)

    def remove(self) -> None:
        """Delete the hub's vhosts, if they exist. Raises ManagementError."""
        for name in (*(vhost.name for vhost in self.vhosts), self.config.hub.vhost):
            with contextlib.suppress(NotFound):
                self.api.delete("vhosts", name)

    @property
    def target(self) -> Target:
        """The address and credentials that a load needs to use this hub."""
        broker = self.config.broker
        certificates = self.config.directory.clients_certificates
        return Target(
            Address(broker.host, broker.port, self.vhost, broker.ca_file, certificates),
            self.config.directory.clients_password(),
            broker.user,
            broker.secret(),
        )

    def versions(self) -> dict[str, str]:
        """Return the versions of `rabbitmq` and `erlang`. Raises ManagementError."""
        overview = self.api.get("overview", columns="rabbitmq_version,erlang_version")
        return {"rabbitmq": overview["rabbitmq_version"], "erlang": overview["erlang_version"]}

    def is_idle(self) -> bool:
        """Return whether the hub's dispatch, retry and dead-letter queues are all empty.

        Unacknowledged messages count too. The answer is as old as the broker's statistics, so ask
        twice, one interval apart (`load.wait_idle`). Return False if the management API fails.
        """
        try:
            queues = self.api.get("queues", self.vhost, columns="name,messages")
        except ManagementError:
            return False
        return _are_empty({queue["name"]: queue.get("messages") for queue in queues})

    def is_idle_by_ctl(self) -> bool:
        """Like `is_idle`, but through rabbitmqctl, which works with killed or cut-off nodes."""
        try:
            return _are_empty(self.cluster.depths(self.vhost))
        except LocalClusterError:
            return False


def _are_empty(depths: dict[str, int | None]) -> bool:
    """Return whether all of the hub's working queues are empty. An unknown depth (None) is not."""
    return all(
        depth == 0
        for name, depth in depths.items()
        if name.startswith(HUB_PREFIXES) and name not in RESTING
    )
