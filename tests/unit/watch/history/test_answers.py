"""What the history counts, and what the watch answers about a period."""

from datetime import date, datetime
from pathlib import Path

import pytest

from router.core.directory.clients import Client
from router.core.directory.listing import Listing
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from tests.support.history import acknowledged, delivered, expired, fill, refused, served
from watch.history import days
from watch.history.api import Counts, HistoryAnswer, HistoryClient, HistoryQuery, Period
from watch.history.calendar import PARIS, end_of, start_of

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


def ask(file: Path, *topics: str, **query) -> HistoryAnswer:
    token = file.with_name("token")
    token.write_text("t" * 40)
    token.chmod(0o600)
    query = {"since": DAY, "until": NEXT_DAY, "topics": topics or ("rows",)} | query
    with served(file, CONTENT, token) as settings:
        return HistoryClient(settings).history(HistoryQuery(**query))


def test_messages_count_on_their_day_in_paris(file):
    midnight = start_of(NEXT_DAY)
    times = start_of(DAY) - 1, start_of(DAY), midnight - 1, midnight
    fill(file, CONTENT, [delivered(at, A, B, "new") for at in times])
    assert ask(file, by=("day", "vendor")).rows == [
        Counts(("2025-10-26", "Acme"), delivered=2),
        Counts(("2025-10-27", "Acme"), delivered=1),
    ]


def test_a_dead_letter_counts_for_its_pair_and_model_and_is_no_error_of_its_sender(file):
    early, quick = (delivered(NOON, A, B, "old", inbox_vhost="new") for _ in range(2))
    fill(file, CONTENT, [early])
    fill(file, CONTENT, [quick, expired(NOON + 1, quick, "rejected"), expired(NOON + 9, early)])
    by = ("sender", "recipient", "model", "version", "recipient_version")
    found = ask(file, "rows", "errors", by=by)
    assert found.rows == [Counts((A, B, "RS-EDA", "v1", "v3"), 2, expired=1, rejected=1)]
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
        Counts((A, HUB), delivered=1),
        Counts((A, SDIS), delivered=1),
        Counts((A, B), refused=1),
        Counts((A, "other"), refused=2),
        Counts(("other", B), refused=1),
    ]
    assert {each.field for each in found.lost_fields} == {"other", "patient"}


def test_one_client_adds_a_bounded_number_of_fields_in_a_day(file):
    fields = range(2 * days.FIELD_KEYS_MAX)
    events = [refused(NOON, A, B, "new", faults=((f"f{n}", "type"),)) for n in fields]
    fill(file, CONTENT, [*events, refused(NOON, B, A, "new", faults=(("age", "type"),))])
    errors = ask(file, "errors").errors
    assert len(errors) == days.FIELD_KEYS_MAX + 2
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
        Period(start_of(DAY), NOON),
        Period(NOON + 86_400, end_of(NEXT_DAY)),
    ]
