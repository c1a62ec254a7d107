"""What a list does whose signer has no chain to ca.pem (docs/how-to/fetch-revocation-lists.md)."""

from collections.abc import Callable

import pytest

from deploy.pki.making import Signer, pem
from router.settings.files import write_atomically
from router.status.reasons import Why
from tests.support.hub import Hub
from tests.support.partner_tls import stand_in
from tests.support.revocation import made_list, namesake_of, signed, signer_of
from tests.support.tls_site import Site

FOR_LINKS = "for links only"


def foreign_root_with_list(site: Site, has_our_name: bool) -> Signer:
    ours = signer_of(site.authority)
    root = namesake_of(ours) if has_our_name else signed(None, "CN=another root")
    site.put_source(root)
    site.put(root, 1, made_list(root, -1, 99))
    return root


@pytest.mark.parametrize(
    "has_our_name",
    (True, False),
    ids=("our name", "another name"),
)
def test_a_partners_list_leaves_health_up_as_long_as_a_link_trusts_its_signer(
    site: Site, make_hub: Callable[..., Hub], has_our_name: bool
) -> None:
    root = foreign_root_with_list(site, has_our_name)
    with stand_in(site, make_hub, root) as partner:
        site.wait_health("UP", FOR_LINKS)
        write_atomically(partner.ca_file, pem(namesake_of(root).certificate))
        site.wait_health("DEGRADED", Why.NOT_TRIED())


def test_the_list_of_a_partners_intermediate_leaves_health_up_if_a_link_trusts_its_root(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    root = signed(None, "CN=root of a partner's intermediate")
    intermediate = signed(root, "CN=a partner's intermediate", is_authority=True)
    site.put_source(intermediate, root)
    site.put(intermediate, 0, made_list(intermediate, -1, 99))
    with stand_in(site, make_hub, root):
        site.wait_health("UP", FOR_LINKS)


@pytest.mark.parametrize("has_our_name", (True, False), ids=("our name", "another name"))
def test_a_root_that_only_the_sources_have_degrades_health(site: Site, has_our_name: bool) -> None:
    foreign_root_with_list(site, has_our_name)
    site.wait_health("DEGRADED", Why.NOT_TRIED())


def test_our_last_good_list_stays_in_force_when_a_namesakes_list_replaces_its_file(
    site: Site,
) -> None:
    site.trust(root := signed(None, "CN=root whose file is replaced"))
    good, stolen = (signed(root, "CN=client") for _ in range(2))
    site.put(root, 0, made_list(root, -2, 99, revoked=[stolen]))
    site.wait_in(good)

    site.put_source(namesake := namesake_of(root))
    site.put(namesake, 0, made_list(namesake, -1, 99, revoked=[good]))
    site.wait_health("DEGRADED", Why.NOT_TRIED())
    assert [site.verdict(good), site.verdict(stolen)] == ["in", "revoked"]
