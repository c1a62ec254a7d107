"""The pages go on with the file that an earlier commit wrote."""

import sqlite3
import subprocess
import sys
import time
from contextlib import closing

import pytest

from deploy import pages_go_back
from tests.stored import fixtures, sql
from tests.stored.databases import stopped_clock
from tests.stored.events import HUB, SAMU, VHOST
from tests.stored.pages.writer import DATABASE, KEY, SIGNED
from tests.unit.validators.support import pack
from web.sandbox import stories
from web.sandbox.messages.store import MessageStore
from web.shared.access import Access
from web.shared.database import IHM_STEPS, open_database

STEPS_OF_5_0 = IHM_STEPS[:8]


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
    with closing(MessageStore(file)) as message_store:
        assert message_store.lists.message(VHOST, client, "exercise").is_exercise
        assert not message_store.lists.message(VHOST, client, "by-software").is_exercise


@pytest.mark.parametrize("is_xml", [False, True])
def test_a_robots_copy_from_before_its_column_of_recipients_gets_the_one_that_it_names(
    tmp_path, is_xml
):
    file, robot = tmp_path / "ihm.sqlite", "fr.health.robot-v2"
    body = stories.message("fall", pack(), SAMU, robot)
    body = pack().xml.write_message(body) if is_xml else body
    open_database(file, STEPS_OF_5_0).close()
    with closing(sqlite3.connect(file)) as database, database:
        row = VHOST, "id", SAMU, SAMU, 1.0, "", body
        database.execute("INSERT INTO robot_copy VALUES (?, ?, ?, ?, ?, ?, ?)", row)
    with closing(open_database(file, IHM_STEPS)) as database:
        found = database.execute("SELECT recipient, content FROM robot_copy").fetchall()
    assert found == [(robot, body)]


def test_a_body_that_a_partner_hub_has_read_for_a_party_behind_it_is_still_found(tmp_path):
    file, party = tmp_path / "ihm.sqlite", "fr.fire.sdis760"
    key, read = (VHOST, "id", SAMU), (SAMU, party, "Report", "RC-EDA", "case", "", "")
    rows = {
        "body": (*key, HUB, time.time(), b"{}"),
        "arrival": (*key, HUB, *read, "delivered", 0, "", 0),
        "message": (*key, 1, time.time(), *read, "delivered", 0, "", 0),
    }
    open_database(file, STEPS_OF_5_0).close()
    with closing(sqlite3.connect(file)) as database, database:
        for table, row in rows.items():
            database.execute(f"INSERT INTO {table} VALUES ({','.join('?' * len(row))})", row)
    with closing(MessageStore(file)) as message_store:
        assert message_store.copies.copy(message_store.message(VHOST, HUB, "id"), HUB)


def test_the_way_back_gives_the_file_that_5_0_opens_and_loses_nothing(file, tmp_path):
    readings = DATABASE.read(file)
    for _ in range(2):
        subprocess.run([sys.executable, "-I", pages_go_back.__file__, file], check=True)
    for each in (file, tmp_path / "new.sqlite"):
        open_database(each, STEPS_OF_5_0).close()
    assert sql.schema_of(file) == sql.schema_of(tmp_path / "new.sqlite")
    assert DATABASE.read(file) == readings


def test_the_way_back_fails_for_a_mistyped_file_and_does_not_make_it(tmp_path):
    command = [sys.executable, "-I", pages_go_back.__file__, tmp_path / "typo.sqlite"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1 and "typo.sqlite" in done.stderr and not list(tmp_path.iterdir())
