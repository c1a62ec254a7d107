"""What all sections share: their base class, units, and the reading of secrets."""

from pathlib import Path
from typing import Final

from msgspec import Meta, Struct

from router.settings.strict import SettingsError, SettingsFault

KIB: Final = 1024
MIB: Final = 1024 * KIB
GIB: Final = 1024 * MIB


PROXY: Final = Meta(
    pattern=r"^(http://[^/\s@]+/?)?$",
    description="The proxy to ask it through (http://host:port); the environment's is never used.",
)
IS_FILE: Final = {"file": True}


class ConfigError(SettingsError):
    """The configuration cannot be used."""


class Section(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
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


def read_token(path: str, file: str) -> str:
    """Like `read_secret`, but without a byte-order mark and blanks around the secret.

    A broker's password keeps these, because it may be in force with them (see `secret_files`).
    """
    token = read_secret(path, file).removeprefix("\ufeff").strip()
    if file and not (token and token.isprintable()):
        problem = "has more than one line, or a control character" if token else "is empty"
        raise ConfigError(SettingsFault(path, problem, "the secret alone, on one line"))
    return token
