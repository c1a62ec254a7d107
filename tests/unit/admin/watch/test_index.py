"""The events of all messages: each once, in their order, found by id, by parties and by number."""

import sqlite3
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from admin.watch import index as index_module
from admin.watch.api import Events, IndexedEvent, Query, WatchClient
from admin.watch.index import KEPT_SECONDS, Index
from admin.watch.listening import PREFETCH, Batch
from admin.watch.pages import WatchPages
from admin.watch.store import Store
from router.observe.events import MessageEvent
from router.settings.sections import WatchConfig
from tests.support.pages import page, served

T0 = 1_800_000_000.0
A, B = "fr.health.a", "fr.fire.b"


def event(number: int, stage: str = "forwarded", sender: str = A, recipient: str = B, **more: object) -> MessageEvent:
    made = MessageEvent(datetime.fromtimestamp(T0, UTC), action=stage, vhost="v", distribution_id=f"{sender}_{number}")
    return msgspec.structs.replace(made, sender=sender, recipient=recipient, **more)


def batch(*events: MessageEvent, again: bool = False) -> Batch:
    return Batch(list(events), msgspec.json.Encoder().encode_lines(events), again)


@pytest.fixture
def index(tmp_path: Path) -> Index:
    made = Index(Store(tmp_path / "watch.sqlite").database)
    made.create(T0)
    return made


def ids(events: Events) -> list[str]:
    return [heard.event.distribution_id for heard in events.events]


def numbered(heard: Iterable[IndexedEvent]) -> list[int]:
    return [each.number for each in heard]


def test_events_come_back_as_they_were_with_numbers_without_holes(index: Index) -> None:
    first, second = event(1, "received"), event(1, duration_ns=2_500_000)
    assert index.take("v", [batch(first), batch(second)], T0) == [first, second]
    index.take("w", [batch(event(2))], T0)
    found = index.following(0, 10)
    assert [heard.event for heard in found.events] == [first, second, event(2)]
    assert numbered(found.events) == [*range(found.oldest, found.last + 1)]
    assert index.following(found.oldest, 1).events == found.events[1:2]
    assert index.following(found.last, 10) == Events(found.oldest, found.last, [])


def test_a_batch_that_is_given_again_is_kept_once(index: Index) -> None:
    one, other = batch(event(1)), batch(event(2))
    index.take("v", [one], T0)
    again = [batch(event(1), again=True), batch(event(2), again=True)]
    assert index.take("v", again, T0) == [event(2)], "the second one was given before, but to nobody who took it in"
    assert index.take("v", again, T0) == []
    assert index.take("v", [one, other], T0) == [event(1), event(2)], "the same text in a new batch is another event"
    assert index.take("v", [batch(event(1), again=True)] * 3, T0) == [event(1)], "two of three were taken"


def test_the_latest_batches_are_recognised_however_many_there_are(index: Index) -> None:
    several = [event(number) for number in range(3 * PREFETCH)]
    for each in several:
        index.take("v", [batch(each)], T0)
        index.take("w", [batch(each)], T0)
    assert index.take("v", [batch(each, again=True) for each in several[-PREFETCH:]], T0) == []


