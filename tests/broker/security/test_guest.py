"""`guest` with all rights, at a broker that listens elsewhere than on loopback: refused, by
certificate too. The broker is one of its own, in a network namespace.
"""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from deploy.local import LocalCluster, Shape
from deploy.local.layout import Layout
from router.broker.management import Management, Unauthorized
from tests.support.amqp import ACCESS_REFUSED, Amqp, Closed
from tests.support.needs import RABBITMQ, need, need_namespaces
from tests.support.tls import secret_of

VHOST = "outside"
GUEST, VISITOR = "guest", "visitor"


@pytest.fixture
def outside(tmp_path: Path) -> Iterator[LocalCluster]:
    """One node with TLS on an address of a bridge."""
    need(RABBITMQ)
    need_namespaces()
    base_port = Shape(3, netns=True).free_base_port()
    bridged = Layout.bridged(base_port)
    layout = replace(bridged, nodes=bridged.nodes[:1], tls=True)
    made = LocalCluster(tmp_path, base_port=base_port, layout=layout, name="outside")
    try:
        made.up()
        yield made
    finally:
        made.destroy()


def test_the_guest_user_is_refused_from_outside_loopback(outside: LocalCluster) -> None:
    """What differs from the visitor, who is let in, is the name alone."""
    url, ca_file = outside.management_url, outside.management_ca_file
    api = Management(url, outside.admin_user, outside.admin_password, ca_file=ca_file)
    api.put("vhosts", VHOST, body={})
    for user in (GUEST, VISITOR):
        api.put("users", user, body={"password": user, "tags": "administrator"})
        api.put("permissions", VHOST, user, body={"configure": ".*", "write": ".*", "read": ".*"})
    place = (outside.address, outside.amqp_port, VHOST)
    with Amqp(*place, VISITOR, secret_of(outside, VISITOR)):
        pass
    with pytest.raises(Closed) as refused:
        Amqp(*place, GUEST, secret_of(outside, GUEST))
    assert refused.value.code == ACCESS_REFUSED
    assert Management(url, VISITOR, VISITOR, ca_file=ca_file).get("whoami")["name"] == VISITOR
    with pytest.raises(Unauthorized):
        Management(url, GUEST, GUEST, ca_file=ca_file).get("whoami")
