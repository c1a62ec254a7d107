"""The AsyncAPI documents as Modelina, the standard's own generator, turns them into Java."""

import os
import subprocess
from pathlib import Path

import orjson
import pytest

from admin.models.fields import Models
from router.settings.config import Config
from tests.support.needs import in_node, installed
from tests.support.specs import VHOSTS
from tests.unit.validators.support import PACK_FOLDER, PACKS
from web.sandbox.specs.asyncapi import document

pytestmark = pytest.mark.long

JACKSON = ("jackson-databind", "jackson-core", "jackson-annotations")
JARS = (
    *(f"com.fasterxml.jackson.core:{name}:2.17.2" for name in JACKSON),
    "com.fasterxml.jackson.datatype:jackson-datatype-jsr310:2.17.2",
)
GENERATE = """
const { JavaFileGenerator, JAVA_JACKSON_PRESET } = require('@asyncapi/modelina');
const generator = new JavaFileGenerator({ presets: [JAVA_JACKSON_PRESET], collectionType: 'List' });
const api = JSON.parse(require('fs').readFileSync('asyncapi.json', 'utf8'));
generator.generateToFiles(api, 'hub', { packageName: 'hub' }, true);
"""
READ = """
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.databind.*;
import java.io.File;

public class Read {
    public static void main(String[] classes) throws Exception {
        ObjectMapper json = new ObjectMapper().findAndRegisterModules()
            .setSerializationInclusion(JsonInclude.Include.NON_NULL)
            .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
            .disable(DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE);
        for (String each : classes) {
            String name = each.split("=")[0];
            Object read = json.readValue(new File(name + ".json"),
                Class.forName("hub." + each.split("=")[1]));
            json.writeValue(new File(name + ".again.json"), read);
        }
    }
}
"""


@pytest.fixture(scope="module")
def tools(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("generator")
    in_node(folder, "@asyncapi/modelina@5")
    for jar in JARS:
        installed(
            [
                "mvn",
                "-B",
                "-q",
                "dependency:copy",
                f"-Dartifact={jar}",
                f"-DoutputDirectory={folder}",
            ],
            jar,
        )
    return folder


@pytest.mark.parametrize("name", PACKS)
def test_java_classes_generated_from_asyncapi_round_trip_each_example(
    config: Config, tools: Path, tmp_path: Path, name: str
) -> None:
    def run(*command: str) -> None:
        environment = os.environ | {
            "NODE_PATH": str(tools / "node_modules"),
            "CLASSPATH": f".{os.pathsep}{tools}/*",
        }
        done = subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr[:3000]

    api = document(Models(PACK_FOLDER.parent / name), config, VHOSTS, None)
    messages = api["components"]["messages"]
    examples = {
        model: each["examples"][0]["payload"]
        for model, each in messages.items()
        if "examples" in each
    }
    classes = [
        f"{model}="
        + messages[model if model in ("RC-REF", "RS-ERROR") else "any"]["payload"]["title"]
        for model in examples
    ]
    for title, content in {"asyncapi": api, **examples}.items():
        (tmp_path / f"{title}.json").write_bytes(orjson.dumps(content))
    (tmp_path / "Read.java").write_text(READ)
    run("node", "-e", GENERATE)
    run("javac", "-encoding", "UTF-8", "Read.java", *map(str, (tmp_path / "hub").iterdir()))
    run("java", "Read", *classes)
    for title, example in examples.items():
        assert orjson.loads((tmp_path / f"{title}.again.json").read_bytes()) == example, title
