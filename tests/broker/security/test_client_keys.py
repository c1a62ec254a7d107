"""A client's key must be of one of two kinds (docs/concepts/broker.md#the-check-of-a-client).

These are quick tests, because only Erlang 27 would take a stranger for the holder of another key.
"""

from collections.abc import Callable

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from deploy.pki.making import Signer
from tests.support.modules import wait_for_log_line
from tests.support.revocation import made_list, signed
from tests.support.tls_site import Site

pytestmark = pytest.mark.quick

CLIENT = "CN=client"
SAFE_KEYS: dict[str, Callable[[], object]] = {
    "RSA": lambda: rsa.generate_private_key(65537, 2048),
    "P-256": lambda: ec.generate_private_key(ec.SECP256R1()),
}


def trusted_root(site: Site, name: str) -> Signer:
    """Make a root with a list, and wait until its ordinary clients get in."""
    root = signed(None, f"CN=root of {name}")
    site.trust(root)
    site.put(root, 0, made_list(root, -1, 99))
    site.wait_in(signed(root, CLIENT))
    return root


@pytest.mark.parametrize("kind", SAFE_KEYS)
def test_a_client_with_a_key_of_a_safe_kind_gets_in(site: Site, kind: str) -> None:
    root = trusted_root(site, kind)
    assert site.verdict(signed(root, CLIENT, key=SAFE_KEYS[kind]())) == "in"


def test_a_client_with_an_ed25519_key_is_refused_and_the_log_says_why(site: Site) -> None:
    root = trusted_root(site, "Ed25519")
    assert all(site.refusals(signed(root, CLIENT, key=Ed25519PrivateKey.generate())))
    wait_for_log_line(site.cluster.nodes[0], "unsupported_key_algorithm")


def test_a_client_whose_list_is_left_to_erlangs_own_check_is_refused_for_its_key_too(
    site: Site,
) -> None:
    """The node cannot try the list of an intermediate that only the clients' chains have."""
    issuer = signed(trusted_root(site, "an unknown issuer"), "CN=unknown", is_authority=True)
    site.put(issuer, 0, made_list(issuer, -1, 99))
    site.wait_in(signed(issuer, CLIENT), issuer)
    assert all(site.refusals(signed(issuer, CLIENT, key=Ed25519PrivateKey.generate()), issuer))


def test_a_client_below_an_authority_with_an_ed25519_key_gets_in(site: Site) -> None:
    root = signed(None, "CN=root above Ed25519")
    upper = signed(root, "CN=Ed25519", is_authority=True, key=Ed25519PrivateKey.generate())
    issuer = signed(upper, "CN=below Ed25519", is_authority=True)
    site.trust(root, upper, issuer)
    site.put(issuer, 0, made_list(issuer, -1, 99))
    site.wait_in(signed(issuer, CLIENT), issuer, upper)
