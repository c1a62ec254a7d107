"""The list of components of a release is valid CycloneDX, and has what the locks have."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

pytestmark = pytest.mark.ci

ROOT = Path(__file__).parents[3]


def test_the_software_bill_of_materials_is_valid_and_lists_shipped_parts_but_no_dev_tools(
    tmp_path: Path,
) -> None:
    done = subprocess.run(
        [sys.executable, ROOT / ".ci/sbom.py", tmp_path], capture_output=True, text=True
    )
    assert (done.returncode, done.stderr) == (0, "")
    (file,) = tmp_path.glob("hubex-*.cdx.json")
    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(file.read_text()) is None
    bom = json.loads(file.read_text())
    listed = {each["bom-ref"]: each for each in bom["components"]}
    pins = re.findall(
        r"(?m)^([\w.-]+)==(\S+) (?!; sys_platform == 'win32')",
        (ROOT / "requirements/hub.lock").read_text(),
    )
    required = {
        ref
        for ref, each in listed.items()
        if ref.startswith("pkg:pypi/") and each["scope"] == "required"
    }
    assert required == {f"pkg:pypi/{name}@{version}" for name, version in pins}
    names = {each["name"] for each in listed.values()}
    assert names >= {
        "lit-html",
        "@codemirror/view",
        "@lezer/lr",
        "model pack v1",
        "model pack v2",
        "model pack v3",
    }
    assert names.isdisjoint({"esbuild", "pytest", "hatchling"})
    libraries = [each for each in listed.values() if each["type"] == "library"]
    assert [
        each["name"] for each in libraries if not (each.get("hashes") and each.get("licenses"))
    ] == []
    graph = {each["ref"]: each.get("dependsOn", []) for each in bom["dependencies"]}
    assert required <= {ref for needed in graph.values() for ref in needed}
