"""What the history counts, and what the watch answers about a period."""

from collections import Counter
from contextlib import closing
from datetime import date, datetime
from itertools import product
from pathlib import Path

import pytest
from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.listing import Listing
from router.core.directory.version import Change, ChangeKind, Content, Version
from router.core.directory.vhosts import Vhost
from tests.support.history import (
    acknowledged,
    answer_of,
    delivered,
    entry,
    expired,
    fill,
    refused,
)
from watch.asking import TooLarge
from watch.history import days
from watch.history.api import (
    EpochPeriod,
    GroupCounts,
    HistoryAnswer,
    HistoryQuery,
    MoreOutages,
)
from watch.history.calendar import PARIS, end_of, start_of
from watch.history.recording import HistoryRecorder
from watch.history.vocabulary import Vocabulary
from watch.process.store import Store

A, B, HUB, SDIS = "fr.health.a", "fr.health.b", "fr.fire.nexsis", "fr.fire.nexsis.sdis-50"
CONTENT = Content(
    (Client(A, editor="Acme"), Client(B, editor="Best"), Client(HUB, speaks_for=(HUB,))),
    vhosts=(Vhost("old", "v1"), Vhost("new", "v3")),
    listings=(Listing(SDIS),),
)
DAY, NEXT_DAY = date(2025, 10, 26), date(2025, 10, 27)  # the first has 25 hours
NOON = datetime(2025, 10, 26, 12, tzinfo=PARIS).timestamp()


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "watch.sqlite"


def ask(file: Path, *topics: str, content: Content = CONTENT, **query) -> HistoryAnswer:
    query = {"since": DAY, "until": NEXT_DAY, "topics": topics or ("rows",)} | query
    return answer_of(file, content, HistoryQuery(**query))


def test_messages_count_on_their_day_in_paris(file):
    midnight = start_of(NEXT_DAY)
    times = start_of(DAY) - 1, start_of(DAY), midnight - 1, midnight
    fill(file, CONTENT, [delivered(at, A, B, "new") for at in times])
    assert ask(file, by=("day", "vendor")).rows == [
        GroupCounts(("2025-10-26", "Acme"), delivered=2),
        GroupCounts(("2025-10-27", "Acme"), delivered=1),
    ]


def test_a_dead_letter_counts_for_its_pair_and_model_and_is_no_error_of_its_sender(file):
    early, quick = (delivered(NOON, A, B, "old", inbox_vhost="new") for _ in range(2))
    fill(file, CONTENT, [early])
    fill(file, CONTENT, [quick, expired(NOON + 1, quick, "rejected"), expired(NOON + 9, early)])
    by = ("sender", "recipient", "model", "version", "recipient_version")
    found = ask(file, "rows", "errors", by=by)
    assert found.rows == [GroupCounts((A, B, "RS-EDA", "v1", "v3"), 2, expired=1, rejected=1)]
    assert not found.errors


def test_errors_have_their_first_and_last_time_and_a_vendor_gets_only_its_own(file):
    fault = (("patient.age", "type"),)
    events = [refused(at, A, B, "new", faults=fault) for at in (NOON + 86_400, NOON)]
    events += [delivered(NOON, A, B, "new", faults=fault), refused(NOON, B, A, "old")]
    fill(file, CONTENT, events)
    errors = ask(file, "errors", vendor="Acme").errors
    assert [(it.client, it.code, it.field, it.count, it.first_at, it.last_at) for it in errors] == [
        (A, 300, "patient.age", 2, NOON, NOON + 86_400),
        (A, 0, "patient.age", 1, NOON, NOON),
    ]


