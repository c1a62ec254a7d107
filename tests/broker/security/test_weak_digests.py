"""No chain may rest on SHA-1 or MD5 (docs/concepts/broker.md#the-check-of-a-chain)."""

from collections.abc import Callable

import pytest

from deploy.pki.making import Signer
from tests.support.hub import Hub
from tests.support.modules import wait_for_log_line
from tests.support.partner_tls import BELIEVED, server_of, stand_in
from tests.support.revocation import made_list, new_rsa_key, signed, with_weak_digest
from tests.support.tls_site import Site

Issue = Callable[[Signer], Signer]
"""Makes the peer's own certificate, signed by this authority."""


def client_of(authority: Signer) -> Signer:
    return signed(authority, "CN=client")


class Authorities:
    """Three trusted roots, and intermediates with sound and with weak signatures."""

    def __init__(self) -> None:
        self.root = signed(None, "CN=root by SHA-256", key=new_rsa_key())
        aged = signed(None, "CN=root by SHA-1", key=new_rsa_key())
        self.aged = with_weak_digest(aged, aged)
        self.successor = signed(None, "CN=successor")
        self.roots = [self.root, self.aged, self.successor]
        self.cross = self._weak("CN=successor", "SHA-1", self.successor.key)
        self.by_sha_1 = self._weak("CN=by SHA-1", "SHA-1")
        self.by_md5 = self._weak("CN=by MD5", "MD5")
        self.below_weak = signed(self.by_sha_1, "CN=below SHA-1", is_authority=True)
        self.sound = signed(self.aged, "CN=sound", is_authority=True)

    def _weak(self, name: str, digest: str, key: object = None) -> Signer:
        made = signed(self.root, name, is_authority=True, key=key)
        return with_weak_digest(made, self.root, digest)

    def install(self, site: Site, *more_trusted: Signer) -> None:
        """Make the listener trust the roots, and give it a list of each authority."""
        site.trust(*self.roots, *more_trusted)
        for each in (*self.roots, self.by_sha_1, self.by_md5, self.below_weak, self.sound):
            site.put(each, 0, made_list(each, -1, 99))
        site.wait_in(client_of(self.root))

    def weak_chains(self, issue: Issue) -> dict[str, list[Signer]]:
        return {
            "an intermediate by SHA-1": [issue(self.by_sha_1), self.by_sha_1],
            "an intermediate by MD5": [issue(self.by_md5), self.by_md5],
            "a higher one by SHA-1": [issue(self.below_weak), self.below_weak, self.by_sha_1],
        }

    def sound_chains(self, issue: Issue) -> dict[str, list[Signer]]:
        """Return chains that have a weak signature on which nothing rests."""
        return {
            "a root's own signature": [issue(self.aged)],
            "it sends that root": [issue(self.sound), self.sound, self.aged],
            "it sends that root out of order": [issue(self.sound), self.aged, self.sound],
            "a stray certificate": [issue(self.sound), self.sound, self.by_sha_1],
            "a cross-certificate for a trusted root": [issue(self.successor), self.cross],
        }


@pytest.fixture
def authorities() -> Authorities:
    return Authorities()


def test_a_client_whose_chain_rests_on_a_weak_digest_is_refused_and_the_log_says_why(
    site: Site, authorities: Authorities
) -> None:
    authorities.install(site)
    chains, root = authorities.weak_chains(client_of), authorities.root
    for digest in ("SHA-1", "MD5"):
        chains[f"its own by {digest}"] = [with_weak_digest(client_of(root), root, digest)]
    assert [name for name, chain in chains.items() if "" in site.refusals(*chain)] == []
    wait_for_log_line(site.cluster.nodes[0], '"by SHA-1"', "SHA-1 or MD5")


def test_a_weak_signature_on_which_nothing_rests_refuses_no_client(
    site: Site, authorities: Authorities
) -> None:
    authorities.install(site)
    chains = authorities.sound_chains(client_of)
    assert [name for name, chain in chains.items() if site.refusals(*chain) != {""}] == []


def test_the_clients_of_a_weakly_signed_intermediate_get_in_if_ca_pem_has_it(
    site: Site, authorities: Authorities
) -> None:
    pinned, below = authorities.by_sha_1, authorities.below_weak
    authorities.install(site, pinned)
    assert site.verdict(client_of(pinned), pinned) == "in"
    assert site.verdict(client_of(below), below, pinned) == "in"


def test_a_link_believes_no_partner_whose_chain_rests_on_a_weak_digest(
    site: Site, make_hub: Callable[..., Hub], authorities: Authorities
) -> None:
    with stand_in(site, make_hub, *authorities.roots) as partner:
        assert partner.verdict(server_of(authorities.root)) == BELIEVED
        assert partner.believed(authorities.weak_chains(server_of)) == []


def test_a_weak_signature_on_which_nothing_rests_refuses_no_partner(
    site: Site, make_hub: Callable[..., Hub], authorities: Authorities
) -> None:
    chains = authorities.sound_chains(server_of)
    with stand_in(site, make_hub, *authorities.roots) as partner:
        assert partner.believed(chains) == list(chains)
