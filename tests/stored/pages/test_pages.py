"""The pages go on with the file that an earlier commit wrote."""

from contextlib import closing

import pytest

from tests.stored import fixtures, sql
from tests.stored.databases import stopped_clock
from tests.stored.events import HUB, SAMU, VHOST
from tests.stored.pages.writer import DATABASE, KEY, SIGNED
from web.sandbox.messages.history import History
from web.shared.access import Access


@pytest.fixture(params=fixtures("pages"), ids=lambda fixture: fixture.name)
def file(request, tmp_path):
    with stopped_clock():
        yield DATABASE.restore(request.param, tmp_path)


def test_a_new_key_ends_the_signed_invitation_and_no_other(file):
    Access(file, KEY).close()
    with closing(Access(file, b"another test key")) as access:
        assert access.bearer(SIGNED["made here"]) is None
        assert [guest.name for guest in access.guests()] == ["Logged in", "Operator", "Zoé d'Arc"]


def test_a_session_ends_with_its_invitation(file):
    with closing(Access(file, KEY)) as access:
        assert access.revoke("Zoé d'Arc") == 1
    assert sql.query(file, "SELECT * FROM session") == []


@pytest.mark.parametrize("client", [HUB, SAMU])
def test_an_exercise_is_shown_as_one_and_a_real_case_is_not(file, client):
    with closing(History(file)) as history:
        assert history.lists.message(VHOST, client, "exercise").is_exercise
        assert not history.lists.message(VHOST, client, "by-software").is_exercise
