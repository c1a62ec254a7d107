"""An ended root or intermediate beside its renewal refuses nobody.

See docs/concepts/broker.md#the-check-of-a-chain.
"""

import pytest
from cryptography import x509

from deploy.pki.making import Signer
from tests.support.revocation import made_list, signed
from tests.support.tls_site import Site

CLIENT = "CN=client"
TRIES = 4
"""How many new certificates try, because which of the two roots Erlang takes may vary."""


@pytest.mark.parametrize("first", ("the ended root", "the renewal"))
def test_clients_get_in_unless_they_are_revoked_if_ca_pem_has_an_ended_root_and_its_renewal(
    site: Site, first: str
) -> None:
    ended = signed(None, f"CN=first {first}", hours=-1)
    renewal = signed(None, ended.certificate.subject, key=ended.key)
    intermediate = signed(renewal, f"CN=below {first}", is_authority=True)
    stolen = signed(renewal, CLIENT)
    site.trust(*([ended, renewal] if first == "the ended root" else [renewal, ended]), intermediate)
    site.put(renewal, 0, made_list(renewal, -1, 99, revoked=[stolen]))
    site.put(intermediate, 0, made_list(intermediate, -1, 99))
    site.wait_health("UP", f"below {first}")

    for _ in range(TRIES):
        assert site.verdict(signed(renewal, CLIENT)) == "in"
        assert site.verdict(signed(renewal, CLIENT), renewal) == "in"
        assert site.verdict(signed(intermediate, CLIENT), intermediate) == "in"
    assert site.verdict(stolen) == "revoked"


@pytest.mark.parametrize("beside", ("nothing", "a root with its name", "a root with its key"))
def test_no_client_of_an_ended_root_gets_in_without_a_renewal(site: Site, beside: str) -> None:
    ended = signed(None, f"CN=ended beside {beside}", hours=-1)
    valid = signed(
        None,
        ended.certificate.subject if beside == "a root with its name" else f"CN={beside}",
        key=ended.key if beside == "a root with its key" else None,
    )
    site.trust(ended, valid)
    site.put(ended, 0, made_list(ended, -1, 99))
    site.put(valid, 1, made_list(valid, -1, 99))
    site.wait_health("DEGRADED", f"ended beside {beside}")

    client = signed(ended, CLIENT)
    assert all(site.refusals(client) | site.refusals(client, ended))


@pytest.mark.parametrize("first", ("the ended root", "the renewal"))
def test_an_ended_root_refuses_no_client_whose_intermediate_only_its_own_chain_shows(
    site: Site, first: str
) -> None:
    ended = signed(None, f"CN=above an unknown one with {first}", hours=-1)
    renewal = signed(None, ended.certificate.subject, key=ended.key)
    unknown = signed(renewal, f"CN=unknown below {first}", is_authority=True)
    stolen = signed(unknown, CLIENT)
    site.trust(*([ended, renewal] if first == "the ended root" else [renewal, ended]))
    site.put(renewal, 0, made_list(renewal, -1, 99))
    site.put(unknown, 0, made_list(unknown, -1, 99, revoked=[stolen]))
    site.wait_in(signed(renewal, CLIENT))

    for _ in range(TRIES):
        assert site.verdict(signed(unknown, CLIENT), unknown) == "in"
    assert site.verdict(stolen, unknown) == "revoked"


def with_ended_intermediate(name: str, **renewals: object) -> tuple[Signer, Signer, Signer]:
    """Make a root, an intermediate that has ended, and its renewal."""
    root = signed(None, f"CN=root of {name}")
    ended = signed(root, f"CN={name}", is_authority=True, hours=-1)
    options = {"is_authority": True, "key": ended.key} | renewals
    return root, ended, signed(root, ended.certificate.subject, **options)


@pytest.mark.parametrize("is_in_ca_pem", (True, False))
def test_an_ended_intermediate_refuses_nobody_if_ca_pem_has_its_renewal(
    site: Site, is_in_ca_pem: bool
) -> None:
    root, ended, renewal = with_ended_intermediate(f"renewed {is_in_ca_pem}")
    stolen = signed(renewal, CLIENT)
    site.trust(root, *[ended] * is_in_ca_pem, renewal)
    site.put(renewal, 0, made_list(renewal, -1, 99, revoked=[stolen]))
    site.wait_in(signed(renewal, CLIENT), renewal)

    for chain in ([], [ended], [renewal], [ended, root]):
        assert site.verdict(signed(renewal, CLIENT), *chain) == "in"
    assert site.verdict(stolen, ended) == "revoked"
    assert all(site.refusals(signed(renewal, CLIENT, hours=-1), ended))
    assert all(site.refusals(ended)), "the ended certificate is no client"


@pytest.mark.parametrize("fault", ("missing", "revoked", "of another key", "no authority"))
def test_an_ended_intermediate_lets_nobody_in_without_a_good_renewal(
    site: Site, fault: str
) -> None:
    changes = {"of another key": {"key": None}, "no authority": {"is_authority": False}}
    root, ended, renewal = with_ended_intermediate(f"renewal {fault}", **changes.get(fault, {}))
    site.trust(root, ended, *[renewal] * (fault != "missing"))
    site.put(ended, 0, made_list(ended, -1, 99))
    site.put(root, 0, made_list(root, -1, 99, revoked=[renewal] * (fault == "revoked")))
    site.wait_in(signed(root, CLIENT))
    assert all(site.refusals(signed(ended, CLIENT), ended))


def test_the_constraints_of_the_renewal_count_for_a_chain_with_the_ended_intermediate(
    site: Site,
) -> None:
    only_client = x509.NameConstraints(
        [x509.DirectoryName(x509.Name.from_rfc4514_string(CLIENT))], None
    )
    root, ended, renewal = with_ended_intermediate("constrained", extensions=[only_client])
    site.trust(root, renewal)
    site.put(renewal, 0, made_list(renewal, -1, 99))
    site.wait_in(signed(renewal, CLIENT), ended)
    assert all(site.refusals(signed(renewal, "CN=another name"), ended))
