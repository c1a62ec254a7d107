"""Tests of reading, validating and editing the directory's file."""

import os
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from router.core.directory.clients import Client, Format, IdRules, Naming
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content
from router.core.directory.vhosts import HEALTH, Perimeter, Vhost
from router.directory.file import (
    DirectoryFile,
    DirectoryFileError,
    read_directory,
    read_directory_file,
    write_directory,
    write_directory_file,
)
from tests.unit.admin.topology.support import LINK

CLIENTS = (
    Client("fr.health.hub.samu050", editor='Éditeur "X" \\ \x7f'),
    Client(
        "fr.fire.nexsis.sdis-50",
        naming=Naming.FLAT,
        format=Format.JSON,
        test=True,
        vhosts=("15-nexsis_v1.9", "15-15_v2.0"),
    ),
)


def write(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "clients.toml"
    path.write_text(text, encoding="utf-8")
    return path


def faults(path: Path, *extra_ids: str) -> list[str]:
    with pytest.raises(DirectoryFileError) as caught:
        read_directory(path, IdRules(extra_ids=extra_ids))
    assert "\n" not in str(caught.value)
    return [str(fault) for fault in caught.value.faults]


def test_clients_written_to_the_directory_file_are_read_back_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "clients.toml"
    write_directory(path, CLIENTS)
    assert read_directory(path) == CLIENTS
    write_directory(path, ())
    assert read_directory(path) == ()


def test_writing_the_directory_file_omits_default_values(tmp_path: Path) -> None:
    path = tmp_path / "clients.toml"
    write_directory(path, (Client("a"), Client("b", test=True)))
    assert path.read_text() == '[[client]]\nid = "a"\n\n[[client]]\nid = "b"\ntest = true\n'


def test_rewriting_the_directory_file_keeps_its_header_comments_permissions_and_symlink(
    tmp_path: Path,
) -> None:
    path = write(tmp_path, "# ours\n# really\n\n[[client]]\nid = 'a' # gone\n")
    path.chmod(0o640)
    link = tmp_path / "link.toml"
    link.symlink_to(path)
    write_directory(link, (Client("b"),))
    assert link.is_symlink() and path.read_text() == '# ours\n# really\n\n[[client]]\nid = "b"\n'
    assert path.stat().st_mode & 0o777 == 0o640
    assert sorted(os.listdir(tmp_path)) == ["clients.toml", "link.toml"]


def test_a_failed_write_leaves_the_old_directory_file_intact(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = write(tmp_path, "[[client]]\nid = 'a'\n")

    def full(*_: object) -> None:
        raise OSError("no space left")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="no space"):
        write_directory(path, CLIENTS)
    assert read_directory(path) == (Client("a"),) and os.listdir(tmp_path) == ["clients.toml"]


def test_all_invalid_keys_and_values_of_the_directory_file_are_listed(tmp_path: Path) -> None:
    path = write(
        tmp_path,
        "[[client]]\nid='a'\nnaming='flatt'\neditr='x'\n[[client]]\nformat='yaml'\n[[client]]\nid='b'\ntest='yes'",
    )
    assert faults(path) == [
        "client[0].naming: is text; allowed: in-out, flat",
        "client[0].editr: unknown key; allowed: "
        "id, editor, naming, format, test, ordering, vhosts, receives, groups, blocked, "
        "max_message_bytes, speaks_for, "
        "phone, notices, acknowledges, real_peers, logins, key, force, reports, declines, email",
        "client[1].format: is text; allowed: json, xml",
        "client[1].id: is missing; allowed: text",
        "client[2].test: is text; allowed: true or false",
    ]


def test_the_directory_file_rejects_invalid_client_ids_unless_explicitly_allowed(
    tmp_path: Path,
) -> None:
    path = write(tmp_path, "[[client]]\nid='Fr_A'\n[[client]]\nid='b'\n[[client]]\nid='b'")
    first, second = faults(path)
    assert "'Fr_A'" in first and "'b'" in second
    assert len(faults(path, "Fr_A")) == 1


def test_a_missing_or_malformed_directory_file_is_rejected_with_the_reason(tmp_path: Path) -> None:
    assert "cannot be read" in faults(tmp_path / "clients.toml")[0]
    assert "is not TOML" in faults(write(tmp_path, "[[client]"))[0]
    assert "client: is a table" in faults(write(tmp_path, "[client]\nid='a'"))[0]


# ---- the sharing policy, and what is written by hand ---------------------------------------------

POLICY = """
[sharing]
exercise = ["group:north"]

# why
[[sharing.rule]]
name = "r"
allow = false
from = ["a"]   # the sender
use_cases = ["RC-EDA"]
"""


def test_the_sharing_policy_survives_a_rewrite_of_the_directory_file(tmp_path: Path) -> None:
    path = write(tmp_path, "[[client]]\nid='a'\ngroups=['north']\n" + POLICY)
    file = read_directory_file(path)
    assert file.content.sharing == SharingPolicy(
        ("group:north",), (SharingRule("r", False, ("a",), None, ("RC-EDA",)),)
    )
    write_directory(path, (*file.content.clients, Client("b")))
    assert read_directory_file(path).content == replace(
        file.content, clients=(*file.content.clients, Client("b"))
    )
    assert path.read_text().endswith(POLICY)


def test_an_invalid_sharing_policy_in_the_directory_file_is_rejected_with_its_path(
    tmp_path: Path,
) -> None:
    text = (
        "[[client]]\nid='a'\n[sharing]\nexercice=[]\n"
        "[[sharing.rule]]\nname='R'\nallow='no'\nform=['a']\n"
    )
    assert [fault.partition(";")[0] for fault in faults(write(tmp_path, text))] == [
        "sharing.exercice: unknown key",
        "sharing.rule[0].name: is text",
        "sharing.rule[0].allow: is text",
        "sharing.rule[0].form: unknown key",
    ]
    text = "[[client]]\nid='a'\n[[sharing.rule]]\nname='r'\nallow=true\nto=[]\n"
    (fault,) = faults(write(tmp_path, text))
    assert fault.startswith("sharing.rule[0].to: is empty")


def test_a_client_named_by_a_sharing_rule_can_be_removed_and_the_rule_stays(tmp_path: Path) -> None:
    rule = "[[sharing.rule]]\nname='r'\nallow=false\nfrom=['fr.health.a']\n"
    path = write(tmp_path, "[[client]]\nid='fr.health.a'\n[[client]]\nid='b'\n" + rule)
    write_directory(path, (Client("b"),))
    assert read_directory(path) == (Client("b"),)
    assert rule in path.read_text()


BY_HAND = """# the hub's clients

# Rouen
[[client]]
id = "a"
editor = "X" # until May

# Caen, by hand
# since 2024
[[client]]
id = "b"
vhosts = [
  "v", # the test
]

# Évreux
[[client]]
id = "c"
"""


def test_editing_the_directory_file_keeps_comments_with_their_client(tmp_path: Path) -> None:
    path = write(tmp_path, BY_HAND)
    a, b, c = read_directory(path)
    write_directory(path, (a, c, Client("d", format=Format.XML)))
    start, _, rest = BY_HAND.partition("# Caen")
    assert path.read_text() == start + "# Évreux" + rest.partition("# Évreux")[2] + (
        '\n[[client]]\nid = "d"\nformat = "xml"\n'
    )
    write_directory(path, (a, b, c))
    write_directory(
        path, (replace(a, editor="Y", max_message_bytes=4096), replace(c, editor="Z"), b)
    )
    assert read_directory(path) == (
        replace(a, editor="Y", max_message_bytes=4096),
        replace(c, editor="Z"),
        b,
    )
    assert (
        '# Rouen\n[[client]]\nid = "a"\neditor = "Y"\nmax_message_bytes = 4096\n'
        in path.read_text()
    )


def test_rewriting_the_directory_file_with_the_same_clients_changes_no_byte(tmp_path: Path) -> None:
    path = write(tmp_path, BY_HAND + POLICY.replace("group:north", "a"))
    before = path.read_bytes()
    write_directory(path, read_directory(path))
    assert path.read_bytes() == before


@pytest.mark.parametrize(
    "text, marked",
    [
        (BY_HAND, "version = 7\n\n" + BY_HAND),
        ("version = 6\n" + BY_HAND, "version = 7\n" + BY_HAND),
        ("# ours\n\n  version=6 # which\n" + BY_HAND, "# ours\n\nversion = 7 # which\n" + BY_HAND),
        ('client = [{ id = "a" }]\n', 'version = 7\n\nclient = [{ id = "a" }]\n'),
        ('[[client]]\nid = "a"\neditor = """\nversion = 6"""\n', None),
    ],
)
def test_the_version_number_is_written_above_all_tables_of_the_directory_file(
    tmp_path: Path, text: str, marked: str | None
) -> None:
    path = write(tmp_path, text)
    file = replace(read_directory_file(path), version=7)
    write_directory_file(path, file)
    assert read_directory_file(path) == file
    assert path.read_text() == (marked or "version = 7\n\n" + text)


@pytest.mark.parametrize(
    "text",
    [
        'client = [{ id = "a" }]\n',
        '[[client]]\nid = "a"\neditor = """\n[[client]]\n"""\n',
        '[[client]]\nid = "a"\nvhosts = [\n"x"\n]\n',
        "[[client]\n",
    ],
)
def test_a_directory_file_whose_layout_cannot_be_edited_is_left_unchanged_with_an_error(
    tmp_path: Path, text: str
) -> None:
    path = write(tmp_path, text)
    with pytest.raises(DirectoryFileError, match="cannot be changed by a command"):
        write_directory_file(path, DirectoryFile(1, Content((Client("a", vhosts=("y",)),))))
    assert path.read_text() == text


# ---- vhosts, perimeters and links ----------------------------------------------------------------

TABLES = """# ours

# in use
[[vhost]]
name = "v"
pack = "v2" # until May
perimeter = "15-15"

# for a trial
[[perimeter]]
name = "15-X"
use_cases = ["RS-EDA"]

# the fire service
[[link]]
client = "fr.fire.hub"
host = "mq.fire.example"
vhost = "v"
ca_file = "/ca.pem"
certificate_file = "/link.pem"

# Rouen
[[client]]
id = "a"
"""


@pytest.mark.parametrize(
    ("change", "old", "new"),
    [
        ({"vhosts": (Vhost("v", "v3", HEALTH),)}, 'pack = "v2" # until May', 'pack = "v3"'),
        (
            {"vhosts": (Vhost("v", "v2", HEALTH), Vhost("w", "v3", "15-X"))},
            "# for a trial",
            '[[vhost]]\nname = "w"\npack = "v3"\nperimeter = "15-X"\n\n# for a trial',
        ),
        ({"perimeters": (Perimeter("15-X", ()),)}, '["RS-EDA"]', "[]"),
        ({"links": (replace(LINK, port=1),)}, '"/link.pem"\n', '"/link.pem"\nport = 1\n'),
        ({"links": ()}, TABLES[TABLES.index("# the fire") : TABLES.index("# Rouen")], ""),
    ],
    ids=("a pack", "a new vhost", "a perimeter", "a link's port", "no link"),
)
def test_changing_one_table_of_the_directory_file_keeps_all_other_lines(
    tmp_path: Path, change: dict[str, Any], old: str, new: str
) -> None:
    path = write(tmp_path, TABLES)
    write_directory(path, read_directory(path), **change)
    assert path.read_text() == TABLES.replace(old, new)


def test_a_directory_file_with_all_kinds_of_tables_survives_a_write_and_read(
    tmp_path: Path,
) -> None:
    content = read_directory_file(write(tmp_path, TABLES)).content
    file = DirectoryFile(7, replace(content, links=(LINK, replace(LINK, vhost="w"))))
    write_directory_file(tmp_path / "new.toml", file)
    assert read_directory_file(tmp_path / "new.toml") == file


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        (
            "vhost = 1",
            "vhost: is a number; allowed: a list of tables with the keys name, pack, perimeter",
        ),
        ("[[vhost]]\nname = 'a'", "vhost[0].pack: is missing"),
        ("[[vhost]]\nname = 'a'\npack = '../x'", "vhost[0].pack: is text; allowed: text like"),
        (TABLES.replace("mq.fire.example", "mq/x?y"), "link[0].host: is text"),
        (TABLES.replace("/ca.pem", "ca.pem"), "link[0].ca_file: is text"),
    ],
)
def test_an_invalid_table_in_the_directory_file_is_rejected_with_its_path(
    tmp_path: Path, text: str, fault: str
) -> None:
    (found,) = faults(write(tmp_path, text))
    assert found.startswith(fault)


@pytest.mark.parametrize(
    ("text", "key"),
    [("shards = 4\n" + TABLES, "shards"), (TABLES + "budget_bytes = 1_000\n", "budget_bytes")],
    ids=["of the file", "of a client"],
)
def test_a_key_without_meaning_is_refused_by_name(tmp_path: Path, text: str, key: str) -> None:
    (found,) = faults(write(tmp_path, text))
    assert key in found
