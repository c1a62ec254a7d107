"""Only an authority signs for a link's partner (docs/concepts/broker.md#the-check-of-a-chain).

These are quick tests, because only Erlang 27 would believe the forgeries. The quick tests' RabbitMQ
runs on that Erlang, and so does the playbook's.
"""

from collections.abc import Callable

import pytest
from cryptography import x509

from tests.support.hub import Hub
from tests.support.partner_tls import BELIEVED, server_of, stand_in
from tests.support.revocation import in_version_1, signed, with_only
from tests.support.tls_site import Site

pytestmark = pytest.mark.quick


def test_a_link_believes_no_certificate_that_the_holder_of_a_plain_one_has_signed(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    root = signed(None, "CN=root of forgers")
    intermediate = signed(root, "CN=intermediate of forgers", is_authority=True)
    forgeries = {}
    for issuer, above in ((root, []), (intermediate, [intermediate])):
        plain = signed(issuer, "CN=a client of the partner")
        holders = {
            "version 1": in_version_1(plain, issuer),
            "no basic constraints": with_only(plain, issuer, x509.SubjectKeyIdentifier),
            "no authority by its constraints": with_only(plain, issuer, x509.BasicConstraints),
        }
        for kind, holder in holders.items():
            name = f"{kind}, by {issuer.certificate.subject.rfc4514_string()}"
            forgeries[name] = [server_of(holder), holder, *above]

    with stand_in(site, make_hub, root) as partner:
        assert partner.verdict(server_of(intermediate), intermediate) == BELIEVED
        assert partner.believed(forgeries) == []


def test_a_link_believes_partners_with_a_plain_certificate_or_with_an_old_or_renewed_root(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    root, old = signed(None, "CN=plain root"), signed(None, "CN=root of version 1")
    old = in_version_1(old, old)
    below_old = signed(old, "CN=below version 1", is_authority=True)
    no_usage = signed(root, "CN=no key usage", is_authority=True)
    no_usage = with_only(no_usage, root, x509.BasicConstraints)
    ended, only_ended = (signed(None, f"CN=ended root {at}", hours=-1) for at in range(2))
    renewal = signed(None, ended.certificate.subject, key=ended.key)
    honest = {
        "its own has only a name": [with_only(server_of(root), root, x509.SubjectAlternativeName)],
        "an intermediate without a key usage": [server_of(no_usage), no_usage],
        "a root of version 1": [server_of(old)],
        "it sends that root": [server_of(old), old],
        "it sends that root out of order": [server_of(below_old), old, below_old],
        "a renewed root": [server_of(renewal)],
        "it sends the renewal": [server_of(renewal), renewal],
        "it sends the ended root": [server_of(ended), ended],
    }

    with stand_in(site, make_hub, root, old, ended, renewal, only_ended) as partner:
        assert partner.believed(honest) == list(honest)
        assert partner.verdict(server_of(only_ended)) != BELIEVED
