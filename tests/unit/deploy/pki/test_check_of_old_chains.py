"""`check` judges weak digests, ended roots and unusual lists as a broker node does."""

from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import dsa, ed25519, rsa

from deploy.pki.check import check
from deploy.pki.making import Signer, new_key
from tests.support.needs import OPENSSL
from tests.support.openssl_signing import PSS, list_signed_by, signed_again
from tests.support.revocation import in_version_1, made_list, signed

pytestmark = pytest.mark.needs(OPENSSL)

RSA = rsa.generate_private_key(65537, 2048)
ROOT = signed(None, "CN=root")
ENDED = signed(None, "CN=root", hours=-1, key=ROOT.key)
MIDDLE = signed(ROOT, "CN=middle", is_authority=True)
CLIENT = signed(MIDDLE, "CN=client")
SERVER = signed(MIDDLE, "CN=server", address="127.0.0.1")


def faults(sent: Sequence[Signer], trusted: Sequence[Signer], lists: Path | None = None) -> str:
    chain, authorities = ([each.certificate for each in some] for some in (sent, trusted))
    return "; ".join(check(chain, authorities, {"client"}, datetime.now(UTC), lists).faults)


def rests_on(digest: str, name: str) -> str:
    return (
        f"its chain rests on {digest}, which the broker refuses: "
        f"have CN={name} issued again with SHA-256"
    )


def write_lists(folder: Path, *lists: bytes) -> Path:
    for number, content in enumerate(lists):
        (folder / f"00000000.r{number}").write_bytes(content)
    return folder


@pytest.mark.parametrize(
    ("make_key", "options", "digest"),
    [
        (lambda: RSA, "-sha1", "SHA-1"),
        (lambda: RSA, "-md5", "MD5"),
        (lambda: RSA, f"-sha1 {PSS}", "SHA-1"),
        (lambda: RSA, f"-sha1 {PSS} -sigopt rsa_pss_saltlen:20", "SHA-1"),
        (new_key, "-sha1", "SHA-1"),
        pytest.param(
            lambda: dsa.generate_private_key(2048),
            "-sha1",
            "SHA-1",
            marks=pytest.mark.filterwarnings("ignore:DSA is deprecated"),
        ),
    ],
)
def test_a_weak_signature_is_named_unless_it_is_a_roots_own(
    make_key: Any, options: str, digest: str
) -> None:
    root = signed(None, "CN=root", key=make_key())
    root = signed_again(root, root, options)
    middle, client = signed(root, "CN=middle", is_authority=True), signed(root, "CN=client")
    assert faults([client], [root]) == faults([client, root], [root]) == ""
    assert faults([signed_again(client, root, options)], [root]) == rests_on(digest, "client")
    chain = [signed(middle, "CN=client"), signed_again(middle, root, options)]
    assert faults(chain, [root]) == rests_on(digest, "middle")


@pytest.mark.parametrize("leaf", [CLIENT, SERVER])
def test_nothing_rests_on_a_stray_certificate_or_on_a_cross_certificate_for_a_trusted_root(
    leaf: Signer,
) -> None:
    old = signed(None, "CN=old")
    stray = signed_again(signed(ROOT, "CN=stray", is_authority=True), ROOT, "-sha1")
    cross = signed_again(signed(old, "CN=root", is_authority=True, key=ROOT.key), old, "-sha1")
    sent = [leaf, stray, MIDDLE, cross]
    assert faults(sent, [ROOT]) == faults(sent, [old, ROOT]) == ""
    assert faults(sent, [old]) == rests_on("SHA-1", "root")


def test_an_intermediate_in_the_ca_file_covers_weak_signatures_only_for_a_client(
    tmp_path: Path,
) -> None:
    weak = signed_again(MIDDLE, ROOT, "-sha1")
    lists = write_lists(tmp_path, made_list(MIDDLE, -1, 9))
    for sent, trusted in (([], weak), ([weak], weak), ([weak], MIDDLE)):
        assert faults([CLIENT, *sent], [ROOT, trusted], lists) == ""
        assert faults([SERVER, *sent], [ROOT, trusted]) == rests_on("SHA-1", "middle")
    lower = signed(MIDDLE, "CN=lower", is_authority=True)
    assert faults([signed(lower, "CN=client"), lower, weak], [ROOT, lower]) == ""
    namesake = signed(ROOT, "CN=middle", is_authority=True)
    assert faults([CLIENT, weak], [ROOT, namesake]) == rests_on("SHA-1", "middle")
    short = signed(MIDDLE, "CN=client", key=rsa.generate_private_key(65537, 1024))
    assert "too weak" in faults([short], [ROOT, weak])


def test_a_root_of_version_1_may_sign_but_no_such_intermediate() -> None:
    assert faults([CLIENT, MIDDLE], [in_version_1(ROOT, ROOT)]) == ""
    assert "not allowed to sign" in faults([CLIENT, in_version_1(MIDDLE, ROOT)], [ROOT])


@pytest.mark.parametrize("names_serial", [False, True])
@pytest.mark.parametrize("also_sent", [[], [ENDED]])
def test_an_ended_root_does_no_harm_beside_its_renewal(
    tmp_path: Path, also_sent: list[Signer], names_serial: bool
) -> None:
    sent = [signed(ENDED, "CN=client", names_issuers_serial=names_serial), *also_sent]
    lists = write_lists(tmp_path, made_list(ROOT, -1, 9))
    assert faults(sent, [ENDED, ROOT], lists) == faults(sent, [ROOT, ENDED], lists) == ""
    for trusted in ([ENDED], [ENDED, signed(None, "CN=root")]):
        assert "its authority CN=root is expired" in faults(sent, trusted, lists)
    assert "CRL" in faults(sent, [ENDED, ROOT], write_lists(tmp_path, made_list(ROOT, -9, -1)))


@pytest.mark.parametrize(
    ("key", "options", "spelling"),
    [
        (RSA, f"-md sha384 {PSS}", "CN=Autorité"),
        (ed25519.Ed25519PrivateKey.generate(), "", "CN=Autorité"),
        (new_key(), "", "CN=AUTORITE\N{COMBINING ACUTE ACCENT}"),
    ],
)
def test_a_roots_list_revokes_an_intermediate_by_its_key_in_any_form(
    tmp_path: Path, key: Any, options: str, spelling: str
) -> None:
    root = signed(None, "CN=Autorité", key=key)
    middle = signed(root, "CN=middle", is_authority=True)
    sent, own = [signed(middle, "CN=client"), middle], made_list(middle, -1, 9)
    of_namesake = made_list(signed(None, "CN=Autorité"), -1, 9, revoked=[middle])
    assert faults(sent, [root], write_lists(tmp_path, own, of_namesake)) == ""
    lister = signed(None, x509.Name.from_rfc4514_string(spelling), key=key)
    write_lists(tmp_path, own, of_namesake, list_signed_by(lister, options, middle))
    assert faults(sent, [root], tmp_path) == "certificate revoked: CN=middle"


def test_a_partners_list_of_the_same_name_neither_covers_nor_refuses_a_client(
    tmp_path: Path,
) -> None:
    client = signed(ROOT, "CN=client")
    partners = list_signed_by(signed(None, "CN=root"), "", client)
    assert "unable to get certificate CRL" in faults(
        [client], [ROOT], write_lists(tmp_path, partners)
    )
    write_lists(tmp_path, partners, made_list(ROOT, -1, 9))
    assert faults([client], [ROOT], tmp_path) == ""
