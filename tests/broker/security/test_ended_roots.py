"""An ended root beside its renewal refuses nobody.

See docs/concepts/broker.md#the-check-of-a-chain.
"""

import pytest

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
