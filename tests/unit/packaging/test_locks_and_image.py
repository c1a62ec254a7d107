"""What is installed and deployed agrees with pyproject.toml: lock files, manifests and the
image."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

ROOT = Path(__file__).parents[3]
LOCKS = (
    "requirements/hub.lock",
    "requirements/build.lock",
    "requirements/otel.lock",
    "requirements/dev.lock",
)
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


def _entries(lock: str) -> dict[str, tuple[str, frozenset[str]]]:
    """Package -> version and hashes. A line that is neither requirement, hash nor comment fails."""
    text = re.sub(r"^\s*#.*\n", "", (ROOT / lock).read_text(), flags=re.MULTILINE).replace(
        "\\\n", " "
    )
    entries = {}
    for line in filter(None, map(str.strip, text.splitlines())):
        found = re.fullmatch(
            r"([A-Za-z0-9._-]+)==([^\s;]+)( ; [^#]*?)?((?:\s+--hash=sha256:[0-9a-f]{64})+)", line
        )
        assert found, line
        entries[found[1].lower().replace("_", "-")] = (found[2], frozenset(found[4].split()))
    return entries


@pytest.mark.parametrize(
    "lock", sorted(f"requirements/{each.name}" for each in ROOT.glob("requirements/*.lock"))
)
def test_lock_files_have_hashes_for_every_package_and_no_urls(lock: str) -> None:
    assert _entries(lock)
    assert "://" not in (ROOT / lock).read_text()


def test_all_lock_files_pin_the_same_package_versions() -> None:
    """What runs, and what builds the wheel, is in the same versions where the tests are."""
    *parts, everything = (_entries(lock) for lock in LOCKS)
    assert all(part.items() <= everything.items() for part in parts)


def test_every_dependency_in_pyproject_is_locked_within_its_bounds() -> None:
    for lock, wanted in {
        "hub": PROJECT["dependencies"],
        **PROJECT["optional-dependencies"],
    }.items():
        locked = _entries(f"requirements/{lock}.lock")
        for each in map(Requirement, wanted):
            assert locked[each.name][0] in each.specifier, f"{each}: run `bash requirements/update`"


def _papers() -> dict[str, str]:
    """Documents and manifests, by their path."""
    files = [ROOT / "README.md", *(ROOT / "docs").rglob("*"), *(ROOT / "deploy").rglob("*")]
    kinds = (".md", ".yaml", ".yml", ".sh")
    return {str(file.relative_to(ROOT)): file.read_text() for file in files if file.suffix in kinds}


def test_documents_and_manifests_name_the_version_of_pyproject() -> None:
    """The code asks its installed package, which has the version from there too."""
    naming = r"(?:\bhubex[-: ]|hubex, newTag: )(\d+\.\d+\.\d+)"
    named = {
        (name, version) for name, text in _papers().items() for version in re.findall(naming, text)
    }
    assert {name for name, _ in named} >= {"deploy/compose.yaml", "deploy/ansible/inventory.yml"}
    assert {each for each in named if each[1] != PROJECT["version"]} == set()


def test_the_docker_image_includes_the_needed_paths_and_runs_hubex_as_an_unprivileged_user() -> (
    None
):
    lines = (ROOT / "Dockerfile").read_text().splitlines()
    ignored = (ROOT / ".dockerignore").read_text().splitlines()
    copied = {line[1:] for line in ignored if line.startswith("!")}
    assert (
        ignored[0] == "*"
        and {"router", "validators", "schemas", "bench", "deploy/pki", "web", "demo", "examples"}
        <= copied
    )
    assert {"docs/protocol.md", "docs/fr"} <= copied
    assert [name for name in copied if not (ROOT / name).exists()] == []
    assert [line for line in lines if line.startswith("USER ")] == ["USER 10001"] * 2
    assert lines[-2:] == ['ENTRYPOINT ["hubex"]', 'CMD ["run"]']
