"""Declares every key of the configuration, with its range and its default.

Each class is one table of the TOML file, which `router.settings.config` reads. A key's
`description` goes into the reference documentation, and the comment above it explains its default.

Every key has a default, so the file is optional. No key holds a secret: each secret is in a file of
its own.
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


_PROXY: Final = Meta(
    pattern=r"^(http://[^/\s@]+/?)?$",
    description="The proxy to ask it through (http://host:port); the environment's is never used.",
)
_IS_FILE: Final = {"file": True}


class ConfigError(SettingsError):
    """The configuration cannot be used."""


CONNECTION_MAX_CHANNELS: Final = 2047
"""RabbitMQ's `channel_max`."""


class _Section(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The base of all tables of the configuration file. Unknown keys are an error."""


def host_and_port(host: str, port: int) -> str:
    """Format `host:port`, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def read_secret(path: str, file: str) -> str:
    """Return the content of `file` without its final newline, or "" if `file` is "".

    Raises ConfigError if the file cannot be read or is empty. `path` is the configuration key that
    the error names.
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


def _read_token(path: str, file: str) -> str:
    """Like `read_secret`, but without a byte-order mark and blanks around the secret.

    A broker's password keeps these, because it may be in force with them (see `secret_files`).
    """
    token = read_secret(path, file).removeprefix("\ufeff").strip()
    if file and not (token and token.isprintable()):
        problem = "has more than one line, or a control character" if token else "is empty"
        raise ConfigError(SettingsFault(path, problem, "the secret alone, on one line"))
    return token


class HubConfig(_Section, frozen=True):
    """`[hub]`: the identity of this hub."""

    # The default is the hub of the health services. The first two words name the hub's force.
    id: Annotated[
        str,
        Meta(
            pattern=r"^[a-z0-9-]+(\.[a-z0-9-]+){2,}$",
            description=(
                "The hub's own name: the sender of its reports, and its client id on partner hubs."
            ),
        ),
    ] = DEFAULT_HUB_ID
    # Hubs that share a broker each need a vhost of their own.
    vhost: Annotated[
        str,
        Meta(
            min_length=1,
            max_length=255,
            description="The hub's own vhost, which holds its directory.",
        ),
    ] = HUB_VHOST


class BrokerConfig(_Section, frozen=True):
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
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""
    # With the next three keys the connection uses TLS, and logs in as the certificate's CN.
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
    # A connection is closed after two missed heartbeats. Below 5 s, a busy broker can cause that.
    heartbeat_seconds: Annotated[int, Meta(ge=5, le=600, description="AMQP heartbeat.")] = 10

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("broker.password_file", self.password_file)

    @property
    def has_tls(self) -> bool:
        """Whether connections are TLS, with login by certificate (EXTERNAL)."""
        return bool(self.ca_file)


class ManagementConfig(_Section, frozen=True):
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
            extra=_IS_FILE,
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
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""
    # The API accepts the password. But commands write the directory over AMQP, which with TLS
    # accepts only certificates.
    certificate_file: Annotated[
        str,
        Meta(
            description="TLS: its certificate with its key; it writes the clients directory.",
            extra=_IS_FILE,
        ),
    ] = ""

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("management.password_file", self.password_file)


class MonitorConfig(_Section, frozen=True):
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
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""

    @property
    def configured(self) -> bool:
        """Whether a password file is set. Without one there is no monitoring user."""
        return bool(self.password_file)

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("monitor.password_file", self.password_file)


class PacksConfig(_Section, frozen=True):
    """`[packs]`: where imported model packs (the schemas of messages) are stored."""

    # Beside the configuration file: a new release of the models needs no new release of the hub.
    folder: Annotated[
        Path, Meta(description="Where `schemas import` puts model packs, a folder each.")
    ] = Path("packs")


class DirectoryConfig(_Section, frozen=True):
    """`[directory]`: the file that lists the clients, and how their users are created."""

    # Beside the configuration file.
    file: Annotated[Path, Meta(description="The directory, as `topology apply` reads it.")] = Path(
        "clients.toml"
    )
    # Ids with unusual characters must be allowed here one by one.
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
    # This is for pilot installations. In production, only the client has its private key.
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


class WorkersConfig(_Section, frozen=True):
    """`[workers]`: the number, memory limits and timeouts of a router's worker processes."""

    # A worker is one event loop and keeps one core busy.
    count: Annotated[
        int,
        Meta(
            ge=0,
            le=256,
            description="Worker processes; 0: one a core, within the control group's CPU quota.",
        ),
    ] = 0
    # This many messages of the largest size must stay well below `undecided_max_bytes`, or one
    # client could make the worker stop reading.
    prefetch: Annotated[
        int,
        Meta(
            ge=1,
            le=2000,
            description="Unsettled messages of each client; 8 times as many of a shared queue.",
        ),
    ] = 32
    # See docs/delivery/workers.md#memory.
    undecided_max_bytes: Annotated[
        int,
        Meta(
            ge=MIB,
            description=(
                "Bytes read and not decided yet, in each vhost of a worker; it stops reading above."
            ),
        ),
    ] = 64 * MIB
    # The hub refuses to start if its other limits allow it to use more memory than this.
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
    # The default is ten heartbeats, which is longer than any garbage collection.
    heartbeat_timeout_seconds: Annotated[
        float,
        Meta(ge=1, le=300, description="A worker silent for so long is killed and started again."),
    ] = 10
    # Below the 30 s that platforms usually give before they kill.
    drain_seconds: Annotated[
        float, Meta(ge=0, le=3600, description="Time to settle what is in hand at a stop.")
    ] = 20


class DeliveryConfig(_Section, frozen=True):
    """`[delivery]`: the limits and timeouts that apply to each message."""

    # After the death of a queue's leader the broker confirms within 10 s.
    confirm_timeout_seconds: Annotated[
        float,
        Meta(ge=0.1, le=600, description="A confirm that has not come in this time is silence."),
    ] = 30
    # This must equal the broker's `max_message_size`.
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


class HttpConfig(_Section, frozen=True):
    """`[http]`: where a router serves /metrics, /health and the probes."""

    # Loopback: the pages have no login.
    host: Annotated[
        str,
        Meta(
            min_length=1,
            description="Address of /metrics, /health and the probes; `hubex ihm` asks it.",
        ),
    ] = "127.0.0.1"
    # The default is unassigned in Prometheus' list of exporter ports.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Its port.")] = 9419


class LogConfig(_Section, frozen=True):
    """`[log]`: where the log and the copy of the audit log are written."""

    # Standard output: the platform collects it.
    target: Annotated[
        str,
        Meta(
            min_length=1,
            description="`-` is standard output; else a file to append to.",
            extra=_IS_FILE,
        ),
    ] = "-"
    # This is separate from `target`, because commands run as other users than the hub, and their
    # standard output is a terminal.
    audit_target: Annotated[
        str,
        Meta(
            description=(
                "A file for a copy of each audit line, to ship; in a container `/proc/1/fd/1`."
            ),
            extra=_IS_FILE,
        ),
    ] = ""


TRACE_DAYS: Final = 30


class WatchConfig(_Section, frozen=True):
    """`[watch]`: the broker login, the SQLite file and the HTTP API of `hubex watch`."""

    # This user reads the events, and cannot read the clients' messages.
    user: Annotated[
        str, Meta(min_length=1, description="The broker's user that `hubex watch` logs in as.")
    ] = "hubex-watch"
    # There is no default secret.
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=_IS_FILE)
    ] = ""

    # A broker with TLS accepts only certificates, not passwords.
    certificate_file: Annotated[
        str, Meta(description="TLS: its certificate with its key, PEM.", extra=_IS_FILE)
    ] = ""
    # Beside the configuration file.
    file: Annotated[
        Path, Meta(description="Where `hubex watch` keeps its data, 14 GiB at most.")
    ] = Path("watch.sqlite")
    # As long as the logs keep them (docs/concepts/data-protection.md).
    trace_days: Annotated[
        int,
        Meta(ge=1, le=400, description="Days for which it keeps traces; those of positions, one."),
    ] = TRACE_DAYS
    # The default is loopback, because the API is plain HTTP and reveals who wrote to whom.
    host: Annotated[
        str,
        Meta(
            min_length=1,
            description="Address of the pages of `hubex watch`, where `trace` and `ihm` ask it.",
        ),
    ] = "127.0.0.1"
    # The default is near the router's `http.port`.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Their port.")] = 9439
    # There is no default secret. Without one, only /metrics and the probes answer.
    token_file: Annotated[
        str, Meta(description="A file that holds the token of its pages.", extra=_IS_FILE)
    ] = ""

    def pages_secret(self) -> str:
        """Read the token of the watch's API. Raises ConfigError if it is missing or unusable."""
        token = _read_token("watch.token_file", self.token_file)
        if not re.fullmatch(r"[!-~]{16,}", token):
            unusable = "holds no usable token, which is 16 or more signs of ASCII without a blank"
            problem = unusable if token else "is not set"
            raise ConfigError(
                SettingsFault("watch.token_file", problem, "a file made by `openssl rand -hex 24`")
            )
        return token

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("watch.password_file", self.password_file)


