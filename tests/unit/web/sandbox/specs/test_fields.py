"""What the specifications say of a field beyond its label."""

from pathlib import Path

from admin.models.fields import Models, parents
from admin.models.notes import MODELS, NOTES
from tests.unit.validators.published_form import published, run_import, written, xsds
from tests.unit.validators.support import PACK_FOLDER
from validators import load_pack


def test_each_specification_note_refers_to_an_existing_field() -> None:
    models = Models(PACK_FOLDER)
    names = {f".{model}.{name}" for model in MODELS for name in models.by_name[model]}
    assert [end for end in NOTES if not any(name.endswith(f".{end}") for name in names)] == []
    assert models.by_name["RS-EDA"]["patient.patientId"].note == NOTES["patient.patientId"]
    assert models.by_name["RS-EDA"]["decision.patientId"].note == NOTES["patientId"]


def test_an_imported_field_uses_its_title_as_label_and_its_description_as_note(
    tmp_path: Path,
) -> None:
    files = published(PACK_FOLDER)
    files["RS-DR.schema.json"]["properties"]["caseId"] |= {
        "title": "Dossier",
        "description": "À valoriser avec…",
    }
    load_pack(written(run_import(files, xsds(PACK_FOLDER)).files, tmp_path))
    field = Models(tmp_path).by_name["RS-DR"]["caseId"]
    assert (field.french, field.english, field.note[0]) == (
        "Dossier",
        "Dossier",
        "À valoriser avec…",
    )


def test_a_hierarchical_code_is_shown_with_the_labels_of_its_parent_codes() -> None:
    labels = {
        "C04.00.00": "fire",
        "C04.02.00": "building",
        "C04.02.01": "home",
        "SMUR": "team",
        "SMUR.PED": "child",
    }
    assert [parents(code, labels) for code in labels] == [
        [],
        ["fire"],
        ["fire", "building"],
        [],
        ["team"],
    ]
