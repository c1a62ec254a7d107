"""Every key of the configuration, with its range, its default and the reason for it. `config` reads
the file.

Every key has a default, so no file is needed. No key holds a secret: each is in a file of its own.
"""

import re
from pathlib import Path
from typing import Annotated, Final

from msgspec import Meta, Struct

from router.core.directory.clients import IdRules
from router.names import DEFAULT_HUB_ID, HUB_VHOST, RESERVED_HEADERS
from router.settings.strict import SettingsError, SettingsFault

KIB: Final = 1024
MIB: Final = 1024 * KIB
GIB: Final = 1024 * MIB
DAY_SECONDS: Final = 86_400

_PROXY: Final = Meta(
    pattern=r"^(http://[^/\s@]+/?)?$",
    description="The proxy to ask it through (http://host:port); the environment's is never used.",
)
_IS_FILE: Final = {"file": True}


class ConfigError(SettingsError):
    """The configuration cannot be used."""


class _Section(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A table of the file."""


def host_and_port(host: str, port: int) -> str:
    """Format `host:port`, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def read_secret(path: str, file: str) -> str:
    """Return the content of `file` without its line end, or "" if no file is named.

    Raises ConfigError naming `path` when the file cannot be read or is empty.
    """
    if not file:
        return ""
    allowed = "a readable UTF-8 file that holds the secret"
    try:
        secret = Path(file).read_text(encoding="utf-8").rstrip("\r\n")
    except OSError as error:
        raise ConfigError(
            SettingsFault(path, f"cannot be read ({error.strerror})", allowed)
        ) from None
    except UnicodeDecodeError:
        raise ConfigError(SettingsFault(path, "is not UTF-8", allowed)) from None
    if not secret:
        raise ConfigError(SettingsFault(path, "is empty", allowed))
    return secret


class HubConfig(_Section, frozen=True):
    # The health force's hub. Its first two words are the hub's force.
    id: Annotated[
        str,
        Meta(
            pattern=r"^[a-z0-9-]+(\.[a-z0-9-]+){2,}$",
            description=(
                "The hub's own name: the sender of its reports, and its client id on partner hubs."
            ),
        ),
    ] = DEFAULT_HUB_ID
    # Hubs that share a broker each need their own.
    vhost: Annotated[
        str,
        Meta(
            min_length=1,
            max_length=255,
            description="The hub's own vhost, which holds its directory.",
        ),
    ] = HUB_VHOST


class BrokerConfig(_Section, frozen=True):
    # Loopback: without configuration the hub must not connect to another machine.
    host: Annotated[
        str, Meta(min_length=1, description="Host of the broker or its load balancer.")
    ] = "127.0.0.1"
    # AMQP's registered port.
    port: Annotated[int, Meta(ge=1, le=65_535, description="AMQP port.")] = 5672
    # The router may use another address, for instance on loopback.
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
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""
    # With the next three the connection is TLS, and the login is by certificate, whose CN is the
    # user.
    ca_file: Annotated[
        str, Meta(description="TLS: the authorities to trust, PEM.", extra=_IS_FILE)
    ] = ""
    certificate_file: Annotated[
        str,
        Meta(
            description=(
                "TLS: the router's certificate, PEM; its key in the same file, or in `key_file`."
            ),
            extra=_IS_FILE,
        ),
    ] = ""
    key_file: Annotated[
        str, Meta(description="TLS: its key, where that is a file of its own.", extra=_IS_FILE)
    ] = ""
    # Without TLS, anyone in the network can read and change passwords and messages.
    plain_amqp: Annotated[
        bool,
        Meta(
            description="Allow AMQP without TLS beyond loopback: only where nobody else can listen."
        ),
    ] = False
    # After two missed heartbeats the connection counts as lost; below 5 s that happens with a busy
    # broker too.
    heartbeat_seconds: Annotated[int, Meta(ge=5, le=600, description="AMQP heartbeat.")] = 10

    def secret(self) -> str:
        """Read the password. Raises ConfigError."""
        return read_secret("broker.password_file", self.password_file)

    @property
    def has_tls(self) -> bool:
        """Whether connections are TLS, with login by certificate (EXTERNAL)."""
        return bool(self.ca_file)


class ManagementConfig(_Section, frozen=True):
    # The management plugin's registered port, on loopback as the broker.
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
            extra=_IS_FILE,
        ),
    ] = ""
    # Every request has a password.
    plain_http: Annotated[
        bool, Meta(description="Allow http:// beyond loopback: only where nobody else can listen.")
    ] = False
    # It creates vhosts, users and rights.
    user: Annotated[
        str, Meta(min_length=1, description="Administrator, for commands; not for `hubex run`.")
    ] = "hubex-admin"
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""
    # The API takes the password. AMQP, over which the clients directory is written, takes only
    # certificates with TLS.
    certificate_file: Annotated[
        str,
        Meta(
            description="TLS: its certificate with its key; it writes the clients directory.",
            extra=_IS_FILE,
        ),
    ] = ""

    def secret(self) -> str:
        """Read the password. Raises ConfigError."""
        return read_secret("management.password_file", self.password_file)


