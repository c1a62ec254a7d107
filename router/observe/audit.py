"""The audit log: who changed what, and who read a payload. It is append-only JSON lines.

A line is synced to disk before its action is done; if it cannot be written, the action is not done.
A second line gives the outcome, so an action without one was killed or still runs.
A line holds ids, names and changes, never a payload value or a secret. If `log.audit_target` is
set, a copy of each line goes there, so that a log shipper can send it on.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from typing import Final, Self

import msgspec

from router.observe.events import AuditEvent, constants
from router.observe.logs import complain_on_stderr
from router.observe.person import OPERATOR_VARIABLE, UNKNOWN, Person, account, command_person
from router.observe.sink import Sink
from router.settings.config import Config

FILE_NAME: Final = "audit.log"
_MODE: Final = 0o600
_ITEMS_IN_A_LINE: Final = 16
"""The most items of each list in one shipped line, because many collectors cut a line at 8 KiB."""
_PLAN: Final = frozenset({"changes", "directory"})
"""The long facts, which the line of an outcome does not repeat."""

AuditFact = str | bool | Sequence[str]


class AuditError(OSError):
    """The audit file cannot be written or read. The error text is one line."""


class AuditOutcome(StrEnum):
    """How an action ended, in the words of Elastic Common Schema."""

    SUCCESS = "success"
    FAILURE = "failure"
    """The action did not reach its end. A part of it may be done."""
    UNKNOWN = "unknown"
    """It was interrupted, or the broker did not confirm the message that it sent."""


class Begun:
    """An action that is in the audit log. As a context, it ends when the block does."""

    def __init__(self, audit: Audit, facts: Mapping[str, AuditFact]) -> None:
        self._audit = audit
        self._facts = facts
        self._has_ended = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.end(AuditOutcome.SUCCESS)
        elif issubclass(kind, Exception) and not issubclass(kind, TimeoutError):
            self.end(AuditOutcome.FAILURE)
        else:
            self.end(AuditOutcome.UNKNOWN)

    def end(self, outcome: AuditOutcome) -> None:
        """Record the first outcome given. A failure to write only warns: it undoes nothing."""
        if not self._has_ended:
            self._has_ended = True
            try:
                self._audit.note("outcome", outcome, **self._facts)
            except AuditError as error:
                complain_on_stderr(f"the outcome is not recorded: {error}")


class Audit:
    """Writes and reads a hub's audit file, which lies beside the directory's file."""

    def __init__(self, path: Path, person: Person | None = None, target: str = "") -> None:
        """Attribute the entries to `person`, or by default to whoever runs this command."""
        self._path = path
        self._person = person or command_person()
        self._target = target

    @classmethod
    def of(cls, config: Config, person: Person | None = None) -> Self:
        """Return the audit log of the hub with this configuration."""
        return cls(config.directory.file.parent / FILE_NAME, person, config.log.audit_target)

    def begin(self, action: str, **facts: AuditFact) -> Begun:
        """Record an action that is about to be done, and wait until that is on the disk.

        Raises AuditError, in which case the caller must not do the action.
        """
        at = self._write(action, facts)
        if self._target and self._person == UNKNOWN:
            complain_on_stderr(
                f"the audit log cannot name you: set {OPERATOR_VARIABLE} to your name"
            )
        short = {name: value for name, value in facts.items() if name not in _PLAN}
        return Begun(self, {"of": action, "begun_at": msgspec.to_builtins(at), **short})

    def note(self, action: str, outcome: AuditOutcome, /, **facts: AuditFact) -> None:
        """Record, in one line, what has already ended. Raises AuditError."""
        self._write(action, {"outcome": outcome.value, **facts})

    def _write(self, action: str, facts: Mapping[str, AuditFact]) -> datetime:
        at = datetime.now(UTC)
        person = self._person
        known = {"user_source": person.source.value, "account": account()}
        if person.stated:
            known["stated_user"] = person.stated
        try:
            self._append(
                msgspec.json.encode(
                    {"at": at, "user": person.name, **known, "action": action, **facts}
                )
                + b"\n"
            )
        except OSError as error:
            raise AuditError(
                f"the audit file {self._path} cannot be written ({error.strerror})"
            ) from None
        if self._target:
            self._ship(b"".join(_log_lines(at, person, action, {**known, **facts})))
        return at

    def read[Entry](self, action: str, shape: type[Entry]) -> list[Entry]:
        """Return the entries of one action, decoded as `shape`, the oldest first.

        Raises AuditError if the file is missing or unreadable, or one of these entries is damaged.
        """
        # Inside a value the quotes would be escaped, so only the field itself matches.
        wanted = b'"action":' + msgspec.json.encode(action)
        try:
            with self._path.open("rb") as lines:
                # A full disk leaves half a line, whose action was not done, and the next line
                # follows it directly.
                whole = (line[line.rfind(b'{"at":') :] for line in lines if line.endswith(b"\n"))
                return [msgspec.json.decode(line, type=shape) for line in whole if wanted in line]
        except (OSError, msgspec.DecodeError) as error:
            reason = getattr(error, "strerror", None) or error
            raise AuditError(f"the audit file {self._path} cannot be read ({reason})") from None

    def _ship(self, lines: bytes) -> None:
        """Write the copy for the log shipper. A failure only warns, as the entry is on disk."""
        sink = Sink(self._target)
        _, error = sink.write(lines)
        sink.close()
        if error is not None:
            complain_on_stderr(f"the audit line is not shipped: {self._target} ({error.strerror})")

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


def _log_lines(
    at: datetime, person: Person, action: str, facts: Mapping[str, AuditFact]
) -> Iterator[bytes]:
    """Yield an entry in the format of the hub's log, split into several lines if lists are long."""
    lists = {name: value for name, value in facts.items() if not isinstance(value, str | bool)}
    outcome = str(facts.get("outcome", ""))
    text = ": ".join(filter(None, (person.name, str(facts.get("of", action)), outcome)))
    starts = range(0, max([1, *map(len, lists.values())]), _ITEMS_IN_A_LINE)
    for number, start in enumerate(starts, 1):
        labels = {
            **facts,
            **{name: items[start : start + _ITEMS_IN_A_LINE] for name, items in lists.items()},
        }
        if len(starts) > 1:
            labels["part"] = f"{number}/{len(starts)}"
        event = AuditEvent(
            at, text=text, action=action, outcome=outcome, user=person.name, facts=labels
        )
        yield msgspec.json.encode(event)[:-1] + constants(None)
