"""Gives the hub's own users the passwords in their files, but never one that has been replaced.

The broker keeps the salted hash of each password that was in force, in a global parameter for each
user, which only an administrator can read. The administrator is not among these users, because a
command logs in with its password. See docs/how-to/change-a-secret.md.
"""

import hashlib
import hmac
from base64 import b64decode
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from admin.topology.operations import CreateUser, Operation, SetPassword
from router.broker.management import Management, NotFound, Unauthorized
from router.settings.config import Config, ConfigError
from router.settings.secret_files import flaw_of_file
from router.settings.sections import BrokerConfig, MonitorConfig, WatchConfig
from router.settings.strict import SettingsFault

_SALT_BYTES: Final = 4
_PARAMETER_PREFIX: Final = "hubex-passwords-of-"


class _Hash(Struct, frozen=True):
    """A password as RabbitMQ stores it: a salt, then the digest of salt and password, in base64."""

    password_hash: str
    hashing_algorithm: str

    def is_of(self, password: str) -> bool:
        stored = b64decode(self.password_hash)
        algorithm = self.hashing_algorithm.removeprefix("rabbit_password_hashing_")
        digest = hashlib.new(algorithm, stored[:_SALT_BYTES] + password.encode()).digest()
        return hmac.compare_digest(stored[_SALT_BYTES:], digest)


class _User(_Hash, frozen=True):
    """A user of the broker. Its `password_hash` is empty if it has no password."""

    tags: tuple[str, ...]


class Passwords(Struct, frozen=True):
    """How this machine's password files differ from the broker."""

    changes: tuple[SetPassword, ...]
    old_files: dict[str, str]
    """The files whose password has been replaced on the broker, by the user's name."""
    faults: tuple[SettingsFault, ...] = ()
    """The flaws of the files whose password is not in force, and must not come into force."""

    @property
    def notes(self) -> tuple[str, ...]:
        return tuple(
            f"the password of {user} stays as it is: this machine's {file} is old, because its "
            "password was in force before. Copy the current file here, or make a new password"
            for user, file in self.old_files.items()
        )

    def without_old_password(self, operation: Operation) -> Operation:
        """Return the operation, changed so that it creates no user with a replaced password."""
        if isinstance(operation, CreateUser) and operation.user in self.old_files:
            return replace(operation, password=False)
        return operation


def creates_own_user(config: Config, operations: Iterable[Operation]) -> bool:
    """Return whether the operations create a user whose password comes from a file."""
    own = _own_users(config)
    return any(isinstance(each, CreateUser) and each.user in own for each in operations)


def compare_passwords(config: Config, api: Management) -> Passwords:
    """Compare the files with the broker. Raises ManagementError and ConfigError."""
    changes = []
    old_files = {}
    faults = []
    for name, section in _own_users(config).items():
        password = section.secret()
        user = _read_user(api, name)
        if user is not None and user.is_of(password):
            continue
        history = _read_history(api, name)
        has_password = user is not None and user.password_hash
        # A user that has been deleted may get its last password again.
        is_the_last = not has_password and history and history[-1].is_of(password)
        if not is_the_last and any(each.is_of(password) for each in history):
            old_files[name] = section.password_file
        elif flaw := flaw_of_file(config, section.password_file):
            faults.append(flaw.fault(section.password_file))
        elif user is not None:
            changes.append(SetPassword(name, password=True, tags=",".join(user.tags)))
    return Passwords(tuple(changes), old_files, tuple(faults))


def require_startable_nodes(config: Config) -> None:
    """Raise ConfigError if no node would start with the administrator's file.

    Only `hubex topology` calls this, because the password may work, and a block must not wait.
    """
    file = config.management.password_file
    flaw = flaw_of_file(config, file)
    if flaw is not None and flaw.stops_node:
        raise ConfigError(flaw.fault(f"management.password_file ({file})"))


@contextmanager
def explaining_refused_login(config: Config) -> Iterator[None]:
    """Add the likely cause to an Unauthorized error: a flaw of the file, or a new password."""
    try:
        yield
    except Unauthorized as error:
        file = config.management.password_file
        if flaw := flaw_of_file(config, file):
            fault = flaw.fault(f"management.password_file ({file})")
            text = f"{config.management.user} cannot log in: {fault}"
        else:
            text = f"{error}; if its password is new, see docs/how-to/change-a-secret.md"
        raise Unauthorized(text) from None


def remember_passwords(config: Config, api: Management) -> None:
    """Add the passwords that are in force to their users' history. Raises ManagementError."""
    for name in _own_users(config):
        user = _read_user(api, name)
        if user is None or not user.password_hash:
            continue
        in_force = _Hash(user.password_hash, user.hashing_algorithm)
        history = _read_history(api, name)
        if history[-1:] != [in_force]:
            value = msgspec.to_builtins([*history, in_force])
            api.put("global-parameters", _PARAMETER_PREFIX + name, body={"value": value})


def _own_users(config: Config) -> dict[str, WatchConfig | MonitorConfig | BrokerConfig]:
    sections = {each.user: each for each in (config.watch, config.monitor, config.broker)}
    return {
        name: section
        for name, section in sections.items()
        if section.password_file and name != config.management.user
    }


def _read_user(api: Management, name: str) -> _User | None:
    try:
        return msgspec.convert(api.get("users", name), _User)
    except NotFound:
        return None


def _read_history(api: Management, name: str) -> list[_Hash]:
    """Return the hashes of a user's passwords, the oldest first."""
    try:
        parameter = api.get("global-parameters", _PARAMETER_PREFIX + name)
    except NotFound:
        return []
    return msgspec.convert(parameter["value"], list[_Hash])
