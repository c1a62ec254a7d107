"""The event index stores each event once and in order, and finds it by id, party or number."""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from router import http_client
from router.core.directory.clients import Client
from router.core.directory.listing import Listing
from router.core.directory.version import Content
from router.core.protocol.reference import Reference
from router.observe.events import MessageEvent
from router.settings.sections import WatchConfig
from storage.database import transaction
from tests.support.pages import WATCH_TOKEN, page, served
from tests.support.secret_files import secret_file
from watch.api import Events, IndexedEvent, Query, SameWatchClient, WatchClient
from watch.process.metrics import WatchFindings
from watch.process.pages import WatchPages
from watch.process.store import Store
from watch.traces import chunks, known_parties
from watch.traces import index as index_module
from watch.traces.index import Index
from watch.traces.parties import listed_ids

T0 = 1_791_000_000.0
A, B = "fr.health.a", "fr.fire.b"


def event(
    number: int, stage: str = "forwarded", sender: str = A, recipient: str = B, **more: object
) -> MessageEvent:
    made = MessageEvent(
        datetime.fromtimestamp(T0, UTC),
        action=stage,
        vhost="v",
        distribution_id=f"{sender}_{number}",
    )
    return msgspec.structs.replace(made, sender=sender, recipient=recipient, **more)


def batch(*events: MessageEvent) -> list[MessageEvent]:
    return list(events)


