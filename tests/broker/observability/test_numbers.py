"""After a clean run the numbers in the metrics, the log and the ledger agree exactly."""

import json
import zlib
from collections import Counter
from collections.abc import Iterator

import pytest

from bench.accounting.ledger import REFUSED, Ledger, LedgerResult
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.bench_load import is_in_order
from tests.support.hub import TWIN, A, Hub, S, wait_until
from tests.support.messages import Body, encoded, inner
from tests.support.party import Party, error_of, is_marked
from tests.support.scale import Scale

CLIENTS = (Client(A, editor="essai"), Client(S, format=Format.JSON), Client(TWIN))
BATCH = 200
EXPIRED, INVALID, NO_INBOX = 400, 300, 501


@pytest.fixture
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost="numbers") as running:
        running.apply()
        running.start()
        yield running
        running.remove()


def confirm(parties: list[Party]) -> None:
    for party in parties:
        assert party.amqp.confirm(), "the broker did not store it"


class Run:
    """Messages of three clients, one in ten of them to be refused, and one acknowledgement for
    every fourth."""

    def __init__(self, hub: Hub, messages: int) -> None:
        self.hub, self.ledger = hub, Ledger()
        self.expected: dict[str, set[str]] = {"forwarded": set(), "refused": set()}
        self.arriving: Counter[str] = Counter()
        """By inbox."""
        self.by_sender: Counter[tuple[str, str]] = Counter()
        parties = [hub.party(A), hub.party(S), hub.party(TWIN)]
        for number in range(messages):
            sender = parties[number % 3]
            self.publish(sender, parties[(number + 1) % 3], number)
            if number % BATCH == 0:
                confirm(parties)
        confirm(parties)
        for number in range(messages):
            self.ledger.confirmed(parties[number % 3].id, number)

    def publish(self, sender: Party, recipient: Party, number: int) -> None:
        kind = "Ack" if number % 4 == 3 else "Report"
        way = (number // 10) % 3 if number % 10 == 9 else -1
        identifier = f"{sender.id}_{number}"
        to = "fr.health.nowhere" if way == 0 else recipient.id
        body: Body = sender.message(
            to, kind, identifier=identifier, expires_in_seconds=-60.0 if way == 1 else 3600.0
        )
        if way == 2:
            del inner(body)["sentAt"]
        payload = sender.publish(
            encoded(body), key=sender.key("ack" if kind == "Ack" else "message")
        )
        outcome = "forwarded" if way < 0 else "refused"
        inbox = recipient.inbox("ack" if kind == "Ack" else "message")
        self.ledger.published(sender.id, number, inbox if way < 0 else REFUSED, zlib.crc32(payload))
        self.expected[outcome].add(identifier)
        self.arriving[inbox if way < 0 else sender.inbox("info")] += 1
        self.by_sender[sender.id, outcome] += 1

    def verdict(self) -> LedgerResult:
        """Every inbox read to its end."""
        for client in CLIENTS:
            party = self.hub.party(client.id)
            for kind in ("message", "ack", "info"):
                inbox = party.inbox(kind)
                for arrived in (
                    party.take_many(kind, self.arriving[inbox]) if self.arriving[inbox] else ()
                ):
                    body = json.loads(arrived.body)
                    if kind == "info":
                        error = error_of(body)
                        sender, _, number = error["referencedDistributionID"].rpartition("_")
                        self.ledger.reported(
                            sender,
                            int(number),
                            error["errorCode"]["statusCode"],
                            is_marked(arrived),
                        )
                    else:
                        sender, _, number = body["distributionID"].rpartition("_")
                        digest = zlib.crc32(arrived.body)
                        self.ledger.received(sender, int(number), is_marked(arrived), inbox, digest)
        self.hub.nothing_waits()
        assert not self.hub.clear(), "something more came"
        return self.ledger.verdict()


def test_metrics_and_logs_match_the_message_counts_of_a_load_run(hub: Hub, scale: Scale) -> None:
    run = Run(hub, scale(1000, 20_000))
    verdict = run.verdict()
    assert verdict.ok and is_in_order(verdict), verdict
    codes = verdict.reports_by_code
    assert set(codes) == {INVALID, EXPIRED, NO_INBOX}
    assert verdict.delivered + sum(codes.values()) == verdict.published == verdict.confirmed
    log_agrees(hub, run, verdict)
    metrics_agree(hub, run, verdict)


def log_agrees(hub: Hub, run: Run, verdict: LedgerResult) -> None:
    """Each message has one line with its outcome, and exactly one line with its digest."""

    def count_outcomes() -> int:
        return len(hub.events("forwarded")) + len(hub.events("refused"))

    wait_until("every line is written", lambda: count_outcomes() == verdict.published)
    lines = [line for line in hub.events() if line["event"] != "notice"]
    assert {line["vhost"] for line in lines} == {hub.vhost}
    seen = {
        event: [line for line in lines if line["event"] == event]
        for event in {line["event"] for line in lines}
    }
    forwarded_at_once = sum("body_sha256" in line for line in seen["forwarded"])
    assert forwarded_at_once > 0
    assert {event: len(found) for event, found in seen.items()} == {
        "received": verdict.published - forwarded_at_once,
        "forwarded": verdict.delivered,
        "refused": verdict.reported,
    }
    for event, identifiers in run.expected.items():
        assert {line["distribution_id"] for line in seen[event]} == identifiers
    assert Counter(line["status_code"] for line in seen["refused"]) == verdict.reports_by_code
    assert Counter(line["queue"] for line in lines if line["event"] != "received") == run.arriving


def metrics_agree(hub: Hub, run: Run, verdict: LedgerResult) -> None:
    hub.wait_metric("hubex_messages_received_total", verdict.published)

    def value(name: str, **labels: str) -> float:
        return hub.metric(f"hubex_{name}", vhost=hub.vhost, **labels)

    assert value("messages_forwarded_total") == verdict.delivered
    for code, reports in verdict.reports_by_code.items():
        assert value("messages_refused_total", code=str(code)) == reports
    assert value("messages_refused_total") == verdict.reported
    for name in ("retried", "parked", "discarded", "expired"):
        assert value(f"messages_{name}_total") == 0
    assert value("possible_duplicates_total") == value("unreported_total") == 0
    assert value("publishes_total", kind="forward", outcome="confirmed") == verdict.delivered
    assert value("publishes_total", kind="report", outcome="confirmed") == verdict.reported
    assert value("publishes_total") == value("confirm_seconds_count") == verdict.published
    assert value("delivery_seconds_count") == verdict.published
    for (sender, outcome), messages in run.by_sender.items():
        assert value("sender_messages_total", sender=sender, outcome=outcome) == messages
    assert value("sender_messages_total") == value("use_case_messages_total") == verdict.published
    assert value("sender_messages_total", editor="essai") == sum(
        n for (s, _), n in run.by_sender.items() if s == A
    )
    assert value("unsettled_inputs") == value("unconfirmed_outputs") == 0
