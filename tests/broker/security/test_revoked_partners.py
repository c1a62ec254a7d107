"""A link does not believe a revoked partner (docs/concepts/broker.md#the-check-of-a-chain)."""

import json
from collections.abc import Callable, Mapping

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from deploy.pki.fetching import FAILED, PARTNERS, Changes, fetch_lists
from deploy.pki.list_stores import update_folder
from deploy.pki.making import Signer, pem
from deploy.pki.partners import with_partners
from router.broker.node_report import ListedNode
from router.settings.files import write_atomically
from tests.support.hub import Hub
from tests.support.modules import guard_of
from tests.support.partner_tls import BELIEVED, REVOKED, TLS_NAME, server_of, stand_in
from tests.support.revocation import (
    in_loose_der,
    in_version_1,
    made_list,
    namesake_of,
    signed,
    with_only,
)
from tests.support.tls_site import Site
from tests.support.waiting import wait_until


def test_a_link_believes_no_partner_or_intermediate_that_a_fetched_list_names(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    roots_url, sounds_url = f"{site.url}/root", f"{site.url}/sound"
    root = signed(None, "CN=root of the fire service")
    sound, broken = (signed(root, f"CN=fire {at}", roots_url, is_authority=True) for at in range(2))
    good, stolen = (server_of(root, roots_url) for _ in range(2))
    good_below, stolen_below = (server_of(sound, sounds_url) for _ in range(2))
    site.answers["/root"] = made_list(root, -1, 99, revoked=[stolen, broken])
    site.answers["/sound"] = made_list(sound, -1, 99, revoked=[stolen_below])
    site.fetch(good, good_below, sound, root)

    with stand_in(site, make_hub, root) as partner:
        partner.wait_revoked(stolen)
        assert partner.verdict(stolen, root) == REVOKED
        assert partner.verdict(stolen_below, sound) == REVOKED
        assert partner.verdict(server_of(broken), broken) == REVOKED
        assert partner.verdict(good) == BELIEVED
        assert partner.verdict(good_below, sound) == BELIEVED


def test_a_certificate_that_is_not_strict_der_is_revoked_only_by_the_key_that_it_names(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    """The node gets such a certificate decoded, and cannot verify its signature again."""
    root = signed(None, "CN=root of loose DER")
    namesake = namesake_of(root)
    good, stolen = (server_of(root) for _ in range(2))
    site.put_source(root, namesake)
    site.put(namesake, 1, made_list(namesake, -1, 99, revoked=[good]))
    site.put(root, 0, made_list(root, -1, 99, revoked=[stolen]))

    with stand_in(site, make_hub, root) as partner:
        partner.wait_revoked(in_loose_der(stolen, root))
        assert partner.verdict(in_loose_der(good, root)) == BELIEVED


def test_loose_der_without_a_key_id_is_revoked_by_the_only_root_of_that_name_that_links_trust(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    root = signed(None, "CN=root of loose DER without a key id")
    namesake = namesake_of(root)
    good, stolen = (
        in_loose_der(with_only(server_of(root), root, x509.SubjectAlternativeName), root)
        for _ in range(2)
    )
    site.put_source(root, namesake)
    site.put(namesake, 1, made_list(namesake, -1, 99, revoked=[good]))
    site.put(root, 0, made_list(root, -1, 99, revoked=[stolen]))

    with stand_in(site, make_hub, root) as partner:
        partner.wait_revoked(stolen)
        assert partner.verdict(good) == BELIEVED


def test_a_link_believes_a_partner_unless_the_latest_list_of_its_issuers_key_names_it(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    faults = ("missing", "ended", "replaced", "a stranger's", "a namesake's", "our own namesake's")
    roots = {fault: signed(None, f"CN=the partner's list is {fault}") for fault in faults}
    chains = {fault: [server_of(root)] for fault, root in roots.items()}
    stranger, namesake, ours = (namesake_of(roots[fault]) for fault in faults[-3:])
    ended, replaced = roots["ended"], roots["replaced"]
    stolen = server_of(replaced)
    site.trust(ours)
    site.put_source(*roots.values(), namesake)
    site.put(ended, 0, made_list(ended, -9, -1))
    site.put(stranger, 0, made_list(stranger, -1, 99, revoked=chains["a stranger's"]))
    site.put(namesake, 0, made_list(namesake, -1, 99, revoked=chains["a namesake's"]))
    site.put(ours, 0, made_list(ours, -1, 99, revoked=chains["our own namesake's"]))
    site.put(replaced, 0, made_list(replaced, -9, 99, revoked=chains["replaced"]))
    site.put(replaced, 1, made_list(replaced, -1, 99, revoked=[stolen]))

    with stand_in(site, make_hub, *roots.values()) as partner:
        # Only the last list names it, so the node has judged them all by then.
        partner.wait_revoked(stolen)
        assert partner.believed(chains) == list(chains)


def test_the_list_of_a_root_of_version_1_revokes_a_partner(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    draft = signed(None, "CN=partner's root of version 1")
    root = in_version_1(draft, draft)
    good, stolen = (server_of(root) for _ in range(2))
    site.put_source(root)
    site.put(root, 0, made_list(root, -1, 99, revoked=[stolen]))

    with stand_in(site, make_hub, root) as partner:
        partner.wait_revoked(stolen)
        assert partner.verdict(good) == BELIEVED


def hourly_fetch(site: Site, store: Callable[..., Mapping[str, bytes]] = dict) -> bytes | None:
    """Fetch as a pilot does, without any source. Return why that has failed."""

    def update(files: Mapping[str, bytes]) -> Changes:
        return fetch_lists([], site.authority.bundle, store(files), "", print)

    return update_folder(site.authority.crl_folder, update).get(FAILED)


@pytest.mark.parametrize("platform", ["machines", "Kubernetes"])
def test_a_believed_chain_is_a_source_for_as_long_as_a_link_trusts_its_root(
    site: Site, make_hub: Callable[..., Hub], platform: str
) -> None:
    (node,) = site.cluster.nodes
    root = signed(None, f"CN=root that nobody has added on {platform}")
    issuer = signed(root, f"CN=servers on {platform}", f"{site.url}/root", is_authority=True)
    stolen, renewed = (server_of(issuer, f"{site.url}/servers") for _ in range(2))
    site.answers["/root"] = made_list(root, -1, 99)
    site.answers["/servers"] = made_list(issuer, -1, 99, revoked=[stolen])

    def store(files: Mapping[str, bytes]) -> Mapping[str, bytes]:
        if platform == "machines":
            return files
        nodes = msgspec.convert(node.api("nodes"), list[ListedNode])
        return with_partners({name: files[name] for name in files.keys() - {PARTNERS}}, nodes)

    def is_shown() -> bool:
        return issuer.certificate.public_bytes(Encoding.DER) in (guard_of(node).partners or ())

    site.wait_health("UP", "")
    wait_until("no earlier test's partner is left", lambda: hourly_fetch(site, store) is None)
    with stand_in(site, make_hub, root) as partner:
        assert partner.verdict(stolen, issuer) == BELIEVED
        wait_until("the node shows the chain", is_shown)
        assert hourly_fetch(site, store) is None
        partner.wait_revoked(stolen, issuer)
        site.wait_health("UP", "for links only")

        site.answers.clear()
        assert b"404" in hourly_fetch(site, store)
        assert partner.verdict(renewed, issuer) == BELIEVED
        assert partner.verdict(stolen, issuer) == REVOKED

        write_atomically(partner.ca_file, pem(namesake_of(root).certificate))
        wait_until("the node no longer shows the chain", lambda: not is_shown())
        site.wait_health("UP", "")
        assert hourly_fetch(site, store) is None
        assert not list(site.authority.crl_folder.glob("*.r[1-9]"))


def test_health_asks_for_no_list_of_a_partner_whose_root_also_signs_our_clients(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    site.trust(root := signed(None, "CN=root of both sides"))
    site.put(root, 0, made_list(root, -1, 99))
    issuer = signed(root, "CN=servers without a list", is_authority=True)
    with stand_in(site, make_hub, root) as partner:
        assert partner.verdict(server_of(issuer, f"{site.url}/away"), issuer) == BELIEVED
        wait_until("its list is asked for", lambda: b"/away" in (hourly_fetch(site) or b""))
        site.wait_health("UP", "the last fetch failed")


def test_a_chain_is_no_source_once_it_has_ended_or_no_link_has_its_name(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    (node,) = site.cluster.nodes
    root = signed(None, "CN=root of several partners")
    names = [x509.SubjectAlternativeName([x509.DNSName(TLS_NAME)])]

    def wait_shown(*wanted: Signer) -> None:
        ders = {each.certificate.public_bytes(Encoding.DER) for each in wanted}
        wait_until("the node shows them", lambda: set(guard_of(node).partners or ()) == ders)

    site.wait_health("UP", "")
    with stand_in(site, make_hub, root) as partner:
        ending = signed(root, "CN=ending", f"{site.url}/old", hours=20 / 3600, extensions=names)
        lasting = server_of(root, f"{site.url}/new")
        assert [partner.verdict(each) for each in (ending, lasting)] == [BELIEVED] * 2
        wait_shown(root, ending, lasting)
        wait_shown(root, lasting)

        for shovel in node.api("parameters/shovel/stand-in"):
            value = json.dumps(shovel["value"]).replace(TLS_NAME, "another.partner.example.org")
            site.cluster.ctl("set_parameter", "-p", "stand-in", "shovel", shovel["name"], value)
        wait_shown()