@pytest.fixture(params=[1, 3, 4096], ids="chunks of {}".format)
def index(store: Store, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Index:
    monkeypatch.setattr(index_module, "CHUNK_EVENTS", request.param)
    return store.index


def ids(events: Events) -> list[str]:
    return [heard.event.distribution_id for heard in events.events]


def numbered(heard: Iterable[IndexedEvent]) -> list[int]:
    return [each.number for each in heard]


def test_the_event_index_returns_events_unchanged_with_consecutive_numbers(index: Index) -> None:
    first, second = event(1, "received"), event(1, duration_ns=2_500_000)
    index.add(batch(first, second), T0)
    index.add(batch(event(2)), T0)
    found = index.following(0, 10)
    assert [heard.event for heard in found.events] == [first, second, event(2)]
    assert numbered(found.events) == [*range(found.oldest, found.last + 1)]
    assert index.following(found.oldest, 1).events == found.events[1:2]
    assert index.following(found.last, 10) == Events(found.oldest, found.last, [], index.numbering)


def test_the_event_index_finds_a_message_and_its_replies_by_any_id(
    index: Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("watch.traces.terms.SEGMENT_BITS", 3)
    for number in range(50):
        index.add(batch(event(number, case_id=f"case_{number // 2}", message_id=f"m_{number}")), T0)
    answer = event(7, sender=B, recipient=A, kind="Ack", references=f"{A}_7")
    index.add(batch(answer), T0)
    assert ids(index.find({f"{A}_7"})) == [f"{A}_7", f"{B}_7"]
    assert ids(index.find({"m_7"})) == [f"{A}_7"]
    assert ids(index.find({"case_3", f"{A}_0"})) == [f"{A}_0", f"{A}_6", f"{A}_7"]
    assert ids(index.find({"nobody"})) == []


def test_event_search_filters_by_party_time_and_outcome_and_pages_with_the_newest_first(
    index: Index,
) -> None:
    index.add(
        batch(event(1), event(2, "refused", status_code=300), event(3, sender=B, recipient=A)), T0
    )
    index.add(
        batch(event(4, sender="x", client=A, at=datetime.fromtimestamp(T0 + 100, UTC))), T0 + 100
    )

    def newest(**query: object) -> list[str]:
        return ids(index.newest(msgspec.convert(query, Query), T0 + 110))

    assert newest() == ["x_4", f"{B}_3", f"{A}_2", f"{A}_1"]
    assert newest(**{"from": A}) == ["x_4", f"{A}_2", f"{A}_1"], (
        "whoever published it counts as its sender"
    )
    assert newest(**{"from": A, "to": B, "since": 60.0}) == ["x_4"]
    assert newest(client=A, most=2) == ["x_4", f"{B}_3"]
    assert newest(outcome="refused") == [f"{A}_2"]
    found = index.newest(Query(), T0)
    assert newest(before=found.events[1].number) == [f"{A}_2", f"{A}_1"]


def test_an_event_reader_sees_a_gap_after_the_event_database_is_recreated(
    index: Index, tmp_path: Path
) -> None:
    index.add(batch(event(1)), T0)
    with closing(Store(tmp_path / "new.sqlite", may_create=True)) as newer:
        newer.index.add(batch(event(2)), T0 + 1)
        found = newer.index.following(index.last, 10)
    assert ids(found) == [f"{A}_2"] and found.oldest > index.last + 1


def test_an_event_reader_still_gets_events_after_switching_to_an_older_event_database(
    index: Index, tmp_path: Path
) -> None:
    index.add(batch(event(1)), T0)
    with closing(Store(tmp_path / "new.sqlite", may_create=True)) as newer:
        assert ids(index.following(newer.index.last, 10)) == [f"{A}_1"]


def test_a_long_poll_on_the_delivery_watch_returns_when_the_next_event_arrives(
    file: Path, index: Index
) -> None:
    findings = WatchFindings()
    with served(WatchPages(findings, file).routes()) as port, ThreadPoolExecutor() as threads:
        watch = WatchClient(
            WatchConfig(port=port, token_file=secret_file(file.parent, WATCH_TOKEN)), 60.0
        )
        waiting = threads.submit(watch.following, index.last)
        assert watch.following(0, 0.0).events == []
        index.add(batch(event(1)), T0)
        findings.last_number = index.last
        assert ids(waiting.result()) == [f"{A}_1"]
        assert watch.find([f"{A}_1", *("/" * 255 + str(number) for number in range(200))]) == [
            event(1)
        ]


def test_an_invalid_event_query_is_answered_with_http_bad_request(file: Path) -> None:
    with served(WatchPages(WatchFindings(), file).routes()) as port:
        for text in ("most=many", "most=0", "after=x", "form=a"):
            assert page(port, f"/events?{text}")[0] == 400, text


def test_event_search_finds_undeliverable_reports_and_is_not_fooled_by_an_id_that_mimics_the_flag(
    index: Index,
) -> None:
    recorded = [
        event(1, stage, unreported="inbox_full") for stage in ("refused", "forwarded", "unreported")
    ]
    index.add(batch(*recorded, event(2, "refused"), event(3, case_id='"hubex.unreported":')), T0)
    assert [
        each.event for each in index.newest(Query(outcome="unreported"), T0).events
    ] == recorded[::-1]


def test_polling_an_empty_event_index_returns_the_number_to_poll_from_next(index: Index) -> None:
    found = index.following(0, 10)
    assert found.events == [] and found.last == index.last > 0


@pytest.mark.parametrize("name", ("samu évreux", "SAMU EVREUX", "Samu Évreux"))
def test_a_listed_name_is_found_whatever_its_letter_case_and_accents(name: str) -> None:
    listings = [Listing(A, name="SAMU Évreux"), Listing("fr.health.b", name="SAMU Vernon")]
    assert listed_ids(name, listings) == [A]


def test_a_search_decodes_only_the_events_of_its_answer(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    store.index.add([event(each, sender=f"fr.health.s{each % 512}") for each in range(4096)], T0)
    monkeypatch.setattr(chunks, "decode_event", decode := Mock(wraps=chunks.decode_event))
    sent = ids(store.index.newest(Query(sender="fr.health.s7"), T0))
    assert len(sent) == decode.call_count == 8
    assert ids(store.index.find(set(sent))) == sent[::-1]
    assert decode.call_count == 16


@pytest.mark.parametrize(
    ("most_events", "most_found", "is_cut"),
    [(10_000, 50_000, False), (60, 50_000, False), (60, 100, True)],
)
def test_many_ids_need_few_requests_unless_an_answer_cannot_hold_their_events(
    store: Store,
    file: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    most_events: int,
    most_found: int,
    is_cut: bool,
) -> None:
    monkeypatch.setattr("watch.api.MOST_FOUND", most_found)
    monkeypatch.setattr("watch.traces.index.MOST_EVENTS", most_events)
    monkeypatch.setattr(http_client, "request", request := Mock(wraps=http_client.request))
    events = [event(each) for each in range(4096)]
    with transaction(store.database):
        store.index.add(events, T0)
    with served(WatchPages(WatchFindings(), file).routes()) as port:
        settings = WatchConfig(port=port, token_file=secret_file(tmp_path, WATCH_TOKEN))
        client = SameWatchClient(settings)
        found = client.find({each.distribution_id for each in events[:2000]})
    assert client.was_cut == is_cut == (found != events[:2000])
    assert (request.call_count == 2) == (most_events > 2000)


def test_a_search_for_thousands_of_ids_finds_exactly_their_events(store: Store) -> None:
    events = [event(each) for each in range(4096)]
    store.index.add(events, T0)
    wanted = [each.distribution_id for each in events[::100]]
    assert ids(store.index.find({*wanted, *map(str, range(5000))})) == wanted


@pytest.mark.parametrize(
    "name",
    ["fr.fire.west.sdis-50", "FR.fire.west.SDIS-50", "SDIS 50", "sdis", "Manche", "fr.fire.hub"],
)
@pytest.mark.parametrize("prefix", ["fr", "fr.fire", "fr.fire.west"])
def test_a_party_for_which_the_list_has_no_room_is_found_by_each_of_its_names(
    store: Store, monkeypatch: pytest.MonkeyPatch, name: str, prefix: str
) -> None:
    monkeypatch.setattr(known_parties, "MOST_KNOWN", 50)
    party = "fr.fire.west.sdis-50"
    content = Content(
        (Client("fr.fire.hub", speaks_for=(prefix,)),), listings=(Listing(party, name="Manche"),)
    )
    store.index.add([event(each, recipient=f"x.y.made-up{each}") for each in range(4096)], T0)
    others = [event(each, recipient="x.y.z") for each in range(4095)]
    store.index.add([event(5000, recipient=party), *others], T0)
    assert store.database.execute("SELECT count(*) FROM trace_party").fetchone() == (50,)
    assert ids(store.index.newest(Query(recipient=name), T0, content)) == [f"{A}_5000"]


def test_no_answer_is_large_and_the_next_one_goes_on_where_it_ended(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("watch.traces.answer_limits.ANSWER_BYTES", 1_000_000)
    references = tuple(Reference(f"{number:0250}") for number in range(1199))
    for number in range(20):
        store.index.add([event(number, references="x", more_references=references)], T0)
    assert store.database.execute("SELECT count(*) FROM trace_pack").fetchone() == (1,)
    first = store.index.newest(Query(), T0)
    assert len(first.events) == 4 and first.unread
    assert len(store.index.find({"x"}).events) == len(store.index.following(0, 99).events) == 4
    assert ids(store.index.newest(Query(before=first.unread.before), T0))[0] == f"{A}_15"
