"""Only an authority signs a certificate (docs/concepts/broker.md#the-check-of-a-client).

These are quick tests, because only Erlang 27 would let the forgeries in. The quick tests' RabbitMQ
runs on that Erlang, and so does the playbook's.
"""

from collections.abc import Callable

import pytest
from cryptography import x509

from deploy.pki.making import Signer
from tests.support.revocation import in_version_1, made_list, signed, with_only
from tests.support.tls_site import Site

pytestmark = pytest.mark.quick

CLIENT = "CN=client"
WITHOUT_KEY_USAGE: dict[str, Callable[[Signer, Signer], Signer]] = {
    "version 1": in_version_1,
    "no basic constraints": lambda made, by: with_only(made, by, x509.SubjectKeyIdentifier),
    "no authority by its constraints": lambda made, by: with_only(made, by, x509.BasicConstraints),
}
"""The ways to issue a client's certificate again, so that Erlang 27 takes it for an authority's."""


@pytest.mark.parametrize("kind", WITHOUT_KEY_USAGE)
@pytest.mark.parametrize("issuer", ("the root", "an intermediate"))
def test_a_client_without_a_key_usage_gets_in_but_no_certificate_below_it_does(
    site: Site, issuer: str, kind: str
) -> None:
    root = signed(None, f"CN=root of {issuer} and {kind}")
    above = [] if issuer == "the root" else [signed(root, f"CN={kind}", is_authority=True)]
    authority = above[0] if above else root
    site.trust(root, *above)
    site.put(authority, 0, made_list(authority, -1, 99))
    holder = WITHOUT_KEY_USAGE[kind](signed(authority, CLIENT), authority)
    site.wait_in(holder, *above)
    assert site.verdict(holder, *above) == "in"

    # By this name, the real authority's list answers for the forgery.
    impostor = signed(holder, authority.certificate.subject, is_authority=True)
    forged = signed(impostor, "CN=hubex-router")
    assert all(site.refusals(forged, impostor, holder, *above))


def test_the_clients_of_a_root_of_version_1_get_in_unless_they_are_revoked(site: Site) -> None:
    root = signed(None, "CN=root of version 1")
    root = in_version_1(root, root)
    good, stolen = (signed(root, CLIENT) for _ in range(2))
    site.trust(root)
    site.put(root, 0, made_list(root, -1, 99, revoked=[stolen]))
    site.wait_in(good)
    assert [site.verdict(good), site.verdict(good, root)] == ["in", "in"]
    assert site.verdict(stolen) == "revoked"


def test_an_intermediate_needs_basic_constraints_but_no_key_usage_even_in_ca_pem(
    site: Site,
) -> None:
    root = signed(None, "CN=root of plain intermediates")
    marked, unmarked = (
        with_only(signed(root, f"CN=with {kept.__name__}", is_authority=True), root, kept)
        for kept in (x509.BasicConstraints, x509.SubjectKeyIdentifier)
    )
    site.trust(root, marked, unmarked)
    for authority in (marked, unmarked):
        site.put(authority, 0, made_list(authority, -1, 99))
    site.wait_in(signed(marked, CLIENT), marked)
    assert all(site.refusals(signed(unmarked, CLIENT), unmarked))
