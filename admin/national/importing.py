"""Implements `hubex clients import`: merges national files into the directory file, and reports."""

import json
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import fields, replace

from admin.directory.faults import directory_faults
from admin.national.choices import Choices
from admin.national.files import NationalFiles
from admin.national.findings import ImportFindings
from admin.national.merge import merge
from admin.national.summary import summary
from admin.topology.faults import needed_bytes
from admin.topology.summary import SCREEN_LINES
from router.core.directory.routes import changed_routes
from router.core.directory.slips import new_id_slips
from router.core.directory.version import Content, NotPossible, completed, name_of
from router.core.directory.vhosts import Vhost
from router.directory.file import DirectoryFile, read_directory_file, write_directory_file
from router.observe.audit import Audit
from router.settings.config import Config
from router.settings.files import locked
from router.settings.pack_folders import pack_folders
from router.settings.saved_text import Unreadable, decode
from validators.manifest import MANIFEST, ManifestError, read_manifest

_GIB: Final = 1024**3


def import_files(
    config: Config, files: Sequence[Path], choices: Choices, say: Callable[[str], None]
) -> None:
    """Merge national files into the directory file, which is created if it is missing.

    The file is written only if the import changes something. Raises NotPossible (with one line for
    each error), DirectoryFileError, AuditError or OSError. The file is not written in those cases.
    """
    findings = ImportFindings()
    path = config.directory.file
    national_files = NationalFiles(findings)
    for file in files:
        try:
            national_files.read(str(file), decode(file.read_bytes()))
        except Unreadable as error:
            findings.faults.add(f"{file}: {error}")
        except OSError as error:
            findings.faults.add(f"{file}: cannot be read ({error.strerror})")
    with locked(path.parent):
        old = read_directory_file(path, None) if path.exists() else DirectoryFile()
        before = _with_vhosts_written(old.content)
        after = merge(before, national_files, choices, _pack_generations(config), findings)
        if faults := _faults(config, before, after, findings):
            raise NotPossible("\n  ".join(("nothing was imported:", *faults)))
        changes = dict(_changes(before, after))
        if changes:
            lines = [
                f"{head}: {'; '.join(keys)}" if keys else head for head, keys in changes.items()
            ]
            with Audit.of(config).begin(
                "clients import", files=[*map(str, files)], vhosts=choices.vhosts, changes=lines
            ):
                write_directory_file(path, replace(old, content=after), config.ids)
    if len(after.vhosts) > len(before.vhosts):
        _note_disk(config, after, findings)
    for line in _report(config, before, after, changes, findings):
        say(line)


def _with_vhosts_written(content: Content) -> Content:
    """Return the content with each client's vhosts listed explicitly.

    A directory with a single vhost may leave them implicit, but the import may add a second vhost.
    """
    pairs = zip(content.clients, completed(content, None).clients, strict=True)
    return replace(
        content, clients=tuple(replace(client, vhosts=whole.vhosts) for client, whole in pairs)
    )


def _pack_generations(config: Config) -> dict[str, str]:
    generations = {}
    for name, folder in pack_folders(config.packs.folder).items():
        try:
            generations[name] = read_manifest((folder / MANIFEST).read_bytes()).generation
        except ManifestError:
            generations[name] = ""
    return generations


def _faults(config: Config, before: Content, after: Content, findings: ImportFindings) -> list[str]:
    faults = findings.faults.texts()
    if faults:
        # Skip the clients whose vhost could not be created: that error is reported already.
        after = replace(after, clients=tuple(client for client in after.clients if client.vhosts))
    if after.vhosts or not faults:
        faults += map(str, directory_faults(config, completed(after, None), (), before))
    return [*faults, *map(str, new_id_slips(after, before))]


def _note_disk(config: Config, content: Content, findings: ImportFindings) -> None:
    """Warn the operator how much disk space the hub's queues need with the added vhosts.

    There is no warning if a disk budget is configured and is large enough.
    """
    needed = needed_bytes(config, content)
    budget = config.topology.disk_budget_bytes
    if not budget or needed > budget:
        requirement = (
            "a larger topology.disk_budget_bytes"
            if budget
            else f"{2 * needed / _GIB:.0f} GiB free on each node"
        )
        findings.to_check.add(
            f"The hub's own queues need {needed / _GIB:.1f} GiB, "
            f"so `hubex topology apply` wants {requirement}. "
            "With less, set topology.disk_budget_bytes to what the disks can hold"
        )


# ---- the report ----------------------------------------------------------------------------------


def _changes(before: Content, after: Content) -> Iterator[tuple[str, list[str]]]:
    """Yield a heading for each entry that differs, with a line for each of its changed keys."""
    was, now = (
        {name_of(each): each for each in (*one.tables, *one.clients)} for one in (before, after)
    )
    for name, new in now.items():
        if name not in was:
            yield (
                f"+ {name}"
                + (f" ({new.perimeter}, pack {new.pack})" if isinstance(new, Vhost) else ""),
                [],
            )
        elif was[name] != new:
            yield f"~ {name}", list(_changed_keys(was[name], new))
    yield from ((f"- {name}", []) for name in was if name not in now)


def _changed_keys(old: Struct, new: Struct) -> Iterator[str]:
    for key in fields(new):
        values = getattr(old, key.name), getattr(new, key.name)
        if values[0] != values[1]:
            yield f"{key.encode_name}: {' -> '.join(map(_shown, values))}"


def _shown(value: object) -> str:
    if value in (None, "", ()):
        return "(not set)"
    return ", ".join(value) if isinstance(value, tuple) else json.dumps(value, ensure_ascii=False)


def _report(
    config: Config,
    before: Content,
    after: Content,
    changes: dict[str, list[str]],
    findings: ImportFindings,
) -> Iterator[str]:
    new = [head for head in changes if head.startswith("+ ") and not head.startswith("+ vhost ")]
    counted = {*new} if len(new) > SCREEN_LINES else set()
    for head, keys in changes.items():
        if head not in counted:
            yield from (head, *(f"    {key}" for key in keys))
    if counted:
        listings = sum(head.startswith("+ listing ") for head in new)
        counts = {"clients": len(new) - listings, "listings": listings}
        yield from (f"+ {count} {what}" for what, count in counts.items() if count)
    for route in changed_routes(before.routes(config.hub.id), after.routes(config.hub.id)):
        yield f"route of {route}"
    sections = {
        "National rules applied": findings.rules,
        "Not applied": findings.unapplied,
        "Check": findings.to_check,
    }
    for title, lines in sections.items():
        if texts := lines.texts():
            yield from ("", f"{title}:", *(f"  {text}." for text in texts))
    yield from ("", *summary(after, findings))
    signs = [head[0] for head in changes]
    done = (
        f"{signs.count('+')} added, {len(signs) - signs.count('+')} changed; next: "
        "`hubex topology apply`"
    )
    yield f"\n{config.directory.file}: {done if changes else 'nothing changed'}"
