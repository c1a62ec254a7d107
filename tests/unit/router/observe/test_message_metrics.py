"""Messages are counted and timed, with labels that come only from the directory and the pack."""

import re
from datetime import UTC, datetime

import pytest
from prometheus_client import generate_latest

from router import names
from router.core.directory.clients import Client
from router.core.protocol.error_codes import Code
from router.core.routing.decisions import Decision, Discard, Facts, Forward, Park, Refuse, Retry
from router.core.routing.delivery import UNDECIDED, Delivery
from router.observe import message_metrics as tallies_module
from router.observe.message_metrics import MessageMetrics, outcome_of
from router.observe.metrics import Counts
from router.process.supervisor_metrics import WorkerMetrics
from tests.support.counting import added_up
from tests.unit.router.core.making import delivery

A, B = Client("fr.health.a", editor="X"), Client("fr.fire.b")
KEY = A.publish_keys[0]
FACTS = Facts("fr.health.a_1", A.id, B.id, "Report", "RC-EDA")
INBOX = B.inboxes[0]
USUAL_LABELS = re.compile(',(vhost="v"|party=""|traffic="case")')


def at(seconds: int | None) -> datetime | None:
    return None if seconds is None else datetime.fromtimestamp(seconds, UTC)


class Counted:
    def __init__(self) -> None:
        self.counts, self.totals = Counts(), WorkerMetrics()
        self.tallies = MessageMetrics(self.counts, "v", (A, B))

    def series(self, name: str) -> dict[str, float]:
        """Return the values of the series that are not 0, by their labels but the usual ones."""
        found = {}
        for line in self.text().splitlines():
            series, _, value = line.rpartition(" ")
            if series.startswith(name + "{") and float(value):
                found[USUAL_LABELS.sub("", series.removeprefix(name))] = float(value)
        return found

    def text(self) -> str:
        return generate_latest(added_up(self.counts, self.totals)).decode()


def decided(decision: Decision = UNDECIDED) -> Delivery:
    taken = delivery(b"{}", KEY)
    taken.decision = decision
    return taken


def forward(queue: str = INBOX, facts: Facts = FACTS, client: Client = A) -> Forward:
    return Forward(
        queue=queue,
        expiration_ms=None,
        body=b"",
        content_type="",
        converted_to=None,
        warnings=(),
        client=client,
        client_id=client.id,
        facts=facts,
    )


def test_a_forwarded_message_is_counted_by_sender_and_by_message_type() -> None:
    counted = Counted()
    for _ in range(3):
        counted.tallies.forwarded(decided(), forward())
    assert counted.series("hubex_sender_messages_total") == {
        '{editor="X",outcome="forwarded",sender="fr.health.a"}': 3.0
    }
    assert counted.series("hubex_use_case_messages_total") == {
        '{outcome="forwarded",use_case="RC-EDA"}': 3.0
    }


ENDS: dict[str, Decision] = {
    "refused": Refuse(Code.INVALID_MESSAGE, "", "", A, A.id, FACTS),
    "dead_letter": Refuse(Code.DEAD_LETTER_QUEUED, "", "", A, A.id, FACTS),
    "retried": Retry("publish_nacked", A.id, FACTS),
    "parked": Park("poison", "", A, A.id, FACTS),
    "discarded": Discard("dead_report", A.id, Facts()),
    "expired": Discard(names.REASON_PARKED_EXPIRED, A.id, Facts()),
}


def test_a_message_that_is_not_forwarded_is_counted_with_its_outcome_label() -> None:
    counted = Counted()
    for outcome, decision in ENDS.items():
        assert outcome_of(decision) == outcome
        counted.tallies.ended(decided(decision))
    senders = counted.series("hubex_sender_messages_total")
    assert senders == {
        f'{{editor="X",outcome="{outcome}",sender="fr.health.a"}}': 1.0 for outcome in ENDS
    }
    use_cases = counted.series("hubex_use_case_messages_total")
    assert use_cases['{outcome="discarded",use_case="other"}'] == 1.0


def test_a_refusal_without_a_known_client_is_counted_with_the_sender_label_set_to_other() -> None:
    counted = Counted()
    counted.tallies.ended(decided(Refuse(Code.INVALID_MESSAGE, "", "", None, "made.up.key", FACTS)))
    assert counted.series("hubex_sender_messages_total") == {
        '{editor="other",outcome="refused",sender="other"}': 1.0
    }
    assert "made.up" not in counted.text()


