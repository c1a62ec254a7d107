import json
import os
from pathlib import Path

import pytest

from router.observe.audit import Audit, AuditError
from router.settings.config import Config
from router.settings.sections import DirectoryConfig


def test_a_line_for_each_action_appended(tmp_path: Path) -> None:
    path = tmp_path / "audit.log"
    Audit(path, {"SUDO_USER": "jo"}).note("parked drop", vhost="v", id="abc")
    Audit(path, {}).note("topology apply", force=True, changes=["+ [v] vhost", "é"])
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    assert lines[0] | {"at": "", "user": ""} == {
        "at": "", "user": "", "sudo_user": "jo", "action": "parked drop", "vhost": "v", "id": "abc",
    }  # fmt: skip
    assert (lines[1]["action"], lines[1]["force"], lines[1]["changes"]) == (
        "topology apply",
        True,
        ["+ [v] vhost", "é"],
    )
    assert lines[0]["user"] and lines[0]["at"].endswith("Z")
    assert path.stat().st_mode & 0o777 == 0o600


def test_reading_skips_other_actions_and_lines_that_a_full_disk_cut(tmp_path: Path) -> None:
    path = tmp_path / "audit.log"
    audit = Audit(path, {})
    audit.note("kit", guest="cut")
    cut = path.read_bytes()[:-5]
    path.write_bytes(cut)
    audit.note("kit", guest='{"at":')
    audit.note("enter", guest='"action":"kit"')
    path.write_bytes(path.read_bytes() + cut)
    assert [line["guest"] for line in audit.read("kit", dict)] == ['{"at":']


def test_it_lies_beside_the_clients_directory(tmp_path: Path) -> None:
    Audit.of(Config(directory=DirectoryConfig(file=tmp_path / "clients.toml"))).note("x")
    assert (tmp_path / "audit.log").exists()


def test_what_cannot_be_written_down_is_told_in_one_line(tmp_path: Path) -> None:
    with pytest.raises(AuditError, match="cannot be written"):
        Audit(tmp_path / "missing" / "audit.log", {}).note("drop")


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="the machine has no /dev/full")
def test_a_full_disk_is_told() -> None:
    with pytest.raises(AuditError, match="cannot be written"):
        Audit(Path("/dev/full"), {}).note("drop")
