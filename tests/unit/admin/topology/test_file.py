"""The clients directory's file beside the directory in force: what is refused, taken, replaced; and who follows."""

import re
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology.apply import Applied
from admin.topology.file import Others, Outdated, edit_of, first_content, follow, read_file
from router.core.clients import Client
from router.core.version import Version
from router.core.vhosts import Perimeter
from router.settings.config import Config
from router.settings.directory_file import DirectoryFile, DirectoryFileError, read_directory_file, write_directory_file
from router.settings.strict import SettingsError
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, config_in, content, version

A, B, C, NEW = (Client(f"fr.health.{name}", vhosts=(VHOST,)) for name in ("a", "b", "c", "new"))
FIRST = version(A, B)
SECOND = version(replace(A, blocked=True), B, C, after=FIRST, hours=1)
"""Others have blocked A and added C."""


@pytest.fixture
def config(tmp_path: Path) -> Config:
    config = config_in()
    return replace(config, directory=replace(config.directory, file=tmp_path / "clients.toml"))


def file_of(number: int, *clients: Client, **others: Any) -> DirectoryFile:
    return DirectoryFile(number, content(*clients, **others))


def written(config: Config, number: int, *clients: Client) -> DirectoryFile:
    file = file_of(number, *clients)
    write_directory_file(config.directory.file, file)
    return file


def applied(config: Config, file: DirectoryFile, before: Version | None, others: Others) -> tuple[Client, ...]:
    return edit_of(config, file, others)(before).clients


def test_a_file_that_knows_the_version_in_force_is_applied_as_it_is(config: Config) -> None:
    for before in (None, SECOND):
        for others in Others:
            assert applied(config, file_of(2, B), before, others) == (B,)


@pytest.mark.parametrize("number", (0, 1, 3), ids=["of no version", "of an older one", "of another hub"])
def test_an_old_file_is_refused_with_who_changed_what_and_when(config: Config, number: int) -> None:
    with pytest.raises(Outdated) as refused:
        applied(config, file_of(number, A, B), SECOND, Others.REFUSE)
    text = str(refused.value)
    assert text.startswith(f"{config.directory.file} is older than the hub's directory: ")
    assert f"{A.id} was changed since by somebody@here at 2026-12-01 13:00:00 UTC" in text
    assert f"{C.id} was added since by somebody@here" in text and "--take" in text and "--replace" in text
    assert B.id not in text, "it would not undo that"


def test_an_old_file_takes_what_others_did_or_undoes_it(config: Config) -> None:
    old = file_of(1, A, replace(B, editor="X"), NEW)
    assert applied(config, old, SECOND, Others.TAKE) == (SECOND.content.clients[0], replace(B, editor="X"), NEW, C)
    assert applied(config, old, SECOND, Others.REPLACE) == old.content.clients


def test_an_old_file_that_undoes_nothing_is_applied(config: Config) -> None:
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
def test_an_old_file_does_not_undo_a_vhost_a_link_or_a_perimeter(
    config: Config, theirs: dict[str, Any], name: str
) -> None:
    partner = replace(FIRE, vhosts=(VHOST,))
    now, old = version(partner, after=version(partner), **theirs), file_of(1, partner, A)
    with pytest.raises(Outdated, match=re.escape(f"{name} was added since by somebody@here")):
        edit_of(config, old, Others.REFUSE)(now)
    assert edit_of(config, old, Others.TAKE)(now) == content(partner, A, **theirs)
    assert edit_of(config, old, Others.REPLACE)(now) == old.content


def test_an_old_file_does_not_move_a_client_back(config: Config) -> None:
    both = replace(A, vhosts=(VHOST, "w"), receives=(VHOST,))
    now = version(replace(both, receives=("w",)), after=version(both, vhosts=both.vhosts), vhosts=both.vhosts)
    with pytest.raises(Outdated, match=f"{A.id} was changed since"):
        applied(config, file_of(1, both, vhosts=both.vhosts), now, Others.REFUSE)


def test_only_reshard_changes_the_number_of_shards(config: Config) -> None:
    resharded = version(A, B, after=FIRST, shards=5)
    for file, others in ((file_of(2, A, B), Others.REFUSE), (file_of(1, A, B), Others.REPLACE)):
        with pytest.raises(SettingsError, match="shards: is 8, and the hub has 5.*hubex topology reshard"):
            edit_of(config, file, others)(resharded)
    assert edit_of(config, file_of(1, A, B), Others.TAKE)(resharded).shards == 5


def test_a_file_that_is_not_there_can_take_what_is_in_force(config: Config) -> None:
    with pytest.raises(DirectoryFileError, match=r"clients\.toml: does not exist; allowed: --take"):
        read_file(config, Others.REFUSE)
    assert applied(config, read_file(config, Others.TAKE), SECOND, Others.TAKE) == SECOND.content.clients


def test_before_the_first_version_the_clients_are_the_files(config: Config) -> None:
    assert first_content(config, None).clients == ()
    written(config, 0, A)
    assert first_content(config, None).clients == (A,)
    assert first_content(config, SECOND).clients == SECOND.content.clients
    config.directory.file.write_text("[[client")
    assert first_content(config, SECOND).clients == SECOND.content.clients


# ---- after a command ------------------------------------------------------------------------------


def followed(config: Config, done: Applied, *ids: str) -> tuple[DirectoryFile, list[str]]:
    said: list[str] = []
    follow(config, done, ids, said.append)
    return read_directory_file(config.directory.file), said


def done_from(before: Version | None, after: Version) -> Applied:
    return Applied(before, after, after.content, ())


ADDED = done_from(FIRST, version(A, B, C, after=FIRST))


def test_a_file_that_was_up_to_date_is_so_again_with_what_is_not_applied_yet(config: Config) -> None:
    written(config, 1, B, replace(A, editor="not applied yet"))
    assert followed(config, ADDED, C.id) == (file_of(2, B, replace(A, editor="not applied yet"), C), [])


def test_an_older_file_says_the_same_of_that_client_and_stays_older(config: Config) -> None:
    written(config, 0, B)
    assert followed(config, ADDED, C.id) == (file_of(0, B, C), [])
    removed = done_from(ADDED.version, version(A, C, after=ADDED.version))
    assert followed(config, removed, B.id) == (file_of(0, C), [])


def test_after_the_first_version_the_file_knows_it(config: Config) -> None:
    written(config, 0, A, B)
    assert followed(config, done_from(None, version(A, B, C)), C.id)[0] == file_of(1, A, B, C)


def test_a_command_that_died_before_is_made_up_for(config: Config) -> None:
    """The second time there is no new version."""
    written(config, 1, A, B)
    done = done_from(ADDED.version, ADDED.version)
    assert followed(config, done, C.id) == (file_of(1, A, B, C), [])


def test_a_file_that_is_not_there_is_written_whole(config: Config) -> None:
    assert followed(config, ADDED, C.id) == (file_of(2, A, B, C), [])


@pytest.mark.parametrize("text", ["[[client", "client = [{ id = 'a' }]\n", "[[client]]\nid = 'A'\n"])
def test_a_file_that_cannot_be_changed_is_left_and_told_of(config: Config, text: str) -> None:
    path = config.directory.file
    path.write_text(text)
    said: list[str] = []
    follow(config, ADDED, [C.id], said.append)
    assert path.read_text() == text
    (line,) = said
    assert line.startswith(f"{path} does not say so yet") and "hubex topology apply --take" in line
    assert "\n" not in line