def test_an_unknown_client_in_a_routing_key_creates_no_metric_series() -> None:
    """Otherwise any publisher could exhaust the memory of the workers and of Prometheus."""
    counted = Counted()
    for number in range(3):
        stranger = Client(f"made.up.{number}")
        counted.tallies.ended(
            decided(Park(names.REASON_UNKNOWN_KEY, "", stranger, stranger.id, Facts()))
        )
    assert counted.series("hubex_sender_messages_total") == {
        '{editor="other",outcome="parked",sender="other"}': 3.0
    }
    assert "made.up" not in counted.text()


def test_a_dead_letter_is_counted_under_the_inbox_it_came_from() -> None:
    counted = Counted()
    for inbox in (INBOX, INBOX, "made.up"):
        counted.tallies.dead_letter(inbox)
    assert counted.series("hubex_dead_letters_total") == {
        f'{{queue="{INBOX}"}}': 2.0,
        '{queue="other"}': 1.0,
    }


def test_a_reload_gives_an_added_client_its_own_series_and_counts_a_removed_client_as_other() -> (
    None
):
    counted, new = Counted(), Client("fr.health.new")
    counted.tallies.know((A, new))
    assert f'hubex_dead_letters_total{{queue="{new.inboxes[0]}",vhost="v"}} 0.0' in counted.text()
    counted.tallies.ended(decided(Retry("publish_nacked", new.id, FACTS)))
    counted.tallies.ended(decided(Retry("publish_nacked", B.id, FACTS)))
    assert counted.series("hubex_sender_messages_total") == {
        '{editor="other",outcome="retried",sender="fr.health.new"}': 1.0,
        '{editor="other",outcome="retried",sender="other"}': 1.0,
    }


def test_per_client_counters_are_exported_as_zero_from_the_start() -> None:
    text = Counted().text()
    for client in (A, B):
        editor = client.editor or "other"
        for outcome in ("forwarded", "refused"):
            labels = f'editor="{editor}",outcome="{outcome}",party="",sender="{client.id}"'
            labels += ',traffic="case",vhost="v"'
            assert f"hubex_sender_messages_total{{{labels}}} 0.0" in text


def test_alerts_are_muted_for_test_and_blocked_clients_but_not_for_logins_of_real_clients() -> None:
    counted = Counted()
    trial = Client("fr.health.trial", test=True, logins=("own", "shared"))
    blocked, real = (
        Client("fr.health.blocked", blocked=True),
        Client("fr.health.real", logins=("shared",)),
    )
    counted.tallies.know((trial, blocked, real))
    names_of = {trial.id: ("own", *trial.inboxes), blocked.id: (blocked.id, *blocked.inboxes)}
    assert counted.series("hubex_muted") == {
        f'{{name="{name}",sender="{client}"}}': 1.0
        for client in names_of
        for name in names_of[client]
    }
    counted.tallies.know((Client(trial.id), Client(blocked.id)))
    assert counted.series("hubex_muted") == {}


def test_a_client_of_another_vhost_is_counted_under_its_own_id() -> None:
    counted, far = Counted(), Client("fr.health.far", vhosts=("elsewhere",))
    counted.tallies.know((A, far))
    counted.tallies.ended(decided(Park(names.REASON_NACKED, "", far, far.id, FACTS)))
    assert counted.series("hubex_sender_messages_total") == {
        f'{{editor="other",outcome="parked",sender="{far.id}"}}': 1
    }


def test_the_metric_label_cache_is_bounded_and_loses_no_count(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tallies_module, "CACHE_ENTRIES", 4)
    counted = Counted()
    for number in range(100):
        counted.tallies.forwarded(decided(), forward(facts=Facts(use_case=f"U{number % 10}")))
        assert len(counted.tallies._forwards) <= 4
    assert list(counted.series("hubex_sender_messages_total").values()) == [100.0]
    assert set(counted.series("hubex_use_case_messages_total").values()) == {10.0}


def test_an_over_quota_refusal_is_counted_under_its_sender_even_with_thousands_of_clients() -> None:
    vhosts = ("a", "b", "c")
    clients = [Client(f"fr.health.smur{number}", vhosts=vhosts) for number in range(2000)]
    counts = Counts()
    *_, metrics = [MessageMetrics(counts, vhost, clients) for vhost in vhosts]
    last = clients[-1]
    metrics.ended(
        decided(Refuse(Code.UNROUTABLE_MESSAGE, "", "", last, last.id, Facts(), is_over_quota=True))
    )
    rose = [change.series for part in counts.changes() for change in part if change.values[0]]
    assert ("hubex_sender_messages_total", "c", last.id, "", "other", "case", "over_quota") in rose