class MonitorConfig(_Section, frozen=True):
    # It reads the broker's state, and no message. A router needs no other password.
    # `topology apply` makes it.
    user: Annotated[
        str,
        Meta(min_length=1, description="Monitoring user: for health, and workers see each other."),
    ] = "hubex-monitor"
    # Without it, health is DEGRADED, and workers know only those of their own supervisor and
    # subscribe to all queues.
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""

    @property
    def configured(self) -> bool:
        """Whether there is a secret, and so a user."""
        return bool(self.password_file)

    def secret(self) -> str:
        """Read the password. Raises ConfigError."""
        return read_secret("monitor.password_file", self.password_file)


class PacksConfig(_Section, frozen=True):
    # Beside the configuration file: a new release of the models needs no new release of the hub.
    folder: Annotated[
        Path, Meta(description="Where `schemas import` puts model packs, a folder each.")
    ] = Path("packs")


class DirectoryConfig(_Section, frozen=True):
    # Beside the configuration file.
    file: Annotated[Path, Meta(description="The directory, as `topology apply` reads it.")] = Path(
        "clients.toml"
    )
    # Ids with other characters are allowed one by one.
    extra_ids: Annotated[
        tuple[str, ...], Meta(description="Ids allowed though their characters are not.")
    ] = ()
    # Clients log in by certificate; one password for all is for a local broker only.
    clients_password_file: Annotated[
        str,
        Meta(
            description="Local broker only: a file with the one password of all clients.",
            extra=_IS_FILE,
        ),
    ] = ""
    # For pilots; in production only the client has its key.
    clients_certificates: Annotated[
        str,
        Meta(
            description="Local broker only: a folder of `<login>.pem`, certificates with keys.",
            extra=_IS_FILE,
        ),
    ] = ""

    def clients_password(self) -> str:
        """Return the password for new client users, or "" if they log in by certificate. Raises
        ConfigError."""
        return read_secret("directory.clients_password_file", self.clients_password_file)


class TopologyConfig(_Section, frozen=True):
    # Some 300 000 messages of 3.3 KB, for a recipient that is away for a day. Nothing is reserved.
    inbox_max_bytes: Annotated[int, Meta(ge=KIB, description="Byte limit of each inbox.")] = GIB
    # A client has one or two, and after a crash the broker still counts the old ones for a while.
    client_max_connections: Annotated[
        int,
        Meta(
            ge=1,
            description=(
                "Connections of a client, on the whole broker; five times as many channels."
            ),
        ),
    ] = 20
    # docs/delivery.md#queue-limits
    disk_budget_bytes: Annotated[
        int,
        Meta(ge=0, description="What the hub's own queues share; 0: 3 GiB for each vhost."),
    ] = 0

    @property
    def client_max_channels(self) -> int:
        """A client needs four for each connection. One that opens a channel for each message stops
        here."""
        return 5 * self.client_max_connections


class WorkersConfig(_Section, frozen=True):
    # A worker is one event loop and keeps one core busy.
    count: Annotated[
        int,
        Meta(
            ge=0,
            le=256,
            description="Worker processes; 0: one a core, within the control group's CPU quota.",
        ),
    ] = 0
    # So many of the largest messages must stay well below `undecided_max_bytes`, or one client
    # could stop the reading.
    prefetch: Annotated[
        int,
        Meta(
            ge=1,
            le=2000,
            description="Unsettled messages of each client; 8 times as many of a shared queue.",
        ),
    ] = 32
    # docs/delivery.md#memory
    undecided_max_bytes: Annotated[
        int,
        Meta(
            ge=MIB,
            description=(
                "Bytes read and not decided yet, in each vhost of a worker; it stops reading above."
            ),
        ),
    ] = 64 * MIB
    # The hub does not start when its limits could need more.
    memory_max_bytes: Annotated[
        int,
        Meta(
            ge=0,
            description=(
                "What all processes may need together; 0: "
                "what the control group or the machine has."
            ),
        ),
    ] = 0
    # Ten heartbeats, longer than any garbage collection.
    heartbeat_timeout_seconds: Annotated[
        float,
        Meta(ge=1, le=300, description="A worker silent for so long is killed and started again."),
    ] = 10
    # Below the 30 s that platforms usually give before they kill.
    drain_seconds: Annotated[
        float, Meta(ge=0, le=3600, description="Time to settle what is in hand at a stop.")
    ] = 20


