"""Finds what would make the readers of a password's file disagree about the password.

hubex drops the file's final line ends. A broker node drops only one character of them, reads
accents in another encoding, and takes some signs for its own syntax. `rabbitmqctl` and the playbook
also drop blanks. See docs/how-to/change-a-secret.md#what-a-secret-may-hold.

A flawed password may be in force, so reading it never fails for a flaw. Those who would put it in
force refuse it, and health names it. No text of this module quotes a secret.
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from router.settings.sections import Config
from router.settings.strict import SettingsFault

ALLOWED: Final = (
    "one line of ASCII, as `openssl rand -hex 24` makes it "
    "(docs/how-to/change-a-secret.md#what-a-secret-may-hold)"
)


class Flaw(NamedTuple):
    """A pattern that a password's file must not hold, and the words for it."""

    pattern: str
    problem: str
    stops_node: bool = False

    def __str__(self) -> str:
        consequence = "no broker node starts with it" if self.stops_node else "its readers differ"
        return f"{self.problem}, so {consequence}"

    def fault(self, place: str) -> SettingsFault:
        return SettingsFault(place, str(self), ALLOWED)


_MARK: Final = Flaw(r"\A\ufeff", "begins with a byte-order mark")
_NOT_UTF_8: Final = Flaw(r"[\udc80-\udcff]", "is not UTF-8")
_OF_ANY_PASSWORD: Final = (
    _MARK,
    _NOT_UTF_8,
    Flaw(r"[\r\n][^\r\n]", "has more than one line"),
    Flaw(r"[\x00-\x09\x0b\x0c\x0e-\x1f\x7f]", "has a control character"),
    Flaw(r"\A[^\S\r\n]|[^\S\r\n][\r\n]*\Z", "begins or ends with a blank"),
)
# A node reads the file as the value of `default_pass`, at every start. The worst flaws come first.
_OF_NODE_PASSWORD: Final = (
    _MARK._replace(stops_node=True),
    _NOT_UTF_8._replace(stops_node=True),
    # The node takes `word:rest` for an encrypted value, and `$(word)` for another setting.
    Flaw(r"\A[A-Za-z0-9_]+:(?![\r\n]?\Z)", "has a colon after its first word", stops_node=True),
    Flaw(r"(?s)\$\(.*\)", "has `$(` and `)`", stops_node=True),
    Flaw(r"[^\x00-\xff]", "has a sign that is not ASCII", stops_node=True),
    *_OF_ANY_PASSWORD,
    Flaw(r"[^\x00-\x7f]", "has an accent, or another sign that is not ASCII"),
    Flaw(r"\r\n\Z", "ends with a line end of Windows (CRLF)"),
    Flaw(r"[\r\n]{2}\Z", "ends with an empty line"),
)


def read_as_saved(file: str | Path) -> str:
    """Return a file's text with its line ends, mark and stray bytes. Raises OSError."""
    return Path(file).read_bytes().decode(errors="surrogateescape")


def find_flaw(text: str, *, is_read_by_node: bool) -> Flaw | None:
    """Return the worst flaw in the text of a password's file, or None if it has none."""
    flaws = _OF_NODE_PASSWORD if is_read_by_node else _OF_ANY_PASSWORD
    return next((flaw for flaw in flaws if re.search(flaw.pattern, text)), None)


def flaw_of_file(config: Config, file: str) -> Flaw | None:
    """Return the worst flaw of a password's file, or None if this process cannot read the file."""
    with suppress(OSError):
        is_read_by_node = file == config.management.password_file
        return find_flaw(read_as_saved(file), is_read_by_node=is_read_by_node)
    return None


def flawed_files(config: Config) -> Iterable[tuple[str, Flaw]]:
    """Yield each file of a broker's password that this process can read and that has a flaw."""
    users = (config.management, config.monitor, config.broker, config.watch)
    files = (*(user.password_file for user in users), config.directory.clients_password_file)
    for file in filter(None, dict.fromkeys(files)):
        if flaw := flaw_of_file(config, file):
            yield file, flaw
