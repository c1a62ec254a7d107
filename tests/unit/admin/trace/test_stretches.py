"""A search by parties reads a real watch's file in stretches, and misses or repeats no event."""

import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from admin.trace import stretches
from admin.trace.search import by_filters
from router.settings.config import Config
from router.settings.sections import WatchConfig
from tests.support.pages import WATCH_TOKEN, served
from tests.support.secret_files import secret_file
from tests.unit.watch.making import CONTENT, NOW, SAMU, event
from watch.api import OVERDUE, Events, Query, WatchClient
from watch.database import transaction
from watch.index import Index
from watch.pages import WatchPages, require_token
from watch.run import Watch
from watch.store import Store
from web.operators.search import search

HOUR = 3600
DAY = 24 * HOUR
STRETCH_EVENTS = 40
SPREAD = [DAY - 600 - 300 * step for step in range(280)]
BURST = [5 * HOUR + 100 + 2 * step for step in range(-50, 50)]
AGES_SECONDS = sorted(SPREAD + BURST, reverse=True)
"""The age of each event: one for every five minutes of a day, and a burst five hours ago."""


class Site:
    """A watch whose clock, like the search's, moves only by `request_seconds` for each request."""

    def __init__(self, settings: Config) -> None:
        self.settings = settings
        self.elapsed_seconds = 0.0
        self.request_seconds = 1.0
        self.stall_seconds = 0.0
        """How much more time a request takes if it has to read events."""
        self.read_counts: list[int] = []
        """For each request with a party, how many events lie in its period."""

    def search(self, **filters: Any) -> tuple[list[str], str]:
        messages, note = by_filters(self.settings, Query(**filters))
        return [message.distribution_id for message in messages], note


def ids(newer_than: float = DAY, older_than: float = 0) -> list[str]:
    return [f"id-{n}" for n, age in enumerate(AGES_SECONDS) if older_than < age < newer_than]


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    file, token = tmp_path / "watch.sqlite", secret_file(tmp_path, WATCH_TOKEN)
    with closing(Store(file, may_create=True)) as store, transaction(store.database):
        for number, age in enumerate(AGES_SECONDS):
            store.index.add([event(f"id-{number}", NOW - age)], NOW)
    with closing(Watch(Config(watch=WatchConfig(file=file)))) as watch:
        routes = WatchPages(watch.findings, file).routes()
    real_newest = Index.newest

    def newest(index: Index, query: Query, now: float, content: Any = None) -> Events:
        # The request is on its way for a while, so the watch's `now` is later than the caller's.
        made.elapsed_seconds += made.request_seconds
        now = time.time()
        if query.recipient:
            period = Query(since=query.since, until=query.until, before=query.before)
            made.read_counts.append(len(real_newest(index, period, now).events))
            made.elapsed_seconds += made.stall_seconds
        return real_newest(index, query, now, content)

    class Clock:
        time = monotonic = staticmethod(lambda: NOW + made.elapsed_seconds)

    with served(require_token(routes, WatchConfig(token_file=token))) as port:
        made = Site(Config(watch=WatchConfig(port=port, token_file=token)))
        monkeypatch.setattr(time, "time", Clock.time)
        monkeypatch.setattr(stretches, "time", Clock)
        monkeypatch.setattr(stretches, "STRETCH_EVENTS", STRETCH_EVENTS)
        monkeypatch.setattr(Index, "newest", newest)
        yield made


@pytest.mark.parametrize("request_seconds", [0.0, 0.7, 4.0])
@pytest.mark.parametrize("since", [DAY, 999_999 * DAY, 0])
def test_a_search_by_party_finds_each_event_of_a_day_once_and_no_request_reads_many(
    site: Site, request_seconds: float, since: int
) -> None:
    site.request_seconds = request_seconds
    found = stretches.search_in_stretches(
        WatchClient(site.settings.watch), Query(recipient=SAMU.id, since=since)
    )
    assert [each.distribution_id for each in reversed(found.events)] == ids()
    assert found.covered_seconds is None
    # The margin of a request reaches some events of the burst.
    assert max(site.read_counts) <= STRETCH_EVENTS + stretches.MARGIN_SECONDS


def test_a_search_by_party_keeps_to_the_period_that_it_was_given_however_long_it_takes(
    site: Site,
) -> None:
    site.stall_seconds = 4.0
    since, until = 20 * HOUR + 10, 2 * HOUR - 10
    assert site.search(recipient=SAMU.id, since=since, until=until) == (ids(since, until), "")


def test_a_search_by_party_stops_when_it_has_enough_and_says_so(site: Site) -> None:
    found, note = site.search(recipient=SAMU.id, since=DAY, most=90)
    assert found == ids()[-90:]
    assert note == "these are the last 90 events only: ask for a shorter time"
    assert sum(site.read_counts) < len(AGES_SECONDS) / 2


def test_the_operators_page_stops_a_slow_search_and_says_how_far_back_it_looked(
    site: Site,
) -> None:
    site.request_seconds, site.stall_seconds = 0.0, 8.0
    found = search(site.settings, CONTENT, Query(recipient=SAMU.id, since=DAY), "")
    assert len(site.read_counts) == 2
    assert found.notes[0].startswith(
        "the search ran out of time, and covers only the last 4 h 30 min"
    )
    assert [message.distribution_id for message in found.messages] == ids(4.5 * HOUR + 1)


def test_a_search_without_a_party_or_for_overdue_messages_stays_one_request(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stretches, "_border", lambda *_: pytest.fail("a stretch is planned"))
    assert site.search(since=DAY) == (ids(), "")
    assert by_filters(site.settings, Query(recipient=SAMU.id, since=DAY), OVERDUE) == ([], "")
