"""`hubex schemas show` and `diff`: the models in a terminal."""

import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest

from router.settings.pack_folders import shipped_packs
from tests.support.shell import Shell

pytestmark = pytest.mark.ci


def test_schemas_show_prints_the_fields_of_a_message_type_with_their_labels(shell: Shell) -> None:
    code, out, _ = shell("schemas", "show", "RC-REF")
    assert code == 0
    assert [re.split(" {2,}", line.strip()) for line in out[1:3]] == [
        ["distributionID", "1", "texte", "Identifiant du message"],
        ["refused", "0..1", "oui ou non", "Refusé"],
    ]
    _, english, _ = shell("schemas", "show", "reference", "--xml", "--lang", "en")
    assert english[0].endswith("<reference>  urn:emergency:eda:1.9:reference")
    assert "xs:boolean  Refused" in english[2]


def test_schemas_show_prints_the_xml_path_and_codes_of_a_field(shell: Shell) -> None:
    _, out, _ = shell("schemas", "show", "RC-EDA", "qualification.locationKind.code")
    assert (
        "  XML   /createCase/qualification/locationKind/code  urn:emergency:eda:1.9:createCase"
        in out
    )
    assert "  codes HubSante.lieu : un autre donne un avertissement" in out
    assert "    L01.01.00  Maison particulière, pavillon" in out
    _, out, _ = shell("schemas", "show", "RC-EDA", "qualification.victims.count")
    assert "  codes HubSante.nbVictimes : tout autre est refusé" in out


def test_schemas_diff_counts_the_changes_and_fails_on_those_that_break_senders(
    shell: Shell,
) -> None:
    code, out, _ = shell("schemas", "diff", "v2", "v3", "--lang", "en")
    assert code == 1 and out[0] == "v2 → v3"
    assert "  RS-ER resource.vehicleType  becomes required" in out
    code, printed, _ = shell("schemas", "diff", "v2", "v3", "--format", "json")
    changes = json.loads(printed[0])
    assert code == 1 and out[1:4] == [
        f"{_count(changes, True, True):>5}  breaks senders and recipients",
        f"{_count(changes, True, False):>5}  breaks senders",
        f"{_count(changes, False, True):>5}  breaks recipients",
    ]
    _, document, _ = shell("schemas", "diff", "v2", "v3", "--format", "markdown")
    assert "| RS-ER | `resource.vehicleType` | devient obligatoire |" in document


def _count(changes: list[dict[str, Any]], senders: bool, recipients: bool) -> int:
    return sum(
        (each["breaks_senders"], each["breaks_recipients"]) == (senders, recipients)
        for each in changes
    )


def test_schemas_diff_of_a_model_pack_with_itself_shows_no_change(shell: Shell) -> None:
    assert shell("schemas", "diff", "v3", "v3")[:2] == (0, ["v3 → v3 : rien ne change"])


def test_schemas_show_suggests_similar_names_for_an_unknown_message_type_or_field(
    shell: Shell,
) -> None:
    code, _, err = shell("schemas", "show", "RC-EDB")
    assert code == 2 and err.startswith("hubex: pack 'v3' has no model 'RC-EDB': RC-EDA, ")
    code, _, err = shell("schemas", "show", "RC-EDA", "qualification.victim")
    assert code == 2 and err.startswith(
        "hubex: RC-EDA has no field 'qualification.victim': qualification.victims, "
    )
    code, _, err = shell("schemas", "diff", "v2", "v4")
    assert code == 2 and err.endswith("there are: v1, v2, v3\n")


def test_schemas_show_falls_back_to_field_names_when_a_model_pack_has_no_labels(
    shell: Shell, tmp_path: Path
) -> None:
    def bare(value: Any) -> Any:
        if isinstance(value, dict):
            return {
                name: bare(each)
                for name, each in value.items()
                if name not in ("title", "description")
            }
        return [bare(each) for each in value] if isinstance(value, list) else value

    folder = Path(shutil.copytree(shipped_packs() / "v3", tmp_path / "packs" / "bare"))
    for file in (*folder.glob("*.schema.json"), *folder.glob("codes/*.json")):
        file.write_text(json.dumps(bare(json.loads(file.read_text()))))
    _, out, _ = shell("schemas", "show", "RC-REF", "--pack", "bare")
    assert out[1].split() == ["distributionID", "1", "texte", "distributionID"]


def test_hubex_asyncapi_prints_one_json_document(shell: Shell) -> None:
    code, out, _ = shell("asyncapi")
    made = json.loads("\n".join(out))
    assert code == 0 and made["asyncapi"] == "3.0.0" and made["servers"].keys() == {"v"}
    assert shell("asyncapi", "--pack", "v9")[0] == 2
    code, out, err = shell("asyncapi", "--client", "fr.health.a")
    # A client's names are in the directory on the broker.
    assert (code, out) == (2, []) and "127.0.0.1:1" in err


def test_building_the_specification_site_refuses_an_output_folder_that_is_not_empty(
    shell: Shell,
) -> None:
    code, _, err = shell("specs", "build", ".")
    assert (code, err) == (2, "hubex: .: is not empty: name a new or empty folder\n")
