"""What the history knows before a change of pack: the trials, and who uses each vhost."""

import time
from contextlib import closing
from datetime import date, timedelta

import pytest

from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from storage.database import transaction
from tests.support.history import ORIGIN, acknowledged, answer_of, delivered, expired, fill, refused
from watch.history import days
from watch.history.api import OTHER, HistoryQuery, TrialCount, TrialError, VhostUse
from watch.history.calendar import day_of, start_of
from watch.process.store import Store

A, B = "fr.health.a", "fr.health.b"
DAY = date(2025, 10, 20)
NOON = start_of(DAY) + 12 * 3600
CONTENT = Content(
    (Client(A, "Acme", vhosts=("health", "fire")), Client(B, "Best", vhosts=("fire",))),
    vhosts=(Vhost("health", "v3"), Vhost("fire", "v3", trial_pack="next")),
)
NO_TYPE = ("resource.vehicleType", "enum")


@pytest.fixture
def file(tmp_path):
    return tmp_path / "watch.sqlite"


def ask(file, *topics, since=DAY, until=DAY, **more):
    return answer_of(file, CONTENT, HistoryQuery(since, until, topics, **more))


def tried(at, outcome, *faults):
    result = {"trial_pack": "next", "trial_outcome": outcome, "trial_faults": faults}
    return delivered(at, A, B, "fire", use_case="RC-RI", **result)


def test_a_trial_counts_apart_from_errors_and_names_the_clients_that_sent_nothing(file):
    events = [
        tried(NOON, "passed"),
        tried(NOON + 1, "refused", NO_TYPE, ("caseId", "pattern")),
        tried(NOON + 2, "refused", NO_TYPE),
        tried(NOON + 3, "unchecked"),
        delivered(NOON, A, B, "health"),
    ]
    fill(file, CONTENT, events)
    found = ask(file, "trial", "errors")
    about = A, "Acme", "fire", "next", "RC-RI"
    silent = TrialCount(B, "Best", "fire", "next", "")
    assert found.trial == [TrialCount(*about, checked=3, refused=2, unchecked=1), silent]
    assert found.trial_errors == [
        TrialError(*about, *NO_TYPE, 2, NOON + 1, NOON + 2),
        TrialError(*about, "caseId", "pattern", 1, NOON + 1, NOON + 1),
    ]
    assert not found.errors
    of_one = ask(file, "trial", vendor="Best")
    assert (of_one.trial, of_one.trial_errors) == ([silent], [])


def test_a_trial_without_any_message_is_listed_only_for_a_period_that_has_today(file):
    fill(file, CONTENT)
    assert ask(file, "trial").trial == []
    today = day_of(time.time())
    found = ask(file, "trial", since=today, until=today + timedelta(1))
    assert [(each.client, each.checked) for each in found.trial] == [(A, 0), (B, 0)]


def test_no_client_swells_a_day_with_faults_on_trial(file):
    many = days.ERROR_KEYS_MAX + 50
    fill(file, CONTENT, [tried(NOON, "refused", (f"f{n}", "enum")) for n in range(many)])
    with closing(Store(file)) as store, transaction(store.database):
        store.history.fold()
    errors = ask(file, "trial").trial_errors
    assert len(errors) == days.ERROR_KEYS_MAX + 1
    assert (errors[0].field, errors[0].rule, errors[0].count) == (OTHER, OTHER, 50)


def test_two_vhosts_of_one_pack_are_told_apart_and_a_reader_has_the_converted_models(file):
    case = delivered(NOON, A, B, "health", inbox_vhost="fire", delivered_as=("RC-EDA",))
    split = {"use_case": "RC-RI", "inbox_vhost": "health", "delivered_as": ("RS-RI", "RS-SR")}
    events = [
        case,
        expired(NOON + 1, case),
        acknowledged(NOON + 2, case),
        refused(NOON, A, B, "health"),
        delivered(NOON, B, A, "fire", **split),
    ]
    fill(file, CONTENT, events)
    assert ask(file, "vhosts").vhosts == [
        VhostUse(A, "fire", "v3", "RC-REF", received=1),
        VhostUse(A, "health", "v3", "RS-EDA", sent=2),
        VhostUse(A, "health", "v3", "RS-RI", received=1),
        VhostUse(A, "health", "v3", "RS-SR", received=1),
        VhostUse(B, "fire", "v3", "RC-EDA", received=1),
        VhostUse(B, "fire", "v3", "RC-REF", sent=1),
        VhostUse(B, "fire", "v3", "RC-RI", sent=1),
    ]


def test_an_older_day_knows_only_the_pack(file):
    fill(file, CONTENT)
    older = days.Additions()
    older.put(DAY, days.MESSAGES, (A, A, B, B, "RS-EDA", "v2", "v3", "delivered"), 4)
    with closing(Store(file)) as store, transaction(store.database):
        store.history.append(older, ORIGIN)
    assert ask(file, "vhosts").vhosts == [
        VhostUse(A, "", "v2", "RS-EDA", sent=4),
        VhostUse(B, "", "v3", "RS-EDA", received=4),
    ]
