"""Finds the RabbitMQ that a local broker runs, and builds the command lines of its tools.

The first of these that exists is used: the RabbitMQ that HUBEX_RABBITMQ names, the pinned version
in the user's cache, and the machine's own if that is RabbitMQ 4. `broker_install` fills the cache.
Debian's wrappers in /usr/sbin are never used, because they switch to the user and the folders of
the system's own broker.
"""

import hashlib
import os
import re
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

VARIABLE: Final = "HUBEX_RABBITMQ"
"""The environment variable that chooses another RabbitMQ.

Its value is a command prefix, the folder of the tools, or both in this order: `env TZ=UTC`,
`/opt/rabbitmq/sbin`, `chroot /srv/rabbitmq-4.1 /opt/rabbitmq/sbin`. In a chroot the default folder
is Debian's.
"""

DEBIAN: Final = Path("/usr/lib/rabbitmq/bin")
MACHINE_FOLDERS: Final = (DEBIAN, Path("/opt/rabbitmq/sbin"), Path("/usr/local/opt/rabbitmq/sbin"))
LOCK: Final = Path(__file__).parents[1] / "rabbitmq" / "conda.lock"
COMPLETE: Final = "complete"
"""The marker file that is written last, when an installation is complete."""
UNUSABLE_IN_PATH: Final = "'\"\\$`&;|<>():*?[]{}"
"""What RabbitMQ cannot have in its own path, besides blanks.

Its scripts hand that path to a shell, put it into lists with colons, and read it as a pattern.
"""


class BrokerNotFound(Exception):
    """There is no RabbitMQ here. The text says what to do."""


class Package(NamedTuple):
    """A pinned conda package: one line of deploy/rabbitmq/conda.lock."""

    platform: str
    name: str
    version: str
    build: str
    sha256: str


def pinned_packages() -> list[Package]:
    return [
        Package(*line.split()) for line in LOCK.read_text().splitlines() if not line.startswith("#")
    ]


def pinned_version() -> str:
    """Return the version of RabbitMQ that the demo and the quick tests run."""
    return next(
        package.version for package in pinned_packages() if package.name == "rabbitmq-server"
    )


def cache() -> Path:
    """Return hubex's folder in the user's cache.

    As the XDG specification asks, a relative XDG_CACHE_HOME is ignored.
    """
    named = Path(os.environ.get("XDG_CACHE_HOME", ""))
    return (named if named.is_absolute() else Path.home() / ".cache") / "hubex"


def is_plain_path(path: Path) -> bool:
    """Return whether RabbitMQ could run from this path."""
    return not any(character.isspace() or character in UNUSABLE_IN_PATH for character in str(path))


def pinned_folder() -> Path:
    """Return the folder in which the pinned packages are installed.

    Checkouts with different lock files get different folders.
    """
    digest = hashlib.sha256(
        "".join(package.sha256 for package in pinned_packages()).encode()
    ).hexdigest()
    return cache() / f"rabbitmq-{pinned_version()}-{digest[:8]}"


@dataclass(frozen=True)
class Broker:
    """An installed RabbitMQ: the folder of its tools, and the command prefix that runs them.

    The folder may be inside a chroot.
    """

    tools: Path
    prefix: tuple[str, ...] = ()

    def command(self, program: str, folder: Path | None = None) -> list[str]:
        """Return the command line of a RabbitMQ or Erlang program, such as rabbitmqctl or epmd.

        If `folder` is given, the program runs in it, even after a prefix such as chroot has changed
        the working directory.
        """
        enter_folder = ("sh", "-c", 'cd "$0" && exec "$@"', str(folder)) if folder else ()
        # Conda, Debian and the official image all keep Erlang there. Any other is found on the
        # PATH.
        erlang = self.tools.parent.parent / "erlang" / "bin"
        path = f"PATH={erlang}:{os.environ.get('PATH', os.defpath)}"
        return [
            "env",
            path,
            *self.prefix,
            *enter_folder,
            str(self.tools / program) if program.startswith("rabbitmq") else program,
        ]

    def version(self) -> str:
        """Return RabbitMQ's version, like "4.2.5", without starting Erlang.

        Raises BrokerNotFound.
        """
        script = 'ls "$(dirname "$(readlink -f "$0")")/../plugins"'
        plugins = _output([*self.prefix, "sh", "-c", script, str(self.tools / "rabbitmq-server")])
        if found := re.search(r"^rabbit_common-(\d+\.\d+\.\d+)", plugins, re.MULTILINE):
            return found[1]
        raise BrokerNotFound(
            f"there is no RabbitMQ in {shlex.join([*self.prefix, str(self.tools)])}: see {VARIABLE}"
        )


def find_broker() -> Broker:
    """Return the RabbitMQ that local brokers run. Raises BrokerNotFound."""
    if named := named_broker():
        return named
    if os.path.exists(pinned_folder() / COMPLETE):
        return Broker(pinned_folder() / "lib/rabbitmq/sbin", _words())
    for folder in MACHINE_FOLDERS:
        broker = Broker(folder, _words())
        if os.access(folder / "rabbitmq-server", os.X_OK) and not broker.version().startswith("3."):
            return broker
    raise BrokerNotFound(
        "RabbitMQ 4 is not installed. On x86-64 Linux, hubex installs it, with the help of pip or "
        "of its extra `hubex[broker]`. Elsewhere,\n"
        f"install it yourself, and name the folder of its tools in {VARIABLE}."
    )


def named_broker() -> Broker | None:
    """Return the RabbitMQ that HUBEX_RABBITMQ names, or None.

    The variable names no RabbitMQ if it is unset, or if it is only a command prefix that keeps the
    root directory, such as `env TZ=UTC`.
    """
    words = _words()
    if not words:
        return None
    # All packages and archives of RabbitMQ use these names.
    if PurePosixPath(words[-1]).name in ("bin", "sbin"):
        return Broker(Path(words[-1]), words[:-1])
    root = ["stat", "-c", "%d:%i", "/"]
    return None if _output([*words, *root]) == _output(root) else Broker(DEBIAN, words)


def _words() -> tuple[str, ...]:
    return tuple(shlex.split(os.environ.get(VARIABLE, "")))


def _output(command: list[str]) -> str:
    """Return what a command prints; nothing if it cannot be started."""
    try:
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True
        ).stdout
    except OSError:
        return ""
