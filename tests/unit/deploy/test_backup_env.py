"""The commands of docs/how-to/back-up.md give restic the password that kubectl gives the job."""

import base64
import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.support.deployment import DEPLOY
from tests.support.needs import installed

pytestmark = pytest.mark.long

GUIDE = (DEPLOY.parent / "docs/how-to/back-up.md").read_text()
NOTE_PASSWORD = 'printf %s "$RESTIC_PASSWORD" >by-restic'


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory: pytest.TempPathFactory) -> Path:
    prefix = tmp_path_factory.mktemp("kubectl") / "environment"
    create = ["micromamba", "create", "--yes", "--quiet", "--override-channels"]
    package = "kubernetes-client=1.34.3"
    installed([*create, "--channel=conda-forge", f"--prefix={prefix}", package], "kubectl")
    return prefix / "bin" / "kubectl"


def run_block(folder: Path, kubectl: Path, words: str) -> None:
    """Run the guide's block that has these words, without a cluster or a repository."""
    (block,) = (each for each in re.findall(r"(?s)```sh\n(.*?)```", GUIDE) if words in each)
    restore = folder / "release/ansible/hubex/files/restore.sh"
    restore.parent.mkdir(parents=True, exist_ok=True)
    restore.write_text(f"{NOTE_PASSWORD}; exit 1")
    stand_ins = f"""
        restic() {{ sh -c '{NOTE_PASSWORD}'; }}
        start() {{ :; }}
        kubectl() {{ [ $1 = wait ] || {kubectl} "$@" --dry-run=client -o json >by-kubectl; }}
    """
    environment = {"PATH": os.defpath, "HOME": str(folder), "KUBECONFIG": os.devnull}
    subprocess.run(["bash", "-c", stand_ins + block], cwd=folder, env=environment)


@pytest.mark.parametrize("words", ["restic init", "restore.sh"])
@pytest.mark.parametrize(
    "password", ["0a1b", "Xy7$kq2", '"a b"', "it's", "a #b", "a\\b", " a=é* ", "`echo a`"]
)
@pytest.mark.parametrize(
    "layout",
    [
        "RESTIC_REPOSITORY=r\nRESTIC_PASSWORD={}\n",
        "\ufeffRESTIC_PASSWORD={}\r\nRESTIC_REPOSITORY=r\r\n",
        "\ufeff# l'hébergeur\n\n  RESTIC_PASSWORD={}\n # RESTIC_PASSWORD=old",
        "RESTIC_REPOSITORY=r\nRESTIC_PASSWORD={}",
    ],
    ids=["clean", "Notepad", "comments", "no last line end"],
)
def test_restic_and_the_job_get_the_password_as_it_is_typed(
    tmp_path: Path, kubectl: Path, layout: str, password: str, words: str
) -> None:
    (tmp_path / "backup.env").write_bytes(layout.format(password).encode())
    run_block(tmp_path, kubectl, words)
    assert (tmp_path / "by-restic").read_bytes() == password.encode()
    if words == "restic init":
        secret = json.loads((tmp_path / "by-kubectl").read_text())["data"]
        assert base64.b64decode(secret["RESTIC_PASSWORD"]) == password.encode()


@pytest.mark.parametrize(
    "content",
    [
        b"RESTIC_PASSWORD=a\nRESTIC_PASSWORD=b\n",
        b"export RESTIC_PASSWORD=a\n",
        "RESTIC_PASSWORD=é\n".encode("cp1252"),
        "RESTIC_PASSWORD=a\n".encode("utf-16"),
    ],
)
def test_no_repository_is_made_from_a_file_that_kubectl_refuses(
    tmp_path: Path, kubectl: Path, content: bytes
) -> None:
    (tmp_path / "backup.env").write_bytes(content)
    run_block(tmp_path, kubectl, "restic init")
    assert not (tmp_path / "by-restic").exists()
