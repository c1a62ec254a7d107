"""What goes wrong around the hub: a broker that is not there or does not let it in, a full disk,
a full inbox, and a stop under load.
"""

import json
import signal
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.bench_load import is_in_order
from tests.support.hub import A2, FENCE, A, Hub, S, removed_afterwards, wait_until
from tests.support.load import Load
from tests.support.messages import encoded
from tests.support.party import Party, error_of, is_marked
from tests.support.policies import Policies
from tests.support.scale import Scale
from tests.support.waiting import PATIENCE_SECONDS

VHOST = "failures"
SENDERS = tuple(f"fr.health.samu{number:03d}" for number in range(1, 5))
CLIENTS = (Client(S, format=Format.JSON), *map(Client, (A, A2, FENCE, *SENDERS)))


def hub_of(cluster: LocalCluster, folder: Path, vhost: str = VHOST, **sections: Any) -> Hub:
    """Return a hub with one worker, so that no hand-over of a queue flags a message."""
    workers = {"count": 1, "drain_seconds": PATIENCE_SECONDS}
    return Hub(cluster, folder, CLIENTS, vhost=vhost, workers=workers, **sections)


@pytest.fixture(scope="module", autouse=True)
def _leave_nothing(
    cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[None]:
    """The tests share a vhost, which is there as soon as one has applied its topology."""
    yield
    hub_of(cluster, tmp_path_factory.mktemp("last")).remove()


def one_line(hub: Hub, *command: str) -> str:
    """What a command says that cannot work: one line, exit code 2."""
    done = hub.hubex(*command, "--config", str(hub.config))
    assert done.returncode == 2, done
    assert done.stderr.startswith("hubex: ") and done.stderr.count("\n") == 1, done.stderr
    assert "Traceback" not in done.stderr + done.stdout
    return done.stderr


def why(hub: Hub) -> str:
    """Why it is not ready, by its own page."""
    status, text = hub.get("/readyz")
    if status == 0:
        return ""
    answer = json.loads(text)
    assert (status == 503) is not answer["ready"]
    return "; ".join(worker["why"] for worker in answer["workers"] if worker["why"])


def waits_visibly(hub: Hub) -> str:
    """It is alive, not ready, and says why on its page and in its log."""
    notice = hub.wait_event("notice", name="directory_unread")
    assert notice["level"] == "warning"
    told = notice["text"]
    assert hub.get("/livez")[0] == 200
    assert hub.events("notice", name="session_ready") == []
    assert hub.events("notice", name="worker_ended") == [], "it waits, it does not die"
    return wait_until(
        "its page says the same", lambda: text if told in (text := why(hub)) else None
    )


# ---- the broker ----------------------------------------------------------------------------------


def test_the_hub_waits_for_a_missing_vhost_and_starts_once_it_exists(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with hub_of(cluster, tmp_path, vhost="failures-later") as hub, removed_afterwards(hub):
        hub.start(ready=False)
        text = waits_visibly(hub)
        assert hub.bench.config.hub.vhost in text and "refuses the vhost" in text
        hub.bench.apply()
        hub.wait_ready()
        hub.party(A2).receives(hub.party(A).send(hub.party(A).message(A2)))
        assert hub.stop() == 0


def test_a_worker_takes_its_clients_from_the_broker_and_ignores_a_wrong_directory_file(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with hub_of(cluster, tmp_path) as hub:
        hub.bench.apply()
        (tmp_path / "clients.toml").write_text('[[client]]\nid = "Bad Id"\n')
        hub.start()
        hub.party(A2).receives(hub.party(A).send(hub.party(A).message(A2)))
        assert hub.stop() == 0


def test_with_a_wrong_password_the_hub_stays_alive_says_why_and_does_not_show_the_password(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    secret = "not-the-password-4711"
    (tmp_path / "secret").write_text(secret)
    wrong = {"password_file": str(tmp_path / "secret")}
    hub_of(cluster, tmp_path).bench.apply()
    with hub_of(cluster, tmp_path, broker=wrong) as hub:
        hub.start(ready=False)
        text = waits_visibly(hub)
        assert "refuses the login: wrong password" in text
        shown = (
            hub.log.read_text()
            + hub.output.read_text()
            + hub.get("/readyz")[1]
            + hub.get("/metrics")[1]
        )
        assert secret not in shown
        assert hub.stop() == 0
    hub = hub_of(cluster, tmp_path, management=wrong)
    assert secret not in one_line(hub, "topology", "apply")


def test_the_hub_waits_for_a_broker_that_is_down_at_startup(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with hub_of(cluster, tmp_path) as hub:
        hub.bench.apply()
        cluster.nodes[0].kill9()
        try:
            hub.start(ready=False)
            text = waits_visibly(hub)
            assert f"no broker answers at 127.0.0.1:{cluster.amqp_port}: Connection refused" in text
            line = one_line(hub, "topology", "apply")
            assert cluster.management_url in line
        finally:
            cluster.up()
        hub.wait_ready()
        assert why(hub) == ""
        hub.party(A2).receives(hub.party(A).send(hub.party(A).message(A2)))
        hub.nothing_waits()
        assert hub.stop() == 0


# ---- disks and limits ----------------------------------------------------------------------------


def test_messages_are_still_routed_when_the_log_disk_is_full(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with hub_of(cluster, tmp_path, log={"target": "/dev/full"}) as hub:
        hub.bench.apply()
        hub.start()
        a, b = hub.party(A), hub.party(A2)
        for _ in range(20):
            b.receives(a.send(a.message(b)))
        refused = a.message("fr.health.nobody")
        a.send(refused)
        a.reported(501, refused["distributionID"])
        hub.quiet(a, b)
        # One line for each of 20 forwards, and two for the refusal.
        wait_until("lost lines are counted", lambda: hub.metric("hubex_log_lines_lost_total") >= 22)
        wait_until("its own too", lambda: hub.metric("hubex_supervisor_log_lines_lost_total") >= 1)
        assert "No space left on device" in hub.output.read_text()
        assert hub.get("/readyz")[0] == 200
        assert hub.stop() == 0
        assert hub.waiting() == {}


def test_each_message_to_an_overflowing_inbox_is_either_delivered_or_parked_and_reported(
    cluster: LocalCluster, tmp_path: Path, scale: Scale
) -> None:
    """Every message is delivered, or parked and reported; none both, none twice."""
    with hub_of(cluster, tmp_path) as hub, Policies(hub) as policies:
        hub.bench.apply()
        full = hub.party(S)
        policies.change(full.inbox("message"), "hub-inbox", **{"max-length": 10})
        policies.shorten_the_delays()
        hub.start()
        senders = [hub.party(sender) for sender in SENDERS]
        sent: dict[str, str] = {}

        def send_ten_of_each() -> None:
            for sender in senders:
                for _ in range(10):
                    body = sender.message(full)
                    sender.publish(encoded(body))
                    sent[body["distributionID"]] = sender.id
            assert all(sender.amqp.confirm() for sender in senders)

        # A queue takes all that is under way when it reaches its limit, so it is filled first.
        send_ten_of_each()
        wait_until("the inbox is full", lambda: hub.admin.depth(full.inbox("message")) >= 10)
        for _ in range(scale(5, 24)):
            send_ten_of_each()

        admin = hub.admin
        reports = [sender.inbox("info") for sender in senders]
        wait_until(
            "each is in the inbox or parked, and each parked one reported",
            lambda: (
                admin.depth(full.inbox("message")) + admin.depth("hub.parked") >= len(sent)
                and sum(map(admin.depth, reports)) >= admin.depth("hub.parked")
            ),
        )
        retried = {event["distribution_id"] for event in hub.events("retried")}
        delivered: Counter[str] = Counter()
        for arrived in full.take_many("message", admin.depth(full.inbox("message"))):
            identifier = json.loads(arrived.body)["distributionID"]
            assert is_marked(arrived) is (identifier in retried)
            delivered[identifier] += 1
        parked: Counter[str] = Counter()
        for each in admin.take_many("hub.parked", len(sent) - delivered.total()):
            assert each.headers["x-hub-reason"] == "publish_nacked"
            # Three retry queues, and the end of them.
            assert each.headers["x-hub-history"].count("publish_nacked") == 4
            parked[json.loads(each.body)["distributionID"]] += 1
        reported: Counter[str] = Counter()
        for sender in senders:
            for report in sender.take_many("info", admin.depth(sender.inbox("info"))):
                error = error_of(json.loads(report.body))
                assert error["errorCode"]["statusCode"] == 500
                assert (
                    "parked" in error["errorCause"]
                    and "may still be delivered" in error["errorCause"]
                )
                assert sent[error["referencedDistributionID"]] == sender.id
                reported[error["referencedDistributionID"]] += 1
        assert delivered + parked == Counter(sent.keys()), (
            "missing, twice, or both delivered and parked"
        )
        assert reported == parked
        assert parked, "the limit did not hold"
        # The inbox has room again, and its client gets what comes.
        full.receives(senders[0].send(senders[0].message(full)))
        hub.quiet(*senders, full)
        assert hub.stop() == 0
        assert hub.waiting() == {} and hub.clear() == {}


def test_a_message_that_expires_while_no_worker_runs_is_reported_to_its_sender(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    """A client may give it an AMQP expiration, and the broker keeps to it in the dispatch queue
    too."""
    with hub_of(cluster, tmp_path) as hub:
        hub.bench.apply()
        a, b = hub.party(A), hub.party(A2)
        expired = a.message(b)
        a.send(expired, expiration="1")
        wait_until("it has left its dispatch queue", lambda: hub.admin.depth("hub.dead.shard") == 1)
        hub.start()
        a.reported(400, expired["distributionID"], "expired", "dispatch.")
        hub.quiet(a, b)
        assert hub.stop() == 0
        assert hub.waiting() == {}


def test_a_full_parking_queue_causes_error_reports_and_does_not_block_other_clients(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    """Each message is in the inbox, parked and reported so, or reported as kept by nobody. The
    others do not notice."""
    with hub_of(cluster, tmp_path) as hub, Policies(hub) as policies:
        hub.bench.apply()
        full, sender, other, b = (
            hub.party(S),
            hub.party(SENDERS[0]),
            hub.party(SENDERS[1]),
            hub.party(A2),
        )
        policies.change(full.inbox("message"), "hub-inbox", **{"max-length": 1})
        policies.change("hub.parked", "hub-parked", **{"max-length": 1})
        policies.shorten_the_delays()
        hub.start()
        sent = [json.loads(sender.send(sender.message(full)))["distributionID"] for _ in range(60)]
        wait_until("nothing more can be parked", lambda: hub.events("notice", name="parking_full"))
        for _ in range(20):
            payload = other.send(other.message(b))
            assert b.take("message").body == payload
        kept = wait_until("each has its end", lambda: ends(hub, full, sender, len(sent)))
        reports = [
            error_of(json.loads(one.body))
            for one in sender.take_many("info", len(sent) - kept["inbox"])
        ]
        given_back = [error for error in reports if "will not be delivered" in error["errorCause"]]
        assert {error["errorCode"]["statusCode"] for error in reports} == {500}
        assert len(given_back) == len(sent) - kept["inbox"] - kept["parked"] > 0
        found = [
            json.loads(one.body)["distributionID"]
            for one in full.take_many("message", kept["inbox"])
        ]
        assert sorted(found + [error["referencedDistributionID"] for error in reports]) == sorted(
            sent
        )
        assert hub.events("notice", name="session_down") == []
        hub.quiet(sender, other, b)
        assert hub.stop() == 0
        assert hub.waiting() == {}
        hub.clear()


def ends(hub: Hub, recipient: Party, sender: Party, sent: int) -> dict[str, int] | None:
    """How many are in the recipient's inbox and parked, once the sender has a report about each of
    the others."""
    inbox, parked = hub.admin.depth(recipient.inbox("message")), hub.admin.depth("hub.parked")
    return (
        {"inbox": inbox, "parked": parked}
        if inbox + hub.admin.depth(sender.inbox("info")) == sent
        else None
    )


# ---- under load ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "signals",
    [pytest.param(1, id="drain"), pytest.param(2, id="close-at-once")],
)
def test_stopping_and_restarting_the_hub_under_load_loses_no_message(
    cluster: LocalCluster, tmp_path: Path, signals: int
) -> None:
    with hub_of(cluster, tmp_path) as hub:
        hub.bench.apply()
        hub.start()
        a = hub.party(A)
        with Load([hub.party(sender) for sender in SENDERS], a, pause_seconds=0.1) as load:
            wait_until("load", lambda: load.confirmed >= 200)
            hub.signal(signal.SIGTERM)
            if signals == 2:
                hub.wait_event("notice", name="hub_stopping")
                hub.signal(signal.SIGTERM)
            code = hub.wait(PATIENCE_SECONDS)
            # The senders do not notice: their dispatch queues take it.
            before = load.confirmed
            wait_until("more load", lambda: load.confirmed >= before + 200)
            with load.held():
                assert hub.waiting()
                hub.start()
            before = load.confirmed
            wait_until("and more", lambda: load.confirmed >= before + 200)
        verdict = load.verdict()
        assert verdict.ok, verdict
        assert (verdict.delivered, verdict.reported) == (load.confirmed, 0), verdict
        if signals == 1:
            assert code == 0, hub.tail()
            assert is_in_order(verdict) and verdict.marked_duplicates == 0, verdict
        hub.quiet(a, *(hub.party(sender) for sender in SENDERS))
        assert hub.stop() == 0
        assert hub.waiting() == {} and hub.clear() == {}
