"""A strict link keeps its order beside its dead connection
(docs/concepts/broker.md#the-order-after-a-new-subscription).

Another vhost of the same broker is the partner's side.
"""

import pytest

from router.core.directory.clients import Client, Format, Naming, Ordering
from tests.support.amqp import Amqp, Closed, Properties
from tests.support.hub import Hub, removed_afterwards
from tests.support.messages import encoded, message
from tests.support.relay import Relay
from tests.support.tls import secret_of
from tests.support.waiting import wait_until

VHOST, FAR_VHOST, FAR_QUEUE, FAR_USER = "strict-link", "strict-far", "to-health", "health-there"
SAMU = Client("fr.health.samu50", vhosts=(VHOST,))
PARTNER = Client(
    "fr.fire.hub",
    naming=Naming.FLAT,
    format=Format.JSON,
    vhosts=(VHOST,),
    speaks_for=("fr.fire",),
    ordering=Ordering.STRICT,
)


@pytest.fixture(scope="module")
def line(tls_cluster):
    with Relay(target_host=tls_cluster.address) as relay:
        relay.target = tls_cluster.amqp_port
        yield relay


def log_in(cluster, user):
    return Amqp(cluster.address, cluster.amqp_port, FAR_VHOST, user, secret_of(cluster, user))


@pytest.fixture(scope="module")
def hub(tls_cluster, line, tmp_path_factory):
    link = {
        "client": PARTNER.id,
        "host": "localhost",
        "port": line.port,
        "vhost": VHOST,
        "ca_file": tls_cluster.certificates.authority.bundle,
        "certificate_file": tls_cluster.certificates.client(FAR_USER),
        "way": "fetch",
        "far_vhost": FAR_VHOST,
        "far_queues": [FAR_QUEUE],
    }
    folder = tmp_path_factory.mktemp("strict-link")
    hub = Hub(tls_cluster, folder, (SAMU, PARTNER), vhost=VHOST, links=[link], workers={"count": 1})
    api = hub.management
    api.put("vhosts", FAR_VHOST, body={})
    api.put("users", FAR_USER, body={"password_hash": "", "tags": ""})
    for user in (FAR_USER, tls_cluster.admin_user):
        everything = dict.fromkeys(("configure", "write", "read"), ".*")
        api.put("permissions", FAR_VHOST, user, body=everything)
    with log_in(tls_cluster, FAR_USER) as far:
        for queue in (FAR_QUEUE, "other"):
            far.call(
                "queue_declare", queue=queue, durable=True, arguments={"x-queue-type": "quorum"}
            )
    with removed_afterwards(hub):
        hub.apply()
        hub.start()
        yield hub
    api.delete("vhosts", FAR_VHOST)
    api.delete("users", FAR_USER)


def readers(amqp, queue):
    return amqp.call("queue_declare", queue=queue, passive=True).consumer_count


def test_no_case_overtakes_one_that_the_links_dead_connection_holds(hub, line):
    with log_in(hub.cluster, FAR_USER) as far:
        wait_until("the link reads", lambda: readers(far, FAR_QUEUE))
        line.cut_clients()
        cases = [encoded(message("fr.fire.sdis50", SAMU.id)) for _ in range(10)]
        for case in cases:
            far.publish("", FAR_QUEUE, case, Properties(content_type="application/json"))
        assert far.confirm()
    arrived = hub.party(SAMU.id).take_many("message", len(cases))
    assert [each.body for each in arrived] == cases


@pytest.mark.parametrize(
    ("first_link", "second_link", "is_same_login"),
    [(None, None, True), ("a", None, True), (None, "a", True), ("a", "b", True), ("a", "a", False)],
)
def test_two_living_readers_both_stay(hub, first_link, second_link, is_same_login):
    second_user = FAR_USER if is_same_login else hub.cluster.admin_user
    with log_in(hub.cluster, FAR_USER) as first, log_in(hub.cluster, second_user) as second:
        wait_until("earlier readers have gone", lambda: not readers(first, "other"))
        first.consume("other", arguments=first_link and {"x-hub-link": first_link})
        second.consume("other", arguments=second_link and {"x-hub-link": second_link})
        assert readers(first, "other") == 2


def test_a_login_that_has_lost_its_right_ends_no_consumer(hub):
    link = {"x-hub-link": "a"}
    path = "permissions", FAR_VHOST, FAR_USER
    rights = {"configure": ".*", "write": ".*"}
    with log_in(hub.cluster, FAR_USER) as first, log_in(hub.cluster, FAR_USER) as second:
        first.consume("other", arguments=link)
        hub.management.put(*path, body=rights | {"read": f"^{FAR_QUEUE}$"})
        with pytest.raises(Closed, match="403"):
            second.consume("other", arguments=link)
        hub.management.put(*path, body=rights | {"read": ".*"})
        assert readers(first, "other")
