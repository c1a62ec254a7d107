"""The directory that a release has stored on the broker, and its file of clients, open whole."""

import shutil
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from router.core.directory.version import Version, next_version, with_blocked
from router.directory.file import DirectoryFile, read_directory_file, write_directory_file
from router.directory.reader import decode
from router.names import DEFAULT_HUB_ID
from tests.stored import fixtures
from tests.stored.directory.writer import SAMU, own_format
from tests.stored.values import differences, keys_in, keys_of_type, load

each_fixture = pytest.mark.parametrize("fixture", fixtures("directory"), ids=lambda each: each.name)
NEW_FORMAT = (
    "the directory or a pack's manifest has a new format, which older routers may not read: raise "
    "NEWEST_FORMAT in router/directory/release.py, use each new key in "
    "tests/stored/directory/writer.py, commit, and run "
    "`python -m tests.stored.write directory HEAD`"
)


def stored_version(fixture: Path) -> Version:
    return decode((fixture / "version.json").read_bytes())


@each_fixture
def test_a_stored_version_has_every_value_that_was_written(fixture: Path) -> None:
    written = load(fixture / "values.json")
    assert list(differences(written, stored_version(fixture))) == []


@each_fixture
def test_a_stored_version_gives_each_vhost_its_clients(fixture: Path) -> None:
    content = load(fixture / "values.json")["content"]
    directories = stored_version(fixture).directories(DEFAULT_HUB_ID)
    assert list(directories) == [vhost["name"] for vhost in content["vhosts"]]
    for client in content["clients"]:
        for vhost in client["vhosts"]:
            assert list(differences(client, directories[vhost].owners[client["id"]].client)) == []


@each_fixture
def test_the_next_version_keeps_every_value_of_a_stored_one(fixture: Path) -> None:
    written = load(fixture / "values.json")
    before = stored_version(fixture)
    after = next_version(before, before.content, by=before.by, at=before.at)
    stored = decode(msgspec.json.encode(after))
    written["number"] += 1
    assert list(differences(written, stored)) == []


@each_fixture
def test_a_file_of_clients_has_every_value_that_was_written(fixture: Path) -> None:
    version = load(fixture / "values.json")
    written = {"version": version["number"], "content": version["content"]}
    assert list(differences(written, read_directory_file(fixture / "clients.toml"))) == []


@each_fixture
def test_a_command_changes_one_client_in_a_file_and_keeps_the_rest(
    fixture: Path, tmp_path: Path
) -> None:
    file = Path(shutil.copy(fixture / "clients.toml", tmp_path))
    before = read_directory_file(file).content
    blocked = replace(before, clients=with_blocked(before.clients, SAMU, True))
    write_directory_file(file, DirectoryFile(7, blocked))

    written = load(fixture / "values.json")["content"]
    (changed,) = (client for client in written["clients"] if client["id"] == SAMU)
    changed["blocked"] = True
    assert list(differences(written, read_directory_file(file).content)) == []


def test_the_format_that_is_written_today_has_a_fixture_with_every_key() -> None:
    today = own_format()
    of_this_number = [
        each
        for each in fixtures("directory")
        if load(each / "format.json")["number"] == today["number"]
    ]
    assert of_this_number, NEW_FORMAT
    for fixture in of_this_number:
        stored = load(fixture / "version.json") | {"pack_digests": {}}  # its keys are data
        assert keys_in(stored) == keys_of_type(Version), NEW_FORMAT
        assert load(fixture / "format.json") == today, NEW_FORMAT