class DeliveryConfig(_Section, frozen=True):
    # After the death of a queue's leader the broker confirms within 10 s.
    confirm_timeout_seconds: Annotated[
        float,
        Meta(ge=0.1, le=600, description="A confirm that has not come in this time is silence."),
    ] = 30
    # The same as on the broker (`max_message_size`).
    max_message_bytes: Annotated[int, Meta(ge=KIB, le=128 * MIB, description="Largest body.")] = MIB
    # Empty by default: a header that the recipient's library cannot read would block its inbox.
    forwarded_headers: Annotated[
        tuple[
            Annotated[str, Meta(pattern=rf"^(?!{RESERVED_HEADERS})[A-Za-z0-9_.-]{{1,64}}$")], ...
        ],
        Meta(
            description=(
                "Text headers of senders that reach recipients, "
                "beside `traceparent` and `tracestate`."
            )
        ),
    ] = ()
    # No message is delivered after a day (docs/delivery.md#promise).
    inbox_ttl_seconds: Annotated[
        int, Meta(ge=1, le=DAY_SECONDS, description="How long an inbox keeps a message.")
    ] = DAY_SECONDS


class HttpConfig(_Section, frozen=True):
    # Loopback: the pages have no login.
    host: Annotated[
        str,
        Meta(
            min_length=1,
            description="Address of /metrics, /health and the probes; `hubex ihm` asks it.",
        ),
    ] = "127.0.0.1"
    # Free in Prometheus' list of exporter ports.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Its port.")] = 9419


class LogConfig(_Section, frozen=True):
    # Standard output: the platform collects it.
    target: Annotated[
        str,
        Meta(
            min_length=1,
            description="`-` is standard output; else a file to append to.",
            extra=_IS_FILE,
        ),
    ] = "-"
    # Apart from `target`: commands run as other users than the hub, and their standard output is a
    # terminal.
    audit_target: Annotated[
        str,
        Meta(
            description=(
                "A file for a copy of each audit line, to ship; in a container `/proc/1/fd/1`."
            ),
            extra=_IS_FILE,
        ),
    ] = ""


class WatchConfig(_Section, frozen=True):
    # It can only read the queue of events.
    user: Annotated[
        str, Meta(min_length=1, description="The broker's user that `hubex watch` logs in as.")
    ] = "hubex-watch"
    # There is no default secret.
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""

    # Where the broker has TLS, it takes no password.
    certificate_file: Annotated[
        str, Meta(description="TLS: its certificate with its key, PEM.", extra=_IS_FILE)
    ] = ""
    # Beside the configuration file.
    file: Annotated[
        Path, Meta(description="Where `hubex watch` keeps a day's events, 6 GB at most.")
    ] = Path("watch.sqlite")
    # Loopback: the pages are plain HTTP, and tell who wrote to whom.
    host: Annotated[
        str,
        Meta(
            min_length=1,
            description="Address of the pages of `hubex watch`, where `trace` and `ihm` ask it.",
        ),
    ] = "127.0.0.1"
    # Beside the router's own.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Their port.")] = 9439
    # There is no default secret. Without one, only /metrics and the probes answer.
    token_file: Annotated[
        str, Meta(description="A file that holds the token of its pages.", extra=_IS_FILE)
    ] = ""

    def pages_secret(self) -> str:
        """Read the token. Raises ConfigError, also when there is none."""
        token = read_secret("watch.token_file", self.token_file)
        if not re.fullmatch(r"[!-~]{16,}", token):
            why = "holds no usable token" if token else "is not set"
            raise ConfigError(
                SettingsFault("watch.token_file", why, "a file made by `openssl rand -hex 24`")
            )
        return token

    def secret(self) -> str:
        """Read the password. Raises ConfigError."""
        return read_secret("watch.password_file", self.password_file)


