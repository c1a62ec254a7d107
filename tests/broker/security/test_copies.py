"""A client that copies its messages into other clients' queues by a BCC header, which RabbitMQ 3.x does not hold to its
rights: it may publish nothing more, knows why, and reads on."""

import json
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from tests.support.amqp import Closed, Lost, Properties
from tests.support.hub import A2, A, B, Hub, S, removed_afterwards, wait_until
from tests.support.messages import encoded
from tests.support.party import error_of


def test_who_sends_with_bcc_is_muted_and_told(cluster: LocalCluster, tmp_path: Path) -> None:
    with Hub(cluster, tmp_path, vhost="copies") as hub, removed_afterwards(hub):
        hub.apply()
        if hub.refuses_copies:
            pytest.skip("this RabbitMQ refuses copies itself")
        hub.start()
        evil, victims, other = (
            hub.party(A),
            [hub.party(client) for client in (A2, B, S)],
            hub.party("fr.health.samu001"),
        )
        copies = [victim.key("message") for victim in victims if hub.shard(victim.id) != hub.shard(evil.id)]
        assert len(copies) >= 2
        with pytest.raises((Closed, Lost)):
            for _ in range(3000):
                properties = Properties(content_type="application/json", delivery_mode=2, headers={"BCC": copies})
                evil.amqp.publish("hubsante", evil.key("message"), encoded(evil.message(other)), properties)
                assert evil.amqp.confirm()
        muted = hub.wait_event("notice", name="client_muted")
        assert muted["facts"] == {"client": A}
        # It reads on, and its reports say why.
        again = hub.another_party(A)
        told = error_of(json.loads(again.take("info").body))
        assert told["errorCode"]["statusCode"] == 200 and "BCC" in told["errorCause"]
        other.send(other.message(again))
        assert again.take("message")
        # What came by its own key was delivered, and nobody else has a copy.
        for victim in victims:
            assert hub.admin.depth(victim.inbox("message")) == 0
        lines = [json.loads(line) for line in (tmp_path / "audit.log").read_text().splitlines()]
        assert [line["client"] for line in lines if line["action"] == "hub mutes client"][0] == A
        assert hub.metric("hubex_misrouted_copies_total") >= 3
        # No apply gives the right back; `unblock` does.
        assert "muted" not in hub.hubex("topology", "apply", "--take", "--config", str(hub.config)).stderr
        with pytest.raises((Closed, Lost)):
            again.send(again.message(other))
        done = hub.hubex("clients", "unblock", A, "--config", str(hub.config))
        assert done.returncode == 0, done.stderr
        fresh = hub.another_party(A)
        wait_until("the log has no further mute", lambda: len(hub.events("notice", name="client_muted")) <= 2)
        fresh.send(fresh.message(B))
        for party in (again, fresh):
            party.close()
        assert hub.stop() == 0


def test_cc_to_every_shard_is_one_report(cluster: LocalCluster, tmp_path: Path) -> None:
    """Though every copy counts: CC fills the queues of others as BCC does."""
    with Hub(cluster, tmp_path, vhost="copies-cc") as hub, removed_afterwards(hub):
        hub.apply()
        if hub.refuses_copies:
            pytest.skip("this RabbitMQ refuses copies itself")
        hub.start()
        a, others = hub.party(A), [hub.party(client.id) for client in hub.clients if client.id != A]
        body = a.message(A2)
        a.publish(body, headers={"CC": [other.key("message") for other in others]})
        assert a.amqp.confirm()
        elsewhere = {hub.shard(other.id) for other in others} - {hub.shard(A)}
        hub.wait_metric("hubex_misrouted_copies_total", len(elsewhere))
        assert len(elsewhere) >= 3 and hub.wait_event("notice", name="client_muted")
        again = hub.another_party(A)
        again.reported(200, body["distributionID"], "CC")
        assert hub.admin.depth(again.inbox("info")) == 0
        hub.quiet(*others[:3])
        again.close()
        assert hub.stop() == 0
