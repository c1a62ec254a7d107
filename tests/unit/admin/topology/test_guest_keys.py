"""A test client does not become real while a guest of the sandbox may have a valid key."""

from datetime import UTC, datetime
from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.downloads import begin_download
from admin.topology.guest_keys import guest_key_faults
from deploy.pki.authority import MACHINE_FILE, Authority
from router.core.directory.clients import Client
from router.core.directory.version import Content, Former, Version
from router.observe.audit import Audit
from router.settings.config import Config, load_config

TEST = Client("fr.health.samu050", test=True)
REAL = replace(TEST, test=False)
NOW = datetime.now(UTC)
BEFORE = Version(number=1, by="", at=NOW, content=Content((TEST,)))


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    made = Authority(tmp_path / "pki")
    made.init()
    made.issue(TEST.id)
    return made


@pytest.fixture
def config(tmp_path: Path, authority: Authority) -> Config:
    (tmp_path / "hubex.toml").write_text(
        f'[broker]\nca_file = "pki/ca.pem"\ncertificate_file = "pki/clients/{TEST.id}.pem"\n'
        '[directory]\nclients_certificates = "pki/clients"\n[ihm]\nvhosts = ["v"]\n'
    )
    return load_config(tmp_path / "hubex.toml", {})


def refusal(config: Config, *clients: Client, before: Version = BEFORE) -> str:
    return " ".join(map(str, guest_key_faults(config, before, Content(clients))))


def test_only_a_downloaded_key_that_is_still_valid_keeps_its_client_from_becoming_real(
    config: Config, authority: Authority
) -> None:
    config.ihm.file.touch()
    audit = Audit.of(config)
    audit.begin("ihm invite")
    assert refusal(config, REAL) == ""
    begin_download(audit, "marie", TEST.id, authority.file(TEST.id).read_bytes())
    authority.renew(TEST.id)
    assert f"`hubex pki revoke {TEST.id}`" in refusal(config, REAL)
    assert refusal(config, TEST) == ""
    assert refusal(config, REAL, before=replace(BEFORE, content=Content())), "long after removal"
    authority.revoke(TEST.id)
    authority.issue(TEST.id)
    assert refusal(config, REAL) == ""


def test_giving_the_login_of_a_present_or_removed_test_client_to_a_real_client_is_refused(
    config: Config,
) -> None:
    assert refusal(config, TEST, Client("fr.health.samu060", logins=(TEST.id,)))
    removed = replace(BEFORE, content=Content(), former=(Former(TEST, NOW),))
    assert refusal(config, REAL, before=removed)
    assert refusal(config, REAL, before=replace(removed, content=Content((REAL,)))) == ""


def test_without_the_sandbox_audit_log_any_key_of_a_test_client_keeps_it_from_becoming_real(
    config: Config, authority: Authority
) -> None:
    assert "pki revoke" in refusal(config, REAL)
    (authority.folder / "books.json").unlink()
    authority.file(TEST.id).unlink()
    assert "another name in `logins`" in refusal(config, REAL)
    assert refusal(config, replace(REAL, logins=("fr.health.samu050-live",))) == ""
    assert refusal(replace(config, ihm=replace(config.ihm, vhosts=())), REAL) == ""
    (authority.folder / MACHINE_FILE).write_text("mq1\n")
    assert "on mq1" in refusal(config, REAL)


def test_with_a_sites_pki_a_login_goes_live_only_if_the_audit_log_has_no_download_of_it(
    config: Config, authority: Authority
) -> None:
    config.ihm.file.touch()
    audit = Audit.of(config)
    audit.begin("ihm invite")
    (authority.folder / "books.json").unlink()
    assert refusal(config, REAL) == ""
    begin_download(audit, "marie", TEST.id, authority.file(TEST.id).read_bytes())
    authority.file(TEST.id).unlink()
    assert "another name in `logins`" in refusal(config, REAL)
