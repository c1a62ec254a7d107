"""deploy/kubernetes/base/watch_file.py carries a whole file or none, while a watch writes to it."""

import io
import os
import sqlite3
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from deploy.kubernetes.base import watch_file
from storage.database import connect, transaction
from tests.support.waiting import PATIENCE_SECONDS
from watch.process.store import Store

ROWS = 300


@pytest.fixture
def old(tmp_path: Path) -> Path:
    return tmp_path / "old.sqlite"


@pytest.fixture
def new(tmp_path: Path) -> Path:
    (tmp_path / "volume").mkdir()
    return tmp_path / "volume" / "watch.sqlite"


@pytest.fixture
def writer(old: Path) -> Iterator[sqlite3.Connection]:
    """Yield a connection to a watch's file with 3 MB of rows, which are partly in its log."""
    Store(old, may_create=True).close()
    with closing(connect(old)) as database:
        database.execute("PRAGMA synchronous = OFF")
        database.execute("CREATE TABLE filler (round, bytes)")
        database.executemany("INSERT INTO filler VALUES (0, randomblob(10000))", [()] * ROWS)
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        rewrite(database)
        yield database


def rewrite(database: sqlite3.Connection) -> None:
    with transaction(database):
        database.execute("UPDATE filler SET round = round + 1, bytes = randomblob(10000)")


def start(command: str, file: Path) -> subprocess.Popen[bytes]:
    """Start the program as `kubectl exec` does in an old pod: from its text, without hubex."""
    program = Path(watch_file.__file__).read_text()
    return subprocess.Popen(
        [sys.executable, "-I", "-S", "-c", program, command],
        env={"HUBEX_WATCH__FILE": str(file)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )


def sent(file: Path) -> bytes:
    return start("send", file).communicate(timeout=PATIENCE_SECONDS)[0]


def is_received(stream: bytes, file: Path) -> bool:
    process = start("receive", file)
    _, errors = process.communicate(stream, timeout=PATIENCE_SECONDS)
    assert b"Traceback" not in errors
    return process.returncode == 0


def rounds(file: Path) -> list[tuple[int, int]]:
    with closing(sqlite3.connect(file)) as database:
        assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return database.execute("SELECT round, count(*) FROM filler GROUP BY round").fetchall()


@pytest.mark.parametrize("checkpoint", ["", "PASSIVE", "TRUNCATE"])
def test_a_copy_is_consistent_although_the_watch_writes_and_checkpoints_meanwhile(
    old: Path, new: Path, writer: sqlite3.Connection, checkpoint: str
) -> None:
    """`checkpoint` leaves the log unmerged, merged or empty before the copy begins."""
    if checkpoint:
        writer.execute(f"PRAGMA wal_checkpoint({checkpoint})")
    stream = b""
    with start("send", old) as sender:
        assert sender.stdout
        while chunk := sender.stdout.read(watch_file.CHUNK_BYTES):
            stream += chunk
            if len(stream) < 6 * watch_file.CHUNK_BYTES:
                rewrite(writer)
                writer.execute("PRAGMA wal_checkpoint(PASSIVE)")
    assert is_received(stream, new)
    assert os.listdir(new.parent) == [new.name] and new.stat().st_mode & 0o077 == 0
    ((round_number, count),) = rounds(new)
    assert round_number >= 1 and count == ROWS


@pytest.mark.usefixtures("writer")
def test_each_copy_opens_as_a_watchs_file_with_a_numbering_of_its_own(old: Path, new: Path) -> None:
    other = new.with_name("other.sqlite")
    numberings = set()
    assert is_received(sent(old), new) and is_received(sent(old), other)
    for file in (old, new, other):
        with closing(Store(file)) as store:
            numberings.add(store.index.numbering)
    assert len(numberings) == 3


@pytest.mark.usefixtures("writer")
def test_a_cut_or_damaged_copy_leaves_nothing_and_can_be_repeated(old: Path, new: Path) -> None:
    whole = sent(old)
    file_ends = watch_file.SIZE_BYTES + old.stat().st_size
    damaged = whole[:9000] + bytes([whole[9000] ^ 1]) + whole[9001:]
    for stream in (b"", whole[:5000], whole[:file_ends], whole[:-1], damaged):
        assert not is_received(stream, new)
        assert os.listdir(new.parent) == []
    (new.parent / f"{watch_file.UNFINISHED}killed").mkdir()
    assert is_received(whole, new)
    assert os.listdir(new.parent) == [new.name]


@pytest.mark.usefixtures("writer")
def test_a_volumes_file_is_never_replaced(old: Path, new: Path) -> None:
    new.write_text("its own")
    assert is_received(sent(old), new)
    assert new.read_text() == "its own"


def test_a_missing_file_is_neither_made_nor_carried(old: Path, new: Path) -> None:
    assert not is_received(sent(old), new)
    assert not old.exists()


@pytest.mark.usefixtures("writer")
def test_a_copy_that_hangs_ends_before_the_log_fills_the_old_pods_folder(
    old: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Hanging(io.BytesIO):
        def write(self, _: object) -> int:
            time.sleep(PATIENCE_SECONDS)
            raise AssertionError("nothing has interrupted it")

    monkeypatch.setattr(watch_file, "WAL_MAX_BYTES", 1000)
    monkeypatch.setattr(watch_file, "LOOK_SECONDS", 0.05)
    with pytest.raises(watch_file.CarryError, match="would fill"):
        watch_file.send(old, Hanging())


def test_a_pod_whose_volume_has_a_file_starts_at_once_and_clears_unfinished_copies(
    new: Path,
) -> None:
    new.touch()
    (new.parent / f"{watch_file.UNFINISHED}killed").mkdir()
    process = start("wait", new)
    assert process.communicate(timeout=PATIENCE_SECONDS) == (b"", b"") and process.returncode == 0
    assert os.listdir(new.parent) == [new.name]


@pytest.mark.parametrize(
    ("listed", "named", "reason"),
    [
        ("own", {"watch-1": "own"}, ""),
        ("own other", {"watch-1": "own", "watch-0": "other"}, ""),
        ("own other old", {"watch-1": "own", "watch-0": "other"}, "carry-watch-files.sh"),
        ("own old", {"watch-1": "own"}, "carry-watch-files.sh"),
        ("", {}, "DNS"),
        ("", {"watch-1": "own"}, "DNS"),
        ("other", {"watch-1": "own", "watch-0": "other"}, "DNS"),
    ],
)
def test_a_pod_without_a_file_starts_only_when_dns_proves_that_no_old_watch_runs(
    listed: str, named: dict[str, str], reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = {f"{pod}.watches": {address} for pod, address in named.items()}
    answers["watches"] = set(listed.split())
    monkeypatch.setattr(watch_file, "_addresses", lambda name: answers.get(name, set()))
    found = watch_file.reason_to_wait("watch-1")
    assert reason in found and bool(found) == bool(reason)
