"""Tests how the load generator reaches a hub that has several addresses."""

from itertools import islice

from bench.generator.amqp import Address


def test_a_client_tries_every_other_balancer_before_it_returns_to_one() -> None:
    hub = Address("a", 1, "vhost", alternatives=(("b", 2), ("c", 3)))
    tried = [(url.host, url.port) for url in islice(hub.urls_in_turn("user", ""), 30)]
    assert set(tried[:3]) == set(hub.endpoints)
    assert tried == tried[:3] * 10
