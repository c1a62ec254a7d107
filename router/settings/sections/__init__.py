"""Declares every key of the configuration, with its range and its default.

Each section is one table of the TOML file, which `router.settings.config` reads. A key's
`description` goes into the reference documentation, and the comment above it explains its default.

Every key has a default, so the file is optional. No key holds a secret: each secret is in a file of
its own.
"""

from router.core.directory.clients import IdRules
from router.settings.sections.base import GIB, MIB, ConfigError, Section, host_and_port
from router.settings.sections.broker import (
    BrokerConfig,
    ManagementConfig,
    MonitorConfig,
    TopologyConfig,
)
from router.settings.sections.observability import (
    TRACE_DAYS,
    ElasticsearchConfig,
    HttpConfig,
    LogConfig,
    OtlpConfig,
    WatchConfig,
)
from router.settings.sections.routing import (
    DeliveryConfig,
    DirectoryConfig,
    HubConfig,
    PacksConfig,
    WorkersConfig,
)
from router.settings.sections.web import IhmConfig, LoginConfig

__all__ = [
    "GIB",
    "MIB",
    "TRACE_DAYS",
    "BrokerConfig",
    "Config",
    "ConfigError",
    "DeliveryConfig",
    "DirectoryConfig",
    "ElasticsearchConfig",
    "HttpConfig",
    "HubConfig",
    "IhmConfig",
    "LogConfig",
    "LoginConfig",
    "ManagementConfig",
    "MonitorConfig",
    "OtlpConfig",
    "PacksConfig",
    "TopologyConfig",
    "WatchConfig",
    "WorkersConfig",
    "host_and_port",
]


class Config(Section, frozen=True):
    """The whole file. Each section is a table of its own."""

    hub: HubConfig = HubConfig()
    broker: BrokerConfig = BrokerConfig()
    management: ManagementConfig = ManagementConfig()
    monitor: MonitorConfig = MonitorConfig()
    packs: PacksConfig = PacksConfig()
    directory: DirectoryConfig = DirectoryConfig()
    topology: TopologyConfig = TopologyConfig()
    workers: WorkersConfig = WorkersConfig()
    delivery: DeliveryConfig = DeliveryConfig()
    http: HttpConfig = HttpConfig()
    log: LogConfig = LogConfig()
    watch: WatchConfig = WatchConfig()
    ihm: IhmConfig = IhmConfig()
    login: LoginConfig = LoginConfig()
    elasticsearch: ElasticsearchConfig = ElasticsearchConfig()
    otlp: OtlpConfig = OtlpConfig()

    @property
    def ids(self) -> IdRules:
        """The rules for client ids."""
        return IdRules(self.hub.id, self.directory.extra_ids)

    @property
    def own_users(self) -> tuple[str, ...]:
        """The names of the hub's own users on the broker, which no client may use."""
        return self.broker.user, self.management.user, self.monitor.user, self.watch.user
