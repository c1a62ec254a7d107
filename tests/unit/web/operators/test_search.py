"""The operators' search, against the pages of a watch (docs/how-to/open-the-pages.md)."""

import time
from collections.abc import Iterator
from contextlib import closing
from math import inf
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from admin.trace.wording import SearchNote
from router.names import NO_REFERENCE
from router.observe.events import MessageEvent
from router.settings.config import Config
from router.settings.sections import WatchConfig
from tests.support.pages import WATCH_TOKEN, served
from tests.support.secret_files import secret_file
from tests.unit.watch.making import CONTENT, HUB, SAMU, SDIS, answer, event, take, waiting_ids
from watch.api import Query
from watch.process.metrics import WatchFindings
from watch.process.pages import WatchPages
from watch.process.store import Store
from watch.status.client_status import ClientObservation, Judgement, judge
from watch.stream.listening import Listener
from web.operators.counters import SharedCounters
from web.operators.operations import period_asked
from web.operators.search import Advice, SearchResult, search
from web.shared.causes import SenderCall

GONE = "fr.health.gone"
TO_SDIS = {"sender": SAMU.id, "client": SAMU.id, "recipient": SDIS, "queue": HUB.inbox("message")}
UNDECODED = {"sender": "", "recipient": "", "kind": "", "use_case": ""}


class Site:
    def __init__(self, store: Store, findings: WatchFindings, config: Config) -> None:
        self.store, self.findings, self.config = store, findings, config

    def hears(self, *events: MessageEvent) -> None:
        """Store events, and judge two minutes later, when each inbox holds one unread message."""
        take(self.store, *events)
        away = {("v", each.id): ClientObservation(False, False, 1) for each in CONTENT.clients}
        waiting = self.store.waiting.all()
        self.findings.judgement = judge(CONTENT, waiting, away, {}, 120.0, time.time())

    def search(self, state: str = "", **filters: Any) -> SearchResult:
        return search(self.config, CONTENT, Query(**filters), state)

    def ids(self, state: str = "", **filters: Any) -> list[str]:
        return [each.distribution_id for each in self.search(state, **filters).messages]


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    findings = WatchFindings()
    findings.content, findings.listener = CONTENT, Listener(Mock())
    findings.heard_at = time.monotonic()
    file = tmp_path / "watch"
    with (
        closing(Store(file, may_create=True)) as store,
        served(WatchPages(findings, file).routes()) as port,
    ):
        watch = WatchConfig(port=port, token_file=secret_file(tmp_path, WATCH_TOKEN))
        yield Site(store, findings, Config(watch=watch))


def ago(seconds: float) -> float:
    return time.time() - seconds


@pytest.mark.parametrize("state", ["", "waiting", "overdue"])
def test_a_partner_hub_stands_for_the_parties_behind_it(site: Site, state: str) -> None:
    site.hears(event("out", ago(9), **TO_SDIS), event("in", ago(8)))
    assert site.ids(state, recipient=HUB.id) == ["out"]
    assert site.ids(state, recipient=SAMU.id) == ["in"]


def test_only_what_a_status_counts_is_waiting(site: Site) -> None:
    to_samu = {"sender": SDIS, "client": HUB.id, "recipient": SAMU.id, "queue": SAMU.inbox("ack")}
    site.hears(
        event("asked", ago(9), **TO_SDIS),
        answer("asked", ago(8), **to_samu),
        event("unread", ago(7), use_case="RC-RI"),
    )
    assert site.ids("waiting", recipient=SAMU.id) == ["unread"]
    assert site.ids("waiting", client="unread") == ["unread"]
    assert site.ids("waiting", client="asked") == []


@pytest.mark.parametrize("state", ["", "waiting"])
def test_the_same_id_to_another_recipient_is_not_listed(site: Site, state: str) -> None:
    site.hears(event("one", ago(9), **TO_SDIS), event("one", ago(8)))
    assert [each.recipient for each in site.search(state, recipient=SDIS).messages] == [SDIS]


