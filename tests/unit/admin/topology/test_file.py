"""Tests when the directory file is refused, merged or forced, and how commands update it."""

import re
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology.apply import Applied
from admin.topology.file import Others, Outdated, edit_of, first_content, follow, read_file
from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Version
from router.core.directory.vhosts import Perimeter
from router.directory.file import (
    DirectoryFile,
    DirectoryFileError,
    read_directory_file,
    write_directory_file,
)
from router.settings.config import Config
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, config_in, content, version

A, B, C, NEW = (Client(f"fr.health.{name}", vhosts=(VHOST,)) for name in ("a", "b", "c", "new"))
FIRST = version(A, B)
SECOND = version(replace(A, blocked=True), B, C, after=FIRST, hours=1)
"""Others have blocked A and added C."""


@pytest.fixture
def config(tmp_path: Path) -> Config:
    config = config_in()
    return replace(config, directory=replace(config.directory, file=tmp_path / "clients.toml"))


@pytest.fixture(autouse=True)
def stream(monkeypatch: pytest.MonkeyPatch) -> dict[int, Version]:
    """Fake the broker's stream of earlier directory versions, as a mapping by version number."""
    versions = {1: FIRST}
    monkeypatch.setattr("admin.topology.file._earlier", lambda _, number, __: versions.get(number))
    return versions


def file_of(number: int, *clients: Client, **others: Any) -> DirectoryFile:
    return DirectoryFile(number, content(*clients, **others))


def written(config: Config, number: int, *clients: Client) -> DirectoryFile:
    file = file_of(number, *clients)
    write_directory_file(config.directory.file, file)
    return file


def applied(
    config: Config, file: DirectoryFile, before: Version | None, others: Others
) -> tuple[Client, ...]:
    return edit_of(config, file, others)(before).clients


def test_an_up_to_date_client_directory_file_is_applied_as_it_is(config: Config) -> None:
    for before in (None, SECOND):
        for others in Others:
            assert applied(config, file_of(2, B), before, others) == (B,)


def test_an_outdated_client_directory_file_is_refused_with_who_changed_what_and_when(
    config: Config,
) -> None:
    with pytest.raises(Outdated) as refused:
        applied(config, file_of(1, A, B), SECOND, Others.REFUSE)
    text = str(refused.value)
    assert text.startswith(f"{config.directory.file} is older than the hub's directory: ")
    assert f"{A.id} was changed since by somebody@here at 2026-12-01 13:00:00 UTC" in text
    assert (
        f"{C.id} was added since by somebody@here" in text
        and "--take" in text
        and "--replace" in text
    )
    assert B.id not in text, "it would not undo that"


@pytest.mark.parametrize("others", (Others.REFUSE, Others.TAKE))
@pytest.mark.parametrize("number", (0, 3), ids=["of no version", "of a version that is gone"])
def test_a_client_directory_file_of_unknown_version_is_refused_if_it_differs_from_the_hub(
    config: Config, number: int, others: Others
) -> None:
    with pytest.raises(
        Outdated,
        match=f"{A.id}, blocked: the file has false, the hub has true .last changed by some",
    ):
        applied(config, file_of(number, A, B, C), SECOND, others)
    assert (
        applied(config, file_of(number, *SECOND.content.clients), SECOND, others)
        == SECOND.content.clients
    )


def test_an_outdated_client_directory_file_that_removes_a_block_is_refused(
    config: Config, stream: dict[int, Version]
) -> None:
    stream[2] = SECOND
    now = version(*SECOND.content.clients, NEW, after=SECOND)
    with pytest.raises(
        Outdated, match=f"{A.id} is blocked on the hub and not in the file.*hubex clients unblock"
    ):
        applied(config, file_of(2, A, B, C), now, Others.TAKE)
    assert applied(config, file_of(3, A, B, C), now, Others.TAKE) == (A, B, C)


def test_a_directory_file_with_a_duplicate_client_is_refused_before_merging(config: Config) -> None:
    config.directory.file.write_text('[[client]]\nid = "a"\nblocked = true\n[[client]]\nid = "a"\n')
    with pytest.raises(DirectoryFileError, match="a: is listed more than once"):
        read_file(config, Others.TAKE)


def test_an_outdated_directory_file_can_be_merged_with_newer_changes_or_overwrite_them(
    config: Config,
) -> None:
    old = file_of(1, A, replace(B, editor="X"), NEW)
    assert applied(config, old, SECOND, Others.TAKE) == (
        SECOND.content.clients[0],
        replace(B, editor="X"),
        NEW,
        C,
    )
    assert applied(config, old, SECOND, Others.REPLACE) == old.content.clients


def test_an_outdated_client_directory_file_that_reverts_nothing_is_applied(config: Config) -> None:
    same = file_of(1, *SECOND.content.clients, NEW)
    assert applied(config, same, SECOND, Others.REFUSE) == same.content.clients


@pytest.mark.parametrize(
    ("theirs", "name"),
    [
        ({"vhosts": (VHOST, "w")}, "vhost w"),
        ({"links": (LINK,)}, "link fr.fire.hub (v)"),
        ({"perimeters": (Perimeter("15-X", ("RS-EDA",)),)}, "perimeter 15-X"),
    ],
)
def test_an_outdated_directory_file_does_not_silently_remove_a_vhost_a_link_or_a_perimeter(
    config: Config, stream: dict[int, Version], theirs: dict[str, Any], name: str
) -> None:
    partner = replace(FIRE, vhosts=(VHOST,))
    stream[1] = version(partner)
    now, old = version(partner, after=stream[1], **theirs), file_of(1, partner, A)
    with pytest.raises(Outdated, match=re.escape(f"{name} was added since by somebody@here")):
        edit_of(config, old, Others.REFUSE)(now)
    assert edit_of(config, old, Others.TAKE)(now) == content(partner, A, **theirs)
    assert edit_of(config, old, Others.REPLACE)(now) == old.content


