"""The sections about RabbitMQ: its addresses, the hub's users on it, and its limits."""

from typing import Annotated, Final

from msgspec import Meta

from router.settings.sections.base import GIB, IS_FILE, KIB, Section, read_secret

CONNECTION_MAX_CHANNELS: Final = 2047
"""RabbitMQ's `channel_max`."""


class BrokerConfig(Section, frozen=True):
    """`[broker]`: how the router connects to RabbitMQ over AMQP."""

    # Loopback: without configuration the hub must not connect to another machine.
    host: Annotated[
        str, Meta(min_length=1, description="Host of the broker or its load balancer.")
    ] = "127.0.0.1"
    # AMQP's registered port.
    port: Annotated[int, Meta(ge=1, le=65_535, description="AMQP port.")] = 5672
    # This may differ from `host`, because the router may connect on loopback, for instance.
    public_address: Annotated[
        str,
        Meta(
            pattern=r"^(([^\s:/\[\]]+|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5})?$",
            description=(
                "Where clients connect, `host:port`, as `clients add` tells it; without, "
                "the router's own."
            ),
        ),
    ] = ""
    # `topology apply` gives this user the least rights that the router needs.
    user: Annotated[str, Meta(min_length=1, description="The router's user on the broker.")] = (
        "hubex-router"
    )
    # There is no default secret.
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=IS_FILE)
    ] = ""
    # With the next three keys the connection uses TLS, and logs in as the certificate's CN.
    ca_file: Annotated[
        str, Meta(description="TLS: the authorities to trust, PEM.", extra=IS_FILE)
    ] = ""
    certificate_file: Annotated[
        str,
        Meta(
            description=(
                "TLS: the router's certificate, PEM; its key in the same file, or in `key_file`."
            ),
            extra=IS_FILE,
        ),
    ] = ""
    key_file: Annotated[
        str, Meta(description="TLS: its key, where that is a file of its own.", extra=IS_FILE)
    ] = ""
    # Without TLS, anyone in the network can read and change passwords and messages.
    plain_amqp: Annotated[
        bool,
        Meta(
            description="Allow AMQP without TLS beyond loopback: only where nobody else can listen."
        ),
    ] = False
    # A connection is closed after two missed heartbeats. Below 5 s, a busy broker can cause that.
    heartbeat_seconds: Annotated[int, Meta(ge=5, le=600, description="AMQP heartbeat.")] = 10

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("broker.password_file", self.password_file)

    @property
    def has_tls(self) -> bool:
        """Whether connections are TLS, with login by certificate (EXTERNAL)."""
        return bool(self.ca_file)


class ManagementConfig(Section, frozen=True):
    """`[management]`: RabbitMQ's management API, and the administrator that commands use."""

    # The default is the management plugin's registered port, on loopback like `broker.host`.
    url: Annotated[
        str,
        Meta(
            pattern=r"^https?://[^/\s@]+(/[^\s?#]*)?$",
            description="Management API, without credentials.",
        ),
    ] = "http://127.0.0.1:15672"
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of its server, PEM; without, the system's.",
            extra=IS_FILE,
        ),
    ] = ""
    # Off by default, because every request carries a password.
    plain_http: Annotated[
        bool, Meta(description="Allow http:// beyond loopback: only where nobody else can listen.")
    ] = False
    # This user creates vhosts, users and permissions.
    user: Annotated[
        str, Meta(min_length=1, description="Administrator, for commands; not for `hubex run`.")
    ] = "hubex-admin"
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=IS_FILE)
    ] = ""
    # The API accepts the password. But commands write the directory over AMQP, which with TLS
    # accepts only certificates.
    certificate_file: Annotated[
        str,
        Meta(
            description="TLS: its certificate with its key; it writes the clients directory.",
            extra=IS_FILE,
        ),
    ] = ""

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("management.password_file", self.password_file)


class MonitorConfig(Section, frozen=True):
    """`[monitor]`: the broker user with which routers and watches read the management API."""

    # This user can read the broker's state, but no message, so a router never needs the
    # administrator's password. `topology apply` creates the user.
    user: Annotated[
        str,
        Meta(min_length=1, description="Monitoring user: for health, and workers see each other."),
    ] = "hubex-monitor"
    # Without this password, health is DEGRADED, and each worker knows only the workers of its own
    # supervisor and subscribes to all queues.
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=IS_FILE)
    ] = ""

    @property
    def configured(self) -> bool:
        """Whether a password file is set. Without one there is no monitoring user."""
        return bool(self.password_file)

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("monitor.password_file", self.password_file)


class TopologyConfig(Section, frozen=True):
    """`[topology]`: the limits that `hubex topology apply` sets on queues and users."""

    # The default holds 300 000 messages of 3.3 KB, for a recipient that is away for a day. The
    # space is not reserved in advance.
    inbox_max_bytes: Annotated[int, Meta(ge=KIB, description="Byte limit of each inbox.")] = GIB
    # A client needs one or two, but after its crash the broker counts the old ones for a while.
    client_max_connections: Annotated[
        int,
        Meta(
            ge=1,
            description="Connections of a client, on the whole broker.",
        ),
    ] = 20
    # See docs/delivery/limits.md#queue-limits.
    disk_budget_bytes: Annotated[
        int,
        Meta(ge=0, description="What the hub's own queues share; 0: 3 GiB for each vhost."),
    ] = 0

    def max_channels(self, clients: int = 1) -> int:
        """Return the limit on the channels of a login that acts for this many clients.

        At this limit the broker closes the whole connection. Spring AMQP opens a channel for each
        unconfirmed message, so one connection may have all the channels that the broker negotiates:
        such a library meets its own limit first. Any other connection normally needs four channels.
        """
        return CONNECTION_MAX_CHANNELS + 5 * self.client_max_connections * clients
