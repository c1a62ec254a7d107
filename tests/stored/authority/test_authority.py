"""The folder of a private authority that a release has written opens whole, and goes on working."""

import shutil
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from deploy.pki.authority import Authority
from deploy.pki.books import Books, read_books
from deploy.pki.revocation import parse_list
from tests.stored import fixtures
from tests.stored.authority.writer import NOW, SERVER, VALID, fill
from tests.stored.values import differences, keys_in, keys_of_type, load

LATER = NOW + timedelta(days=1)


@pytest.fixture(params=fixtures("authority"), ids=lambda each: each.name)
def fixture(request: pytest.FixtureRequest) -> Path:
    return Path(request.param)


@pytest.fixture
def written(fixture: Path) -> Any:
    return load(fixture / "values.json")


@pytest.fixture
def authority(fixture: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Authority:
    monkeypatch.setattr("deploy.pki.authority._now", lambda: LATER)
    return Authority(shutil.copytree(fixture / "test-keys", tmp_path / "tls"))


def trusted(authority: Authority) -> dict[str, x509.Certificate]:
    certificates = x509.load_pem_x509_certificates(authority.bundle.read_bytes())
    return {each.subject.rdns[-1].rfc4514_string()[len("CN=") :]: each for each in certificates}


def listed(authority: Authority) -> set[tuple[str, str, datetime]]:
    """Return the signer, serial and time of each entry of the revocation lists."""
    names = {certificate: name for name, certificate in trusted(authority).items()}
    lists = [parse_list(file.read_bytes(), names) for file in authority.crl_folder.iterdir()]
    assert sorted(names[each.signer] for each in lists) == sorted(names.values())
    return {
        (names[each.signer], f"{entry.serial_number:x}", entry.revocation_date_utc)
        for each in lists
        for entry in each.crl
    }


def revoked(written: Any) -> set[tuple[str, str, datetime]]:
    known = [each | {"at": each["revoked"]} for each in written["issued"] if each["revoked"]]
    assert known and written["unknown_revoked"]
    return {
        (each["authority"], each["serial"], datetime.fromisoformat(each["at"]))
        for each in known + written["unknown_revoked"]
    }


def test_the_books_have_every_value_that_was_written(authority: Authority, written: Any) -> None:
    assert authority.exists() and not authority.init()
    assert list(differences(written, read_books(authority.folder / "books.json"))) == []


def test_the_newest_certificate_of_each_name_is_found(authority: Authority) -> None:
    for issued in {each.name: each for each in authority.issued()}.values():
        file = authority.file(issued.name, issued.use)
        certificate = x509.load_pem_x509_certificate(file.read_bytes())
        certificate.verify_directly_issued_by(trusted(authority)[issued.authority])
        assert f"{certificate.serial_number:x}" == issued.serial
        assert certificate.not_valid_after_utc == issued.expires


def test_new_lists_replace_the_old_ones_and_keep_every_revocation(
    authority: Authority, written: Any
) -> None:
    bundle = authority.bundle.read_bytes()
    old_lists = [file.read_bytes() for file in authority.crl_folder.iterdir()]
    assert listed(authority) == revoked(written)
    assert authority.learn_revocations(old_lists) == 0

    authority.renew_lists()

    assert not {file.read_bytes() for file in authority.crl_folder.iterdir()} & {*old_lists}
    assert listed(authority) == revoked(written)
    assert authority.bundle.read_bytes() == bundle
    assert list(differences(written, read_books(authority.folder / "books.json"))) == []


def test_a_certificate_of_the_older_authority_is_revoked_by_its_name(
    authority: Authority, written: Any
) -> None:
    (serial,) = (each["serial"] for each in written["issued"] if each["name"] == VALID)
    assert authority.revoke(VALID) == 1
    assert listed(authority) == revoked(written) | {(written["authorities"][0], serial, LATER)}


def test_the_newer_authority_renews_a_server_for_the_same_hosts(
    authority: Authority, written: Any
) -> None:
    (before,) = (each for each in written["issued"] if each["name"] == SERVER)
    certificate = x509.load_pem_x509_certificate(authority.renew(SERVER).read_bytes())
    certificate.verify_directly_issued_by(trusted(authority)[written["authorities"][-1]])
    hosts = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert [str(each.value) for each in hosts] == before["hosts"]
    assert list(differences(written["issued"], authority.issued()[:-1])) == []


def format_of(folder: Path) -> set[str]:
    files = {file.relative_to(folder).as_posix() for file in folder.rglob("*")}
    return files | keys_in(load(folder / "books.json"))


def test_the_format_that_is_written_today_has_a_fixture_with_every_key(tmp_path: Path) -> None:
    fill(tmp_path)
    today = format_of(tmp_path) | keys_of_type(Books)
    assert today in [format_of(each / "test-keys") for each in fixtures("authority")], (
        "the authority's folder has a new format: use each new key in "
        "tests/stored/authority/writer.py, commit, and run "
        "`python -m tests.stored.write authority HEAD`"
    )