def test_a_message_that_expired_in_its_inbox_is_expired_and_a_rejected_one_no_refusal(
    site: Site,
) -> None:
    for reason in ("expired", "rejected"):
        dead = event(reason, ago(5), "refused", reason=reason, dead_in=SAMU.inbox("message"))
        site.hears(event(reason, ago(9)), dead)
    assert (site.ids("expired"), site.ids("rejected")) == (["expired"], ["rejected"])
    assert site.ids("refused") == []


def test_a_dropped_message_is_no_longer_parked_or_awaited(site: Site) -> None:
    site.hears(*(event(each, ago(9), "parked") for each in ("dropped", "kept", "resent")))
    site.hears(event("resent", ago(7)))
    site.hears(*(event(each, ago(5), "dropped", **UNDECODED) for each in ("dropped", "resent")))
    assert [site.ids(state) for state in ("parked", "discarded", "delivered")] == [
        ["kept"],
        ["dropped"],
        ["resent"],
    ]
    assert waiting_ids(site.store) == ["kept", "resent"]


@pytest.mark.parametrize(
    ("action", "named"), [("dropped", ""), ("replayed", ""), ("expired", NO_REFERENCE)]
)
def test_the_parking_of_a_message_without_an_id_ends_too(
    site: Site, action: str, named: str
) -> None:
    site.hears(*(event("", ago(age), "parked", body_bytes=7, **UNDECODED) for age in (9, 8)))
    site.hears(event(named, ago(5), action, body_bytes=7, **UNDECODED))
    assert site.ids("parked") == [""]


@pytest.mark.parametrize(
    "filters",
    [
        {"state": "refused"},
        {"sender": SAMU.id},
        {"recipient": HUB.id},
        {"use_case": "RS-RI"},
        {"since": 60},
        {"until": 7200},
    ],
)
def test_every_filter_applies_to_an_id(site: Site, filters: dict[str, Any]) -> None:
    site.hears(event("one", ago(3600)))
    found = site.search(client="one", **filters)
    assert (found.messages, found.notes) == ([], [SearchNote.FILTERED_OUT(count=1)])


def test_an_id_of_any_age_passes_the_filters_that_it_meets(site: Site) -> None:
    site.hears(event("one", ago(3600)))
    filters = {"sender": "SDIS 50", "recipient": SAMU.id, "use_case": "RC-EDA"}
    assert site.ids("overdue", client="one", **filters) == ["one"]


def test_words_are_tried_as_a_party_whatever_the_directory_says_and_as_an_id(site: Site) -> None:
    site.hears(event("old", ago(9), sender=GONE, client=GONE), event("far", ago(8)))
    site.hears(event(GONE, ago(7), sender=HUB.id))
    assert (site.ids(client=GONE), site.ids(client=SDIS)) == (["old", GONE], ["far"])
    assert site.search(client=SDIS).notes == []
    assert site.search(client="nothing").notes == [Advice.NO_SUCH_ID()]


def test_the_end_of_a_cases_id_is_found_within_its_sender_weeks_later(site: Site) -> None:
    site.hears(event("in", ago(20 * 86_400), case_id="sdis.1234"))
    site.hears(event("out", ago(9), case_id="samu.1234", **TO_SDIS))
    assert site.ids(client="1234", sender="SDIS 50") == ["in"]
    assert site.ids(client="1234", recipient=SAMU.id) == ["in"]
    found = site.search(client="1234")
    assert (found.messages, found.notes) == ([], [Advice.NO_SUCH_ID()])
    assert "it has nothing older" in found.searched[0].text()


