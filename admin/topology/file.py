"""Keeps the file that operators edit in step with the directory of clients on the broker.

Invariant: an outdated file does not silently undo other operators' changes. The file stores the
number of the directory version that it last agreed with (`version`), so it may be copied, kept in
git, or exist on several machines.
"""

from collections.abc import Callable, Collection
from enum import Enum, auto

from msgspec.structs import replace

from admin.directory.merge import Merged, listed_twice, merge, merge_new
from admin.directory.writer import DirectoryWriter
from admin.topology.apply import Applied, change, version_in_force
from admin.topology.client_flags import unblocked
from admin.topology.command import ChangeOptions, Edit, Planned
from router.broker.management import Management, ManagementError, management_of
from router.core.directory.version import Content, Version, completed
from router.directory.file import (
    DirectoryFile,
    DirectoryFileError,
    listed_content,
    read_directory_file,
    write_directory_file,
)
from router.http_client import reused_connections
from router.settings.config import Config
from router.settings.files import locked
from router.settings.pack_cache import PackCache
from router.settings.strict import SettingsError, SettingsFault


class Others(Enum):
    """What `apply` does with changes that other operators made since the file's version."""

    REFUSE = auto()
    """Refuse to apply the file."""
    TAKE = auto()
    """Merge the other operators' changes with the file's edits, and write them into the file."""
    REPLACE = auto()
    """Undo the other operators' changes, except that blocked clients stay blocked."""


class Outdated(SettingsError):
    """The file would undo other operators' changes, or cannot be merged with them.

    `faults` lists each such change with its author and time.
    """


def edit_of(config: Config, file: DirectoryFile, others: Others) -> Edit:
    """Return the edit function that applies the file; it raises Outdated or ManagementError."""

    def edit(before: Version | None) -> Content:
        if before is not None and file.version != before.number and others is not Others.REPLACE:
            return _caught_up(config, file, before, others)
        return file.content

    return edit


def _caught_up(config: Config, file: DirectoryFile, now: Version, others: Others) -> Content:
    """Merge an outdated file with the changes made since its version, and return the content.

    Raises Outdated if the merge has conflicts, would unblock a client, or brings in other
    operators' changes although `others` is REFUSE. Raises ManagementError if the broker cannot be
    read.
    """
    source = f"{config.directory.file} is older than the hub's directory"
    base = _earlier(config, file.version, now) if file.version else None
    merged = merge(base, file.content, now) if file.version else merge_new(file.content, now)
    if file.version and base is None:
        source += f", which no longer has its version {file.version} to tell who changed what"
    mine = completed(file.content, base or now).entries()
    theirs = merged.content.entries()
    undone = {
        each.name: each for each in now.changes if mine.get(each.name) != theirs.get(each.name)
    }.values()
    if merged.conflicts:
        advice = (
            "the file is unchanged: give it the hub's values (or move it away), run "
            "`hubex topology apply --take`, and edit it again; or --replace applies it as it is"
        )
        raise Outdated(
            *merged.conflicts, *(undone if others is Others.REFUSE else ()), advice, source=source
        )
    if mine != theirs and others is Others.REFUSE:
        raise Outdated(
            *undone,
            "--take puts that into the file, --replace applies the file as it is",
            source=source,
        )
    if ids := unblocked(now, merged.content):
        advice = (
            "an older file lets nobody in: run `hubex clients unblock`, or write `blocked = true`"
        )
        raise Outdated(
            *(f"{each} is blocked on the hub and not in the file" for each in ids),
            advice,
            source=source,
        )
    return merged.content


def _earlier(config: Config, number: int, now: Version) -> Version | None:
    """Read the directory version that a file is based on; None if the stream does not have it."""
    with DirectoryWriter(config, print, alone=False) as broker:
        broker.lock()
        return broker.read_earlier(number, now)


