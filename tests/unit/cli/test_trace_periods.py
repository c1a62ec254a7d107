"""`hubex trace` on a watch's file and on logs: what it finds, and what it says it has read."""

import json
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock, patch
from zoneinfo import ZoneInfo

import pytest

from admin.trace.live import EventFilter
from admin.trace.period import moment_of
from admin.trace.wording import MessageState
from router.observe.events import MessageEvent
from tests.support.pages import WATCH_TOKEN, served
from tests.support.secret_files import secret_file
from tests.support.shell import Shell
from tests.unit.admin.trace.making import write
from tests.unit.watch.making import CONTENT, HUB, SAMU, SDIS, answer, entry, event
from watch.api import Query
from watch.process.metrics import WatchFindings
from watch.process.pages import WatchPages
from watch.process.store import Store
from watch.stream.listening import Listener

DAY = 86_400
TO_SDIS = {"sender": SAMU.id, "client": SAMU.id, "recipient": SDIS, "queue": HUB.inbox("message")}


def ago(days: float) -> float:
    return time.time() - days * DAY


def date(days: float) -> str:
    return str(datetime.fromtimestamp(ago(days), ZoneInfo("Europe/Paris")).date())


class Site:
    def __init__(self, folder: Path, store: Store, findings: WatchFindings, shell: Shell) -> None:
        self.folder, self.store, self.findings, self.shell = folder, store, findings, shell
        self.said = ""
        self.states: dict[str, str] = {}

    def hears(self, *events: MessageEvent, lost_entries: int = 0) -> None:
        """Store each event at its own time."""
        for each in events:
            offset = self.store.position().offset + 1 + lost_entries
            with patch("time.time", each.at.timestamp):
                self.store.take([entry(offset, each, at_ms=int(1000 * each.at.timestamp()))])
        self.store.index.trim(time.time(), time.time(), 30)

    def log(self, name: str, *events: MessageEvent) -> str:
        write(self.folder / name, events)
        return f"--log={self.folder / name}"

    def trace(self, *words: str) -> tuple[int, list[str]]:
        config = str(self.folder / "hubex.toml")
        code, lines, self.said = self.shell("trace", "--json", "--config", config, *words)
        self.states = {each["distribution_id"]: each["state"] for each in map(json.loads, lines)}
        return code, list(self.states)


