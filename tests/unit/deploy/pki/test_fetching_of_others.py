"""Lists in unusual forms are fetched, and a partner's lists live beside the hub's own."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed448, ed25519, rsa
from cryptography.x509.name import _ASN1Type

from deploy.pki.authority import Authority
from deploy.pki.fetching import FAILED, fetch_lists
from deploy.pki.list_stores import update_folder
from deploy.pki.making import Signer, pem
from deploy.pki.revocation import parse_list
from tests.support.needs import OPENSSL
from tests.support.openssl_signing import PSS, list_signed_by
from tests.support.revocation import Answer, distribution_point, made_list, signed, signer_of

RSA, OTHER_RSA = (rsa.generate_private_key(65537, 2048) for _ in range(2))


class Site:
    def __init__(self, folder: Path, url: str, answers: dict[str, Answer]) -> None:
        self.folder, self.url, self.answers = folder, url, answers
        for name in ("crl", "sources"):
            (folder / name).mkdir()

    def trust(self, root: Signer) -> None:
        (self.folder / "ca.pem").write_bytes(pem(root.certificate))

    def publish(self, name: str, root: Signer, content: bytes) -> None:
        holder = signed(root, f"CN={name}", f"{self.url}/{name}")
        (self.folder / "sources" / name).write_bytes(pem(holder.certificate, root.certificate))
        self.answers[f"/{name}"] = content

    def fetch(self) -> str:
        """Return why the fetch failed, or ""."""
        given = [str(self.folder / "sources")]
        update = partial(fetch_lists, given, self.folder / "ca.pem", proxy="", say=lambda _: None)
        return (update_folder(self.folder / "crl", update).get(FAILED) or b"").decode()

    def lists(self) -> dict[str, bytes]:
        return {file.name: file.read_bytes() for file in self.folder.glob("crl/*.r*")}

    def files_of(self, root: Signer) -> list[str]:
        lists = self.lists().items()
        return [name for name, content in lists if parse_list(content, [root.certificate]).signer]


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    answers: dict[str, Answer] = {}
    with distribution_point(answers) as url:
        yield Site(tmp_path, url, answers)


@pytest.mark.parametrize(
    ("spelling", "kind", "is_taken"),
    [
        ("Autorité Straße", _ASN1Type.BMPString, True),
        ("Autorité Straße", _ASN1Type.UniversalString, True),
        ("AUTORITÉ STRASSE", _ASN1Type.UTF8String, True),
        (" Autorité \N{NO-BREAK SPACE} Straße ", _ASN1Type.UTF8String, True),
        ("Autorite\N{COMBINING ACUTE ACCENT} Straße", _ASN1Type.UTF8String, True),
        ("Autorite Straße", _ASN1Type.UTF8String, False),
        ("AutoritéStraße", _ASN1Type.UTF8String, False),
    ],
)
def test_a_list_may_spell_the_name_of_its_authority_in_another_form(
    site: Site, spelling: str, kind: _ASN1Type, is_taken: bool
) -> None:
    root = signed(None, "CN=Autorité Straße")
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, spelling, kind)])
    site.trust(root)
    site.publish("client", root, made_list(signed(None, name, key=root.key), -1, 9))
    assert (site.fetch() == "") is is_taken
    assert len(site.lists()) == is_taken


@pytest.mark.needs(OPENSSL)
@pytest.mark.parametrize(
    ("key", "other_key", "options"),
    [
        (RSA, OTHER_RSA, f"-md sha256 {PSS} -sigopt rsa_pss_saltlen:max"),
        (RSA, OTHER_RSA, f"-md sha512 {PSS} -sigopt rsa_pss_saltlen:0 -sigopt rsa_mgf1_md:sha1"),
        (RSA, OTHER_RSA, f"-md sha1 {PSS} -sigopt rsa_pss_saltlen:20"),
        (RSA, OTHER_RSA, "-md sha1"),
        (ed25519.Ed25519PrivateKey.generate(), ed25519.Ed25519PrivateKey.generate(), ""),
        (ed448.Ed448PrivateKey.generate(), ed448.Ed448PrivateKey.generate(), ""),
    ],
)
def test_a_list_is_taken_with_any_kind_of_signature_if_a_known_key_has_made_it(
    site: Site, key: Any, other_key: Any, options: str
) -> None:
    above = signed(None, "CN=above")
    root, forger = (signed(above, "CN=CA", is_authority=True, key=k) for k in (key, other_key))
    site.trust(root)
    (site.folder / "sources" / "url").write_text(f"{site.url}/list")
    site.answers["/list"] = list_signed_by(forger, options)
    assert "no known authority signed it" in site.fetch()
    site.answers["/list"] = list_signed_by(root, options)
    assert site.fetch() == "" and len(site.files_of(root)) == 1


@pytest.mark.parametrize("name", ["hubex CA 1", "hubex CA 2"])
def test_a_private_authority_and_a_partner_of_its_name_leave_each_others_lists_alone(
    site: Site, name: str
) -> None:
    authority, partner = Authority(site.folder), signed(None, f"CN={name}")
    authority.init()
    authority.issue("stolen")
    first, before = signer_of(authority), site.lists()
    site.publish("partner", partner, made_list(partner, 0, 9))
    assert site.fetch() == "" and before.items() < site.lists().items()

    authority.revoke("stolen")
    authority.renew_authority()
    authority.renew_lists()
    assert len(site.files_of(partner)) == 1 and site.files_of(first) == list(before)
    after = site.lists()
    assert authority.learn_revocations(list(after.values())) == 0
    assert site.fetch() == "" and site.lists() == after

    authority.retire_authorities()
    assert len(site.files_of(partner)) == 1 and site.files_of(first) == []


@pytest.mark.parametrize(
    ("place", "served"), [("own", "partner"), ("partner", "own"), ("partner", "second")]
)
def test_the_list_of_one_hub_does_not_take_the_place_of_another_of_the_same_name(
    site: Site, place: str, served: str
) -> None:
    roots = {name: signed(None, "CN=CA") for name in ("own", "partner", "second")}
    site.trust(roots["own"])
    for name, root in roots.items():
        site.publish(name, root, made_list(root, -1, 9))
    assert site.fetch() == ""
    before = site.lists()
    assert len(before) == 3
    site.answers[f"/{place}"] = site.answers[f"/{served}"]
    assert "another authority, which has the same name" in site.fetch()
    assert site.lists() == before