def read_file(config: Config, others: Others) -> DirectoryFile:
    """Read the file to apply, which may be missing only with `--take`.

    Raises DirectoryFileError.
    """
    path = config.directory.file
    if not path.exists():
        if others is Others.TAKE:
            return DirectoryFile()
        raise DirectoryFileError(
            SettingsFault(str(path), "does not exist", "--take writes it from the hub's directory")
        )
    # Do not validate the content here: the plan reports these errors together with those that need
    # the broker's state.
    file = read_directory_file(path, None)
    if twice := listed_twice(file.content):
        faults = (SettingsFault(name, "is listed more than once", "one table") for name in twice)
        raise DirectoryFileError(*faults, source=str(path))
    return file


@reused_connections()
def apply(
    config: Config,
    api: Management,
    *,
    others: Others = Others.REFUSE,
    force: bool = False,
    say: Callable[[str], None] = print,
    progress: Callable[[str, float], None] | None = None,
    counts_rights: bool = False,
    review: Callable[[Planned], None] | None = None,
    packs: PackCache | None = None,
) -> Applied:
    """Apply the directory file: this is `hubex topology apply`.

    The file's content becomes the next version, the broker is changed to match, and the new
    version's number is written into the file. `ChangeOptions` explains the options. Raises
    DirectoryFileError, Outdated, and the errors of `change`.
    """
    path = config.directory.file
    with locked(path.parent):
        file = read_file(config, others)
        options = ChangeOptions(
            force=force,
            read_packs=True,
            packs=packs,
            members=True,
            file=file,
            progress=progress,
            counts_rights=counts_rights,
            review=review,
        )
        done = change(config, api, edit_of(config, file, others), options, say)
        # Read the file again, because somebody may have edited it meanwhile. Clients that could not
        # be removed stay out of the file, so that the next apply tries again to remove them.
        read, edited = (
            completed(each.content, done.before) for each in (file, read_file(config, others))
        )
        merged = merge(
            replace(done.version, content=read), edited, replace(done.version, content=done.wanted)
        )
        _write(config, done.version, merged)
    return done


def first_content(config: Config, before: Version | None) -> Content:
    """Return the content that an edit starts from: the version in force, or else the file's."""
    return listed_content(config) if before is None else before.content


def follow(config: Config, done: Applied, ids: Collection[str], say: Callable[[str], None]) -> None:
    """Update the directory file after a command has changed the entries `ids` on the broker.

    Edits in the file that are not applied yet are kept. If the file is missing, or the command
    wrote the directory's first version, the file is written anew from that version. If the file
    cannot be merged or written, `say` is called with the reason; the change is in force all the
    same.
    """
    path = config.directory.file
    version = done.version
    try:
        with locked(path.parent):
            if done.before is None or not path.exists():
                write_directory_file(
                    path, DirectoryFile(version.number, version.content), config.ids
                )
                return
            file = read_file(config, Others.TAKE)
            if file.version == done.before.number:
                merged = merge(done.before, file.content, version)
            elif file.version > version.number and _is_overtaken(config, file):
                return
            else:
                merged = Merged(_caught_up(config, file, version, Others.TAKE), ())
            _write(config, version, merged)
    except (SettingsError, ManagementError, OSError) as error:
        say(
            f"{path} does not say so yet ({error}): once that is mended, "
            "`hubex topology apply --take` writes it"
        )
        return
    mine = merged.content.entries()
    theirs = version.content.entries()
    for name in (each for each in ids if mine.get(each) != theirs.get(each)):
        say(f"{path} has an edit of {name} that is not applied yet: see `hubex topology plan`")


def _is_overtaken(config: Config, file: DirectoryFile) -> bool:
    """Return whether a later command on this hub has already brought the file up to date.

    Otherwise the file's higher version number comes from another hub, or from a lost directory.
    """
    now = version_in_force(config, management_of(config))
    return now is not None and file.version <= now.number


def _write(config: Config, version: Version, merged: Merged) -> None:
    """Write the merged content to the file, under the number of `version`.

    Raises Outdated if the merge had conflicts, and the errors of `write_directory_file`.
    """
    if merged.conflicts:
        raise Outdated(
            *merged.conflicts,
            source=f"version {version.number} is in force, and the file has other edits",
        )
    write_directory_file(
        config.directory.file, DirectoryFile(version.number, merged.content), config.ids
    )
