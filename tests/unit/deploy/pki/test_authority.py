"""The authority's folder: what it makes, for whom it is readable, what revoking and exchanging
authorities change."""

import shutil
import ssl
import stat
import subprocess
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from deploy.pki import making
from deploy.pki.authority import Authority
from deploy.pki.making import CertificateUse
from router.tls.contexts import PkiError, common_names, read_certificates

A, B = "fr.health.hub.samu050", "fr.health.hub.samu51"


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    made = Authority(tmp_path / "pki")
    assert made.init() is True
    return made


def _mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def _revoked(authority: Authority) -> set[int]:
    lists = (x509.load_pem_x509_crl(file.read_bytes()) for file in authority.crl_folder.iterdir())
    return {entry.serial_number for each in lists for entry in each}


def _shake_hands(authority: Authority, server: Path, client: Path) -> str:
    """A TLS handshake in memory, both sides asking for certificates; the client's CN as the server
    sees it."""
    contexts = []
    for side, purpose in ((ssl.Purpose.CLIENT_AUTH, server), (ssl.Purpose.SERVER_AUTH, client)):
        context = ssl.create_default_context(side, cafile=str(authority.bundle))
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_cert_chain(str(purpose))
        contexts.append(context)
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = contexts[0].wrap_bio(to_server, to_client, server_side=True)
    theirs = contexts[1].wrap_bio(to_client, to_server, server_hostname="localhost")
    left = [theirs, ours]
    for _ in range(10):
        for side in list(left):
            try:
                side.do_handshake()
                left.remove(side)
            except ssl.SSLWantReadError:
                pass
    assert left == []
    peer = ours.getpeercert()
    assert peer is not None
    return str(dict(item[0] for item in peer["subject"])["commonName"])


def test_issued_client_and_server_certificates_complete_a_mutual_tls_handshake(
    authority: Authority,
) -> None:
    server = authority.issue("broker", ("localhost", "127.0.0.1"))
    assert _shake_hands(authority, server, authority.issue(A)) == A
    # Not the other way round: a client's certificate makes no server.
    with pytest.raises(ssl.SSLError, match="certificate purpose"):
        _shake_hands(authority, authority.issue(B), authority.file(A))


def test_private_files_of_the_certificate_authority_are_readable_only_by_their_owner(
    authority: Authority,
) -> None:
    authority.issue(A)
    authority.issue("broker", ("localhost",))
    authority.revoke(A)
    files = {path for path in authority.folder.rglob("*") if path.is_file()}
    public = {authority.bundle, *authority.crl_folder.iterdir()}
    assert len(files - public) == 4 and len(public) == 2
    assert {_mode(path) for path in files - public} == {0o600}
    assert all(b"PRIVATE" not in path.read_bytes() for path in public)
    assert _mode(authority.folder) == _mode(authority.file(A).parent) == 0o700


def test_a_second_issue_for_a_client_is_refused_until_revoke_has_revoked_all_its_certificates(
    authority: Authority,
) -> None:
    first = authority.issue(A).read_bytes()
    with pytest.raises(PkiError, match="renew it"):
        authority.issue(A)
    assert authority.renew(A).read_bytes() != first
    assert authority.revoke(A) == 2, "the one before is revoked too"
    assert authority.revoke(A) == 0
    assert _revoked(authority) == {int(each.serial, 16) for each in authority.issued()}
    with pytest.raises(PkiError, match="issue one"):
        authority.renew(A)
    authority.issue(A)
    assert [each.revoked is None for each in authority.issued()] == [False, False, True]


def test_revoking_a_certificate_does_not_affect_clients_with_similar_names(
    authority: Authority,
) -> None:
    for name in (A, B, f"{A}0"):
        authority.issue(name)
    authority.revoke(A)
    assert len(_revoked(authority)) == 1
    assert [each.name for each in authority.issued() if each.revoked is None] == [B, f"{A}0"]


def test_both_authorities_are_trusted_during_a_rotation_until_the_old_one_is_retired(
    authority: Authority,
) -> None:
    old_server, old_client = authority.issue("broker", ("localhost",)), authority.issue(A)
    kept = authority.folder / "kept.pem"
    kept.write_bytes(old_client.read_bytes())
    assert authority.renew_authority() == "hubex CA 2"
    with pytest.raises(PkiError, match=f"not renewed yet by hubex CA 2: broker, {A}"):
        authority.retire_authorities()
    authority.renew("broker")
    assert _shake_hands(authority, old_server, kept) == A
    authority.renew(A)
    assert _shake_hands(authority, old_server, old_client) == A
    assert len(list(authority.crl_folder.iterdir())) == 2
    assert authority.retire_authorities() == ["hubex CA 1"]
    assert _shake_hands(authority, old_server, old_client) == A
    with pytest.raises(ssl.SSLError):
        _shake_hands(authority, old_server, kept)


