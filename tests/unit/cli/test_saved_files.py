"""Tests that tables, folders and books give the clean result as people really save them."""

import json
import shutil
from hashlib import sha256
from pathlib import Path

import pytest

from deploy.pki.revocation import parse_source
from router.core.directory.clients import Client
from router.directory.file import DirectoryFileError, read_directory, write_directory
from router.settings.pack_cache import PackCache, pack_digest
from router.settings.pack_folders import shipped_packs
from tests.support.recette import PACK
from tests.support.shell import Shell
from validators.code_maps import read_csv
from web.sandbox.recette.book import OWN_BOOK, find_files, read_book

MAP = "from_cisu_to_rs_whats_happen"
HEADER = (
    "Champ;Balise;Version code reçu;Code reçu;Libellé reçu;Version code transmis;"
    "Code à transmettre;Libellé à transmettre;Observation"
)
ROW = "Nature;$.qualification.whatsHappen;1.9;C04.07.00;Feu;2.3;C04.08.00;Incendie;OK"
CLIENTS = ["client_id;useXML;directCISU;editor", "fr.health.samu010;true;false;Société, Paris"]
APPLE = b"\0\5\x16\7\0\2\0\0Mac OS X"


def reverse(line: str) -> str:
    return ";".join(reversed(line.split(";")))


@pytest.mark.parametrize(
    "lines",
    [
        [HEADER, ROW],
        [reverse(HEADER), reverse(ROW)],
        ["Codes, janvier", "", HEADER.upper().replace("É", "E"), ROW],
        ["Codes; janvier", "To label, TO, from, remark", 'Incendie, "C04.08.00", C04.07.00, vu'],
        ["SAMU76;;", "from;to;to_label", "C04.07.00;C04.08.00;Incendie", "from;to;to_label"],
        [";from;to;to_label", ";C04.07.00;C04.08.00;Incendie"],
    ],
)
def test_the_columns_of_a_code_table_go_by_their_titles(lines: list[str]) -> None:
    read = read_csv(MAP, "\r\n".join(lines))
    assert (read.maps, read.faults) == ({MAP: {"C04.07.00": ("C04.08.00", "Incendie")}}, [])


@pytest.mark.parametrize(
    ("lines", "fault"),
    [
        ([ROW, ROW], "has no header"),
        ([ROW, HEADER, ROW], "line 1 looks like data"),
        (["R36;;", "from;to;to_label"], "line 1 looks like data"),
        (["AUTRE;DIVERS;Autre", "from;to;to_label"], "line 1 looks like data"),
        ([HEADER.replace("Code reçu", "Ancien"), ROW], "lacks the column Code reçu"),
        (["from;to;to_label;To"], "has the column to twice"),
    ],
)
def test_a_code_table_whose_header_is_unclear_is_refused(lines: list[str], fault: str) -> None:
    read = read_csv(MAP, "\n".join(lines))
    assert not read.maps and fault in read.faults[0]


def imported(shell: Shell, lines: list[str]) -> tuple[int, str]:
    shell.directory.unlink()
    Path("in.csv").write_bytes("\r\n".join(lines).encode("utf-8-sig"))
    code, _, err = shell("clients", "import", "in.csv", "--vhost", "15-15_v2.1")
    return code, err


@pytest.mark.parametrize(
    "title",
    ["Clients;;;", "--- Clients ---;;;", "SAMU76;;;", "Du 04/01 : clients", "Hub, janvier", '""'],
)
@pytest.mark.parametrize("table", [CLIENTS, CLIENTS[1:], [*map(reverse, CLIENTS)]])
def test_a_title_above_a_list_of_clients_is_left_out(
    shell: Shell, title: str, table: list[str]
) -> None:
    assert imported(shell, [title, *table]) == (0, "")
    (client,) = read_directory(shell.directory)
    assert (client.id, client.editor) == ("fr.health.samu010", "Société, Paris")


@pytest.mark.parametrize("caption", ["Total;;;", "Région Normandie;;;"])
def test_a_subtitle_or_a_footer_never_becomes_a_client(shell: Shell, caption: str) -> None:
    code, err = imported(shell, [*CLIENTS, caption])
    assert code == 2 and "line 3" in err and not shell.directory.exists()


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"", "is empty"),
        (b"\xef\xbb\xbf\r\n", "is empty"),
        (CLIENTS[0].encode(), "the files list no client, at most a header"),
        (b"\0", "is not text"),
    ],
)
def test_an_import_of_no_client_names_its_cause(shell: Shell, content: bytes, cause: str) -> None:
    Path("in.csv").write_bytes(content)
    code, _, err = shell("clients", "import", "in.csv", "--vhost", "15-15_v2.1")
    assert code == 2 and cause in err and "--vhost is for" not in err


def test_a_subtitle_never_becomes_a_code() -> None:
    (fault,) = read_csv(MAP, "from;to;to_label\nSection 2;;\nR36;;").faults
    assert "line 2 is a title" in fault


