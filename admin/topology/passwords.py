"""Gives the hub's own users the passwords in their files, but never one that has been replaced.

A record says which password is current (`password_record`), and a login shows whether the broker
has it. The administrator is not among these users, because a command logs in with its password.
See docs/how-to/change-a-secret.md.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager

from msgspec import Struct
from msgspec.structs import replace

from admin.topology.answers import User
from admin.topology.operations import CreateUser, Operation, SetPassword
from admin.topology.password_record import PasswordRecord, read_record
from router.broker.management import Management, NotFound, Unauthorized
from router.settings.config import Config, ConfigError
from router.settings.secret_files import flaw_of_file
from router.settings.sections import BrokerConfig, MonitorConfig, WatchConfig
from router.settings.strict import SettingsFault

Users = Mapping[str, WatchConfig | MonitorConfig | BrokerConfig]
"""The section of the settings that names each user's password file, by the user's name."""


class PasswordDifferences(Struct, frozen=True):
    """How this machine's password files differ from the broker."""

    changes: tuple[SetPassword, ...]
    old_files: dict[str, str]
    """The files whose password has been replaced on the broker, by the user's name."""
    faults: tuple[SettingsFault, ...]
    """The flawed passwords that must not come into force, and the replaced ones that are."""
    records: dict[str, PasswordRecord]
    """The records to write before any change, by the user's name."""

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


def own_users(config: Config) -> Users:
    """Return the hub's users whose password comes from a file, except the administrator."""
    sections = {each.user: each for each in (config.watch, config.monitor, config.broker)}
    return {
        name: section
        for name, section in sections.items()
        if section.password_file and name != config.management.user
    }


def created_users(config: Config, operations: Iterable[Operation]) -> Users:
    """Return those of `own_users` to which the operations give a password."""
    created = {each.user for each in operations if isinstance(each, CreateUser) and each.password}
    return {name: section for name, section in own_users(config).items() if name in created}


def compare_passwords(config: Config, api: Management, users: Users) -> PasswordDifferences:
    """Compare these users' files with the broker. Raises ManagementError and ConfigError."""
    changes = []
    old_files = {}
    faults = []
    records = {}
    for name, section in users.items():
        password, file = section.secret(), section.password_file
        user = _read_user(api, name)
        is_in_force = user is not None and api.has_password(name, password)
        record, is_outdated = read_record(api, name)
        if is_outdated:
            records[name] = record
        is_current = record.is_current(password)
        if not is_current and record.is_replaced(password):
            old_files[name] = file
            if is_in_force:
                faults.append(_replaced_password_in_force(name, file))
        elif not is_in_force and (flaw := flaw_of_file(config, file)):
            faults.append(flaw.fault(file))
        else:
            if not is_current:
                records[name] = record.with_current(password)
            if user is not None and not is_in_force:
                changes.append(SetPassword(name, password=True, tags=",".join(user.tags)))
    return PasswordDifferences(tuple(changes), old_files, tuple(faults), records)


def passwords_not_kept(
    config: Config, api: Management, operations: Iterable[Operation]
) -> tuple[Operation, ...]:
    """Return a change for each password that the operations have set, and that does not log in."""
    return tuple(
        SetPassword(name, password=True)
        for name, section in created_users(config, operations).items()
        if not api.has_password(name, section.secret())
    )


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


def _replaced_password_in_force(user: str, file: str) -> SettingsFault:
    return SettingsFault(
        f"the password of {user}",
        f"is an old one on the broker, as after an import of definitions, and {file} is old too",
        "the current file from another machine, or a new password",
    )


def _read_user(api: Management, name: str) -> User | None:
    try:
        return api.read(User, "users", name)
    except NotFound:
        return None
