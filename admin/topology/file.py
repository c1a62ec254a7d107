"""Keeps the file of the directory and the directory in force in step.

An old file must not undo what others changed. So it has the number of the directory version that it last agreed with
(`version`), and may be copied, kept in git, or be on several machines.
"""

from collections.abc import Callable, Collection
from enum import Enum, auto

from admin.topology.apply import Applied, Edit, Options, change
from router.broker.management import Management
from router.core.version import Content, Version, changed_since, completed, content_of, merged, take_entries
from router.settings.config import Config
from router.settings.directory_file import (
    DirectoryFile,
    DirectoryFileError,
    listed_content,
    read_directory_file,
    write_directory_file,
)
from router.settings.files import locked
from router.settings.strict import SettingsError, SettingsFault


class Others(Enum):
    """What `apply` does with changes that others made since the version of the file."""

    REFUSE = auto()
    """The file is not applied."""
    TAKE = auto()
    """They stay, and are written into the file."""
    REPLACE = auto()
    """They are undone."""


class Outdated(SettingsError):
    """The file would undo changes of others; `faults` has each of them, with its author and time."""


def edit_of(config: Config, file: DirectoryFile, others: Others) -> Edit:
    """Return the edit that applies the file. It raises Outdated, and SettingsError when the file has another number of
    dispatch queues."""

    def edit(before: Version | None) -> Content:
        found, wanted = changed_since(before, file.version, file.content), file.content
        if before is not None and found and others is Others.TAKE:
            wanted = merged(before, file.version, wanted)
        elif found and others is Others.REFUSE:
            advice = "--take puts that into the file, --replace applies the file as it is"
            raise Outdated(*found, advice, source=f"{config.directory.file} is older than the hub's directory")
        if before is not None and (shards := before.content.shards) != wanted.shards:
            problem = f"is {wanted.shards}, and the hub has {shards}"
            raise SettingsError(SettingsFault("shards", problem, f"{shards}; or `hubex topology reshard`"))
        return wanted

    return edit


def read_file(config: Config, others: Others) -> DirectoryFile:
    """Read the file to apply, which may be missing only with TAKE. Raises DirectoryFileError."""
    path = config.directory.file
    if not path.exists():
        if others is Others.TAKE:
            return DirectoryFile()
        raise DirectoryFileError(
            SettingsFault(str(path), "does not exist", "--take writes it from the hub's directory")
        )
    return read_directory_file(path, None)  # the plan names its faults, together with those that only it can see


def apply(
    config: Config,
    api: Management,
    *,
    others: Others = Others.REFUSE,
    force: bool = False,
    say: Callable[[str], None] = print,
    progress: Callable[[str, float], None] | None = None,
) -> Applied:
    """Make the file's content the next version, change the broker to fit, and write the version's number
    into the file. Raises DirectoryFileError, Outdated, and what `change` does."""
    options = Options(force=force, read_packs=True, members=True, progress=progress)
    with locked(config.directory.file.parent):
        done = change(config, api, edit_of(config, read_file(config, others), others), options, say)
        # Read again, because somebody may have edited it meanwhile. Clients that were kept stay out of the file, so
        # that the next apply tries again to remove them.
        content = completed(edit_of(config, read_file(config, others), others)(done.before), done.before)
        write_directory_file(config.directory.file, DirectoryFile(done.version.number, content), config.ids)
    return done


def first_content(config: Config, before: Version | None) -> Content:
    """Return the content in force; before the first version, that of the file."""
    return listed_content(config) if before is None else before.content


def follow(config: Config, done: Applied, ids: Collection[str], tell: Callable[[str], None]) -> None:
    """Write what a command changed of the clients `ids` into the file too. Other edits in the file stay. `tell` gets
    the reason when the file cannot be written; the change is in force all the same."""
    path, rules = config.directory.file, config.ids
    try:
        with locked(path.parent):
            file = read_directory_file(path, rules) if path.exists() else None
            if file is None:
                number, content = done.version.number, content_of(done.version)
            else:
                is_current = done.before is None or file.version == done.before.number
                number = done.version.number if is_current else file.version
                content = take_entries(file.content if done.before else done.wanted, ids, done.version)
            write_directory_file(path, DirectoryFile(number, content), rules)
    except (SettingsError, OSError) as error:
        tell(f"{path} does not say so yet ({error}): once that is mended, `hubex topology apply --take` writes it")
