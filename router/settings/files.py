"""File helpers: atomic replacement, a lock on a folder, a file in memory, and TOML."""

import ctypes
import fcntl
import os
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from router.settings.saved_text import Unreadable, decode
from router.settings.strict import SettingsError, SettingsFault

_MFD_CLOEXEC: Final = 1


def write_atomically(path: Path, content: bytes, new_mode: int = 0o666) -> None:
    """Replace a file so that a reader sees the old or the new content, even after a power cut.

    If the path is a symbolic link, the file that it points to is replaced. An existing file keeps
    its mode. A new file is created with `new_mode`, less the umask. Raises OSError, in which case
    the file is unchanged, unless only the final sync of its folder failed.
    """
    target = path.resolve()
    temporary = target.with_name(f".{target.name}.{os.getpid()}.new")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, new_mode)
    try:
        with os.fdopen(descriptor, "wb") as file:
            if target.exists():
                os.fchmod(file.fileno(), target.stat().st_mode & 0o777)
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        os.replace(temporary, target)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise
    folder = os.open(target.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Hold an exclusive lock on a folder for the block, waiting for other commands if needed.

    The kernel releases the lock if the process dies. Raises OSError if the folder does not exist.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def open_memory_file(name: str) -> int:
    """Create a file that needs no writable folder, and return its descriptor. Raises OSError.

    This calls the C library, because conda's Python is built without `os.memfd_create`.
    """
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor


def read_toml(path: Path, error_class: type[SettingsError]) -> dict[str, Any]:
    """Parse a TOML file as an editor has saved it. Raises `error_class` if it is unreadable."""
    with reading_toml(path, error_class):
        return tomllib.loads(decode(path.read_bytes()))


@contextmanager
def reading_toml(path: Path, error_class: type[SettingsError]) -> Iterator[None]:
    """Raise `error_class` if the block fails to read, decode or parse this TOML file."""
    try:
        yield
        return
    except OSError as error:
        problem = f"cannot be read ({error.strerror})"
    except Unreadable as error:
        problem = str(error)
    except tomllib.TOMLDecodeError as error:
        problem = f"is not TOML ({error})"
    raise error_class(SettingsFault(str(path), problem, "a readable TOML file in UTF-8"))
