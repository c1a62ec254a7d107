"""Tests that a log search quickly finds each matching line once, in whichever file it is."""

import gzip
import os
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from admin.trace import files
from admin.trace.files import LocalLogs
from admin.trace.story import describe, find_related_events
from router.core.protocol.reference import Reference
from router.observe.log_files import files_of
from tests.support.scale import Scale
from tests.unit.admin.trace.making import acknowledged, common, passed, write
from watch.api import EventsError
from watch.state import statuses


def ids(logs: LocalLogs, *wanted: str) -> list[tuple[str, str]]:
    return [(line.distribution_id, line.action) for line in logs.find(wanted)]


def test_log_search_finds_events_by_distribution_message_or_case_id_only(tmp_path: Path) -> None:
    log = tmp_path / "hub.log"
    write(
        log,
        [*passed("a_1", message_id="m_1", case_id="c_1"), *passed("a_11"), *acknowledged("a_1")],
    )
    logs = LocalLogs(log)
    life = [("a_1", "received"), ("a_1", "forwarded")]
    assert ids(logs, "m_1") == ids(logs, "c_1") == life
    assert ids(logs, "a_1") == [*life, ("ack-of-a_1", "received"), ("ack-of-a_1", "forwarded")]
    assert ids(logs, common("a_1")["sender"]) == [], "a party is no message"
    assert ids(logs, "a_") == ids(logs, "") == []


def test_log_search_reads_rotated_and_compressed_files_oldest_first(tmp_path: Path) -> None:
    log = tmp_path / "hub.log"
    for age, name in enumerate(["hub.log.2.gz", "hub.log-20260102", "hub.log"]):
        write(log, passed("a_1", float(age)))
        if name.endswith(".gz"):
            (tmp_path / name).write_bytes(gzip.compress(log.read_bytes()))
            log.unlink()
        elif name != "hub.log":
            log.rename(tmp_path / name)
        os.utime(tmp_path / name, (1000 + age, 1000 + age))
    (tmp_path / "hub.logs").write_text("another file")
    assert [path.name for path in files_of(log)] == ["hub.log.2.gz", "hub.log-20260102", "hub.log"]
    assert [line.at.second for line in LocalLogs(log).find({"a_1"})] == [5, 5, 6, 6, 7, 7]


@pytest.mark.parametrize("rotated", ["hub.log.1", "hub.log-20260102", "hub.log-20260102-1"])
@pytest.mark.parametrize("share", [0.0, 0.5, 1.0])
def test_log_search_reads_a_file_that_is_being_compressed_only_once(
    tmp_path: Path, rotated: str, share: float
) -> None:
    log = tmp_path / "hub.log"
    write(log, passed("a_1"))
    packed = gzip.compress(log.read_bytes())
    log.rename(tmp_path / rotated)
    (tmp_path / f"{rotated}.gz").write_bytes(packed[: int(share * len(packed))])
    write(log, passed("a_2"))
    told: list[str] = []
    logs = LocalLogs(log, told.append)
    assert [len(ids(logs, wanted)) for wanted in ("a_1", "a_2")] == [2, 2] and told == []


def test_log_search_returns_no_duplicates_from_a_copied_log_file(tmp_path: Path) -> None:
    log = tmp_path / "hub.log"
    write(log, passed("a_1"))
    (tmp_path / "hub.log-20260102").write_bytes(log.read_bytes())
    (tmp_path / "hub.log.gz").write_bytes(gzip.compress(log.read_bytes()))
    assert len(ids(LocalLogs(log), "a_1")) == 2


