"""The clients directory's file beside the directory in force: what is refused, taken, replaced; and who follows."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.topology.apply import Applied
from admin.topology.file import Others, Outdated, edit_of, first_content, follow, read_file
from router.core.clients import Client
from router.core.version import Version
from router.settings.config import Config
from router.settings.directory_file import DirectoryFile, DirectoryFileError, read_directory_file, write_directory_file
from tests.unit.admin.topology.support import A, B, config_in, version

C = Client("fr.health.c")
FIRST = version(A, B)
SECOND = version(replace(A, blocked=True), B, C, after=FIRST, hours=1)
"""Others have blocked A and added C."""


@pytest.fixture
def config(tmp_path: Path) -> Config:
    config = config_in()
    return replace(config, directory=replace(config.directory, file=tmp_path / "clients.toml"))


def written(config: Config, number: int, *clients: Client) -> DirectoryFile:
    file = DirectoryFile(number, clients)
    write_directory_file(config.directory.file, file)
    return file


def applied(config: Config, file: DirectoryFile, before: Version | None, others: Others) -> tuple[Client, ...]:
    return edit_of(config, file, others)(before).clients


def test_a_file_that_knows_the_version_in_force_is_applied_as_it_is(config: Config) -> None:
    for before in (None, SECOND):
        for others in Others:
            assert applied(config, DirectoryFile(2, (B,)), before, others) == (B,)


@pytest.mark.parametrize("number", (0, 1, 3), ids=["of no version", "of an older one", "of another hub"])
def test_an_old_file_is_refused_with_who_changed_what_and_when(config: Config, number: int) -> None:
    with pytest.raises(Outdated) as refused:
        applied(config, DirectoryFile(number, (A, B)), SECOND, Others.REFUSE)
    text = str(refused.value)
    assert text.startswith(f"{config.directory.file} is older than the hub's directory: ")
    assert f"{A.id} was changed since by somebody@here at 2026-12-01 13:00:00 UTC" in text
    assert f"{C.id} was added since by somebody@here" in text and "--take" in text and "--replace" in text
    assert B.id not in text, "it would not undo that"


def test_an_old_file_takes_what_others_did_or_undoes_it(config: Config) -> None:
    new = Client("fr.health.new")
    old = DirectoryFile(1, (A, replace(B, editor="X"), new))
    assert applied(config, old, SECOND, Others.TAKE) == (SECOND.clients[0], replace(B, editor="X"), new, C)
    assert applied(config, old, SECOND, Others.REPLACE) == old.client


def test_an_old_file_that_undoes_nothing_is_applied(config: Config) -> None:
    same = DirectoryFile(1, (*SECOND.clients, Client("fr.health.new")))
    assert applied(config, same, SECOND, Others.REFUSE) == same.client


def test_a_file_that_is_not_there_can_take_what_is_in_force(config: Config) -> None:
    with pytest.raises(DirectoryFileError, match=r"clients\.toml: is not there; allowed: --take"):
        read_file(config, Others.REFUSE)
    assert applied(config, read_file(config, Others.TAKE), SECOND, Others.TAKE) == SECOND.clients


def test_before_the_first_version_the_clients_are_the_files(config: Config) -> None:
    assert first_content(config, None).clients == ()
    written(config, 0, A)
    assert first_content(config, None).clients == (A,)
    assert first_content(config, SECOND).clients == SECOND.clients
    config.directory.file.write_text("[[client")
    assert first_content(config, SECOND).clients == SECOND.clients


# ---- after a command ------------------------------------------------------------------------------


def followed(config: Config, done: Applied, *ids: str) -> tuple[DirectoryFile, list[str]]:
    said: list[str] = []
    follow(config, done, ids, said.append)
    return read_directory_file(config.directory.file), said


ADDED = Applied(FIRST, version(A, B, C, after=FIRST), ())


def test_a_file_that_was_up_to_date_is_so_again_with_what_is_not_applied_yet(config: Config) -> None:
    written(config, 1, B, replace(A, editor="not applied yet"))
    assert followed(config, ADDED, C.id) == (DirectoryFile(2, (B, replace(A, editor="not applied yet"), C)), [])


def test_an_older_file_says_the_same_of_that_client_and_stays_older(config: Config) -> None:
    written(config, 0, B)
    assert followed(config, ADDED, C.id) == (DirectoryFile(0, (B, C)), [])
    removed = Applied(ADDED.version, version(A, C, after=ADDED.version), ())
    assert followed(config, removed, B.id) == (DirectoryFile(0, (C,)), [])


def test_after_the_first_version_the_file_knows_it(config: Config) -> None:
    written(config, 0, A, B)
    assert followed(config, Applied(None, version(A, B, C), ()), C.id)[0] == DirectoryFile(1, (A, B, C))


def test_a_command_that_died_before_is_made_up_for(config: Config) -> None:
    """The second time there is no new version."""
    written(config, 1, A, B)
    done = Applied(ADDED.version, ADDED.version, ())
    assert followed(config, done, C.id) == (DirectoryFile(1, (A, B, C)), [])


def test_a_file_that_is_not_there_is_written_whole(config: Config) -> None:
    assert followed(config, ADDED, C.id) == (DirectoryFile(2, (A, B, C)), [])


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
