"""Tests the routes, clients and job descriptions of a load."""

import msgspec

from bench.generator.amqp import Address
from bench.generator.jobs import ReadJob, SendJob, Target, inboxes_of, mailboxes_of, ring, routes_of
from bench.messages.bodies import HEADLINE
from bench.private_hub.hub import MARKER_INBOX, make_clients
from router.core.directory.clients import Client, Format, Naming, faults_of
from router.core.directory.vhost_view import Directory

A, B = Client("fr.health.a"), Client("fr.health.b", naming=Naming.FLAT)
TARGET = Target(Address("127.0.0.1", 1, "v/h"), "clients' secret", "router", "router's secret")


def test_a_bench_route_has_the_routing_keys_of_its_sender_and_the_inboxes_of_its_recipient() -> (
    None
):
    to_flat, to_in_out = routes_of([(A, B), (B, A)])
    assert to_flat.keys == {kind: f"fr.health.a.out.{kind}" for kind in ("message", "ack", "info")}
    assert to_flat.inboxes == {kind: f"fr.health.b.{kind}" for kind in ("message", "ack", "info")}
    assert to_flat.reports == "fr.health.a.in.info"
    assert set(to_in_out.keys.values()) == {"fr.health.b"}
    assert (
        to_in_out.inboxes["ack"] == "fr.health.a.in.ack" and to_in_out.reports == "fr.health.b.info"
    )


def test_benchmark_clients_form_a_ring_in_which_each_has_one_recipient_and_one_sender() -> None:
    clients = make_clients(7)
    pairs = ring(clients)
    assert (
        sorted(c.id for c, _ in pairs)
        == sorted(c.id for _, c in pairs)
        == sorted(c.id for c in clients)
    )
    assert all(sender != recipient for sender, recipient in pairs)


def test_the_bench_lists_the_inboxes_of_each_client_once() -> None:
    pairs = [(A, B), (B, A)]
    assert mailboxes_of(pairs) == {"fr.health.a": A.inboxes, "fr.health.b": B.inboxes}
    assert len(set(inboxes_of(pairs))) == 6


def test_bench_clients_form_a_valid_directory() -> None:
    everybody = [*make_clients(200), Client(MARKER_INBOX)]
    assert faults_of(everybody) == ()
    assert len(Directory(everybody, "bench")) == len(everybody)


def test_the_requested_share_of_bench_clients_receives_xml() -> None:
    assert [
        sum(c.wire_format is Format.XML for c in make_clients(10, share))
        for share in (0.0, 0.3, 1.0)
    ] == [
        0,
        3,
        10,
    ]
    lines = routes_of(ring(make_clients(4, 0.5)))
    assert [line.converted for line in lines] == [True, False, True, False]


def test_the_requested_share_of_bench_clients_sends_xml_to_recipients_of_both_formats() -> None:
    lines = routes_of(ring(make_clients(8, 0.5)), 0.5)
    assert [line.xml for line in lines] == [True] * 4 + [False] * 4
    assert [line.converted for line in lines] == [False, True] * 2 + [True, False] * 2


def test_bench_job_descriptions_survive_a_json_round_trip() -> None:
    routes, mailboxes = routes_of([(A, B), (B, A)]), mailboxes_of([(A, B)])
    inboxes = inboxes_of([(A, B)])
    sending = SendJob(TARGET, routes, inboxes, "/tmp/j", 1, 2.0, HEADLINE, first_number=10**15)
    reading = ReadJob(TARGET, {"fr.health.a": "fr.health.a.in.info"}, mailboxes, inboxes, "/tmp/j")
    assert msgspec.json.decode(msgspec.json.encode(sending), type=SendJob) == sending
    assert msgspec.json.decode(msgspec.json.encode(reading), type=ReadJob) == reading


def test_the_bench_amqp_url_escapes_the_vhost_and_password() -> None:
    url = TARGET.address.url("fr.health.a", "p@ss/word:%")
    assert url.path[1:] == "v%2Fh" and url.password == "p@ss/word:%" and url.user == "fr.health.a"


def test_the_bench_amqp_url_with_tls_uses_the_certificate_of_the_user() -> None:
    url = Address("127.0.0.1", 1, "v", "/pki/ca.pem", "/pki/clients").url("fr.health.a", "not sent")
    assert (url.scheme, url.password, url.query["auth"]) == ("amqps", None, "external")
    assert (url.query["cafile"], url.query["certfile"]) == (
        "/pki/ca.pem",
        "/pki/clients/fr.health.a.pem",
    )