def test_log_search_finds_events_in_a_file_that_logrotate_replaces_meanwhile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Let logrotate finish compressing a file just before, or just after, the search opens it."""
    log, old = tmp_path / "hub.log", tmp_path / "hub.log.1"
    write(old, passed("a_1"))
    packed = gzip.compress(old.read_bytes())
    write(log, passed("a_1", 1.0))
    listed = files_of(log)

    def late(_log: Path) -> list[Path]:
        monkeypatch.undo()
        (tmp_path / "hub.log.1.gz").write_bytes(packed)
        old.unlink()
        return listed

    monkeypatch.setattr(files, "files_of", late)
    assert len(ids(LocalLogs(log), "a_1")) == 4


@pytest.mark.parametrize("damage", ["cut", "changed", "no gzip"])
def test_log_search_warns_about_a_damaged_file_and_reads_the_others(
    tmp_path: Path, damage: str
) -> None:
    log = tmp_path / "hub.log"
    write(log, passed("a_1"))
    packed = gzip.compress(log.read_bytes())
    half = len(packed) // 2
    broken = {
        "cut": packed[:half],
        "changed": packed[:half] + b"\xff" * half,
        "no gzip": b"x" * half,
    }[damage]
    (tmp_path / "hub.log.2.gz").write_bytes(broken)
    told: list[str] = []
    assert len(ids(LocalLogs(log, told.append), "a_1")) >= 2
    assert len(told) == 1 and "hub.log.2.gz is damaged" in told[0]


Change = Callable[[bytes], bytes]


def searched(log: Path, content: bytes) -> tuple[int, list[str]]:
    """Search this content twice, as a trace does. Return the number of events and the warnings."""
    log.write_bytes(content)
    told: list[str] = []
    logs = LocalLogs(log, told.append)
    assert ids(logs, "a_1") == ids(logs, "a_1")
    return len(ids(logs, "a_1")), told


@pytest.mark.parametrize(
    "change",
    [
        lambda line: b"Jan 05 07:00:00 mq1 hubex[812]: " + line,
        lambda line: b"\x1b[36mrouter-1  | \x1b[0m" + line,
        lambda line: b"[pod/hubex-0/router] 2026-01-05T07:00:00.1Z " + line,
        lambda line: line.replace(b"\n", b"\r\n\r\n"),
        lambda line: line.rstrip(),
        lambda line: line.decode().encode("utf-8-sig"),
        lambda line: line.decode().encode("utf-16"),
    ],
    ids=["journalctl", "Compose", "kubectl", "CRLF", "no line end", "marked", "UTF-16"],
)
def test_log_search_reads_lines_as_other_programs_save_them(tmp_path: Path, change: Change) -> None:
    log = tmp_path / "hub[1].log"
    write(log, passed("a_1"))
    assert searched(log, b"".join(map(change, log.read_bytes().splitlines(True)))) == (2, [])


@pytest.mark.parametrize(
    ("change", "found"),
    [
        (lambda line: line[:-20] + b"\n", 1),
        (lambda line: line[:40] + b"\n", 1),
        (lambda line: line[:40], 1),
        (lambda line: line[40:], 1),
        (lambda line: line.replace(b"message received", b"\xe9"), 1),
        (lambda line: b"\0" * 300 + line, 2),
    ],
    ids=["cut", "cut before the id", "joined to the next", "no start", "not UTF-8", "NULs"],
)
def test_log_search_counts_an_unreadable_line_aloud_and_reads_the_next(
    tmp_path: Path, change: Change, found: int
) -> None:
    log = tmp_path / "hub.log"
    write(log, passed("a_1"))
    first, second = log.read_bytes().splitlines(True)
    count, (warning,) = searched(log, change(first) + second)
    assert count == found and "hub.log: 1 line could not be read" in warning


def test_log_search_counts_a_cut_last_line(tmp_path: Path) -> None:
    log = tmp_path / "hub.log"
    write(log, passed("a_1"))
    count, (warning,) = searched(log, log.read_bytes()[:-9])
    assert count == 1 and "1 line could not be read" in warning


def test_log_search_skips_lines_of_other_programs(tmp_path: Path) -> None:
    log = tmp_path / "hub.log"
    log.write_bytes(b'not JSON, with :"a_1" in it\n\xff\xfe\n{"x":"a_1"}\n')
    write(log, passed("a_1"))
    assert len(LocalLogs(log).find({"a_1"})) == 2


def test_log_search_fails_when_the_log_file_is_missing(tmp_path: Path) -> None:
    with pytest.raises(EventsError, match="no log at"):
        LocalLogs(tmp_path / "hub.log").find({"a_1"})


def test_log_search_finds_a_message_among_tens_of_thousands_of_lines(
    tmp_path: Path, scale: Scale
) -> None:
    log, lines = tmp_path / "hub.log", scale(40_000, 1_000_000)
    write(log, passed("fr.fire.nexsis.sdis-50_first", case_id="the-case"))
    write(
        log,
        (
            event
            for n in range(lines // 2)
            for event in passed(f"fr.fire.nexsis.sdis-50_{n:036d}", case_id="x")
        ),
    )
    write(log, acknowledged("fr.fire.nexsis.sdis-50_first"))
    for wanted in ("fr.fire.nexsis.sdis-50_first", "the-case"):
        messages = [*map(describe, statuses(find_related_events(LocalLogs(log).find, wanted)))]
        assert [len(message.stages) for message in messages] == [
            2,
            2,
        ] and "acknowledged" in messages[0].state


@pytest.mark.parametrize("others", [0, 1000])
def test_log_search_finds_the_same_lines_and_damage_with_few_ids_or_many(
    tmp_path: Path, others: int
) -> None:
    log = tmp_path / "hub.log"
    several = replace(acknowledged("x")[-1], more_references=(Reference("a_1"),))
    write(log, [*passed("a_1"), *passed("a_2", case_id="é"), *passed("a_3"), several])
    logs = LocalLogs(log, (told := []).append)
    wanted = ["a_1", "é", *map(str, range(others))]
    expected = ["a_1", "a_1", "a_2", "a_2", "ack-of-x"]
    assert [found for found, _ in ids(logs, *wanted)] == expected and told == []

    lines = log.read_bytes().splitlines(keepends=True)
    log.write_bytes(b"".join(b"hubex[1]: " + line for line in [lines[0][:50], *lines]))
    assert [found for found, _ in ids(logs, *wanted)] == expected
    assert len(told) == 1 and "1 line could not be read" in told[0]


def test_log_search_for_many_ids_decodes_only_their_lines_whole(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = tmp_path / "hub.log"
    write(log, [event for number in range(300) for event in passed(f"a_{number}")])
    monkeypatch.setattr(files, "read_line", read := Mock(wraps=files.read_line))
    assert len(LocalLogs(log).find({f"a_{number}" for number in range(100)})) == 200
    assert read.call_count == 200