class IhmConfig(_Section, frozen=True):
    # Loopback: without TLS of its own, it belongs behind whatever ends TLS on this machine.
    host: Annotated[str, Meta(min_length=1, description="Address of the pages of `hubex ihm`.")] = (
        "127.0.0.1"
    )
    # Beside those of the router and of the watch.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Its port.")] = 9449
    url: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+)?$",
            description=(
                "Where people reach it (https://hub.example); needed behind a proxy. Without, "
                "host and port."
            ),
        ),
    ] = ""
    # Empty by default: whoever reads a client's inboxes takes its messages.
    vhosts: Annotated[
        tuple[str, ...],
        Meta(description="Vhosts whose clients with `test = true` may be read and played there."),
    ] = ()
    # Empty by default, for the same reason.
    robots: Annotated[
        tuple[str, ...],
        Meta(description="Test clients that it plays itself, as partners that answer the guests."),
    ] = ()
    # Beside the configuration file.
    file: Annotated[
        Path, Meta(description="Where it keeps invitations, and messages for seven days.")
    ] = Path("ihm.sqlite")

    @property
    def address(self) -> str:
        """The base URL for links to the test interface."""
        return self.url or f"http://{host_and_port(self.host, self.port)}"


class LoginConfig(_Section, frozen=True):
    # Off: operators enter by invitation. docs/login.md
    issuer: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+(/[^\s?#]*)?)?$",
            description=(
                "The OpenID Connect provider by which operators log in, as it names itself."
            ),
        ),
    ] = ""
    client_id: Annotated[str, Meta(min_length=1, description="The hub's name at the provider.")] = (
        "hubex"
    )
    # Without one the hub is a public client, which PKCE alone protects.
    client_secret_file: Annotated[
        str, Meta(description="A file that holds its secret.", extra=_IS_FILE)
    ] = ""
    # There is no default: a provider knows many more people than the operators.
    operator_groups: Annotated[
        tuple[Annotated[str, Meta(min_length=1)], ...],
        Meta(description="Whoever is in one of these is an operator."),
    ] = ()
    groups_claim: Annotated[
        str,
        Meta(
            min_length=1,
            description="The claim that has a person's groups; dots lead into a claim.",
        ),
    ] = "groups"
    name_claim: Annotated[
        str,
        Meta(
            min_length=1,
            description="The claim that names a person in the audit log; without it, `sub`.",
        ),
    ] = "preferred_username"
    # `groups` is no standard scope, and some providers refuse a scope that they do not know.
    scopes: Annotated[tuple[str, ...], Meta(description="Scopes to ask for, beside `openid`.")] = (
        "profile",
    )
    # Each provider has its own names for levels.
    acr_values: Annotated[
        tuple[Annotated[str, Meta(pattern=r"^\S+$")], ...],
        Meta(
            description=(
                "Levels of authentication to ask for; a login that has none of them is refused."
            )
        ),
    ] = ()
    # A shift.
    session_seconds: Annotated[
        int, Meta(ge=1, le=DAY_SECONDS, description="How long a login lasts.")
    ] = 8 * 3600
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of the provider, PEM; without, the system's.",
            extra=_IS_FILE,
        ),
    ] = ""
    # Direct, because requests have the client's secret.
    proxy: Annotated[str, _PROXY] = ""

    def secret(self) -> str:
        """Read the client's secret, or "". Raises ConfigError."""
        return read_secret("login.client_secret_file", self.client_secret_file)


class ElasticsearchConfig(_Section, frozen=True):
    # Off: nothing checks whether the log is shipped.
    url: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+(/[^\s?#]*)?)?$",
            description=(
                "Where the log is shipped to; the hub checks that it arrives. Without credentials."
            ),
        ),
    ] = ""
    # The daily indices that deploy/elk ships to.
    index: Annotated[str, Meta(pattern=r"^[a-z0-9][a-z0-9*,._-]*$", description="The indices.")] = (
        "hubex-logs-*"
    )
    api_key_file: Annotated[
        str, Meta(description="A file that holds an API key that may read.", extra=_IS_FILE)
    ] = ""
    # Direct, because requests have an API key.
    proxy: Annotated[str, _PROXY] = ""

    def secret(self) -> str:
        """Read the API key, or "". Raises ConfigError."""
        return read_secret("elasticsearch.api_key_file", self.api_key_file)


class OtlpConfig(_Section, frozen=True):
    # Off: it needs the extra `otel`.
    url: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+(/[^\s?#]*)?)?$",
            description=(
                "Where `hubex watch` sends spans, "
                "by OTLP over HTTP (http://collector:4318/v1/traces)."
            ),
        ),
    ] = ""
    # Direct, as all requests of the hub.
    proxy: Annotated[str, _PROXY] = ""


class Config(_Section, frozen=True):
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
        """The hub's own users on the broker: no client has the name of one."""
        return self.broker.user, self.management.user, self.monitor.user, self.watch.user