class IhmConfig(_Section, frozen=True):
    """`[ihm]`: the web interface, `hubex ihm` (IHM is French for user interface)."""

    # The default is loopback: the server has no TLS, and belongs behind a proxy on this machine.
    host: Annotated[str, Meta(min_length=1, description="Address of the pages of `hubex ihm`.")] = (
        "127.0.0.1"
    )
    # The default is near the ports of the router and of the watch.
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
    # Empty by default, because reading a client's inboxes takes its messages away from it.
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
        """The base URL for links to the web pages."""
        return self.url or f"http://{host_and_port(self.host, self.port)}"


class LoginConfig(_Section, frozen=True):
    """`[login]`: how operators log in to the web interface with OpenID Connect."""

    # Off by default: operators then log in by invitation. See docs/login.md.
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
    # Without a secret, the hub is a public OAuth client, protected by PKCE alone.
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
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of the provider, PEM; without, the system's.",
            extra=_IS_FILE,
        ),
    ] = ""
    # No proxy by default, because requests carry the client secret.
    proxy: Annotated[str, _PROXY] = ""

    def secret(self) -> str:
        """Read the client's secret, or "". Raises ConfigError."""
        return _read_token("login.client_secret_file", self.client_secret_file)


class ElasticsearchConfig(_Section, frozen=True):
    """`[elasticsearch]`: where the health check verifies that the log is being shipped."""

    # Off by default: nothing then checks whether the log is shipped.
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
    # Elasticsearch installs itself with an authority of its own, `http_ca.crt`.
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of its server, PEM; without, the system's.",
            extra=_IS_FILE,
        ),
    ] = ""
    # No proxy by default, because requests carry an API key.
    proxy: Annotated[str, _PROXY] = ""

    def secret(self) -> str:
        """Read the API key, or "". Raises ConfigError."""
        path = "elasticsearch.api_key_file"
        key = _read_token(path, self.api_key_file)
        if not key.isascii():
            allowed = "the key's `encoded` form, as Elasticsearch gives it"
            raise ConfigError(SettingsFault(path, "has a sign that is not ASCII", allowed))
        return key


class OtlpConfig(_Section, frozen=True):
    """`[otlp]`: the OpenTelemetry collector to which the watch exports spans."""

    # Off by default, because the export needs the optional dependency `otel`.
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
    # The SDK's default is the public authorities, which a site's own collector rarely has.
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of the collector, PEM; without, the public ones.",
            extra=_IS_FILE,
        ),
    ] = ""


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
        """The names of the hub's own users on the broker, which no client may use."""
        return self.broker.user, self.management.user, self.monitor.user, self.watch.user