def test_no_name_that_a_sender_has_made_up_is_kept(file):
    to_hub = {"queue": f"{HUB}.in.message"}
    events = [
        refused(NOON, A, "fr.health.MARK", "new", case_id="MARK", cause="MARK"),
        refused(NOON, "fr.health.MARK", f"{HUB}.MARK", "new", client=A),
        refused(NOON, B, B, "new", client=A),
        refused(NOON, "MARK", B, "new"),
        delivered(NOON, A, f"{HUB}.MARK", "new", lost="patient.MARK, patient", **to_hub),
        delivered(NOON, A, SDIS, "new", **to_hub),
    ]
    fill(file, CONTENT, events)
    found = ask(file, "rows", "lost_fields", by=("sender", "recipient"))
    assert found.rows == [
        GroupCounts((A, HUB), delivered=1),
        GroupCounts((A, SDIS), delivered=1),
        GroupCounts((A, B), refused=1),
        GroupCounts((A, "other"), refused=2),
        GroupCounts(("other", B), refused=1),
    ]
    assert {each.field for each in found.lost_fields} == {"other", "patient"}


def test_one_client_adds_a_bounded_number_of_fields_in_a_day(file):
    fields = range(2 * days.ERROR_KEYS_MAX)
    events = [refused(NOON, A, B, "new", faults=((f"f{n}", "type"),)) for n in fields]
    fill(file, CONTENT, [*events, refused(NOON, B, A, "new", faults=(("age", "type"),))])
    errors = ask(file, "errors").errors
    assert len(errors) == days.ERROR_KEYS_MAX + 2
    assert sum(each.count for each in errors) == len(events) + 1
    assert [each.field for each in errors if each.client == B] == ["age"]


def test_a_client_has_its_times_presence_outages_certificate_and_versions(file):
    case = delivered(NOON, A, B, "old", inbox_vhost="new")
    fill(
        file,
        CONTENT,
        [case, acknowledged(NOON + 30, case)],
        outages=[(B, "unread", NOON, NOON + 86_400), (A, "unread", NOON, NOON + 5)],
        presence=[(NOON, 30, {B: True}), (NOON, 10, {B: False})],
        certificates=[(NOON - 9e5, B, 2e9), (NOON - 8e5, B, 1.9e9)],
    )
    found = ask(file, "clients", "outages", "versions", clients=(B,))
    (client,) = found.clients
    assert (client.sent, client.received, client.certificate_ends) == (0, 1, 1.9e9)
    assert (client.connected_seconds, client.observed_seconds) == (30, 40)
    assert client.to_inbox.p50 == pytest.approx(0.005, rel=0.1)
    assert client.to_acknowledgement.p99 == pytest.approx(30, rel=0.1)
    assert [(it.client, it.since, it.until) for it in found.outages] == [(B, NOON, NOON + 86_400)]
    (use,) = found.versions
    assert (use.version, use.last_sent_at, use.last_received_at) == ("v3", NOON + 30, NOON)


def test_what_was_not_seen_is_missing(file):
    fill(file, CONTENT, seen=[(NOON, NOON + 86_400)])
    assert ask(file).missing == [
        EpochPeriod(start_of(DAY), NOON),
        EpochPeriod(NOON + 86_400, end_of(NEXT_DAY)),
    ]


def test_a_message_is_parked_once_however_often_it_is_replayed(file):
    parked = {"action": "parked", "queue": "hub.parked"}
    events = [
        *(delivered(NOON, A, B, "new", **parked) for _ in range(3)),
        *(delivered(NOON + 9, A, B, "new", **parked, replayed=True) for _ in range(3)),
        delivered(NOON + 20, A, B, "new", replayed=True),
        refused(NOON + 20, A, B, "new", replayed=True),
    ]
    fill(file, CONTENT, events)
    assert ask(file).rows == [GroupCounts((), delivered=1, refused=1, parked=3, replayed=2)]


def test_the_time_to_the_inbox_includes_the_wait_for_a_router(file):
    fill(file, CONTENT, [delivered(NOON, A, B, "new", waited_ns=40 * 10**9)])
    assert ask(file, "clients").to_inbox.p50 == pytest.approx(40, rel=0.1)


