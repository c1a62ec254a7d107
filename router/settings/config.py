"""Loads the configuration from one TOML file, with overrides from the environment.

`HUBEX_<SECTION>__<KEY>` (such as `HUBEX_BROKER__PORT=5700`) overrides the file. Lists are written
as JSON. An unknown `HUBEX_` variable is an error only if its name has a double underscore or its
value is a table, because platforms set other ones: Kubernetes sets `HUBEX_PORT` in every pod when a
service is named hubex.
"""

import ipaddress
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct, inspect
from msgspec.structs import FieldInfo, fields, replace

from router.settings.files import read_toml
from router.settings.sections import BrokerConfig, ManagementConfig
from router.settings.sections import Config as Config
from router.settings.sections import ConfigError as ConfigError
from router.settings.strict import SettingsFault, describe, description, read_struct, takes_text

ENV_PREFIX: Final = "HUBEX_"
_VARIABLES: Final = {
    f"{ENV_PREFIX}{section.name}__{field.name}".upper(): (section.name, field)
    for section in fields(Config)
    for field in fields(section.type)
}

DEFAULT_FILE: Final = "hubex.toml"


def find_config(option: Path | None, environ: Mapping[str, str]) -> Path | None:
    """Return the file to read: the option, else HUBEX_CONFIG, else ./hubex.toml if it exists.

    Return None if there is none of these.
    """
    if option is not None:
        return option
    if named := environ.get("HUBEX_CONFIG"):
        return Path(named)
    return Path(DEFAULT_FILE) if Path(DEFAULT_FILE).is_file() else None


def has_overrides(environ: Mapping[str, str]) -> bool:
    """Return whether the environment sets a configuration key, even a mistyped one."""
    return any(_is_override(variable, text) for variable, text in environ.items())


def _is_override(variable: str, text: str) -> bool:
    return variable.startswith(ENV_PREFIX) and ("__" in variable or text.startswith("{"))


def load_config(path: Path | None, environ: Mapping[str, str]) -> Config:
    """Load a configuration file (None: the defaults) and apply the environment's overrides.

    Relative paths are resolved against the file's folder, or the working directory if there is no
    file. Raises ConfigError, which lists every error.
    """
    table = {} if path is None else read_toml(path, ConfigError)
    faults: list[SettingsFault] = []
    _override(table, environ, faults)
    config = read_struct(Config, table, "", faults)
    if config is not None:
        faults.extend(_contradictions(config))
    if faults or config is None:
        raise ConfigError(*faults)
    return _with_absolute_paths(config, Path.cwd() if path is None else path.absolute().parent)


def as_bytes(config: Config) -> bytes:
    """Encode the whole configuration for a worker process."""
    return msgspec.json.encode(config, enc_hook=str)


def from_bytes(text: bytes) -> Config:
    """Decode a configuration that `as_bytes` encoded."""
    return msgspec.json.decode(text, type=Config, dec_hook=lambda _, value: Path(value))


def _override(
    table: dict[str, Any], environ: Mapping[str, str], faults: list[SettingsFault]
) -> None:
    """Write the environment's overrides into `table`, and append any errors to `faults`."""
    for variable, text in sorted(environ.items()):
        if variable in _VARIABLES:
            section, field = _VARIABLES[variable]
            try:
                value = text if takes_text(field) else msgspec.json.decode(text)
            except msgspec.DecodeError:
                faults.append(
                    SettingsFault(
                        variable, "cannot be read", f"{describe(field.type)} (lists as JSON)"
                    )
                )
                continue
            # If the file's section is not a table, leave it: `read_struct` reports that error.
            if isinstance(keys := table.setdefault(section, {}), dict):
                keys[field.name] = value
        elif _is_override(variable, text):
            faults.append(
                SettingsFault(variable, "is not a configuration key", ", ".join(_nearest(variable)))
            )


def _nearest(variable: str) -> Iterable[str]:
    """Suggest names for a mistyped variable: those of its section, or else the sections."""
    near = [known for known in _VARIABLES if known.startswith(variable.partition("__")[0] + "__")]
    return near or [f"{ENV_PREFIX}{section.name.upper()}__<KEY>" for section in fields(Config)]


