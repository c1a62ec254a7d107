"""The history that a release has put on the broker or into a backup gives the same answers."""

from pathlib import Path

import msgspec
import pytest

from admin.history_backup import days_in
from tests.stored import fixtures
from tests.stored.history.writer import make_day, read
from tests.stored.values import differences, load
from watch.history.copies import Copy
from watch.history.days import SEPARATOR, Day

FIRST_FORMAT = Path(__file__).with_name("8723a96f")


def days_of(fixture: Path) -> list[Day]:
    lines = (fixture / "history-backup.jsonl").read_bytes().splitlines()
    return [copy.day() for copy in days_in(lines, pytest.fail)]


@pytest.mark.parametrize("fixture", fixtures("history"), ids=lambda each: each.name)
def test_a_backup_gives_every_value(fixture: Path) -> None:
    assert list(differences(load(fixture / "values.json"), read(days_of(fixture)))) == []


def test_the_last_checkpoint_gives_every_value_and_says_by_which_rules() -> None:
    checkpoint = msgspec.json.decode((FIRST_FORMAT / "checkpoint.json").read_bytes(), type=Copy)
    found = read(checkpoint.days_of_checkpoint())
    assert list(differences(load(FIRST_FORMAT / "values.json"), found)) == []
    (older,) = found.older_rules
    assert (older.since, older.until) == (found.missing[0].until - 59, found.missing[1].since)


def format_of(day: Day) -> set[tuple[str, int]]:
    """Return each section, with the number of separators in its keys."""
    return {(name, key.count(SEPARATOR)) for name, keys in day.figures.items() for key in keys}


def test_the_format_that_is_written_today_has_a_fixture() -> None:
    assert format_of(make_day()) in [format_of(days_of(each)[0]) for each in fixtures("history")], (
        "the history has a new format: commit, and run `python -m tests.stored.write history HEAD`"
    )