def test_an_invalid_error_report_is_an_error_and_a_full_inbox_is_none(file):
    parked = {"action": "parked", "use_case": "RS-ERROR"}
    fault = ("errorCode.statusCode", "type")
    fill(file, CONTENT, [refused(NOON, each, B, "new", **parked) for each in (A, B)])
    fill(file, CONTENT, [refused(NOON, A, B, "new", **parked, faults=(fault,))])
    (error,) = ask(file, "errors").errors
    assert (error.client, error.code, error.field, error.rule) == (A, 300, *fault)


def test_messages_and_errors_stay_with_the_vendor_that_their_client_then_had(file):
    sold = replace(CONTENT, clients=(Client(A, editor="Best"), *CONTENT.clients[1:]))
    for content, field in ((CONTENT, "before"), (sold, "after")):
        fill(file, content, [refused(NOON, A, HUB, "new", faults=((field, "type"),))])
    for vendor, field in (("Acme", "before"), ("Best", "after")):
        found = ask(file, "rows", "errors", content=sold, vendor=vendor, by=("vendor",))
        assert [(each.vendor, each.field) for each in found.errors] == [(vendor, field)]
        assert found.rows == [GroupCounts((vendor,), refused=1)]


def test_the_lost_fields_are_of_real_clients_only(file):
    content = replace(CONTENT, clients=(*CONTENT.clients, Client("fr.health.robot", test=True)))
    pairs = (A, B), (A, "fr.health.robot"), ("fr.health.robot", B)
    fill(file, content, [delivered(NOON, *pair, "new", lost="patient") for pair in pairs])
    assert [each.count for each in ask(file, "lost_fields", content=content).lost_fields] == [1]


def test_a_field_that_is_lost_by_design_is_not_counted(file):
    converted = "v3 15-15 > v2 15-15"
    lost = "decision.destination, patient"
    fill(file, CONTENT, [delivered(NOON, A, B, "new", converted=converted, lost=lost)])
    assert [each.field for each in ask(file, "lost_fields").lost_fields] == ["patient"]


def test_a_partner_hub_adds_a_bounded_number_of_routes_and_every_count_stays_right(
    file, monkeypatch
):
    monkeypatch.setattr(days, "PARTY_KEYS_MAX", 10)
    flood = [delivered(NOON, SDIS, A, "new", client=HUB, use_case=f"M{n}") for n in range(50)]
    for events in (flood[:30], flood[30:], [delivered(NOON, B, A, "new")]):
        fill(file, CONTENT, events)
    found = ask(file, "rows", "clients", by=("sender", "model"))
    assert len(found.rows) == 12
    assert GroupCounts(("other", "other"), delivered=40) in found.rows
    assert GroupCounts((B, "RS-EDA"), delivered=1) in found.rows
    assert [(each.sent, each.received) for each in found.clients] == [(50, 0), (0, 51), (1, 0)]


def test_an_honest_partner_hub_with_100_listings_keeps_all_its_routes():
    used = Counter()
    for party, room, model, outcome in product(range(100), range(15), range(8), range(3)):
        key = f"hub\t{party}\t{room}\t{room}\t{model}\tv3\tv3\t{outcome}\t\t"
        assert days.within_bound(days.MESSAGES, key, used) == key


def test_a_question_with_too_many_rows_is_refused(file, monkeypatch):
    monkeypatch.setattr("watch.history.reading.ROWS_MAX", 3)
    times = NOON, NOON + 86_400
    fill(file, CONTENT, [delivered(at, *pair, "new") for at in times for pair in ((A, B), (B, A))])
    assert len(ask(file, by=("sender",)).rows) == 2
    with pytest.raises(TooLarge):
        ask(file, by=("sender", "day"))


def test_of_too_many_errors_the_most_frequent_are_exact(file, monkeypatch):
    monkeypatch.setattr("watch.history.errors.ERRORS_MAX", 2)
    fields = [f"f{n}" for n in range(9) for _ in range(n + 1)]
    fill(file, CONTENT, [refused(NOON, A, B, "new", faults=((it, "type"),)) for it in fields])
    found = ask(file, "errors")
    assert [(each.field, each.count) for each in found.errors] == [("f8", 9), ("f7", 8)]
    assert found.error_count == 9


