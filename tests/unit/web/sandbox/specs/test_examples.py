"""The examples: every field of every model, valid in both formats."""

import time

import orjson
import pytest

from admin.models.examples import example, whole
from admin.models.fields import Models
from tests.unit.validators.support import PACK_FOLDER, pack
from validators.case.warnings import contradictions_in
from validators.documents import judge

pytestmark = pytest.mark.ci


@pytest.mark.parametrize("name", ["v1", "v2", "v3"])
def test_each_generated_example_message_is_valid_and_has_every_field(name: str) -> None:
    models = Models(PACK_FOLDER.parent / name)
    for case in models.manifest.use_cases:
        body = example(models, case.root)
        assert pack(name).use_cases[case.root].validate(body).faults == ()
        assert pack(name).use_cases[case.root].validate(body).warnings == ()
        message = judge(pack(name), whole(models, case, "fr.health.samu1", "fr.health.samu2"))
        assert contradictions_in(message, pack(name), time.time(), "en") == []
        reading = pack(name).xml.read_file(pack(name).xml.write_case({case.root: body}))[0]
        assert (
            pack(name).use_cases[case.root].validate(orjson.loads(reading.json)[case.root]).faults
            == ()
        )
        for field in models.by_name[case.model].values():
            value = body
            for step in field.path:
                value = value[step]
                value = value[0] if isinstance(value, list) else value
