"""The broker refuses a chain of over 32 KiB, and takes one of the protocol's 30 KiB.

See docs/protocol.md#connecting.
"""

from tests.support.revocation import chain_of_size, made_list, signed
from tests.support.tls_site import Site

CLIENT_CHAIN_MAX_BYTES = 30 * 1024
HANDSHAKE_MAX_BYTES = 32 * 1024


def test_a_chain_at_the_protocols_limit_gets_in_and_one_of_over_32_kib_does_not(site: Site) -> None:
    authorities = [signed(None, "CN=root of large chains")]
    for number in range(8):
        authorities.insert(0, signed(authorities[0], f"CN=level {number}", is_authority=True))
    issuer = authorities[0]
    site.trust(*authorities)
    site.put(issuer, 0, made_list(issuer, -1, 99))
    allowed = chain_of_size(issuer, "CN=client", CLIENT_CHAIN_MAX_BYTES, authorities)
    too_large = chain_of_size(issuer, "CN=client", HANDSHAKE_MAX_BYTES + 1, authorities)
    site.wait_in(*allowed)
    assert site.verdict(*allowed) == "in"
    # The broker closes while the client still writes, so the client may miss the alert.
    assert all(site.refusals(*too_large))
