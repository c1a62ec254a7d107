"""Who is not let in by TLS, by the login, or by the rights behind it. No hub runs here: it
is the broker that refuses."""

import base64
import itertools
import socket
import ssl
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
)

from admin.topology.blocking import block
from deploy.local import LocalCluster
from deploy.pki.authority import Authority
from router import names
from router.core.directory.clients import Client, Naming
from router.settings.config import load_config
from tests.support.amqp import ACCESS_REFUSED, Amqp, Closed, Lost, NoTls, Properties
from tests.support.hub import Hub, wait_until
from tests.support.party import KINDS
from tests.support.tls import context, secret_of
from tests.support.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.ci

PREFIX_NEIGHBOURS = (
    "fr.health.samu57",
    "fr.health.samu570",
    "fr.health.samu.57",
    "fr.health.samux57",
    "fr.health.samu5",
)
A = "fr.health.tls050"
LEAVERS = ("fr.health.leaver1", "fr.health.leaver2", "fr.health.leaver3")
CLIENTS = (
    Client(A),
    *(
        Client(client_id, naming=naming)
        for client_id, naming in zip(PREFIX_NEIGHBOURS, itertools.cycle(Naming))
    ),
    *map(Client, LEAVERS),
)
VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)
NO_RIGHTS = 530
PERSISTENT = Properties(content_type="application/json", delivery_mode=2)


