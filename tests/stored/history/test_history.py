"""The history that a release has put on the broker or into a backup gives the same answers."""

from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from admin.history import days_in
from tests.stored import fixtures
from tests.stored.history.writer import make_checkpoint, read
from tests.stored.values import differences, load
from watch.history.copies import Copy
from watch.history.days import SEPARATOR
from watch.history.tables import Checkpoint
from watch.process.store import Store

each_fixture = pytest.mark.parametrize("fixture", fixtures("history"), ids=lambda each: each.name)


def checkpoint_in(fixture: Path) -> Checkpoint:
    return msgspec.json.decode((fixture / "checkpoint.json").read_bytes(), type=Copy).checkpoint()


@each_fixture
def test_a_backup_gives_every_value(fixture: Path, tmp_path: Path) -> None:
    with closing(Store(tmp_path / "watch.sqlite", may_create=True)) as store:
        for copy in days_in((fixture / "history-backup.jsonl").read_bytes()):
            store.history.merge(copy.day())
        assert list(differences(load(fixture / "values.json"), read(store))) == []


@each_fixture
def test_a_checkpoint_gives_every_value_and_its_batches(fixture: Path, tmp_path: Path) -> None:
    with closing(Store(tmp_path / "watch.sqlite", may_create=True)) as store:
        store.history.adopt(checkpoint_in(fixture))
        assert list(differences(load(fixture / "values.json"), read(store))) == []
        assert store.history.coverage().workers["hub1/0.a"].number == 4


def format_of(checkpoint: Checkpoint) -> set[tuple[str, int]]:
    """Return each section, with the number of separators in its keys."""
    figures = checkpoint.days[0].figures
    return {(section, key.count(SEPARATOR)) for section in figures for key in figures[section]}


def test_the_format_that_is_written_today_has_a_fixture() -> None:
    stored = [format_of(checkpoint_in(each)) for each in fixtures("history")]
    assert format_of(make_checkpoint()) in stored, (
        "the history has a new format: commit, and run `python -m tests.stored.write history HEAD`"
    )