@pytest.fixture
def site(tmp_path: Path, shell: Shell, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.setattr("watch.traces.clock_steps.time", Mock(monotonic=lambda: time.time()))
    findings = WatchFindings()
    findings.content, findings.listener = CONTENT, Listener(Mock())
    findings.heard_at = time.monotonic()
    file = tmp_path / "watch.sqlite"
    with (
        closing(Store(file, may_create=True)) as store,
        served(WatchPages(findings, file).routes()) as port,
    ):
        (tmp_path / "hubex.toml").write_text(
            f'[watch]\nport = {port}\ntoken_file = "{secret_file(tmp_path, WATCH_TOKEN)}"\n'
            f'[log]\ntarget = "{tmp_path / "own.log"}"\n'
        )
        yield Site(tmp_path, store, findings, shell)


def test_a_list_reaches_back_thirty_days_and_says_where_it_ends(site: Site) -> None:
    site.hears(event("gone", ago(35)), event("old", ago(20)), event("new", ago(0.5)))
    assert site.trace("--from", SDIS, "--since", "40d") == (0, ["old", "new"])
    assert f"from {datetime.fromtimestamp(ago(20), UTC).date()}" in site.said
    assert "nothing older" in site.said
    assert site.trace("--from", SDIS) == (0, ["new"])
    assert "searched `hubex watch` from" in site.said and "nothing older" not in site.said


def test_dates_select_whole_days_with_or_without_an_id(site: Site) -> None:
    site.hears(*(event(f"m{days}", ago(days), case_id="case") for days in (12, 10, 8)))
    day = "--since", date(10), "--until", date(10)
    assert site.trace("--to", SAMU.id, *day) == site.trace("case", *day) == (0, ["m10"])
    assert "the filters hide: 2" in site.said


@pytest.mark.parametrize("words", [("--from", SDIS), ("new",)])
def test_a_period_that_was_not_read_is_never_said_to_have_nothing(
    site: Site, words: tuple[str, ...]
) -> None:
    site.hears(event("new", ago(3)))
    assert site.trace(*words, "--since", "9d", "--until", "8d") == (2, [])
    assert "no message" not in site.said and "no event" not in site.said
    assert site.trace(*words, "--since", "2d") == (1, [])


@pytest.mark.parametrize("text", ["01/12/2026", "2026-13-01", "7", "9999-12-31"])
def test_a_time_that_is_none_is_refused(site: Site, text: str) -> None:
    assert site.trace("--until", text) == (2, []) and f"--until {text}: say" in site.said


def test_a_date_is_in_the_time_of_paris_unless_it_has_an_offset() -> None:
    assert moment_of("2026-07-01", 0) == moment_of("2026-06-30 22:00:00Z", 0)
    assert moment_of("2026-12-01", 0, is_end=True) == moment_of("2026-12-01T23:00Z", 0)


@pytest.mark.parametrize("ending", ["1234", "34", "-001234"])
@pytest.mark.parametrize("has_watch", [True, False])
def test_a_case_is_found_by_the_end_of_its_id_within_its_sender(
    site: Site, ending: str, has_watch: bool
) -> None:
    events = (
        event("opens", ago(9), case_id="sdis-001234"),
        answer("opens", ago(8.9)),
        event("replies", ago(8), case_id="sdis-001234", **TO_SDIS),
        event("of another", ago(7), case_id="samu-001234", **TO_SDIS),
        event("begins so", ago(6), case_id="sdis-0012345"),
    )
    site.hears(*events)
    source = [] if has_watch else [site.log("a.log", *events)]
    found = site.trace("--from", SDIS, *source, "--", ending)
    assert found == (0, ["opens", "ack-opens", "replies"])
    assert site.trace(*source, "--", ending) == (1, [])
    assert "give its sender with --from" in site.said


def test_a_list_shows_the_case(site: Site) -> None:
    site.hears(event("one", ago(0.1), case_id="sdis-1234"))
    assert "  case sdis-1234" in site.shell("trace", "--config", str(site.folder / "hubex.toml"))[1]


def test_a_case_of_today_shows_its_older_messages_from_the_watch_and_the_log(site: Site) -> None:
    events = [event(f"m{days}", ago(days), case_id="case") for days in (20, 5, 0)]
    site.hears(*events[1:])
    site.log("own.log", *events)
    assert site.trace("case") == (0, ["m20", "m5", "m0"])
    assert list(site.states.values()) == [
        MessageState.IN_INBOX_BY_LOG(),
        MessageState.IN_INBOX(),
        MessageState.IN_INBOX(),
    ]
    assert site.trace("m5") == (0, ["m5"]) and "own.log" not in site.said


def test_the_log_completes_a_message_whose_outcome_the_watch_lacks(site: Site) -> None:
    received = event("one", ago(0.1), "received")
    site.hears(received)
    site.log("own.log", received, event("one", ago(0.1), "refused", status_code=300))
    assert site.trace("one") == (0, ["one"]) and site.states["one"].startswith("refused 300")


@pytest.mark.parametrize("words", [("one",), ("--from", SDIS)])
def test_all_logs_are_read_and_none_claims_that_no_answer_came(
    site: Site, words: tuple[str, ...]
) -> None:
    first = site.log("a.log", event("one", ago(50)))
    second = site.log("b.log", answer("one", ago(49.9)))
    assert (
        site.trace(*words, first) == (0, ["one"])
        and site.states["one"] == MessageState.IN_INBOX_BY_LOG()
    )
    site.trace(*words, first, second)
    assert site.states["one"].startswith("delivered and acknowledged")
    assert site.said.count("searched ") == 2
    assert site.trace(*words, "--log=none.log", first) == (2, []) and "no log at" in site.said


def test_the_filters_apply_to_a_log(site: Site) -> None:
    out = [event(f"out{days}", ago(days), **TO_SDIS) for days in (50, 40)]
    log = site.log("a.log", *out, event("in", ago(39)))
    assert site.trace("--to", HUB.id, log) == (0, ["out50", "out40"])
    assert site.trace("--from", "SAMU 50", "--since", "45d", log) == (0, ["out40"])


def test_a_gap_is_told_and_leaves_open_whether_an_answer_came(site: Site) -> None:
    site.hears(event("long before", ago(9)), event("before", ago(5)))
    site.hears(event("after", ago(3)), lost_entries=50)
    site.hears(event("later", ago(2)))
    site.trace("--since", "10d")
    assert "may lack events from" in site.said
    states = [site.states[each] for each in ("long before", "before", "later")]
    assert states == [
        MessageState.IN_INBOX(),
        MessageState.IN_INBOX_BY_GAP(),
        MessageState.IN_INBOX(),
    ]
    assert site.trace("--since", "60h") == (0, ["later"]) and "may lack" not in site.said


def test_a_watch_that_is_not_up_to_date_covers_only_what_it_has_heard(site: Site) -> None:
    site.hears(event("one", ago(3)))
    site.findings.listener = None
    assert site.trace("one") == (0, ["one"]) and "is not up to date" in site.said
    assert site.trace("--from", SDIS) == (2, [])


@pytest.mark.parametrize("has_watch", [True, False])
def test_with_an_id_the_parties_apply_and_their_answers_stay(site: Site, has_watch: bool) -> None:
    other = "fr.health.other"
    to_other = {"recipient": other, "queue": f"{other}.in.message"}
    events = (
        event("opens", ago(0.9), case_id="sdis-1234"),
        event("opens", ago(0.8), case_id="sdis-1234", **to_other),
        answer("opens", ago(0.7)),
        event("replies", ago(0.6), case_id="sdis-1234", **TO_SDIS),
    )
    site.hears(*events)
    source = [] if has_watch else [site.log("a.log", *events)]
    assert site.trace("sdis-1234", "--from", SAMU.id, *source) == (0, ["replies"])
    assert "the filters hide: 3" in site.said
    assert site.trace("sdis-1234", "--to", SAMU.id, *source) == (0, ["opens", "ack-opens"])
    assert site.states["opens"].startswith("delivered and acknowledged")
    for words in (("opens",), ("1234", "--from", SDIS)):
        assert site.trace(*words, "--to", other, *source) == (0, ["opens"])
        assert site.states["opens"].startswith("put into its inbox")


def test_the_parties_apply_to_what_is_followed() -> None:
    accept = EventFilter("case", [], Query(sender=SDIS)).accept
    news = event("out", case_id="case", **TO_SDIS), event("in", case_id="case"), answer("in")
    assert list(map(accept, news)) == [False, True, True]


@pytest.mark.parametrize("has_watch", [True, False])
def test_the_end_of_a_case_is_found_behind_the_events_of_another(
    site: Site, monkeypatch: pytest.MonkeyPatch, has_watch: bool
) -> None:
    monkeypatch.setattr("admin.trace.search.MOST_EVENTS", 3)
    events = [event("old", ago(9), case_id="a-34")]
    events += [event(f"new{n}", ago(2), case_id="b-34") for n in range(4)]
    site.hears(*events)
    source = [] if has_watch else [site.log("a.log", *events)]
    assert site.trace("34", "--from", SDIS, "--until", "5d", *source) == (0, ["old"])
