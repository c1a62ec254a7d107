"""A handshake refuses each revoked client, and decodes no list that the judge has tried.

The steps are those of docs/concepts/broker.md#the-check-of-a-client.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

import pytest
from cryptography import x509

from deploy.local.node import BOOT_SECONDS
from deploy.pki.making import Signer
from deploy.pki.revocation import Listed
from router.status.reasons import Why
from tests.support.modules import (
    evaluate,
    guard_of,
    restart_with_edited_module,
    running,
    why_broken,
)
from tests.support.revocation import made_list, scope, signed
from tests.support.tls_site import Site
from tests.support.waiting import wait_until

LONG_ENTRIES = 2000
UNDETERMINED = "SSLV3_ALERT_BAD_CERTIFICATE"
VERIFY = "{hubex_tls, verify, 3}"
"""The listener's handshakes call this function, and the judge's trials do not."""
DECODE = "{public_key, der_decode, 2}"
CLIENT = "CN=client"
POLICY = x509.CertificatePolicies([x509.PolicyInformation(x509.ObjectIdentifier("1.2.3"), None)])
CONSTRAINTS = {
    "policies": x509.PolicyConstraints(require_explicit_policy=0, inhibit_policy_mapping=None),
    "names": x509.NameConstraints(
        [x509.DirectoryName(x509.Name.from_rfc4514_string(CLIENT))], None
    ),
}


class Count:
    """What the traced handshakes have done. It is known when the block of `traced` has ended."""

    handshakes = 0
    decoded_lists = 0


@contextmanager
def traced(site: Site) -> Iterator[Count]:
    (node,) = site.cluster.nodes
    trace = (
        f"erlang:trace_pattern({DECODE}, [{{['CertificateList', '_'], [], []}}], [local]), "
        f"erlang:trace_pattern({VERIFY}, true, [local]), "
        "erlang:trace(new_processes, true, [call, arity])"
    )
    numbers = (
        "Delivered = erlang:trace_delivered(all), receive {_, all, Delivered} -> ok end, "
        "{messages, Calls} = process_info(whereis(tracer), messages), "
        f"Handshakes = lists:usort([Pid || {{_, Pid, call, {VERIFY}}} <- Calls]), "
        f"Decoded = [Pid || {{_, Pid, call, {DECODE}}} <- Calls, lists:member(Pid, Handshakes)], "
        "{length(Handshakes), length(Decoded)}"
    )
    count = Count()
    with running(node, "tracer", trace):
        yield count
        found = evaluate(node, numbers).strip("{}").split(",")
    count.handshakes, count.decoded_lists = map(int, found)


class Clients(NamedTuple):
    good: Signer
    stolen: Signer


def clients_of(authority: Signer, *urls: str) -> Clients:
    return Clients(*(signed(authority, CLIENT, *urls) for _ in range(2)))


def as_fetched(der: bytes, url: str) -> bytes:
    """Return the file of a list that was fetched from this URL."""
    return Listed(x509.load_der_x509_crl(der), signer=None, urls=(url,)).content()


@pytest.mark.parametrize("has_points", (False, True), ids=("no points", "points"))
def test_the_revoked_clients_of_both_keys_of_one_authority_stay_out(
    site: Site, has_points: bool
) -> None:
    """OTP stops at the first list that is good for a client, so it lets one of the two in."""
    name = f"CN=two keys {has_points}"
    keys = [signed(None, name) for _ in range(2)]
    site.trust(*keys)
    clients = [clients_of(key, *[f"{site.url}/{at}"] * has_points) for at, key in enumerate(keys)]
    for at, key in enumerate(keys):
        site.put(key, at, made_list(key, -1, 99, revoked=[clients[at].stolen]))
    site.wait_in(clients[0].good)
    assert [site.verdict(each.good) for each in clients] == ["in", "in"]
    assert [site.verdict(each.stolen) for each in clients] == ["revoked", "revoked"]
    site.wait_health("DEGRADED", Why.BY_ANOTHER_KEY())


@pytest.mark.parametrize("constraint", CONSTRAINTS)
def test_the_revoked_clients_of_both_keys_stay_out_if_their_authority_is_constrained(
    site: Site, constraint: str
) -> None:
    """The look-alike of a trial meets no constraint, and the lists must still count as tried."""
    root = signed(None, f"CN=root with {constraint}")
    limits = [POLICY, CONSTRAINTS[constraint]]
    keys = [signed(root, f"CN={constraint}", is_authority=True, extensions=limits) for _ in "ab"]
    site.trust(root, *keys)
    good, stolen = ([signed(key, CLIENT, extensions=[POLICY]) for key in keys] for _ in range(2))
    for at, key in enumerate(keys):
        site.put(key, at, made_list(key, -1, 99, revoked=[stolen[at]]))
    site.wait_in(good[0], keys[0])
    assert list(map(site.verdict, good, keys, strict=True)) == ["in", "in"]
    assert list(map(site.verdict, stolen, keys, strict=True)) == ["revoked", "revoked"]


def test_the_list_of_another_key_does_not_answer_for_a_client_that_names_its_issuers_serial(
    site: Site,
) -> None:
    site.trust(*(keys := [signed(None, "CN=named by serial") for _ in range(2)]))
    with_list, without_list = (signed(key, CLIENT, names_issuers_serial=True) for key in keys)
    site.put(keys[0], 0, made_list(keys[0], -1, 99))
    site.wait_in(with_list)
    with traced(site) as count:
        assert [site.verdict(each) for each in (with_list, without_list)] == ["in", UNDETERMINED]
    assert (count.handshakes, count.decoded_lists) == (4, 0)


@pytest.mark.parametrize("place", ("ca.pem", "its own chain"))
def test_a_list_from_another_url_answers_only_while_the_issuers_key_has_a_list(
    site: Site, place: str
) -> None:
    root = signed(None, f"CN=root of a new key in {place}")
    old, new = (signed(root, f"CN=new key in {place}", is_authority=True) for _ in range(2))
    old_url, new_url = f"{site.url}/old", f"{site.url}/new"
    good, stolen = clients_of(new, new_url)
    site.add_user("client")
    site.trust(root, old, *[new] * (place == "ca.pem"))
    site.put(old, 0, as_fetched(made_list(old, -1, 99), old_url))
    site.wait_in(signed(old, CLIENT, old_url), old)

    assert all(site.refusals(stolen, new))
    site.wait_health("DEGRADED", Why.TURNED_AWAY())
    assert site.verdict(signed(new, CLIENT, old_url), new) == "in", "the list at its own URL"
    assert site.verdict(signed(new, CLIENT), new) == "in", "it names no URL"
    assert site.verdict(signed(old, CLIENT, new_url), old) == "in", "its key has a list"
    assert why_broken(site.cluster.nodes[0], "hubex_tls") is None

    site.put_source(good, new)
    site.put(new, 1, as_fetched(made_list(new, -1, 99, revoked=[stolen]), new_url))
    site.wait_in(good, new)
    assert site.verdict(stolen, new) == "revoked"


def test_health_is_down_for_a_source_that_only_the_list_of_another_url_would_cover(
    site: Site,
) -> None:
    site.trust(*(keys := [signed(None, "CN=a source without its list") for _ in range(2)]))
    client = site.client(keys[1], "/new")
    site.put_source(client)
    site.put(keys[0], 0, as_fetched(made_list(keys[0], -1, 99), f"{site.url}/old"))
    site.wait_health("DOWN", Why.LOCKED_OUT())
    assert all(site.refusals(client))

    site.remove(keys[0], 0)
    site.put(keys[0], 1, made_list(keys[0], -1, 99))
    site.wait_in(client)  # by a list that the operator has installed


def test_health_misses_the_list_of_a_user_and_not_that_of_a_stranger(site: Site) -> None:
    root = signed(None, "CN=national root")
    ours, of_persons, of_rooms = (
        signed(root, f"CN={name}", is_authority=True) for name in ("ours", "persons", "rooms")
    )
    site.add_user("room")
    site.trust(root, ours)
    site.put(ours, 0, made_list(ours, -1, 99))
    site.wait_in(signed(ours, CLIENT), ours)

    def turned_away() -> tuple[str, ...]:
        assert all(site.refusals(signed(of_persons, "CN=a passer-by"), of_persons))
        assert all(site.refusals(signed(of_rooms, "CN=room"), of_rooms))
        return guard_of(site.cluster.nodes[0]).revocations.turned_away

    assert wait_until("health misses a list", turned_away) == ("rooms",)


@pytest.mark.parametrize("has_points", (False, True), ids=("no points", "points"))
@pytest.mark.parametrize("fault", ("has ended", "fails its trial"))
def test_a_key_without_a_list_in_force_revokes_by_the_list_that_it_has_signed(
    site: Site, fault: str, has_points: bool
) -> None:
    name = f"CN=a list that {fault} {has_points}"
    root = signed(None, f"CN=root of one that {fault} {has_points}")
    old, new = (signed(root, name, is_authority=True) for _ in range(2))
    site.trust(root, old, new)
    url = f"{site.url}/new"
    good, stolen = clients_of(new, *[url] * has_points)
    if fault == "has ended":
        unfit = made_list(new, -9, -1, revoked=[stolen])
    else:
        # A trial's certificate is a client's, and so it is outside this scope.
        unfit = made_list(new, -1, 99, scope(url, authorities=True), revoked=[stolen])
    site.put(old, 0, made_list(old, -1, 99))
    site.put(new, 1, as_fetched(unfit, url) if has_points else unfit)
    site.wait_in(signed(old, CLIENT), old)
    assert [site.verdict(each, new) for each in (good, stolen)] == ["in", "revoked"]


def test_an_ended_list_lets_nobody_in_and_holds_nobody_once_its_key_has_a_list_in_force(
    site: Site,
) -> None:
    authority, bystander = signed(None, "CN=released"), signed(None, "CN=bystander")
    site.trust(authority, bystander)
    good, on_hold = clients_of(authority)
    site.put(authority, 0, made_list(authority, -9, -1, revoked=[on_hold]))
    site.put(bystander, 0, made_list(bystander, -1, 99))
    site.wait_in(signed(bystander, CLIENT))
    assert all(site.refusals(good)) and all(site.refusals(on_hold))
    site.put(authority, 1, made_list(authority, -1, 99))
    site.wait_in(good)
    assert site.verdict(on_hold) == "in"


def test_a_keys_list_in_force_under_another_name_does_not_silence_its_ended_list(
    site: Site,
) -> None:
    old, new = (signed(None, "CN=former name") for _ in range(2))
    renamed = signed(None, "CN=later name", key=new.key)
    site.trust(old, new, renamed)
    good, stolen = clients_of(new)
    site.put(old, 0, made_list(old, -1, 99))
    site.put(new, 1, made_list(new, -9, -1, revoked=[stolen]))
    site.put(renamed, 0, made_list(renamed, -1, 99))
    site.wait_in(good)
    assert site.verdict(stolen) == "revoked"


def test_an_ended_list_that_was_not_tried_revokes_nobody(site: Site) -> None:
    site.trust(authority := signed(None, "CN=with an impostor"))
    impostor = signed(None, authority.certificate.subject)
    good = signed(authority, CLIENT)
    site.put_source(impostor)
    site.put(impostor, 0, made_list(impostor, -9, -1, revoked=[good]))
    site.put(authority, 1, made_list(authority, -1, 99))
    site.wait_in(good)


def test_a_client_is_revoked_by_the_list_of_any_of_its_points(site: Site) -> None:
    site.trust(authority := signed(None, "CN=two points"))
    urls = [f"{site.url}/{at}" for at in range(2)]
    good, *stolen = (signed(authority, CLIENT, *urls) for _ in range(3))
    for at, url in enumerate(urls):
        site.put(authority, at, made_list(authority, -1, 99, scope(url), revoked=[stolen[at]]))
    site.wait_in(good)
    assert [site.verdict(each) for each in stolen] == ["revoked", "revoked"]


@pytest.mark.parametrize("names_its_issuer", (False, True), ids=("no scope", "its issuer as scope"))
def test_a_whole_list_without_a_source_revokes_a_client_whose_own_point_has_a_good_list(
    site: Site, names_its_issuer: bool
) -> None:
    site.trust(authority := signed(None, f"CN=part and whole {names_its_issuer}"))
    url = f"{site.url}/part"
    good, stolen = clients_of(authority, url)
    scopes = [scope(authority.certificate.subject, url + "-other")] * names_its_issuer
    site.put(authority, 0, made_list(authority, -1, 99, scope(url)))
    site.put(authority, 1, made_list(authority, -2, 99, *scopes, revoked=[stolen]))
    site.wait_in(good)
    assert site.verdict(stolen) == "revoked"


def test_only_the_newest_whole_list_of_a_key_counts_even_if_an_older_one_has_no_source(
    site: Site,
) -> None:
    site.trust(authority := signed(None, "CN=on hold"))
    url = f"{site.url}/whole"
    good, released = clients_of(authority, url)
    site.put(authority, 0, made_list(authority, -9, 99, revoked=[released]))
    site.wait_in(good)
    assert site.verdict(released) == "revoked"
    site.put(authority, 1, as_fetched(made_list(authority, -1, 99), url))
    assert site.verdict(released) == "in"


def test_a_list_whose_signer_is_known_but_heads_no_valid_chain_revokes_nobody(site: Site) -> None:
    site.trust(root := signed(None, "CN=root of an unknown authority"))
    authority = signed(root, "CN=only in the chain", is_authority=True)
    impostor = signed(None, authority.certificate.subject)
    good, stolen = clients_of(authority)
    site.put_source(impostor)
    site.put(authority, 0, made_list(authority, -1, 99, revoked=[stolen]))
    site.put(authority, 1, made_list(impostor, 0, 99, revoked=[good]))
    site.wait_in(good, authority)
    assert site.verdict(stolen, authority) == "revoked"


def test_a_signer_that_only_a_source_has_answers_only_for_the_clients_of_its_own_key(
    site: Site,
) -> None:
    site.trust(root := signed(None, "CN=root of two keys"))
    listed, unlisted = (signed(root, "CN=one list", is_authority=True) for _ in range(2))
    site.put_source(listed, unlisted)
    site.put(listed, 0, made_list(listed, -1, 99))
    site.wait_in(signed(listed, CLIENT), listed)
    assert site.verdict(signed(unlisted, CLIENT), unlisted) == UNDETERMINED


@pytest.mark.parametrize("has_points", (False, True), ids=("no points", "points"))
@pytest.mark.parametrize("place", ("ca.pem", "a source"))
def test_a_handshake_decodes_neither_its_issuers_long_list_nor_that_of_the_root(
    site: Site, place: str, has_points: bool
) -> None:
    root = signed(None, f"CN=root in {place} {has_points}")
    authority, former = (signed(root, f"CN=long {at}", is_authority=True) for at in range(2))
    url = f"{site.url}/long"
    good, stolen = clients_of(authority, *[url] * has_points)
    if place == "ca.pem":
        site.trust(root, authority)
    else:
        site.trust(root)
        site.put_source(authority)
    long_list = made_list(authority, -1, 99, revoked=[stolen], other_entries=LONG_ENTRIES)
    site.put(authority, 0, as_fetched(long_list, url))
    site.put(root, 0, made_list(root, -1, 99, revoked=[former], other_entries=LONG_ENTRIES))
    site.wait_in(good, authority)
    with traced(site) as count:
        assert site.verdict(good, authority) == "in"
        assert site.verdict(stolen, authority) == "revoked"
        assert site.verdict(signed(former, CLIENT), former) == "revoked"
    assert (count.handshakes, count.decoded_lists) == (6, 0)


def test_otp_decodes_a_list_that_was_not_tried_and_still_refuses_its_revoked_clients(
    site: Site,
) -> None:
    site.trust(root := signed(None, "CN=root of a list that is not tried"))
    site.put(root, 0, made_list(root, -1, 99))
    authority = signed(root, "CN=not tried", is_authority=True)
    good, stolen = clients_of(authority)
    site.put(authority, 0, made_list(authority, -1, 99, revoked=[stolen]))
    site.wait_in(good, authority)
    site.wait_health("DEGRADED", Why.NOT_TRIED())
    with traced(site) as count:
        assert [site.verdict(each, authority) for each in (good, stolen)] == ["in", "revoked"]
    assert count.handshakes == 4
    assert count.decoded_lists >= 2, "for the good client: the issuer's key has refused the other"


def test_a_certificate_outside_its_lists_scope_is_refused_without_decoding_and_health_names_it(
    site: Site,
) -> None:
    site.trust(authority := signed(None, "CN=only users"))
    url = f"{site.url}/users"
    site.add_user("below")
    site.put(authority, 0, made_list(authority, -1, 99, scope(url, users=True)))
    site.wait_in(signed(authority, CLIENT, url))
    with traced(site) as count:
        assert site.verdict(signed(authority, "CN=below", url, is_authority=True)) == UNDETERMINED
    assert (count.handshakes, count.decoded_lists) == (2, 0)
    site.wait_health(
        "DEGRADED", f"only users: on {site.cluster.nodes[0].name}: {Why.TURNED_AWAY()}"
    )


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        (
            "public_key:pkix_crls_validate(",
            "public_key:renamed_in_a_later_release(",
            "renamed_in_a_later_release",
        ),
        (
            "is_map_key(Serial, Serials)",
            "is_map_key(Serial, [Serials])",
            "badmap in erlang:is_map_key",
        ),
        ("has_passed() -> get(?PASSED) =/= undefined", "has_passed() -> false", ""),
    ],
    ids=["it fails in OTP", "it fails at the serial numbers", "OTP still gets the lists"],
)
def test_when_the_hubs_check_is_broken_otp_lets_a_good_client_in_and_no_revoked_one(
    site: Site, old: str, new: str, error: str
) -> None:
    (node,) = site.cluster.nodes
    site.trust(authority := signed(None, "CN=broken check"))
    good, stolen = clients_of(authority)
    site.put(authority, 0, made_list(authority, -1, 99, revoked=[stolen]))
    restart_with_edited_module(node, "hubex_tls", old, new)
    try:
        assert node.wait_serving(BOOT_SECONDS)
        site.wait_in(good)
        with traced(site) as count:
            assert site.verdict(good) == "in"
        assert count.decoded_lists >= count.handshakes == 2, "OTP's own check has run"
        assert site.verdict(stolen) == "revoked"
        if error:
            wait_until("health names it", lambda: error in (why_broken(node, "hubex_tls") or ""))
    finally:
        # This installs the real module again, and restarts the node.
        site.cluster.up()