def _contradictions(config: Config) -> Iterable[SettingsFault]:
    """Yield an error for each set of values that are valid alone but contradict each other."""
    yield from _tls_contradictions(config.broker, config.management)
    yield from _login_contradictions(config)
    if config.broker.user == config.management.user:
        yield SettingsFault(
            "management.user",
            "is also broker.user",
            "an administrator apart from the router's user",
        )
    if config.monitor.user in (config.broker.user, config.management.user):
        yield SettingsFault(
            "monitor.user", "is also another of the hub's users", "a monitoring user of its own"
        )
    if config.watch.user in (config.broker.user, config.management.user, config.monitor.user):
        yield SettingsFault(
            "watch.user", "is also another of the hub's users", "a user that reads events only"
        )
    if config.workers.undecided_max_bytes < config.delivery.max_message_bytes:
        yield SettingsFault(
            "workers.undecided_max_bytes",
            "is below delivery.max_message_bytes",
            f"at least {config.delivery.max_message_bytes}",
        )


def _tls_contradictions(
    broker: BrokerConfig, management: ManagementConfig
) -> Iterable[SettingsFault]:
    if not _is_host(broker.host):
        yield SettingsFault(
            "broker.host",
            "is neither a name nor an address",
            "a name, or an address without brackets or port",
        )
        return
    if bool(broker.ca_file) != bool(broker.certificate_file):
        missing = "certificate_file" if broker.ca_file else "ca_file"
        yield SettingsFault(f"broker.{missing}", "is missing", "both files of TLS, or none")
    elif not broker.has_tls and not broker.plain_amqp and not _is_loopback(broker.host):
        allowed = (
            "TLS (broker.ca_file), or a host on loopback; "
            "broker.plain_amqp where nobody else can listen"
        )
        yield SettingsFault("broker.host", "would get passwords and messages in the clear", allowed)
    if broker.key_file and not broker.certificate_file:
        yield SettingsFault("broker.key_file", "is set without certificate_file", "both, or none")
    if broker.has_tls and broker.password_file:
        yield SettingsFault(
            "broker.password_file", "is set beside a certificate", "one of the two ways to log in"
        )
    if management.certificate_file and not broker.has_tls:
        yield SettingsFault(
            "management.certificate_file", "is set without TLS", "broker.ca_file too, or none"
        )
    address = urlsplit(management.url)
    if (
        address.scheme == "http"
        and not management.plain_http
        and not _is_loopback(address.hostname or "")
    ):
        allowed = (
            "https://, or http:// on loopback; management.plain_http where nobody else can listen"
        )
        yield SettingsFault("management.url", "would send passwords in the clear", allowed)


def _login_contradictions(config: Config) -> Iterable[SettingsFault]:
    login = config.login
    if login.issuer and not is_private_way(login.issuer):
        yield SettingsFault(
            "login.issuer", "would get secrets in the clear", "https://, or http:// on loopback"
        )
    if login.issuer and not login.operator_groups:
        yield SettingsFault(
            "login.operator_groups", "is empty, so nobody could log in", "the names of groups"
        )
    if login.issuer and not is_private_way(config.ihm.address):
        allowed = "the https:// address at which people reach the pages, or http:// on loopback"
        yield SettingsFault(
            "ihm.url", "is no address that the provider can send a login to", allowed
        )


def is_private_way(url: str) -> bool:
    """Return whether a URL is safe from eavesdropping: it uses HTTPS, or HTTP on loopback."""
    try:
        address = urlsplit(url)
    except ValueError:
        return False
    return address.scheme == "https" or (
        address.scheme == "http" and _is_loopback(address.hostname or "")
    )


def _is_host(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return not any(character in ":/@?#[]" or character.isspace() for character in host)
    return True


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _with_absolute_paths[T: Struct](section: T, base: Path) -> T:
    """Return the section with its paths resolved against `base`, except for "" and "-"."""
    changed: dict[str, Any] = {}
    for field in fields(section):
        value = getattr(section, field.name)
        if isinstance(value, Struct):
            changed[field.name] = _with_absolute_paths(value, base)
        elif isinstance(value, Path):
            changed[field.name] = base / value
        elif _is_file(field) and value not in ("", "-"):
            changed[field.name] = str(base / value)
    return replace(section, **changed)


def _is_file(field: FieldInfo) -> bool:
    info = inspect.type_info(field.type)
    return isinstance(info, inspect.Metadata) and bool((info.extra or {}).get("file"))


def config_reference() -> list[tuple[str, str, str]]:
    """Return every key with its default and meaning, for the table in the documentation."""
    rows: list[tuple[str, str, str]] = []
    for section in fields(Config):
        for field in fields(section.type):
            shown = msgspec.json.encode(getattr(section.default, field.name), enc_hook=str).decode()
            rows.append((f"{section.name}.{field.name}", shown, description(field)))
    return rows
