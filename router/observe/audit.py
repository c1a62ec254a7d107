"""The audit log: who changed what, and who read a payload. One JSON object a line, appended, never rewritten.

The line is on the disk before the action; when it cannot be written, the action is not done. A line has ids, names and
the changes, never a payload value or a secret.
"""

import os
import pwd
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, Self, TypeVar

import msgspec

from router.settings.config import Config

FILE_NAME: Final = "audit.log"
_MODE: Final = 0o600

AuditFact = str | bool | Sequence[str]
_Entry = TypeVar("_Entry")


class AuditError(OSError):
    """The audit file cannot be written or read; one line."""


class Audit:
    """The one audit file of a hub, beside its clients directory."""

    def __init__(self, path: Path, environ: Mapping[str, str] = os.environ) -> None:
        self._path = path
        self._sudo_user = environ.get("SUDO_USER", "")

    @classmethod
    def of(cls, config: Config) -> Self:
        return cls(config.directory.file.parent / FILE_NAME)

    def note(self, action: str, **facts: AuditFact) -> None:
        """Append a line and wait until it is on the disk. Raises AuditError; then the caller must not do the action."""
        who = {"at": datetime.now(UTC), "user": account(), "sudo_user": self._sudo_user, "action": action}
        try:
            self._append(msgspec.json.encode({**who, **facts}) + b"\n")
        except OSError as error:
            raise AuditError(f"the audit file {self._path} cannot be written ({error.strerror})") from None

    def read(self, action: str, shape: type[_Entry]) -> list[_Entry]:
        """Return the lines of one action, the oldest first. Raises AuditError, also when one of them is damaged."""
        # Inside a value the quotes would be escaped, so only the field itself matches.
        wanted = b'"action":' + msgspec.json.encode(action)
        try:
            with self._path.open("rb") as lines:
                # A full disk leaves half a line, whose action was not done, and the next line follows it directly.
                whole = (line[line.rfind(b'{"at":') :] for line in lines if line.endswith(b"\n"))
                return [msgspec.json.decode(line, type=shape) for line in whole if wanted in line]
        except (OSError, msgspec.DecodeError) as error:
            why = getattr(error, "strerror", None) or error
            raise AuditError(f"the audit file {self._path} cannot be read ({why})") from None

    def _append(self, line: bytes) -> None:
        file = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, _MODE)
        try:
            # One write, so that lines of two commands do not mix.
            written = os.write(file, line)
            os.fsync(file)
        finally:
            os.close(file)
        if written != len(line):
            raise OSError(28, "the disk is full")


def account() -> str:
    """Return the name of the account that runs this command."""
    uid = os.getuid()
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"uid {uid}"  # a container's user often has no name
