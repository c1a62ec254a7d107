"""Finds the hub's own users whose password on the broker is not the one in their file.

The administrator is not among them, because a command logs in with its password. See
docs/how-to/change-a-secret.md.
"""

import hashlib
import hmac
from base64 import b64decode
from collections.abc import Iterator, Mapping
from typing import Any, Final

from admin.topology.operations import SetPassword
from router.broker.management import Management, NotFound
from router.settings.config import Config

_SALT_BYTES: Final = 4


def password_changes(config: Config, api: Management) -> Iterator[SetPassword]:
    """Yield an operation for each such user. Raises ManagementError and ConfigError."""
    sections = {each.user: each for each in (config.watch, config.monitor, config.broker)}
    for name, section in sections.items():
        if not section.password_file or name == config.management.user:
            continue
        try:
            user = api.get("users", name)
        except NotFound:
            continue  # the plan creates it
        if not _has_password(user, section.secret()):
            yield SetPassword(name, password=True, tags=",".join(user["tags"]))


def _has_password(user: Mapping[str, Any], password: str) -> bool:
    """Compare a password with RabbitMQ's hash: a salt, then the digest of salt and password."""
    stored = b64decode(user["password_hash"])
    algorithm = user["hashing_algorithm"].removeprefix("rabbit_password_hashing_")
    digest = hashlib.new(algorithm, stored[:_SALT_BYTES] + password.encode()).digest()
    return hmac.compare_digest(stored[_SALT_BYTES:], digest)
