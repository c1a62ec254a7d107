"""Tests the JSON Schemas that vendors download: their verdicts, and what tools make of them."""

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path
from random import Random
from typing import Any

import jsonschema_rs
import orjson
import pytest

from admin.models.examples import whole
from admin.models.fields import Models
from router.settings.config import Config
from tests.support.needs import locked_in_node
from tests.support.specs import VHOSTS
from tests.unit.validators.generate import mutated, value_of
from tests.unit.validators.published_form import published, run_import, written, xsds
from tests.unit.validators.support import PACK_FOLDER, PACKS, dumped, message_of, read
from validators import load_pack
from web.sandbox.specs.asyncapi import document
from web.sandbox.specs.json_schema import of_messages, of_use_case
from web.sandbox.specs.samples import sample_message

pytestmark = pytest.mark.ci

MESSAGES = "messages"
SENDER = "fr.health.samu500"
RECIPIENT = "fr.health.samu440"
VALIDATE = """
const Ajv = require('ajv');
const addFormats = require('ajv-formats');
for (const [schema, samples] of JSON.parse(require('fs').readFileSync(0, 'utf8'))) {
  const validate = addFormats(new Ajv({ strict: true })).compile(schema);
  for (const sample of samples) console.log(validate(sample) || JSON.stringify(validate.errors));
}
"""
USE = """
import type { Envelope, RcEdaLocation } from './messages.js';
declare const received: Envelope;
const { message } = received.content[0].jsonContent.embeddedJsonContent;
const location: RcEdaLocation | undefined = message.createCase?.location;
// @ts-expect-error: the types know the codes
const kind: Envelope['distributionKind'] = 'Unheard';
// @ts-expect-error: a message has a use case
const empty: typeof message = {};
// @ts-expect-error: this use case has a header
const bare: typeof message = { createCase: message.createCase! };
"""


