"""Deployed directories: the CSV in its variants, and the newer `clients.yaml`."""

import pytest

from router.core.clients import Client, Format, IdRules, Naming
from router.settings.directory_file import DirectoryFileError
from router.settings.directory_import import import_clients_yaml, import_deployed_csv

CSV = "client_id;useXML;directCISU;editor\nfr.health.a;false;true;X\nfr.fire.b;TRUE;0;Y et Z\n"
IMPORTED = (
    Client("fr.health.a", editor="X", naming=Naming.FLAT, format=Format.JSON, vhosts=("v", "fire"), notices=False),
    Client("fr.fire.b", editor="Y et Z", naming=Naming.FLAT, format=Format.XML, vhosts=("v",), notices=False),
)


@pytest.mark.parametrize(
    "text",
    [
        CSV,
        "\ufeff" + CSV.replace("\n", "\r\n"),
        CSV.replace("false", "No").replace("TRUE", "1").replace("true", "yes"),
        CSV.replace("false", "non").replace("TRUE", "Oui"),
        CSV.split("\n", 1)[1],
        CSV.replace("\n", "\n\n") + ";;;\n",
        CSV.replace("fr.health.a;false", ' fr.health.a ; "false" ').replace(' "false" ', '"false"'),
        "CLIENT_ID;usexml;DirectCisu;editor\n" + CSV.split("\n", 1)[1],
        "editor;client_id;directCISU;useXML\nX;fr.health.a;true;false\nY et Z;fr.fire.b;0;TRUE",
    ],
)
def test_the_deployed_csv_in_its_variants(text: str) -> None:
    assert import_deployed_csv(text, ("v",), fire_vhosts=("fire",)) == IMPORTED


def test_all_wrong_lines_are_listed() -> None:
    text = "client_id;useXML;directCISU;editor\na;maybe;;X\nb;true;false\nc;true;false;X;Y\nd;true;false;X\n"
    with pytest.raises(DirectoryFileError) as caught:
        import_deployed_csv(text, ("v",))
    assert [str(fault).partition(";")[0] for fault in caught.value.faults] == [
        "line 2: useXML and directCISU cannot be read",
        "line 3: has 3 fields",
        "line 4: has 5 fields",
    ]


def test_wrong_ids_are_listed_with_their_lines() -> None:
    text = "Fr_A;true;false;X\nb;true;false;X\nb;true;false;X\nhub.x;true;false;X\n"
    with pytest.raises(DirectoryFileError) as caught:
        import_deployed_csv(text, ("v",))
    assert [str(fault).partition(":")[0] for fault in caught.value.faults] == ["line 1", "line 4", "line 3"]
    assert len(import_deployed_csv(text.splitlines()[0], ("v",), IdRules(extra_ids=("Fr_A",)))) == 1


def test_another_header_is_refused() -> None:
    with pytest.raises(DirectoryFileError, match="line 1: is not the expected header"):
        import_deployed_csv("client_id;xml\na;true\n", ("v",))


def test_broken_quotes_are_refused_with_their_line() -> None:
    with pytest.raises(DirectoryFileError, match="line 2: is not CSV"):
        import_deployed_csv('a;true;false;X\n"b"c;true;false;X\n', ("v",))


def test_an_empty_text_has_no_clients() -> None:
    assert import_deployed_csv("", ("v",)) == ()


# ---- clients.yaml --------------------------------------------------------------------------------

PERIMETERS = {"15-15_v1.5": "15-15", "15-15_v2.1": "15-15", "15-nexsis_v1.9": "15-18"}
YAML = """
clients:
  - client_id: fr.health.a
    common_name: a
    perimeters: [{name: '15-15', versions: ['1.5', '2.1']}, {name: '15-nexsis', versions: ['1.9']}]
    useXML: true
    editor: X
  - client_id: fr.health.direct
    perimeters: [{name: 15-15, versions: [2.1]}, {name: 15-nexsis, versions: [1.9]}, {name: 15-gps, versions: [1.3]}]
    directCisu: true
  - client_id: fr.fire.b
    perimeters: [{name: 15-nexsis, versions: [1.9]}]
majorModelVersionPerVhost: {15-15_v1.5: v1}
"""


def test_each_client_is_on_the_vhosts_of_its_perimeters_and_versions() -> None:
    assert import_clients_yaml(YAML, PERIMETERS) == (
        Client(
            "fr.health.a",
            "X",
            Naming.FLAT,
            Format.XML,
            vhosts=("15-15_v1.5", "15-15_v2.1"),
            receives=("15-15_v2.1",),
            notices=False,
        ),
        Client(
            "fr.health.direct", "", Naming.FLAT, Format.JSON, vhosts=("15-15_v2.1", "15-nexsis_v1.9"), notices=False
        ),
        Client("fr.fire.b", "", Naming.FLAT, Format.JSON, vhosts=("15-nexsis_v1.9",), notices=False),
    )


def test_a_client_without_a_vhost_and_another_file_are_refused() -> None:
    with pytest.raises(DirectoryFileError, match="fr.fire.b: is on no vhost of the directory; allowed: 15-15_v2.1"):
        import_clients_yaml(YAML, {"15-15_v2.1": "15-15"})
    for text in ("clients: 1", "a: [", "[]"):
        with pytest.raises(DirectoryFileError, match="cannot be read"):
            import_clients_yaml(text, PERIMETERS)
