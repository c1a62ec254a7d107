"""The AsyncAPI documents as the standard's own parser reads them."""

import json
import os
import subprocess
from pathlib import Path

import orjson
import pytest

from admin.models.fields import Models
from router.core.directory.clients import Client, Format, Naming
from router.settings.config import Config
from tests.support.hub import CHECKOUT, HUBEX
from tests.support.needs import in_node
from tests.support.specs import VHOSTS
from tests.unit.validators.published_form import published, written, xsds
from tests.unit.validators.support import PACK_FOLDER, PACKS
from web.sandbox.specs.asyncapi import document
from web.sandbox.specs.site import SpecsSite

pytestmark = pytest.mark.long

PARSE = """
const { Parser } = require('@asyncapi/parser');
const { readFileSync } = require('fs');
(async () => {
  for (const file of process.argv.slice(1)) {
    const { diagnostics } = await new Parser().parse(readFileSync(file, 'utf8'));
    for (const each of diagnostics.filter((found) => found.severity === 0)) {
      console.log(file, each.path.join('.'), each.message);
    }
  }
})();
"""


def test_the_official_asyncapi_parser_accepts_every_generated_document(
    config: Config, tmp_path: Path
) -> None:
    """This covers every pack, an imported pack with an extra code and field, and an XML client."""
    changed = (
        json.dumps(published(PACK_FOLDER))
        .replace('"RECU"', '"ARRIVE"')
        .replace('"refused"', '"declined"')
    )
    models = written(json.loads(changed) | xsds(PACK_FOLDER), tmp_path / "published")
    arguments = (
        "schemas",
        "import",
        str(models),
        "--name",
        "next",
        "--config",
        str(tmp_path / "hubex.toml"),
    )
    subprocess.run([*HUBEX, *arguments], cwd=CHECKOUT, check=True, capture_output=True)
    imported = tmp_path / "packs" / "next"
    documents = []
    for each in (*(Models(PACK_FOLDER.parent / name) for name in PACKS), Models(imported)):
        documents.append(tmp_path / f"{each.folder.name}.json")
        documents[-1].write_bytes(orjson.dumps(document(each, config, VHOSTS, None)))
    text = documents[-1].read_bytes()
    assert b'"ARRIVE"' in text and b'"declined"' in text and b'"refused"' not in text
    documents.append(tmp_path / "client.json")
    client = Client("fr.fire.b", naming=Naming.FLAT, format=Format.XML)
    documents[-1].write_bytes(orjson.dumps(document(Models(PACK_FOLDER), config, VHOSTS, client)))
    site = SpecsSite(config, VHOSTS)  # the pages have it too
    assert b'"ARRIVE"' in site.read("data/next/codes.json") and b"ARRIVE" in site.read(
        "data/v3-next.json"
    )
    assert b'"declined"' in site.read("data/next/models.json")
    modules = in_node(tmp_path / "node", "@asyncapi/parser@3")
    done = subprocess.run(
        ["node", "-e", PARSE, *map(str, documents)],
        env={**os.environ, "NODE_PATH": str(modules)},
        capture_output=True,
    )
    assert (done.returncode, done.stdout.decode(), done.stderr.decode()) == (0, "", "")
