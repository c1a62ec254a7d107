"""`hubex clients` where no broker is needed: the import of a deployed directory, and what is refused before."""

import json

import pytest

from router.core.clients import Client, Format, Naming
from router.core.vhosts import FIRE, HEALTH, Vhost
from router.settings.directory_file import read_directory, read_directory_file, write_directory
from tests.support.shell import Shell

CSV = "client_id;useXML;directCISU;editor\nfr.health.a;false;true;X\nfr.fire.b;true;false;Y\n"


def test_an_import_merges_and_says_what_it_did(shell: Shell) -> None:
    write_directory(shell.directory, [Client("fr.health.a")])
    shell.directory.write_text("version = 7\n\n" + shell.directory.read_text())
    (shell.folder / "old.csv").write_text(CSV, encoding="utf-8-sig")
    code, out, err = shell("clients", "import", "old.csv", "--vhost", "v")
    assert (code, err) == (0, "")
    assert out == ["~ fr.health.a", "+ fr.fire.b", f"{shell.directory}: 1 added, 1 changed, 0 as they were"]
    file = read_directory_file(shell.directory)
    assert file.version == 7, "it is applied by `topology apply`, like all that is written by hand"
    assert file.content.clients == (
        Client("fr.health.a", editor="X"),
        Client("fr.fire.b", editor="Y", naming=Naming.FLAT, format=Format.XML, vhosts=("v",), notices=False),
    )
    before = shell.directory.stat().st_ino
    code, out, _ = shell("clients", "import", "old.csv", "--vhost", "v")
    assert code == 0 and out == [f"{shell.directory}: 0 added, 0 changed, 2 as they were"]
    assert shell.directory.stat().st_ino == before


def test_an_import_needs_no_client_in_the_file(shell: Shell) -> None:
    write_directory(shell.directory, ())
    (shell.folder / "old.csv").write_text(CSV)
    assert shell("clients", "import", "old.csv", "--vhost", "v")[0] == 0
    assert len(read_directory(shell.directory)) == 2


def test_an_imported_health_client_keeps_all_perimeters_but_that_of_the_fire_service(shell: Shell) -> None:
    vhosts = tuple(Vhost(f"{perimeter}_v2.0", "v3", perimeter) for perimeter in (HEALTH, FIRE, "15-GPS"))
    write_directory(shell.directory, (), vhosts=vhosts)
    perimeters = [{"name": vhost.perimeter, "versions": ["2.0"]} for vhost in vhosts]
    clients = {"clients": [{"client_id": "fr.health.a", "perimeters": perimeters}]}
    (shell.folder / "clients.yaml").write_text(json.dumps(clients))
    assert shell("clients", "import", "clients.yaml")[0] == 0
    assert read_directory(shell.directory)[0].vhosts == ("15-15_v2.0", "15-GPS_v2.0")


def test_who_is_imported_is_on_the_vhosts_that_are_said_and_on_no_other(shell: Shell) -> None:
    vhosts = tuple(Vhost(name, "v3", HEALTH) for name in "vwx")
    write_directory(shell.directory, read_directory(shell.directory), vhosts=vhosts)
    (shell.folder / "old.csv").write_text(CSV.replace("fr.health.a", "fr.health.new"))
    before = read_directory(shell.directory)
    assert "give --vhost" in shell("clients", "import", "old.csv")[2]
    assert "unknown vhost 'y'" in shell("clients", "import", "old.csv", "--vhost", "v", "--vhost", "y")[2]
    assert read_directory(shell.directory) == before
    assert shell("clients", "import", "old.csv", "--vhost", "v", "--vhost", "w")[0] == 0
    assert read_directory(shell.directory)[-1].vhosts == ("v", "w")


@pytest.mark.parametrize(
    "content, told",
    [
        (b"fr.x;maybe;true;E\nfr.y;true;x;E\n", "line 1: useXML cannot be read"),
        (b"fr.x;true;true;\xe9\n", "old.csv: is not UTF-8"),
        (b"fr.health.a.in;true;true;E\n", "'fr.health.a.in'"),
        (None, "No such file"),
    ],
)
def test_a_wrong_import_changes_nothing(shell: Shell, content: bytes | None, told: str) -> None:
    before = shell.directory.read_bytes()
    if content is not None:
        (shell.folder / "old.csv").write_bytes(content)
    code, out, err = shell("clients", "import", "old.csv", "--vhost", "v")
    assert (code, out) == (2, []) and told in err and err.count("\n") == 1
    assert shell.directory.read_bytes() == before


def test_an_import_is_audited_once_or_not_done(shell: Shell) -> None:
    (shell.folder / "old.csv").write_text("fr.x;true;true;E\n")
    audit = shell.folder / "audit.log"
    audit.mkdir()
    code, _, err = shell("clients", "import", "old.csv", "--vhost", "v")
    assert code == 2 and "audit file" in err and len(read_directory(shell.directory)) == 2
    audit.rmdir()
    for _ in range(2):
        shell("clients", "import", "old.csv", "--vhost", "v")
    (line,) = map(json.loads, audit.read_text().splitlines())
    assert (line["action"], line["changes"]) == ("clients import", ["+ fr.x"])


@pytest.mark.parametrize(
    "arguments",
    [("add", "fr.health.x", "--vhost", "v"), ("remove", "x"), ("block", "x"), ("list",), ("move", "x", "--to", "v")],
)
def test_a_broker_that_is_not_there_is_one_line(shell: Shell, arguments: tuple[str, ...]) -> None:
    before = shell.directory.read_bytes()
    code, _, err = shell("clients", *arguments)
    assert code == 2 and err.startswith("hubex: ") and err.count("\n") == 1
    assert shell.directory.read_bytes() == before