def test_an_outdated_directory_file_that_would_revert_a_client_move_is_refused(
    config: Config, stream: dict[int, Version]
) -> None:
    both = replace(A, vhosts=(VHOST, "w"), receives=(VHOST,))
    stream[1] = version(both, vhosts=both.vhosts)
    now = version(replace(both, receives=("w",)), after=stream[1], vhosts=both.vhosts)
    with pytest.raises(Outdated, match=f"{A.id} was changed since"):
        applied(config, file_of(1, both, vhosts=both.vhosts), now, Others.REFUSE)


def test_a_missing_client_directory_file_can_be_recreated_from_the_copy_in_the_broker(
    config: Config,
) -> None:
    with pytest.raises(DirectoryFileError, match=r"clients\.toml: does not exist; allowed: --take"):
        read_file(config, Others.REFUSE)
    assert (
        applied(config, read_file(config, Others.TAKE), SECOND, Others.TAKE)
        == SECOND.content.clients
    )


def test_clients_are_read_from_the_file_only_until_a_first_directory_version_exists(
    config: Config,
) -> None:
    assert first_content(config, None).clients == ()
    written(config, 0, A)
    assert first_content(config, None).clients == (A,)
    assert first_content(config, SECOND).clients == SECOND.content.clients
    config.directory.file.write_text("[[client")
    assert first_content(config, SECOND).clients == SECOND.content.clients


# ---- after a command -----------------------------------------------------------------------------


def followed(config: Config, done: Applied, *ids: str) -> tuple[DirectoryFile, list[str]]:
    said: list[str] = []
    follow(config, done, ids, said.append)
    return read_directory_file(config.directory.file), said


def done_from(before: Version | None, after: Version) -> Applied:
    return Applied(before, after, after.content, ())


ADDED = done_from(FIRST, version(A, B, C, after=FIRST))


def test_a_command_updates_the_client_directory_file_and_keeps_its_unapplied_edits(
    config: Config,
) -> None:
    written(config, 1, B, replace(A, editor="not applied yet"))
    assert followed(config, ADDED, C.id) == (
        file_of(2, B, replace(A, editor="not applied yet"), C),
        [],
    )


def test_a_command_adds_the_changes_of_other_operators_to_an_outdated_client_directory_file(
    config: Config,
) -> None:
    written(config, 1, A, B, NEW)
    removed = done_from(ADDED.version, version(A, C, after=ADDED.version))
    assert followed(config, removed, B.id) == (file_of(3, A, NEW, C), [])


def test_a_command_keeps_and_reports_an_unapplied_file_edit_of_the_same_client(
    config: Config,
) -> None:
    written(config, 1, replace(A, blocked=True), B)
    file, (line,) = followed(
        config, done_from(FIRST, version(replace(A, editor="X"), B, after=FIRST)), A.id
    )
    assert file == file_of(2, replace(A, blocked=True, editor="X"), B)
    assert f"has an edit of {A.id} that is not applied yet" in line


def test_a_command_leaves_the_client_directory_file_unchanged_when_an_edit_conflicts(
    config: Config,
) -> None:
    before = written(config, 1, replace(A, editor="mine"), B)
    file, (line,) = followed(
        config, done_from(FIRST, version(replace(A, editor="X"), B, after=FIRST)), A.id
    )
    assert file == before and f'{A.id}, editor: the file has "mine", the hub has "X"' in line


def test_a_comment_on_a_sharing_rule_survives_merging_another_rule_into_the_file(
    config: Config,
) -> None:
    path = config.directory.file
    written(config, 1, A, B)
    path.write_text(
        path.read_text()
        + '\n# by order of the ARS\n[[sharing.rule]]\nname = "mine"\nallow = false\n'
    )
    theirs = version(A, B, after=FIRST, sharing=SharingPolicy(rule=(SharingRule("theirs", False),)))
    file, _ = followed(config, done_from(theirs, theirs))
    assert (
        len(file.content.sharing.rule) == 2
        and "# by order of the ARS\n[[sharing.rule]]" in path.read_text()
    )


def test_the_first_directory_change_writes_its_version_number_into_the_file(config: Config) -> None:
    written(config, 0, A, B)
    assert followed(config, done_from(None, version(A, B, C)), C.id)[0] == file_of(1, A, B, C)


def test_rerunning_an_interrupted_command_updates_the_client_directory_file(config: Config) -> None:
    """The second run writes no new version, but must still update the file."""
    written(config, 1, A, B)
    done = done_from(ADDED.version, ADDED.version)
    assert followed(config, done, C.id) == (file_of(2, A, B, C), [])


def test_a_command_writes_the_whole_client_directory_file_if_it_is_missing(config: Config) -> None:
    assert followed(config, ADDED, C.id) == (file_of(2, A, B, C), [])


@pytest.mark.parametrize(
    "text", ["[[client", "client = [{ id = 'a' }]\n", "[[client]]\nid = 'a_b'\n"]
)
def test_a_command_warns_when_it_cannot_update_the_client_directory_file(
    config: Config, text: str
) -> None:
    path = config.directory.file
    path.write_text(text)
    said: list[str] = []
    follow(config, ADDED, [C.id], said.append)
    assert path.read_text() == text
    (line,) = said
    assert line.startswith(f"{path} does not say so yet") and "hubex topology apply --take" in line
    assert "\n" not in line
