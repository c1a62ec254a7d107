"""A root's list revokes an intermediate in whichever form it comes, if that root has signed it.

See docs/concepts/broker.md#the-check-of-a-chain.
"""

import unicodedata
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ed448, ed25519, padding

from deploy.pki.making import Signer, new_key
from tests.support.revocation import made_list, new_rsa_key, signed
from tests.support.tls_site import Site
from tests.support.waiting import wait_until

REVOKED: Final = "SSLV3_ALERT_CERTIFICATE_REVOKED"


class Form(NamedTuple):
    """How a root signs its list, and how the list spells the root's name."""

    new_key: Callable[[], Any] = new_key
    rsa_padding: padding.PSS | None = None
    spell: Callable[[str], str] = str

    def list_by(self, key: Any, name: str, revoked: Signer) -> bytes:
        signer = signed(None, f"CN={self.spell(name)}", key=key)
        return made_list(signer, -1, 99, revoked=[revoked], rsa_padding=self.rsa_padding)


FORMS: Final = {
    "RSA-PSS": Form(new_rsa_key, padding.PSS(padding.MGF1(hashes.SHA256()), 32)),
    "Ed25519": Form(ed25519.Ed25519PrivateKey.generate),
    "Ed448": Form(ed448.Ed448PrivateKey.generate),
    "capitals": Form(spell=str.upper),
    "more blanks": Form(spell=lambda name: name.replace(" ", "  ")),
    "a separate accent": Form(spell=lambda name: unicodedata.normalize("NFD", name)),
}


def root_with_intermediates(site: Site, name: str, form: Form) -> tuple[Signer, Signer, Signer]:
    """Make the site trust a new root and its two intermediates, whose own lists are empty."""
    root = signed(None, f"CN={name}", key=form.new_key())
    first, second = (signed(root, f"CN={at} of {name}", is_authority=True) for at in range(2))
    site.trust(root, first, second)
    for intermediate in (first, second):
        site.put(intermediate, 0, made_list(intermediate, -1, 99))
    return root, first, second


def refusal_below(site: Site, intermediate: Signer) -> str:
    """Try a client with TLS 1.3 only, because Erlang 29 takes no chain by EdDSA with TLS 1.2."""
    return site.refusal(site.context(signed(intermediate, "CN=client"), intermediate))


@pytest.mark.parametrize("kind", FORMS)
def test_a_roots_list_in_another_form_keeps_the_clients_of_a_revoked_intermediate_out(
    site: Site, kind: str
) -> None:
    name, form = f"Autorité with {kind}", FORMS[kind]
    root, sound, broken = root_with_intermediates(site, name, form)
    site.put(root, 0, form.list_by(root.key, name, broken))
    site.wait_in(signed(sound, "CN=client"), sound)
    assert refusal_below(site, broken) == REVOKED


@pytest.mark.parametrize("kind", FORMS)
def test_a_list_in_that_form_revokes_nobody_if_a_stranger_or_a_namesake_has_signed_it(
    site: Site, kind: str
) -> None:
    name, form = f"Autorité imitated with {kind}", FORMS[kind]
    root, sound, broken = root_with_intermediates(site, name, form)
    namesake = signed(None, f"CN={name}", key=form.new_key())
    site.put_source(namesake)
    site.put(root, 1, form.list_by(form.new_key(), name, sound))
    site.put(root, 2, form.list_by(namesake.key, name, sound))
    site.put(root, 0, form.list_by(root.key, name, broken))
    wait_until("the last list counts", lambda: refusal_below(site, broken) == REVOKED)
    assert refusal_below(site, sound) == ""


def test_an_older_pss_list_releases_no_intermediate_and_a_later_edition_does(site: Site) -> None:
    form = FORMS["RSA-PSS"]
    root, sound, broken = root_with_intermediates(site, "Autorité with editions", form)

    def put_edition(hours_ago: int, *revoked: Signer) -> None:
        edition = made_list(root, -hours_ago, 99, revoked=revoked, rsa_padding=form.rsa_padding)
        site.put(root, 0, edition)

    put_edition(2, broken)
    site.wait_in(signed(sound, "CN=client"), sound)
    assert refusal_below(site, broken) == REVOKED
    put_edition(9, sound)
    wait_until("the node has read the older list", lambda: refusal_below(site, sound) == REVOKED)
    assert refusal_below(site, broken) == REVOKED
    put_edition(1)
    wait_until("the later edition counts", lambda: refusal_below(site, broken) == "")
