"""Writes the release's list of components, in CycloneDX: .venv/bin/python .ci/sbom.py [FOLDER]

Names, versions and hashes are those of the lock files. Python's locks have no licences and no
graph: these come from the installed packages, which must be the locked ones. The same checkout
gives the same list, but for its date and id.
"""

import base64
import json
import re
import sys
import tomllib
from collections.abc import Iterable, Iterator
from importlib.metadata import Distribution, distribution
from pathlib import Path
from typing import Any, Final

from cyclonedx.contrib.license.factories import LicenseFactory
from cyclonedx.model import HashAlgorithm, HashType, Property
from cyclonedx.model.bom import Bom
from cyclonedx.model.component import Component, ComponentScope, ComponentType
from cyclonedx.output import make_outputter
from cyclonedx.schema import OutputFormat, SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from packageurl import PackageURL
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from router.settings.pack_cache import pack_digest

ROOT: Final = Path(__file__).parents[1]
SCHEMA: Final = SchemaVersion.V1_6
LOCKS: Final = {
    "requirements/otel.lock": ComponentScope.OPTIONAL,
    "requirements/hub.lock": ComponentScope.REQUIRED,
}
"""The lock files of an installation. For a package that is in both, the later file counts."""
_PIN: Final = re.compile(
    r"^([\w.-]+)==(\S+)(?: ; ([^\\]+))?((?:\s*\\\s+--hash=sha256:\w+)+)", re.MULTILINE
)


def components() -> Bom:
    """Return hubex with its Python packages, its vendored JavaScript and its model packs."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    licences = [LicenseFactory().make_from_string(project["license"])]
    hubex = Component(
        type=ComponentType.APPLICATION,
        name="hubex",
        version=project["version"],
        bom_ref="hubex",
        licenses=licences,
    )
    bom = Bom()
    bom.metadata.component = hubex
    direct = [*project["dependencies"], *project["optional-dependencies"]["otel"]]
    packs = list(_packs())
    bom.components.update(packs)
    bom.register_dependency(hubex, [*_add_python(bom, direct), *_add_javascript(bom), *packs])
    return bom


def _add_python(bom: Bom, direct: list[str]) -> list[Component]:
    """Add the lock files' packages to the list, and return hubex's direct dependencies.

    The script exits if an installed package has another version than the locked one.
    """
    found: dict[str, Component] = {}
    for lock, scope in LOCKS.items():
        for name, version, marker, hashes in _PIN.findall((ROOT / lock).read_text()):
            if not marker or Requirement(f"{name}; {marker}").marker.evaluate():  # type: ignore[union-attr]
                installed = distribution(name)
                if installed.version != version:
                    sys.exit(
                        f"{name} {installed.version} is installed, not {version}: "
                        "run ./hubex test --version"
                    )
                digests = [
                    (HashAlgorithm.SHA_256, digest)
                    for digest in re.findall(r"sha256:(\w+)", hashes)
                ]
                purl = PackageURL("pypi", name=name, version=version)
                found[canonicalize_name(name)] = _library(
                    name, purl, digests, _licences(installed), scope
                )

    def among_found(requirements: Iterable[str]) -> list[Component]:
        wanted = [
            each
            for each in map(Requirement, requirements)
            if not each.marker or each.marker.evaluate()
        ]
        return [found[name] for each in wanted if (name := canonicalize_name(each.name)) in found]

    bom.components.update(found.values())
    for name, component in found.items():
        bom.register_dependency(component, among_found(distribution(name).requires or ()))
    return among_found(direct)


def _licences(installed: Distribution) -> list[str]:
    """Return a package's licences.

    They are taken from its SPDX expression, else from its classifiers, else from the first line of
    its licence text.
    """
    about = installed.metadata
    classified = [
        each.rpartition(" :: ")[2]
        for each in about.get_all("Classifier", [])
        if each.startswith("License")
    ]
    return (
        about.get_all("License-Expression")
        or classified
        or "".join(about.get_all("License", [])).splitlines()[:1]
    )


def _add_javascript(bom: Bom) -> list[Component]:
    """Add the JavaScript packages of web/vendor to the list, and return the direct dependencies."""
    locked: dict[str, Any] = json.loads((ROOT / "web/vendor/package-lock.json").read_text())[
        "packages"
    ]
    own = locked.pop("")
    entries = {
        path.rpartition("node_modules/")[2]: entry
        for path, entry in locked.items()
        if not entry.get("dev")
    }
    found: dict[str, Component] = {}
    for name, entry in entries.items():
        scope, _, short = name.rpartition("/")
        digest = (
            HashAlgorithm.SHA_512,
            base64.b64decode(entry["integrity"].removeprefix("sha512-")).hex(),
        )
        purl = PackageURL("npm", scope or None, short, entry["version"])
        found[name] = _library(name, purl, [digest], [entry["license"]], ComponentScope.REQUIRED)
    bom.components.update(found.values())
    for name, entry in entries.items():
        bom.register_dependency(
            found[name], [found[each] for each in entry.get("dependencies", ())]
        )
    return [found[name] for name in own["dependencies"]]


def _library(
    name: str,
    purl: PackageURL,
    digests: list[tuple[HashAlgorithm, str]],
    licences: list[str],
    scope: ComponentScope,
) -> Component:
    return Component(
        name=name,
        version=purl.version,
        purl=purl,
        bom_ref=str(purl),
        scope=scope,
        hashes=[HashType(alg=algorithm, content=digest) for algorithm, digest in digests],
        licenses=map(LicenseFactory().make_from_string, licences),
    )


def _packs() -> Iterator[Component]:
    for manifest in sorted(ROOT.glob("schemas/*/manifest.json")):
        about = json.loads(manifest.read_text())
        yield Component(
            type=ComponentType.DATA,
            name=f"model pack {about['pack']}",
            version=about["version"],
            bom_ref=f"schemas/{about['pack']}",
            properties=[Property(name="hubex:pack_digest", value=pack_digest(manifest.parent))],
        )


def main(folder: Path) -> None:
    bom = components()
    assert bom.metadata.component is not None
    text = make_outputter(bom, OutputFormat.JSON, SCHEMA).output_as_string(indent=2)
    if fault := JsonStrictValidator(SCHEMA).validate_str(text):
        sys.exit(f"the list is no valid CycloneDX: {fault}")
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / f"hubex-{bom.metadata.component.version}.cdx.json"
    file.write_text(text + "\n", encoding="utf-8")
    print(f"{file}: {len(bom.components)} components")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if sys.argv[1:] else ROOT / "dist")