def test_any_id_finds_its_message_and_what_refers_to_it(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(index_module, "SLICE_BITS", 2)
    for number in range(50):
        index.take("v", [batch(event(number, case_id=f"case_{number // 2}", message_id=f"m_{number}"))], T0)
    answer = event(7, sender=B, recipient=A, kind="Ack", references=f"{A}_7")
    index.take("v", [batch(answer)], T0)
    assert ids(index.find({f"{A}_7"})) == [f"{A}_7", f"{B}_7"]
    assert ids(index.find({"m_7"})) == [f"{A}_7"]
    assert ids(index.find({"case_3", f"{A}_0"})) == [f"{A}_0", f"{A}_6", f"{A}_7"]
    assert ids(index.find({"nobody"})) == []


def test_the_newest_first_by_who_what_and_when(index: Index) -> None:
    index.take("v", [batch(event(1), event(2, "refused", status_code=300)), batch(event(3, sender=B, recipient=A))], T0)
    index.take("v", [batch(event(4, sender="x", client=A))], T0 + 100)

    def newest(**query: object) -> list[str]:
        return ids(index.newest(msgspec.convert(query, Query), T0 + 110))

    assert newest() == ["x_4", f"{B}_3", f"{A}_2", f"{A}_1"]
    assert newest(**{"from": A}) == ["x_4", f"{A}_2", f"{A}_1"], "whoever published it counts as its sender"
    assert newest(**{"from": A, "to": B, "since": 60.0}) == ["x_4"]
    assert newest(client=A, most=2) == ["x_4", f"{B}_3"]
    assert newest(outcome="refused") == [f"{A}_2"]
    found = index.newest(Query(), T0)
    assert newest(before=found.events[1].number) == [f"{A}_2", f"{A}_1"]


def test_what_is_old_goes_and_what_goes_early_is_counted(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    for seconds in range(10):
        index.take("v", [batch(event(seconds))], T0 + seconds)
    index.trim(T0 + KEPT_SECONDS + 2.5)
    assert ids(index.following(0, 100))[0] == f"{A}_3" and index.early == 0
    monkeypatch.setattr(index_module, "EVENTS_MAX", 4)
    index.trim(T0 + KEPT_SECONDS + 2.5)
    assert ids(index.following(0, 100))[0] == f"{A}_6" and index.early == 3
    monkeypatch.setattr(index_module, "BYTES_MAX", 1)
    index.trim(T0)
    assert index.early == 7 and index.oldest == index.last + 1
    last = index.last
    index.take("v", [batch(event(11))], T0)
    assert index.following(last, 9).events[0].number == last + 1, "numbers go on when nothing is kept"


def test_a_reader_of_an_older_file_sees_the_gap(index: Index, tmp_path: Path) -> None:
    index.take("v", [batch(event(1))], T0)
    newer = Index(Store(tmp_path / "new.sqlite").database)
    newer.create(T0 + 1)
    newer.take("v", [batch(event(2))], T0 + 1)
    found = newer.following(index.last, 10)
    assert ids(found) == [f"{A}_2"] and found.oldest > index.last + 1


def test_totals_are_by_the_labels_of_the_hubs_own_counters(index: Index) -> None:
    stages = [
        event(1, "received"), event(1, duration_ns=3_000_000),
        event(2, "refused", status_code=300, duration_ns=400_000),
        event(3, "retried", queue="hub.retry.1s", reason="nacked"), event(3, "parked", reason="poison"),
        event(4, "expired", reason="parked_expired"),
    ]  # fmt: skip
    index.take("v", [batch(*stages)], T0)
    index.take("v", [batch(*stages, again=True)], T0)
    totals = index.totals()
    assert totals.since == T0
    assert totals.counters == {
        "received": {"": 1}, "forwarded": {"": 1}, "refused": {"300": 1}, "retried": {"hub.retry.1s": 1},
        "parked": {"poison": 1}, "discarded": {"parked_expired": 1},
    }  # fmt: skip
    assert (totals.latency["0.0005"], totals.latency["0.002"], totals.latency["0.005"]) == (1, 1, 2)
    assert totals.latency["+Inf"] == 2


def test_a_batch_that_cannot_be_stored_leaves_nothing(index: Index) -> None:
    broken = event(2)
    broken.sender = ["no text"]  # type: ignore[assignment]
    with pytest.raises(sqlite3.Error):
        index.take("v", [batch(event(1)), batch(broken)], T0)
    assert index.following(0, 10).events == [] and index.totals().counters["forwarded"] == {}


def test_who_waits_is_woken_by_the_next_event(tmp_path: Path, index: Index) -> None:
    pages = WatchPages({}, lambda: Store(tmp_path / "watch.sqlite"))
    with served(pages.routes()) as port, ThreadPoolExecutor() as threads:
        watch = WatchClient(WatchConfig(port=port), 60.0)
        waiting = threads.submit(watch.following, index.last)
        assert watch.following(0, 0.0).events == []
        index.take("v", [batch(event(1))], T0)
        pages.last_number = index.last
        assert ids(waiting.result()) == [f"{A}_1"]
        assert watch.totals().counters["forwarded"] == {"": 1}
        assert watch.find([f"{A}_1", *("/" * 255 + str(number) for number in range(200))]) == [event(1)]


def test_a_question_that_is_none_is_refused(tmp_path: Path) -> None:
    with served(WatchPages({}, lambda: Store(tmp_path / "watch.sqlite")).routes()) as port:
        for text in ("most=many", "most=0", "after=x", "form=a"):
            assert page(port, f"/events?{text}")[0] == 400, text