def test_a_senders_row_counts_its_own_list_which_has_only_its_kind_of_trouble(site: Site) -> None:
    for age in (9, 8):
        site.hears(event("twice", ago(age), "refused", over_quota=True, **TO_SDIS))
    missed = {"unreported": "inbox_full", "unreported_to": SAMU.id}
    site.hears(
        event("later", ago(7), "refused", over_quota=True, **TO_SDIS),
        event("later", ago(6), **TO_SDIS),
        event("invalid", ago(5), "refused", **TO_SDIS, **missed),
        event("to it", ago(4), "refused", over_quota=True),
        event("answer", ago(3), "refused", over_quota=True, kind="Ack", references="x"),
    )
    lists = {
        "over_quota": ["twice", "later"],
        "unread_answers": ["answer"],
        "not_listening": ["invalid"],
    }
    calls = [SenderCall(SAMU.id, "", False, reason, 99, 0.0) for reason in lists]
    counters = [each for each in SharedCounters(site.config).read(calls) if each.reason]
    assert [each.reason for each in counters] == list(lists)
    fields = {"from": "sender", "to": "recipient", "id": "client"}
    for each in counters:
        parties = {fields[name]: client for name, client in each.party.items()}
        assert site.ids(each.state, since=each.since, **parties) == lists[each.reason]
        assert each.count == len(lists[each.reason])


def test_the_filter_by_vhost_is_about_the_recipients_inbox(site: Site) -> None:
    site.hears(event("here", ago(9), case_id="case"))
    site.hears(event("converted", ago(8), case_id="case", inbox_vhost="w"))
    for words in ({}, {"client": "case"}):
        found = [site.ids(vhost=vhosts, **words) for vhosts in (["v"], ["w"], ["v", "w"], [])]
        assert found == [["here"], ["converted"], ["here", "converted"], ["here", "converted"]]


def history(name: str, state: str, at: float, **fields: Any) -> list[MessageEvent]:
    """Return the events of a message in a state. Most share their first event with another."""
    dead = {"reason": "expired", "dead_in": SAMU.inbox("message")}

    def step(action: str, **more: Any) -> MessageEvent:
        return event(name, at + 0.001 * (action != "parked"), action, **fields | more)

    return {
        "delivered": [step("forwarded")],
        "acknowledged": [step("forwarded"), answer(name, at + 0.01, use_case="RC-REF")],
        "failed": [step("forwarded"), answer(name, at + 0.01, kind="Error")],
        "refused": [step("refused")],
        "over_quota": [step("refused", over_quota=True)],
        "expired": [step("refused", **dead)],
        "unreported": [step("refused", unreported="inbox_full")],
        "parked": [step("parked")],
        "discarded": [step("parked"), step("dropped")],
    }[state]


@pytest.mark.parametrize(
    ("state", "other"),
    [
        ("delivered", "acknowledged"),
        ("acknowledged", "delivered"),
        ("refused", "expired"),
        ("expired", "refused"),
        ("over_quota", "refused"),
        ("parked", "discarded"),
    ],
)
def test_a_state_applies_before_the_limit(site: Site, state: str, other: str) -> None:
    site.hears(*history("wanted", state, ago(99)))
    site.hears(*(each for n in range(1100) for each in history(f"other{n}", other, ago(9))))
    found = site.search(state, use_case="RC-EDA")
    assert ([each.distribution_id for each in found.messages], found.notes) == (["wanted"], [])


@pytest.mark.parametrize(
    "state", ["", "delivered", "failed", "refused", "unreported", "parked", "waiting", "overdue"]
)
def test_a_vhost_applies_before_the_limit(site: Site, state: str) -> None:
    outcome = "delivered" if state in ("", "waiting", "overdue") else state
    site.hears(*history("wanted", outcome, ago(99), vhost="w"))
    site.hears(*(each for n in range(1100) for each in history(f"other{n}", outcome, ago(9))))
    site.findings.judgement = Judgement(late=[*range(9999)], awaited=[*range(9999)])
    assert site.ids(state, vhost=["w"]) == ["wanted"]


