import json
import os
import pwd
from contextlib import suppress
from pathlib import Path

import pytest

from router.observe import person
from router.observe.audit import Audit, AuditError
from router.observe.person import UNKNOWN, NameOrigin, Person, account, command_person
from router.settings.config import Config
from router.settings.sections import DirectoryConfig, LogConfig


def test_each_audited_action_appends_a_json_line_to_a_private_file(tmp_path: Path) -> None:
    path = tmp_path / "audit.log"
    Audit(path, Person("jo", NameOrigin.SUDO)).begin("parked drop", vhost="v", id="abc")
    Audit(path).begin("topology apply", force=True, changes=["+ [v] vhost", "é"])
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    assert lines[0] | {"at": ""} == {
        "at": "", "user": "jo", "user_source": "sudo", "account": account(),
        "action": "parked drop", "vhost": "v", "id": "abc",
    }  # fmt: skip
    assert (lines[1]["action"], lines[1]["force"], lines[1]["changes"]) == (
        "topology apply",
        True,
        ["+ [v] vhost", "é"],
    )
    assert lines[0]["user"] and lines[0]["at"].endswith("Z")
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("raised", "outcome"),
    [
        (None, "success"),
        (OSError, "failure"),
        (TimeoutError, "unknown"),
        (KeyboardInterrupt, "unknown"),
    ],
)
def test_an_action_has_a_line_before_it_and_its_outcome_after_it(tmp_path, raised, outcome):
    path, copy = tmp_path / "audit.log", tmp_path / "copy"
    audit = Audit(path, Person("jo", NameOrigin.SUDO), str(copy))
    with suppress(BaseException), audit.begin("clients add", client=["a"], changes=["+ a"]):
        before = path.read_text()
        if raised:
            raise raised("a patient's name")
    begun, ended = map(json.loads, path.read_text().splitlines())
    assert json.loads(before) == begun and "outcome" not in begun
    assert ended | {"at": ""} == {
        "at": "", "user": "jo", "user_source": "sudo", "account": account(), "action": "outcome",
        "outcome": outcome, "of": "clients add", "begun_at": begun["at"], "client": ["a"],
    }  # fmt: skip
    shipped = json.loads(copy.read_text().splitlines()[1])
    assert (shipped["event.outcome"], shipped["message"]) == (
        outcome,
        f"jo: clients add: {outcome}",
    )
    assert len(audit.read("clients add", dict)) == 1


def test_an_outcome_that_cannot_be_written_does_not_fail_an_action_that_is_done(tmp_path, capfd):
    with Audit(path := tmp_path / "audit.log").begin("drop"):
        path.unlink()
        path.mkdir()
    assert "the outcome is not recorded" in capfd.readouterr().err


def test_reading_the_audit_log_skips_other_actions_and_truncated_lines(tmp_path: Path) -> None:
    path = tmp_path / "audit.log"
    audit = Audit(path)
    audit.begin("kit", guest="cut")
    cut = path.read_bytes()[:-5]
    path.write_bytes(cut)
    audit.begin("kit", guest='{"at":')
    audit.begin("enter", guest='"action":"kit"')
    path.write_bytes(path.read_bytes() + cut)
    assert [line["guest"] for line in audit.read("kit", dict)] == ['{"at":']


def test_the_audit_log_is_written_next_to_the_clients_file_by_default(tmp_path: Path) -> None:
    Audit.of(Config(directory=DirectoryConfig(file=tmp_path / "clients.toml"))).begin("x")
    assert (tmp_path / "audit.log").exists()


def test_an_unwritable_audit_log_raises_an_audit_error(tmp_path: Path) -> None:
    with pytest.raises(AuditError, match="cannot be written"):
        Audit(tmp_path / "missing" / "audit.log").begin("drop")


def test_writing_the_audit_log_to_a_full_disk_raises_an_audit_error() -> None:
    with pytest.raises(AuditError, match="cannot be written"):
        Audit(Path("/dev/full")).begin("drop")


NO_LOGIN, MARIE, HUBEX = 2**32 - 1, 1000, 10001


@pytest.mark.parametrize(
    ("login", "uid", "environ", "expected"),
    [
        (
            MARIE,
            0,
            {"SUDO_USER": "jo", "HUBEX_OPERATOR": "paul"},
            Person("marie", NameOrigin.LOGIN, "paul"),
        ),
        (NO_LOGIN, 0, {"SUDO_USER": "jo"}, Person("jo", NameOrigin.SUDO)),
        (0, 0, {"SUDO_USER": "root", "HUBEX_OPERATOR": "paul"}, Person("paul", NameOrigin.STATED)),
        (NO_LOGIN, HUBEX, {"HUBEX_OPERATOR": "paul\udcff"}, Person("paul?", NameOrigin.STATED)),
        (NO_LOGIN, MARIE, {}, Person("marie", NameOrigin.ACCOUNT)),
        (4711, HUBEX, {"HUBEX_OPERATOR": " "}, UNKNOWN),
        (0, 0, {}, UNKNOWN),
        (NO_LOGIN, 4711, {}, UNKNOWN),
    ],
)
def test_the_audit_log_identifies_the_operator_from_the_most_reliable_source(
    login: int,
    uid: int,
    environ: dict[str, str],
    expected: Person,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    accounts = {
        0: ("root", "/bin/sh"),
        MARIE: ("marie", "/bin/sh"),
        HUBEX: ("hubex", "/usr/sbin/nologin"),
    }
    entries = {
        uid: pwd.struct_passwd((name, "", uid, 0, "", "", shell))
        for uid, (name, shell) in accounts.items()
    }
    (tmp_path / "loginuid").write_text(str(login))
    monkeypatch.setattr(person, "LOGIN_UID", tmp_path / "loginuid")
    monkeypatch.setattr(pwd, "getpwuid", entries.__getitem__)
    monkeypatch.setattr(os, "getuid", lambda: uid)
    assert command_person(environ) == expected


def test_an_audit_entry_is_copied_as_a_log_line_to_the_pipe_of_another_process(
    tmp_path: Path,
) -> None:
    """This is how a command run with `kubectl exec` writes to the container's log."""
    reader, writer = os.pipe()
    log = LogConfig(audit_target=f"/proc/{os.getpid()}/fd/{writer}")
    config = Config(directory=DirectoryConfig(file=tmp_path / "clients.toml"), log=log)
    Audit.of(config, Person("marie", NameOrigin.LOGIN, "paul")).begin(
        "clients block", client=["a"], changes=[]
    )
    os.close(writer)
    with open(reader, "rb") as pipe:
        (text,) = pipe.readlines()
    line = json.loads(text)
    assert text.startswith(b'{"@timestamp":"'), "the forwarder looks for it"
    assert (line["event.dataset"], line["event.action"], line["user.name"]) == (
        "hubex.audit",
        "clients block",
        "marie",
    )
    known = {"user_source": "login", "account": account(), "stated_user": "paul"}
    assert line["labels"] == known | {"client": ["a"], "changes": []}


def test_auditing_only_warns_when_log_shipping_fails_or_the_operator_is_unknown(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    Audit(tmp_path / "audit.log", UNKNOWN, str(tmp_path / "missing" / "copy")).begin("drop")
    said = capfd.readouterr().err
    assert "is not shipped" in said and "set HUBEX_OPERATOR" in said
    assert json.loads((tmp_path / "audit.log").read_text())["user_source"] == "none"
