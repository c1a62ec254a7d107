"""An authority works whatever its name: in handshakes, in the judge, in a fetch and in health."""

import pytest
from cryptography import x509
from cryptography.x509.name import _ASN1Type
from cryptography.x509.oid import NameOID

from deploy.pki.making import Signer
from router.status.reasons import Why
from tests.support.revocation import (
    IN_TELETEX,
    in_latin1,
    list_in_latin1,
    made_list,
    scope,
    signed,
)
from tests.support.tls_site import Site

COUNTRY = x509.NameAttribute(NameOID.COUNTRY_NAME, "FR")
ORGANIZATION_IDENTIFIER = x509.NameAttribute(x509.ObjectIdentifier("2.5.4.97"), "NTRFR-187512751")


def called(text: str, encoding: _ASN1Type = _ASN1Type.UTF8String) -> x509.NameAttribute[str]:
    return x509.NameAttribute(NameOID.COMMON_NAME, text, encoding)


NAMES = {
    "European": x509.Name(
        [COUNTRY, ORGANIZATION_IDENTIFIER, called("European", _ASN1Type.PrintableString)]
    ),
    "Cœur d’Essonne": x509.Name([COUNTRY, called("Cœur d’Essonne")]),
    "Cœur en BMP": x509.Name([COUNTRY, called("Cœur en BMP", _ASN1Type.BMPString)]),
    "two values": x509.Name([x509.RelativeDistinguishedName([COUNTRY, called("two values")])]),
}
"""Names on which OTP's short hash fails, by the common name that health must show."""


@pytest.mark.parametrize("shown", NAMES)
def test_an_authority_with_an_unusual_name_is_locked_out_only_until_its_list_is_fetched(
    site: Site, shown: str
) -> None:
    site.trust(authority := signed(None, NAMES[shown]))
    site.wait_health("DOWN", f"{shown}: on {site.cluster.nodes[0].name}: {Why.LOCKED_OUT()}")
    good, stolen = (site.client(authority, "/a") for _ in range(2))
    without_point = signed(authority, "CN=client")
    site.answers["/a"] = made_list(authority, -1, 99, revoked=[stolen])
    site.fetch(good)
    site.wait_in(good)
    assert [site.verdict(each) for each in (good, without_point, stolen)] == ["in", "in", "revoked"]
    site.wait_health("UP", shown)


def test_a_distribution_point_with_an_unusual_name_leads_to_its_list(site: Site) -> None:
    site.trust(authority := signed(None, "CN=with a directory"))
    name = x509.Name([COUNTRY, ORGANIZATION_IDENTIFIER, called("partie de Cœur")])
    point = [x509.DirectoryName(name), x509.UniformResourceIdentifier(f"{site.url}/a")]
    points = x509.CRLDistributionPoints([x509.DistributionPoint(point, None, None, None)])
    good, stolen = (signed(authority, "CN=client", extensions=[points]) for _ in range(2))
    site.answers["/a"] = made_list(authority, -1, 99, scope(name), revoked=[stolen])
    site.fetch(good)
    site.wait_in(good)
    assert site.verdict(stolen) == "revoked"
    site.wait_health("UP", "with a directory")


def test_a_client_may_spell_its_issuers_unusual_name_in_another_case_and_encoding(
    site: Site,
) -> None:
    name, respelled = (
        x509.Name([ORGANIZATION_IDENTIFIER, each])
        for each in (called("Two Ways"), called("TWO WAYS", _ASN1Type.PrintableString))
    )
    site.trust(authority := signed(None, name))
    issuer = signed(None, respelled, key=authority.key)
    good, stolen = (signed(issuer, "CN=client") for _ in range(2))
    site.put(authority, 0, made_list(authority, -1, 99, revoked=[stolen]))
    site.wait_in(good, authority)
    assert site.verdict(stolen, authority) == "revoked"


def test_an_authority_with_a_name_in_latin1_has_its_list_fetched_and_obeyed(site: Site) -> None:
    draft = signed(None, IN_TELETEX)

    def client() -> Signer:
        return in_latin1(site.client(draft, "/a"), draft)

    site.trust(in_latin1(draft, draft))
    good, stolen = client(), client()
    site.answers["/a"] = list_in_latin1(made_list(draft, -1, 99, revoked=[stolen]), draft)
    site.fetch(good)
    site.wait_in(good)
    assert site.verdict(stolen) == "revoked"
    site.wait_health("UP", "Autorité ancienne")