def test_a_failure_is_found_after_the_watch_has_ceased_to_list_it(site: Site) -> None:
    site.hears(*history("old", "failed", ago(3 * 86_400)))
    site.store.waiting.trim(3 * 86_400)
    assert site.ids("failed", since=7 * 86_400) == ["old"]


def test_the_end_of_a_parking_is_found_behind_many_others(site: Site) -> None:
    site.hears(event("", ago(9), "parked", **UNDECODED), event("", ago(8), "dropped", **UNDECODED))
    site.hears(*(event(f"other{n}", ago(7), "dropped") for n in range(1100)))
    assert site.ids("parked") == []


def test_a_full_list_names_the_time_at_which_the_next_one_goes_on(site: Site) -> None:
    times = [ago(500 - 10 * n) for n in range(30)]
    for n, at in enumerate(times):
        site.hears(*history(str(n), "delivered" if n % 2 else "acknowledged", at))
    found = site.search("delivered", use_case="RC-EDA", most=5)
    assert [each.distribution_id for each in found.messages] == ["21", "23", "25", "27", "29"]
    assert found.searched[0].wanted_since == pytest.approx(times[19], abs=0.1)
    assert found.notes[0].startswith("the search has stopped early")
    assert found.rest == (-inf, found.searched[0].wanted_since)


def test_a_search_that_runs_out_of_time_claims_only_what_it_has_read(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("watch.traces.index.CHUNK_EVENTS", 1)
    monkeypatch.setattr("watch.traces.answer_limits.SEARCH_SECONDS", 0)
    site.hears(event("wanted", ago(99), vhost="w"))
    site.hears(event("other", at := ago(9)))
    assert site.ids(vhost=["w"]) == ["wanted"]
    monkeypatch.setattr("admin.trace.listing.READING_SECONDS", 0)
    found = site.search(vhost=["w"])
    assert found.messages == [] and found.notes
    assert found.searched[0].wanted_since == pytest.approx(at, abs=0.1)


def test_an_answer_that_is_full_of_one_message_hides_no_other_that_waits(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("watch.traces.index.MOST_EVENTS", 10)
    site.hears(event("once", ago(99)), *(event("again", ago(50 - n)) for n in range(30)))
    assert site.ids("overdue") == ["once", "again"]


@pytest.mark.parametrize("days", [45, -45])
def test_the_period_is_that_of_the_page_while_the_clock_of_the_watch_is_wrong(
    site: Site, monkeypatch: pytest.MonkeyPatch, days: int
) -> None:
    site.hears(event("old", ago(999)), event("new", ago(9)))
    monkeypatch.setattr("watch.process.search.time", Mock(time=lambda: ago(-days * 86_400)))
    assert site.ids(since=60) == ["new"]


def test_a_state_is_found_at_any_age_unless_a_period_is_given(site: Site) -> None:
    site.hears(event("late", ago(7200)), event("kept", ago(2 * 86_400), "parked"))
    assert (site.ids("overdue"), site.ids("parked")) == (["late"], ["kept"])
    assert site.ids() == site.ids("overdue", since=600) == []


@pytest.mark.parametrize(
    ("start", "seconds", "until", "period"),
    [
        (100, 600, inf, (100, 700)),
        (100, 600, 400, (100, 400)),
        (-inf, 600, 900, (300, 900)),
        (900, 600, inf, (900, 1000)),
        (-inf, 0, inf, (-inf, 1000)),
    ],
)
def test_each_control_of_the_period_applies(start, seconds, until, period) -> None:
    assert period_asked(start, seconds, until, now=1000) == period


def test_the_answer_of_another_recipient_of_an_overdue_id_is_not_overdue(site: Site) -> None:
    site.hears(event("one", ago(9), recipient=GONE, queue=f"{GONE}.in.message"))
    site.hears(event("one", ago(8)), answer("one", ago(7), sender=GONE, client=GONE))
    assert site.search(client="one").overdue == {("one", SAMU.id)}
