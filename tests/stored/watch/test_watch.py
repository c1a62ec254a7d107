"""A watch goes on with the file that an earlier commit wrote."""

from contextlib import closing

import pytest

from tests.stored import fixtures
from tests.stored.events import answer, event
from tests.stored.watch.writer import DATABASE
from tests.unit.watch.making import take, waiting_ids
from watch.process.store import open_store


@pytest.mark.parametrize("fixture", fixtures("watch"), ids=lambda fixture: fixture.name)
def test_the_file_is_kept_and_an_acknowledgement_ends_a_wait_from_before(fixture, tmp_path):
    with closing(open_store(DATABASE.restore(fixture, tmp_path), pytest.fail)) as store:
        waiting = set(waiting_ids(store))
        last = store.index.last
        events = [answer("waits", 2000), event("new", 2001, exercise=True)]
        taken = take(store, *events)
        assert [wait.seconds for wait in taken.waits] == [1990]
        assert set(waiting_ids(store)) == waiting - {"waits"} | {"new"}
        assert [each.event for each in store.index.following(last, 9).events] == events
        is_exercise = {each.id: each.is_exercise for each in store.waiting.all()}
        assert is_exercise["new"] and not is_exercise["overdue"]