@pytest.fixture(scope="module", params=[*PACKS, "imported"])
def models(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Models:
    if request.param in PACKS:
        return Models(PACK_FOLDER.with_name(request.param))
    imported = run_import(published(PACK_FOLDER), xsds(PACK_FOLDER))
    return Models(written(imported.files, tmp_path_factory.mktemp("imported")))


@pytest.fixture(scope="module")
def downloads(models: Models) -> dict[str, Any]:
    """The schema of whole messages, and that of each use case by its root element."""
    cases = {case.root: of_use_case(models, case.root) for case in models.manifest.use_cases}
    return {MESSAGES: of_messages(models), **cases}


@pytest.fixture(scope="module")
def samples(models: Models) -> dict[str, list[Any]]:
    """Valid samples for each of the downloads: the pages' example, the kit's, and random ones."""
    pack = load_pack(models.folder)
    chance = Random(0)
    found: dict[str, list[Any]] = {MESSAGES: []}
    for case in models.manifest.use_cases:
        messages = [
            orjson.loads(whole(models, case, SENDER, RECIPIENT)),
            orjson.loads(sample_message(models, pack, case, SENDER, RECIPIENT, "0123abcd")),
        ]
        bodies = [message_of(each)[case.root] for each in messages]
        bodies += [value_of(pack.use_cases[case.root].node, chance) for _ in range(3)]
        found[MESSAGES] += messages
        found[case.root] = [{case.root: body} for body in bodies]
    return found


@pytest.fixture(scope="module")
def tools(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return locked_in_node(tmp_path_factory.mktemp("node"))


def run(folder: Path, *command: str | Path, given: bytes = b"") -> str:
    done = subprocess.run(command, cwd=folder, input=given, capture_output=True)
    assert (done.returncode, done.stderr) == (0, b""), (done.stdout + done.stderr).decode()[:3000]
    return done.stdout.decode()


def titles(schema: Any) -> Iterator[str]:
    if isinstance(schema, dict):
        if isinstance(schema.get("title"), str):
            yield schema["title"]
        for each in schema.values():
            yield from titles(each)


# ---- verdicts ------------------------------------------------------------------------------------


def verdicts(models: Models, original: Any, download: Any, values: list[Any]) -> Counter[bool]:
    """Count the verdicts on which a download agrees with a schema made of the pack's own files."""
    by_pack = jsonschema_rs.Draft7Validator(
        original,
        base_uri="pack:///",
        retriever=lambda uri: read(models.folder / uri.removeprefix("pack:///")),
        validate_formats=True,
    )
    by_download = jsonschema_rs.Draft7Validator(download, validate_formats=True)
    for value in values:
        assert by_download.is_valid(value) == by_pack.is_valid(value), value
    return Counter(map(by_pack.is_valid, values))


def test_each_download_judges_valid_and_mutated_samples_as_the_pack_does(
    models: Models, downloads: dict[str, Any], samples: dict[str, list[Any]]
) -> None:
    originals = {MESSAGES: {"$ref": models.manifest.envelope.file}} | {
        case.root: {
            "type": "object",
            "required": [case.root],
            "properties": {case.root: {"$ref": case.file}},
        }
        for case in models.manifest.use_cases
    }
    chance = Random(0)
    for name, original in originals.items():
        valid = samples[name]
        changed = [mutated(deepcopy(each), chance, 1) for each in valid for _ in range(50)]
        assert verdicts(models, original, downloads[name], valid) == {True: len(valid)}, name
        assert verdicts(models, original, downloads[name], changed)[False], name


def test_a_message_has_one_use_case_and_the_header_that_the_pack_asks_of_it(
    models: Models, downloads: dict[str, Any], samples: dict[str, list[Any]]
) -> None:
    """The download words these rules differently from the pack, so every combination is tried."""
    cases = models.manifest.use_cases
    root = next(case.root for case in cases if case.header)
    envelope = next(each for each in samples[MESSAGES] if root in message_of(each))
    header = {name: value for name, value in message_of(envelope).items() if name != root}
    contents = [{}, *(samples[case.root][0] for case in cases), *({c.root: 5} for c in cases)]
    values = []
    for start in ({}, header, header | {"sentAt": 5}):
        for index, first in enumerate(contents):
            for second in contents[index:]:
                content = {"embeddedJsonContent": {"message": start | first | second}}
                values.append(envelope | {"content": [{"jsonContent": content}]})
    original = {"$ref": models.manifest.envelope.file}
    seen = verdicts(models, original, downloads[MESSAGES], values)
    assert min(seen[True], seen[False]) >= len(cases)


# ---- names and labels ----------------------------------------------------------------------------


def test_the_types_of_the_models_have_the_names_of_the_asyncapi_document(
    config: Config, models: Models, downloads: dict[str, Any]
) -> None:
    in_asyncapi = document(models, config, VHOSTS, None)["components"]["schemas"]
    for case in models.manifest.use_cases:
        for key, schema in downloads[case.root]["definitions"].items():
            assert set(titles(schema)) <= set(titles(in_asyncapi[key]))
    assert downloads["createCase"]["definitions"]["RC-EDA.location"]["title"] == "RcEdaLocation"


def test_a_description_has_the_french_label_then_the_english_one_and_the_code_list() -> None:
    definitions = of_use_case(Models(PACK_FOLDER), "createCase")["definitions"]
    field = definitions["RC-EDA.location"]["properties"]["locLabel"]
    assert field == {"description": "Libellé du lieu\nLabel of the location", "type": "string"}
    codes = definitions["codes.RC-EDA.contact.type"]
    assert codes["description"].endswith("\nNomenclature : HubSante.typeCom")


def test_a_field_that_is_named_like_an_annotation_is_kept(tmp_path: Path) -> None:
    files = published(PACK_FOLDER)
    added = dict.fromkeys(("title", "description", "example"), {"type": "boolean"})
    files["RC-REF.schema.json"]["properties"] |= added
    models = Models(written(run_import(files, xsds(PACK_FOLDER)).files, tmp_path))
    fields = of_use_case(models, "reference")["definitions"]["RC-REF"]["properties"]
    assert {name: fields[name] for name in added} == added


# ---- vendors' tools ------------------------------------------------------------------------------


@pytest.mark.long
def test_ajv_loads_each_download_in_strict_mode_and_accepts_each_sample(
    tools: Path, downloads: dict[str, Any], samples: dict[str, list[Any]]
) -> None:
    pairs = [(schema, samples[name]) for name, schema in downloads.items()]
    printed = run(tools.parent, "node", "-e", VALIDATE, given=dumped(pairs))
    assert printed.splitlines() == ["true"] * sum(map(len, samples.values()))


def test_generated_typescript_compiles_has_no_numbered_name_and_takes_each_sample(
    tools: Path, downloads: dict[str, Any], samples: dict[str, list[Any]], tmp_path: Path
) -> None:
    written({f"{name}.json": schema for name, schema in downloads.items()}, tmp_path / "schemas")
    run(tmp_path, tools / ".bin/json2ts", "--input", "schemas", "--output", "types")
    types = tmp_path / "types"
    for name, schema in downloads.items():
        code = (types / f"{name}.d.ts").read_text("utf-8")
        declared = re.findall(r"^export (?:interface|type) (\w+)", code, re.MULTILINE)
        # A model's own name may have a digit, such as `object1Level2`. The generator must add none.
        assert schema["title"] in declared
        assert set(declared) <= set(titles(schema))
        (types / f"{name}.samples.ts").write_text(
            f"import type {{ {schema['title']} }} from './{name}.js';\n"
            f"const samples: {schema['title']}[] = {dumped(samples[name]).decode()};\n",
            "utf-8",
        )
    (types / "use.ts").write_text(USE)
    run(types, tools / ".bin/tsc", "--strict", "--noEmit", *types.iterdir())
