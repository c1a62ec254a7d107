"""A search that meets another watch halfway starts again, or says so."""

import time
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import chain, cycle, repeat
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from admin.trace.awaiting import Awaited
from admin.trace.ending import Undecided
from admin.trace.live import EventFilter, events_after
from admin.trace.search import by_filters, by_id
from router.settings.config import Config
from router.settings.sections import WatchConfig
from storage.database import transaction
from tests.support.messages import encoded, message
from tests.support.pages import WATCH_TOKEN, served
from tests.support.secret_files import secret_file
from tests.unit.watch.making import CONTENT, HUB, SAMU, SDIS, answer, event
from watch.api import EventsError, Query, WatchClient
from watch.process.metrics import WatchFindings
from watch.process.pages import WatchPages
from watch.process.store import Store
from watch.state import State
from watch.stream.listening import Listener
from web.operators.operations import _find
from web.shared.requests import ApiError

IDS = [f"id-{number}" for number in range(5)]
QUERY = Query(recipient=SAMU.id, since=3600)
FIRST_NUMBERS = {"first": 1000, "older": 10, "overlapping": 1002, "newer": 9000}


class Address(WatchPages):
    """The pages of a watch, which answer each request from the next file of `turns`."""

    settings: Config

    def __init__(self, folder: Path) -> None:
        self.findings = WatchFindings()
        self.findings.listener = Listener(Mock())
        self.findings.heard_at = time.monotonic()
        super().__init__(self.findings, folder)
        self.folder = folder
        self.turns: Iterator[str] = repeat("first")

    def change(self, to: str, after_requests: int) -> None:
        self.turns = chain(repeat("first", after_requests), repeat(to))

    def _read(self, read: Callable[[Store], Any]) -> Any:
        # Opened as by a watch that has just been restarted.
        with closing(Store(self.folder / next(self.turns), may_create=True)) as store:
            return read(store)


@pytest.fixture
def address(tmp_path: Path) -> Iterator[Address]:
    now = time.time()
    events = [*(event(each, now - 60) for each in IDS), answer(IDS[0], now - 50)]
    for name, number in FIRST_NUMBERS.items():
        with closing(Store(tmp_path / name, may_create=True)) as store, transaction(store.database):
            store.database.execute("UPDATE newest SET number = ?", (number,))
            store.index.add(events, now)
    made = Address(tmp_path)
    with served(made.routes()) as port:
        token = secret_file(tmp_path, WATCH_TOKEN)
        made.settings = Config(watch=WatchConfig(port=port, token_file=token))
        yield made


@pytest.mark.parametrize("other", ["older", "overlapping", "newer"])
def test_a_search_by_party_starts_again_on_the_watch_that_took_over(
    address: Address, other: str
) -> None:
    address.change(other, 1)
    traces = by_filters(address.settings, QUERY)
    assert ([each.distribution_id for each in traces.messages], traces.warnings) == (IDS, [])


def test_a_search_says_that_the_watch_which_took_over_is_still_filling_its_file(
    address: Address,
) -> None:
    address.findings.listener = None
    address.change("empty", 1)
    traces = by_filters(address.settings, QUERY)
    assert traces.messages == [] and "NOT_HEARING" in traces.warnings[0].codes


def test_a_search_by_id_takes_all_its_events_from_one_watch(address: Address) -> None:
    address.turns = chain(["first", "empty"], repeat("newer"))
    traces = by_id(address.settings, f"ack-{IDS[0]}")
    assert (traces.messages[0].outcome, traces.warnings) == (State.ACKNOWLEDGED, [])


def test_the_command_and_the_page_say_so_if_the_watch_keeps_changing(address: Address) -> None:
    address.turns = cycle(["first", "newer"])
    with pytest.raises(EventsError, match="another `hubex watch` took over"):
        by_filters(address.settings, QUERY)
    with pytest.raises(ApiError, match="Another watch took over"):
        _find(address.settings, CONTENT, QUERY, "")


def test_a_search_does_not_start_again_for_a_restart_of_the_same_watch(address: Address) -> None:
    address.turns = repeat("first", 3)
    traces = by_filters(address.settings, QUERY)
    assert (len(traces.messages), list(address.turns)) == (len(IDS), ["first"])


def test_following_shows_once_what_only_the_watch_that_took_over_has(address: Address) -> None:
    watch = WatchClient(address.settings.watch)
    start = watch.events(Query(most=1))
    news = [answer(IDS[0], time.time() - age) for age in (2, 1)]
    with closing(Store(address.folder / "first")) as store:
        store.index.add(news[:1], time.time())
    with closing(Store(address.folder / "older")) as store:
        store.index.add(news, time.time())
    history = [each for each in watch.find(IDS[:1]) if each not in news]
    address.findings.last_number = 2**62
    address.change("older", 1)
    notes: list[str] = []
    shown = filter(EventFilter(IDS[0], history).accept, events_after(watch, start, notes.append))
    assert [next(shown), next(shown)] == news
    assert notes == ["another `hubex watch` has taken over: reading its events from the start"]


def test_a_sender_that_waits_gives_up_when_another_watch_takes_over(address: Address) -> None:
    body = encoded(message(SDIS, SAMU.id))
    awaited = Awaited(address.settings, Mock(content=CONTENT), HUB, "v", body)
    address.change("newer", 0)
    with pytest.raises(Undecided, match="has taken over"):
        awaited.wait()
