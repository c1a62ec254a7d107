"""The wheel: built without a network, it holds everything that runs and gives the same `hubex`."""

import os
import shutil
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci

ROOT = Path(__file__).parents[3]
PACKAGES = (
    "cli",
    "web",
    "demo",
    "bench",
    "admin",
    "watch",
    "clientlib",
    "storage",
    "deploy",
    "router",
    "validators",
    "schemas",
    "examples",
)
NOT_READ_BY_THE_PROGRAM = (
    "bench/results/",
    "deploy/pages_go_back.py",  # the operator runs it from a checkout
    *(f"web/vendor/{name}" for name in ("make.sh", "package")),
    *(
        f"deploy/{name}/"
        for name in (
            "alertmanager",
            "ansible",
            "grafana",
            "kubernetes",
            "prometheus",
            "systemd",
        )
    ),
    *(
        f"deploy/{name}"
        for name in (
            "README.md",
            "commands.sh",
            "compose.yaml",
            "elk/filebeat.yml",
            "elk/index-template.json",
            "elk/kibana/",
            "elk/lifecycle.json",
            "elk/replicas.json",
            "elk/rsyslog.conf",
            "local/apt_install.sh",
            "rabbitmq/containers.conf",
        )
    ),
)


@pytest.fixture(scope="module")
def installed(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The wheel in a folder of its own, which comes before the checkout on the path."""
    folder = tmp_path_factory.mktemp("installed")
    pip = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "--quiet",
        "--no-deps",
        "--no-index",
        "--target",
        str(folder),
    ]
    subprocess.run([*pip, str(wheel)], check=True, capture_output=True)
    return folder


def _hubex(installed: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, str(installed / "bin" / "hubex"), *arguments],
        env={**os.environ, "PYTHONPATH": str(installed)},
        cwd=installed,
        capture_output=True,
        text=True,
    )


def _files_of_the_checkout() -> set[str]:
    return {
        file.relative_to(ROOT).as_posix()
        for package in PACKAGES
        for file in (ROOT / package).rglob("*")
        if file.is_file()
        and "__pycache__" not in file.parts
        and not file.relative_to(ROOT).as_posix().startswith(NOT_READ_BY_THE_PROGRAM)
        and file.name != "kustomization.yaml"
    }


def test_every_file_that_the_program_reads_is_in_the_wheel(wheel: Path) -> None:
    held = set(zipfile.ZipFile(wheel).namelist())
    assert _files_of_the_checkout() - held == set()
    for pack in ("v1", "v2", "v3"):
        for part in ("", "codes/", "nomenclatures/"):
            assert any(
                name.startswith(f"schemas/{pack}/{part}") and name.endswith(".json")
                for name in held
            )


def test_the_wheel_contains_only_packages_documentation_for_client_vendors_and_metadata(
    wheel: Path,
) -> None:
    names = zipfile.ZipFile(wheel).namelist()
    others = {name for name in names if name.split("/")[0] not in PACKAGES}
    others -= {"docs/protocol.md", "requirements/broker.lock"}
    others = {name for name in others if not name.startswith("docs/fr/")}
    assert {name.split("/")[0].rpartition(".")[2] for name in others} == {"dist-info"}
    assert any(name.endswith("licenses/LICENSE") for name in others)


def test_the_installed_wheel_provides_the_hubex_command(installed: Path) -> None:
    done = _hubex(installed, "--help")
    assert done.returncode == 0, done.stderr
    for command in ("run", "topology", "local", "test"):
        assert command in done.stdout


def test_the_wheel_and_its_command_have_the_version_of_pyproject(
    wheel: Path, installed: Path
) -> None:
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert wheel.name == f"hubex-{version}-py3-none-any.whl"
    assert _hubex(installed, "--version").stdout == f"hubex {version}\n"


def test_hubex_test_from_an_installed_wheel_says_that_the_tests_are_not_included(
    installed: Path,
) -> None:
    done = _hubex(installed, "test")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("hubex: there are no tests here")
    assert done.stderr.count("\n") == 1


def test_the_installed_wheel_includes_the_protocol_and_the_french_pages(installed: Path) -> None:
    show = (
        "from web.sandbox.specs import documents as d; print(d.__file__, d.read_protocol('en'), "
        "d.french_pages())"
    )
    shown = subprocess.check_output([sys.executable, "-c", show], cwd=installed, text=True)
    assert shown.startswith(str(installed)) and "## Publishing" in shown and "## Publier" in shown


def test_files_that_an_operator_has_left_in_the_checkout_stay_out_of_the_wheel(
    wheel: Path, tmp_path: Path
) -> None:
    ignored = shutil.ignore_patterns(".*", "tests", "build", "__pycache__")
    checkout = shutil.copytree(ROOT, tmp_path / "checkout", ignore=ignored)
    for folder in (
        "deploy/kubernetes/site",
        "deploy/pki",
        "deploy/rabbitmq",
        "router",
        "web",
        "docs/fr",
    ):
        (checkout / folder).mkdir(exist_ok=True)
        for name in (
            "clients.toml",
            "admin.password",
            "key.pem",
            "site.conf",
            "books.json",
            "a.yml",
        ):
            (checkout / folder / name).write_text("secret")
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel"]
    subprocess.run(build, cwd=checkout, check=True, capture_output=True)
    (built,) = checkout.glob("dist/*.whl")
    assert set(zipfile.ZipFile(built).namelist()) <= set(zipfile.ZipFile(wheel).namelist())
