"""The clients directory's file beside the directory in force: what is refused, taken, replaced; and who follows."""

import re
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology.apply import Applied
from admin.topology.file import Others, Outdated, edit_of, first_content, follow, read_file
from router.core.clients import Client
from router.core.sharing import Policy, SharingRule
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


@pytest.fixture(autouse=True)
def stream(monkeypatch: pytest.MonkeyPatch) -> dict[int, Version]:
    """The earlier versions that the broker has, by number."""
    versions = {1: FIRST}
    monkeypatch.setattr("admin.topology.file._earlier", lambda _, number, __: versions.get(number))
    return versions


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


def test_an_old_file_is_refused_with_who_changed_what_and_when(config: Config) -> None:
    with pytest.raises(Outdated) as refused:
        applied(config, file_of(1, A, B), SECOND, Others.REFUSE)
    text = str(refused.value)
    assert text.startswith(f"{config.directory.file} is older than the hub's directory: ")
    assert f"{A.id} was changed since by somebody@here at 2026-12-01 13:00:00 UTC" in text
    assert f"{C.id} was added since by somebody@here" in text and "--take" in text and "--replace" in text
    assert B.id not in text, "it would not undo that"


@pytest.mark.parametrize("others", (Others.REFUSE, Others.TAKE))
@pytest.mark.parametrize("number", (0, 3), ids=["of no version", "of a version that is gone"])
def test_a_file_without_a_base_is_refused_where_it_differs(config: Config, number: int, others: Others) -> None:
    with pytest.raises(Outdated, match=f"{A.id}, blocked: the file has false, the hub has true .last changed by some"):
        applied(config, file_of(number, A, B, C), SECOND, others)
    assert applied(config, file_of(number, *SECOND.content.clients), SECOND, others) == SECOND.content.clients


def test_an_older_file_that_takes_a_block_out_is_refused(config: Config, stream: dict[int, Version]) -> None:
    stream[2] = SECOND
    now = version(*SECOND.content.clients, NEW, after=SECOND)
    with pytest.raises(Outdated, match=f"{A.id} is blocked on the hub and not in the file.*hubex clients unblock"):
        applied(config, file_of(2, A, B, C), now, Others.TAKE)
    assert applied(config, file_of(3, A, B, C), now, Others.TAKE) == (A, B, C)


def test_a_file_with_a_table_twice_is_refused_before_a_merge_drops_one(config: Config) -> None:
    config.directory.file.write_text('[[client]]\nid = "a"\nblocked = true\n[[client]]\nid = "a"\n')
    with pytest.raises(DirectoryFileError, match="a: is listed more than once"):
        read_file(config, Others.TAKE)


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
    config: Config, stream: dict[int, Version], theirs: dict[str, Any], name: str
) -> None:
    partner = replace(FIRE, vhosts=(VHOST,))
    stream[1] = version(partner)
    now, old = version(partner, after=stream[1], **theirs), file_of(1, partner, A)
    with pytest.raises(Outdated, match=re.escape(f"{name} was added since by somebody@here")):
        edit_of(config, old, Others.REFUSE)(now)
    assert edit_of(config, old, Others.TAKE)(now) == content(partner, A, **theirs)
    assert edit_of(config, old, Others.REPLACE)(now) == old.content


def test_an_old_file_does_not_move_a_client_back(config: Config, stream: dict[int, Version]) -> None:
    both = replace(A, vhosts=(VHOST, "w"), receives=(VHOST,))
    stream[1] = version(both, vhosts=both.vhosts)
    now = version(replace(both, receives=("w",)), after=stream[1], vhosts=both.vhosts)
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


def test_an_older_file_gets_what_others_did_too(config: Config) -> None:
    written(config, 1, A, B, NEW)
    removed = done_from(ADDED.version, version(A, C, after=ADDED.version))
    assert followed(config, removed, B.id) == (file_of(3, A, NEW, C), [])


def test_an_edit_of_the_same_client_stays_and_is_told_of(config: Config) -> None:
    written(config, 1, replace(A, blocked=True), B)
    file, (line,) = followed(config, done_from(FIRST, version(replace(A, editor="X"), B, after=FIRST)), A.id)
    assert file == file_of(2, replace(A, blocked=True, editor="X"), B)
    assert f"has an edit of {A.id} that is not applied yet" in line


def test_an_edit_of_the_same_key_leaves_the_file_as_it_is(config: Config) -> None:
    before = written(config, 1, replace(A, editor="mine"), B)
    file, (line,) = followed(config, done_from(FIRST, version(replace(A, editor="X"), B, after=FIRST)), A.id)
    assert file == before and f'{A.id}, editor: the file has "mine", the hub has "X"' in line


def test_the_comment_of_a_rule_stays_when_another_rule_comes(config: Config) -> None:
    path = config.directory.file
    written(config, 1, A, B)
    path.write_text(path.read_text() + '\n# by order of the ARS\n[[sharing.rule]]\nname = "mine"\nallow = false\n')
    theirs = version(A, B, after=FIRST, sharing=Policy(rule=(SharingRule("theirs", False),)))
    file, _ = followed(config, done_from(theirs, theirs))
    assert len(file.content.sharing.rule) == 2 and "# by order of the ARS\n[[sharing.rule]]" in path.read_text()


def test_after_the_first_version_the_file_knows_it(config: Config) -> None:
    written(config, 0, A, B)
    assert followed(config, done_from(None, version(A, B, C)), C.id)[0] == file_of(1, A, B, C)


def test_a_command_that_died_before_is_made_up_for(config: Config) -> None:
    """The second time there is no new version."""
    written(config, 1, A, B)
    done = done_from(ADDED.version, ADDED.version)
    assert followed(config, done, C.id) == (file_of(2, A, B, C), [])


def test_a_file_that_is_not_there_is_written_whole(config: Config) -> None:
    assert followed(config, ADDED, C.id) == (file_of(2, A, B, C), [])


@pytest.mark.parametrize("text", ["[[client", "client = [{ id = 'a' }]\n", "[[client]]\nid = 'a_b'\n"])
def test_a_file_that_cannot_be_changed_is_left_and_told_of(config: Config, text: str) -> None:
    path = config.directory.file
    path.write_text(text)
    said: list[str] = []
    follow(config, ADDED, [C.id], said.append)
    assert path.read_text() == text
    (line,) = said
    assert line.startswith(f"{path} does not say so yet") and "hubex topology apply --take" in line
    assert "\n" not in line
