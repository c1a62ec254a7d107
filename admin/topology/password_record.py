"""Keeps, for each of the hub's own users, a record of the passwords that it has been given.

The record is a global parameter of the broker. Any user with the tag `policymaker` can read it, so
it holds only hashes of scrypt. See docs/how-to/change-a-secret.md.
"""

import hashlib
import hmac
import secrets
from typing import Annotated, Final, Literal, Self, cast

import msgspec
from msgspec import Meta, Struct

from router.broker.management import Management, ManagementError, NotFound

MOST_PASSWORDS: Final = 100
"""How many passwords a record keeps. Comparing a new one with each takes about 5 s."""
_PARAMETER_PREFIX: Final = "hubex-password-record-of-"
_PARAMETER_PREFIX_OF_5_0: Final = "hubex-passwords-of-"
_BROKER_SALT_BYTES: Final = 4

Algorithm = Literal["md5", "sha256", "sha512"]


class DamagedRecord(ManagementError):
    """Somebody has overwritten a record with something else."""


class PasswordHash(Struct, frozen=True):
    """The scrypt of a password's salted digest.

    The digest in between is RabbitMQ's own, so that a hash that it made can be hardened without
    the password.
    """

    algorithm: Algorithm
    salt: bytes
    scrypt: bytes

    @classmethod
    def of(cls, password: str) -> Self:
        salt = secrets.token_bytes(16)
        return cls("sha256", salt, _scrypt(_digest("sha256", salt, password), salt))

    def is_of(self, password: str) -> bool:
        digest = _digest(self.algorithm, self.salt, password)
        return hmac.compare_digest(self.scrypt, _scrypt(digest, self.salt))


class PasswordRecord(Struct, frozen=True):
    """A user's passwords, the oldest first. The last is the current one."""

    hashes: Annotated[tuple[PasswordHash, ...], Meta(max_length=MOST_PASSWORDS)]

    def is_current(self, password: str) -> bool:
        return bool(self.hashes) and self.hashes[-1].is_of(password)

    def is_replaced(self, password: str) -> bool:
        """Return whether a password that is not the current one has been so before."""
        return any(each.is_of(password) for each in reversed(self.hashes[:-1]))

    def with_current(self, password: str) -> PasswordRecord:
        return PasswordRecord((*self.hashes, PasswordHash.of(password))[-MOST_PASSWORDS:])


class BrokerHash(Struct, frozen=True):
    """An entry of a record of hubex 5.0: a salt and a digest, as RabbitMQ stores a password."""

    password_hash: bytes
    hashing_algorithm: Literal[
        "rabbit_password_hashing_md5",
        "rabbit_password_hashing_sha256",
        "rabbit_password_hashing_sha512",
    ]


class _Parameter(Struct, frozen=True):
    value: object


def read_record(api: Management, user: str) -> tuple[PasswordRecord, bool]:
    """Return a user's record, and whether it must be written again, because it is of hubex 5.0.

    Raises ManagementError.
    """
    record = _read_parameter(api, _PARAMETER_PREFIX + user, PasswordRecord) or PasswordRecord(())
    entries = _read_parameter(api, _PARAMETER_PREFIX_OF_5_0 + user, list[BrokerHash])
    # A machine with 5.0 may have changed the password since. But an entry that repeats, with its
    # salt, came back by an import of definitions and by nobody's choice.
    hashes = dict.fromkeys((*record.hashes, *map(_hardened, (entries or [])[-MOST_PASSWORDS:])))
    return PasswordRecord(tuple(hashes)[-MOST_PASSWORDS:]), entries is not None


def write_record(api: Management, user: str, record: PasswordRecord) -> None:
    """Store a user's record, in place of one of hubex 5.0 too. Raises ManagementError."""
    value = msgspec.to_builtins(record)
    api.put("global-parameters", _PARAMETER_PREFIX + user, body={"value": value})
    api.delete_if_there("global-parameters", _PARAMETER_PREFIX_OF_5_0 + user)


def _hardened(entry: BrokerHash) -> PasswordHash:
    salt = entry.password_hash[:_BROKER_SALT_BYTES]
    digest = entry.password_hash[_BROKER_SALT_BYTES:]
    algorithm = entry.hashing_algorithm.removeprefix("rabbit_password_hashing_")
    return PasswordHash(cast(Algorithm, algorithm), salt, _scrypt(digest, salt))


def _read_parameter[T](api: Management, name: str, shape: type[T]) -> T | None:
    try:
        parameter = api.read(_Parameter, "global-parameters", name)
    except NotFound:
        return None
    try:
        return msgspec.convert(parameter.value, shape)
    except msgspec.ValidationError:
        raise DamagedRecord(
            f"the record of passwords {name} is damaged: run `rabbitmqctl clear_global_parameter "
            f"{name}`, and then `hubex topology apply` on a machine that has the current passwords"
        ) from None


def _digest(algorithm: str, salt: bytes, password: str) -> bytes:
    return hashlib.new(algorithm, salt + password.encode()).digest()


def _scrypt(digest: bytes, salt: bytes) -> bytes:
    return hashlib.scrypt(digest, salt=salt, n=2**14, r=8, p=1, dklen=32)