@pytest.fixture(scope="module")
def place(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """A vhost with clients, and no router."""
    hub = Hub(tls_cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost="tls-refused")
    hub.apply()
    yield hub
    hub.remove()


@pytest.fixture
def authority(tls_cluster: LocalCluster) -> Authority:
    """Clients have certificates."""
    assert tls_cluster.certificates is not None
    for client in CLIENTS:
        tls_cluster.certificates.client(client.id)
    return tls_cluster.certificates.authority


def _connect(hub: Hub, user: str, made: ssl.SSLContext) -> Amqp:
    return Amqp(hub.cluster.address, hub.cluster.amqp_port, hub.vhost, user, made)


def _refused(hub: Hub, bundle: Path, certificate: Path | None, alert: str) -> None:
    """By both versions. 1.2 tells in the handshake why; with 1.3 the client believes that it is
    through, and learns at its first read, if the alert is not overtaken by the end of the
    connection.
    """
    with pytest.raises((NoTls, Lost) if hub.ends_before_its_alert else NoTls) as told:
        _connect(hub, A, context(bundle, certificate, ssl.TLSVersion.TLSv1_2))
    assert isinstance(told.value, Lost) or told.value.reason.endswith(alert)
    with pytest.raises(Lost):
        _connect(hub, A, context(bundle, certificate, ssl.TLSVersion.TLSv1_3))


def test_the_broker_accepts_tls_1_2_and_1_3_and_refuses_older_versions(
    place: Hub, authority: Authority
) -> None:
    for version in VERSIONS:
        with _connect(place, A, context(authority.bundle, authority.file(A), version)) as amqp:
            amqp.consume(f"{A}.in.message")
    old = context(authority.bundle, authority.file(A))
    old.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
    with pytest.warns(DeprecationWarning):
        old.maximum_version = ssl.TLSVersion.TLSv1_1
    # Otherwise our own OpenSSL would refuse TLS 1.1, whatever the broker accepts.
    old.set_ciphers("ALL:@SECLEVEL=0")
    with pytest.raises(NoTls, match="ALERT_PROTOCOL_VERSION"):
        _connect(place, A, old)


def test_the_broker_refuses_connections_without_tls_or_without_a_client_certificate(
    place: Hub, authority: Authority
) -> None:
    _refused(place, authority.bundle, None, "HANDSHAKE_FAILURE")
    with socket.create_connection(
        (place.cluster.address, place.cluster.amqp_port), PATIENCE_SECONDS
    ) as plain:
        plain.sendall(b"AMQP\0\0\x09\x01")
        answer = plain.recv(100)
    assert b"RabbitMQ" not in answer and not answer.startswith(b"\x01"), (
        "an AMQP conversation without TLS"
    )


def test_the_broker_refuses_an_expired_client_certificate(place: Hub, authority: Authority) -> None:
    late = "fr.health.late"
    authority.issue(late, lifetime=timedelta(seconds=-1))
    _refused(place, authority.bundle, authority.file(late), "CERTIFICATE_EXPIRED")


def test_the_broker_refuses_a_certificate_from_another_authority_that_uses_the_same_names(
    place: Hub, authority: Authority, tmp_path: Path
) -> None:
    other = Authority(tmp_path / "pki")
    other.init()
    other.issue(A)
    # OpenSSL and Erlang name it as an unknown authority, or see that the known one has not signed
    # it.
    with pytest.raises(NoTls) as told:
        _connect(place, A, context(authority.bundle, other.file(A), ssl.TLSVersion.TLSv1_2))
    assert told.value.reason.endswith(("UNKNOWN_CA", "BAD_CERTIFICATE", "DECRYPT_ERROR")), (
        told.value.reason
    )
    with pytest.raises(Lost):
        _connect(place, A, context(authority.bundle, other.file(A)))
    # Nor does a client of ours trust a server of theirs, whoever sits between.
    with pytest.raises(NoTls, match="certificate verify failed"):
        _connect(place, A, context(other.bundle, authority.file(A)))


def test_a_certificate_cannot_be_used_with_the_private_key_of_another_client(
    place: Hub, authority: Authority, tmp_path: Path
) -> None:
    certificate, theirs = (
        authority.file(A).read_bytes(),
        authority.file(PREFIX_NEIGHBOURS[0]).read_bytes(),
    )
    stolen = tmp_path / "stolen.pem"
    stolen.write_bytes(
        x509.load_pem_x509_certificate(certificate).public_bytes(Encoding.PEM) + _key_of(theirs)
    )
    with pytest.raises(ssl.SSLError, match="(?i)mismatch"):
        context(authority.bundle, stolen)
    # An honest client's library stops there. One that does not is refused by the broker: it cannot
    # sign.
    stolen.write_bytes(
        certificate.partition(b"-----BEGIN PRIVATE")[0] + _key_of(theirs, said_to_be_of=certificate)
    )
    _refused(place, authority.bundle, stolen, "BAD_CERTIFICATE")
    # The same made of its own key is let in: it is the key alone that is wrong.
    stolen.write_bytes(
        certificate.partition(b"-----BEGIN PRIVATE")[0]
        + _key_of(certificate, said_to_be_of=certificate)
    )
    _connect(place, A, context(authority.bundle, stolen)).close()


def _key_of(file: bytes, said_to_be_of: bytes | None = None) -> bytes:
    """The key in a client's file (PEM); with the public half of another's, so that OpenSSL finds
    that it fits."""
    key = load_pem_private_key(file, None)
    der = key.private_bytes(Encoding.DER, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    if said_to_be_of is not None:
        own, other = (_point(load_pem_private_key(each, None)) for each in (file, said_to_be_of))
        assert own in der
        der = der.replace(own, other)
    lines = base64.encodebytes(der)
    return b"-----BEGIN EC PRIVATE KEY-----\n" + lines + b"-----END EC PRIVATE KEY-----\n"


def _point(key: PrivateKeyTypes) -> bytes:
    return key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def test_the_broker_has_no_guest_user_and_would_restrict_that_name_to_loopback(place: Hub) -> None:
    cluster = place.cluster
    assert "guest" not in {user["name"] for user in place.management.get("users")}
    assert "guest" in cluster.ctl("eval", "application:get_env(rabbit, loopback_users).")


def test_a_client_cannot_connect_to_a_vhost_without_permissions(
    place: Hub, authority: Authority
) -> None:
    made, other = context(authority.bundle, authority.file(A)), "tls-not-theirs"
    place.management.put("vhosts", other, body={})
    try:
        with pytest.raises(Closed) as refused:
            Amqp(place.cluster.address, place.cluster.amqp_port, other, A, made)
        assert refused.value.code == NO_RIGHTS
    finally:
        place.management.delete("vhosts", other)


def test_clients_with_similar_ids_cannot_read_or_publish_for_each_other(place: Hub) -> None:
    """`samu57` is not `samu570`, and `samu.57` not `samux57`."""
    for me, other in itertools.permutations(PREFIX_NEIGHBOURS, 2):
        a, b = place.party(me), place.party(other)
        for kind in KINDS:
            with pytest.raises(Closed) as reading:
                a.amqp.consume(b.inbox(kind))
            a.amqp.publish("hubsante", b.key(kind), b"{}", PERSISTENT)
            with pytest.raises(Closed) as writing:
                a.amqp.confirm()
            assert reading.value.code == writing.value.code == ACCESS_REFUSED, (me, other)
    for me in PREFIX_NEIGHBOURS:
        party = place.party(me)
        for kind in KINDS:
            assert party.amqp.consume(party.inbox(kind))


def test_a_client_has_connection_and_channel_limits_and_is_refused_an_excess_connection(
    place: Hub,
) -> None:
    limits = {each["user"]: each["value"] for each in place.management.get("user-limits")}
    assert limits[A] == {"max-connections": 20, "max-channels": 2147}
    place.management.put("user-limits", A, "max-connections", body={"value": 1})
    try:
        secret = secret_of(place.cluster, A)
        assert isinstance(secret, ssl.SSLContext)
        with _connect(place, A, secret):
            with pytest.raises((Closed, Lost)):
                _connect(place, A, secret).depth("x")
    finally:
        place.management.put("user-limits", A, "max-connections", body={"value": 20})


def test_a_revoked_and_blocked_client_is_disconnected_and_needs_a_new_certificate_and_an_unblock(
    place: Hub, authority: Authority
) -> None:
    """Its neighbours notice nothing, and what it sent before stays."""
    said, config = list[str](), load_config(place.config, {})
    witness = place.another_party(A)
    witness.amqp.consume(witness.inbox("message"))
    for leaver in LEAVERS:
        party = place.another_party(leaver)
        party.send(party.message(A))
        party.amqp.consume(party.inbox("message"))
        wait_until("the API knows of it", lambda who=leaver: who in _connected_users(place))  # type: ignore[misc]
        kept = secret_of(place.cluster, leaver)
        assert isinstance(kept, ssl.SSLContext)
        assert authority.revoke(leaver) == 1
        block(config, place.management, leaver, said.append)
        with pytest.raises((Closed, Lost)):
            party.amqp.next(PATIENCE_SECONDS)
        _refused(place, authority.bundle, authority.file(leaver), "CERTIFICATE_REVOKED")
        with pytest.raises(Lost):
            _connect(place, leaver, kept)
    assert witness.amqp.next(0.1) is None
    witness.close()

    assert said[0] == f"{LEAVERS[0]}: no rights on the broker, 1 connections closed"
    assert place.waiting() == {names.dispatch_queue(leaver): 1 for leaver in LEAVERS}

    # A certificate alone opens TLS and no vhost, whoever issued it. No apply gives the rights back;
    # its inbox is there.
    authority.issue(LEAVERS[0])
    assert place.apply().startswith("nothing to change\n")
    with pytest.raises(Closed) as refused:
        place.another_party(LEAVERS[0]).amqp.depth("x")
    assert refused.value.code == NO_RIGHTS
    assert place.admin.depth(f"{LEAVERS[0]}.in.message") == 0
    place.hubex("clients", "unblock", LEAVERS[0], "--config", str(place.config)).check_returncode()
    with place.another_party(LEAVERS[0]).another_connection() as amqp:
        amqp.consume(f"{LEAVERS[0]}.in.message")


def _connected_users(hub: Hub) -> set[str]:
    return {str(each.get("user")) for each in hub.management.get("connections")}