def test_a_client_is_never_taken_for_a_title(shell: Shell) -> None:
    assert imported(shell, ["fr.health.samu020;;;", CLIENTS[1]]) == (0, "")
    assert len(read_directory(shell.directory)) == 2
    code, err = imported(shell, ["fr.health.samu020;;;", *CLIENTS])
    assert code == 2 and "line 1 looks like data" in err and not shell.directory.exists()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_a_command_rewrites_the_directory_without_garbling_it(
    tmp_path: Path, encoding: str
) -> None:
    file = tmp_path / "clients.toml"
    text = '# l’été\r\n[[client]]\r\nid = "fr.health.samu010"\r\neditor = "Cœur"\r\n'
    file.write_bytes(text.encode(encoding))
    write_directory(file, [*read_directory(file), Client("fr.health.samu020", editor="Łódź")])
    assert [each.editor for each in read_directory(file)] == ["Cœur", "Łódź"]
    assert "# l’été\n" in file.read_bytes().decode()


def test_a_directory_in_another_encoding_is_left_as_it_is(tmp_path: Path) -> None:
    file = tmp_path / "clients.toml"
    file.write_bytes(content := "# Société\n".encode("mac_roman"))
    with pytest.raises(DirectoryFileError, match="as text in UTF-8"):
        write_directory(file, [Client("fr.health.samu020")])
    assert file.read_bytes() == content


def test_a_source_of_urls_may_be_in_utf_16() -> None:
    assert parse_source("http://ca.test/a.crl\r\n".encode("utf-16")).urls == (
        "http://ca.test/a.crl",
    )


def test_leftovers_change_neither_a_pack_nor_a_folder_of_tables(shell: Shell) -> None:
    pack = shutil.copytree(shipped_packs() / "v3", Path("packs/copy"))
    Path(f"{MAP}.csv").write_text("from,to,to_label\nC04.07.00,C04.08.00,Incendie\n")
    for file in [*pack.rglob("*.json"), Path(f"{MAP}.csv")]:
        file.with_name(f"._{file.name}").write_bytes(APPLE)
        file.with_name(f"~${file.name}").write_bytes(APPLE)
    (pack / "__MACOSX").mkdir()
    (pack / "__MACOSX/manifest.json").write_bytes(APPLE)
    assert pack_digest(pack) == pack_digest(shipped_packs() / "v3")
    assert shell("schemas", "codes", ".", "--pack", "copy", "--name", "site")[0] == 0


def test_a_stored_digest_that_counts_leftovers_stays_valid(tmp_path: Path) -> None:
    pack = shutil.copytree(shipped_packs() / "v3", tmp_path / "copy")
    (pack / "._manifest.json").write_bytes(APPLE)
    stored = sha256()
    for file in sorted(pack.rglob("*.json")):
        content = file.read_bytes()
        stored.update(f"{file.relative_to(pack)} {len(content)}\n".encode() + content)
    packs = PackCache(tmp_path)
    assert packs.load("copy", stored.hexdigest())[0] == stored.hexdigest()
    assert packs.load("copy", "of another pack")[0] == pack_digest(pack)


def book_of(*files: str) -> str:
    steps = [{"id": at, "type": "send", "file": file} for at, file in enumerate(files)]
    cases = [{"label": "Détresse et fièvre à l’école", "steps": steps}]
    return json.dumps([{"categoryLabel": "15-15", "testCases": cases}], ensure_ascii=False)


@pytest.mark.parametrize(
    ("named", "present", "found"),
    [
        (["a/1.json", "b/1.json"], ["b/1.json"], {"b/1.json": "b/1.json"}),
        (["a/1.json"], ["b/1.json"], {}),
        (["1.json", "b/1.json"], ["b/1.json"], {"b/1.json": "b/1.json"}),
        (["a/1.json", "b/1.json"], ["1.json"], {}),
        (["1.json"], ["a/1.json", "b/1.json"], {}),
        (["1.json"], ["a/1.json", "__MACOSX/a/1.json"], {"1.json": "a/1.json"}),
        (["a\\1.json"], ["x/a/1.json", "x/b/1.json"], {"a\\1.json": "x/a/1.json"}),
        (["a/1.json"], ["1.json"], {"a/1.json": "1.json"}),
    ],
)
def test_a_step_never_gets_the_file_of_another(
    tmp_path: Path, named: list[str], present: list[str], found: dict[str, str]
) -> None:
    for name in present:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(name)
    files = find_files(book_of(*named).encode(), tmp_path)
    assert {name: content.decode() for name, content in files.items()} == found


def test_a_book_is_read_in_windows_1252_and_a_damaged_step_is_refused() -> None:
    text = book_of("f").encode("cp1252")
    message = (OWN_BOOK.parent / "doublon/01-RS-EDA.json").read_text("utf-8")
    book, _ = read_book("x", text, {"f": message.encode("utf-16")}, [PACK])
    assert book is not None and book.cases[0].label == "Détresse et fièvre à l’école"
    damaged = message.replace("è", "\ud83d").encode("utf-16", "surrogatepass")
    book, (finding,) = read_book("x", text, {"f": damaged}, [PACK])
    assert book is None and finding.text.startswith("f is not text in UTF-8")
