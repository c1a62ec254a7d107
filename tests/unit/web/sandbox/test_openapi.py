"""The OpenAPI document and docs/reference/test-api.md promise the same."""

import json
import re
from pathlib import Path

from tests.support.hub import CHECKOUT
from tests.support.pages import page
from tests.support.web_server import config_without_hub, pages_served


def test_the_document_needs_no_invitation_and_the_page_has_each_of_its_names(
    tmp_path: Path,
) -> None:
    config = config_without_hub(tmp_path)
    with pages_served(config):
        status, text = page(config.ihm.port, "/api/openapi.json")
    assert status == 200
    document = json.loads(text)
    schemas = document["components"]["schemas"]
    assert set(re.findall(r'"#/components/schemas/(\w+)"', text)) == schemas.keys()
    operations = [each for methods in document["paths"].values() for each in methods.values()]
    names = {each["name"] for operation in operations for each in operation["parameters"]}
    for schema in schemas.values():
        names |= {*schema.get("properties", ()), *schema.get("enum", ())}
    reference = (CHECKOUT / "docs/reference/test-api.md").read_text("utf-8")
    assert names - {"client"} <= set(re.findall(r'[`"?](\w+)(?=[`"=])', reference))
