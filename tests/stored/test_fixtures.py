"""Rules for the fixtures of every kind."""

from tests.stored import STORED, fixtures


def test_each_writer_has_fixtures_that_are_named_after_their_commits() -> None:
    for writer in STORED.glob("*/writer.py"):
        for fixture in fixtures(writer.parent.name):
            assert (fixture / "written-by.txt").read_text()[:8] == fixture.name