def test_the_revocation_list_file_has_the_hash_name_that_openssl_expects(
    authority: Authority,
) -> None:
    # As `openssl crl -hash` says for CN=hubex CA 1, and `openssl x509 -subject_hash` for others.
    assert [file.name for file in authority.crl_folder.iterdir()] == ["ec36e1fc.r0"]
    (file,) = authority.crl_folder.iterdir()
    said = subprocess.run(
        ["openssl", "crl", "-hash", "-noout", "-in", file],
        capture_output=True,
        text=True,
        check=True,
    )
    assert file.stem == said.stdout.strip()


def test_certificate_names_with_slashes_get_distinct_files_inside_the_clients_folder(
    authority: Authority,
) -> None:
    files = {authority.issue(name) for name in ("a/../../b", "a%2F..%2F..%2Fb")}
    assert len(files) == 2 and {file.parent for file in files} == {authority.folder / "clients"}


@pytest.mark.parametrize("name", ("", ".", "../x", "a\0b"))
def test_the_certificate_authority_refuses_a_certificate_name_that_cannot_be_a_file_name(
    authority: Authority, name: str
) -> None:
    with pytest.raises(PkiError, match="is not a valid certificate name"):
        authority.issue(name)
    assert authority.issued() == ()


@pytest.mark.parametrize(("name", "hosts"), (("x" * 65, ()), ("broker", ("é.example",))))
def test_the_certificate_authority_refuses_names_and_hosts_that_x509_cannot_encode(
    authority: Authority, name: str, hosts: tuple[str, ...]
) -> None:
    with pytest.raises(PkiError, match="no certificate can be made"):
        authority.issue(name, hosts)


def test_a_certificate_never_outlives_its_authority() -> None:
    now = datetime.now(UTC)
    signer = making.new_signer("short", now, timedelta(days=1))
    made = making.new_certificate(
        signer, making.new_key(), CertificateUse.CLIENT, A, (), now, timedelta(days=365)
    )
    assert made.not_valid_after_utc == signer.certificate.not_valid_after_utc


def test_the_certificate_authority_must_be_initialised_first_and_a_repeat_changes_nothing(
    tmp_path: Path,
) -> None:
    authority = Authority(tmp_path / "pki")
    for act in (
        lambda: authority.issue(A),
        lambda: authority.renew(A),
        lambda: authority.revoke(A),
        authority.issued,
    ):
        with pytest.raises(PkiError, match="hubex pki init"):
            act()  # type: ignore[operator]
    authority.init()
    before = authority.bundle.read_bytes()
    assert authority.init() is False
    assert authority.bundle.read_bytes() == before
    assert common_names(read_certificates(authority.bundle)[0]) == ["hubex CA 1"]


def _lists(authority: Authority) -> list[bytes]:
    return [file.read_bytes() for file in authority.crl_folder.iterdir()]


def test_a_restored_certificate_authority_learns_later_revocations_and_keeps_publishing_them(
    authority: Authority, tmp_path: Path
) -> None:
    authority.issue(A)
    restored = Authority(shutil.copytree(authority.folder, tmp_path / "restored"))
    authority.issue(B)
    assert authority.revoke(A) == authority.revoke(B) == 1

    assert restored.learn_revocations(_lists(authority)) == 2
    assert restored.learn_revocations(_lists(authority)) == 0
    restored.renew_lists()
    assert _revoked(restored) == _revoked(authority)
    assert [each.revoked is not None for each in restored.issued()] == [True]


def test_a_backup_of_the_certificate_authority_from_before_its_rotation_is_refused(
    authority: Authority, tmp_path: Path
) -> None:
    restored = Authority(shutil.copytree(authority.folder, tmp_path / "restored"))
    authority.renew_authority()
    with pytest.raises(PkiError, match="restore a newer backup"):
        restored.learn_revocations(_lists(authority))


def test_a_restored_authority_signs_new_revocation_lists_if_those_of_the_nodes_are_newer(
    authority: Authority, tmp_path: Path
) -> None:
    restored = Authority(shutil.copytree(authority.folder, tmp_path / "restored"))
    time.sleep(1.1)  # a list's date has whole seconds
    authority.renew_lists()
    assert restored.learn_revocations(_lists(authority)) == 0
    own, of_node = (
        x509.load_pem_x509_crl(_lists(each)[0]).last_update_utc for each in (restored, authority)
    )
    assert own >= of_node