def fill_older(file: Path, day: date, **sections: dict[str, int]) -> None:
    with closing(Store(file, may_create=True)) as store:
        seen = {str(int(start_of(day))): int(end_of(day))}
        store.history.merge(days.Day(day, 1, {days.OLDER_COUNTED: seen, **sections}), 1)


def test_a_day_of_the_older_rules_says_so_and_is_connected_only_while_it_was_observed(file):
    half_ms = 1000 * 12 * 3600
    fill_older(file, NEXT_DAY, presence={f"{A}\tobserved": half_ms, f"{A}\tconnected": half_ms})
    found = ask(file, "clients", "outages", since=NEXT_DAY, clients=(A,))
    assert (found.missing, found.not_observed) == ([], [])
    assert found.older_rules == [EpochPeriod(start_of(NEXT_DAY), end_of(NEXT_DAY))]
    assert (found.clients[0].connected_seconds, found.clients[0].unobserved_seconds) == (
        43_200,
    ) * 2


def test_days_that_a_wrong_clock_has_stored_as_seen_under_the_older_rules_are_missing(file):
    fill_older(file, DAY)  # nothing else is known of it
    fill_older(file, NEXT_DAY, presence={f"{A}\tobserved": 30_000})
    upgraded_at = start_of(NEXT_DAY) + 3600
    fill(file, CONTENT, seen=[(upgraded_at, upgraded_at + 60)])
    assert ask(file).missing == [
        EpochPeriod(start_of(DAY), start_of(NEXT_DAY)),
        EpochPeriod(upgraded_at + 60, end_of(NEXT_DAY)),
    ]


@pytest.mark.parametrize(("has_known", "vendor"), [(True, "Acme"), (False, "other")])
def test_an_error_that_is_read_after_a_change_of_vendor_is_not_the_new_ones(
    file, has_known, vendor
):
    sold = replace(CONTENT, clients=(Client(A, editor="Best"), *CONTENT.clients[1:]))
    with closing(Store(file, may_create=True)) as store:
        if has_known:
            version = Version(number=1, by="", at=datetime.now(PARIS), content=CONTENT)
            HistoryRecorder(store.history).note_vendors(version, NOON, 1)
        events = [refused(at, A, B, "new") for at in (NOON, NOON + 600)]
        store.take([entry(1, events)], str, 1, Vocabulary(sold, (), {A: NOON + 300}))
    errors = ask(file, "errors", content=sold).errors
    assert {each.vendor: each.first_at for each in errors} == {vendor: NOON, "Best": NOON + 600}


def test_a_room_with_very_many_outages_has_its_longest_listed_and_the_rest_summed(
    file, monkeypatch
):
    monkeypatch.setattr("watch.history.answers.OUTAGES_MAX", 2)
    fill(file, CONTENT, outages=[(B, "unread", NOON + 99 * n, NOON + 100 * n) for n in range(1, 6)])
    found = ask(file, "outages")
    assert [each.until - each.since for each in found.outages] == [4, 5]
    assert found.more_outages == [MoreOutages(B, "unread", 3, 6)]


def test_a_new_client_is_not_charged_with_what_was_not_observed_before_it_was_added(file):
    fill(
        file,
        CONTENT,
        seen=[(NOON, end_of(DAY))],
        not_observed=[(NOON, NOON + 300), (NOON + 900, NOON + 910)],
        presence=[(NOON + 700, 60, {A: True, B: True})],
    )
    added = Change(B, ChangeKind.ADDED, 2, "", datetime.fromtimestamp(NOON + 600, PARIS))
    with closing(Store(file)) as store:
        version = Version(number=2, by="", at=added.at, content=CONTENT, changes=(added,))
        HistoryRecorder(store.history).note_vendors(version, NOON + 600, 1)
    clients = ask(file, "clients", until=DAY, clients=(A, B)).clients
    assert [each.unobserved_seconds for each in clients] == [310, 10]
