"""Tests the sandbox's message history, and what each client may see of it."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from router.observe.events import MessageEvent
from tests.support.query_plans import lookups_of
from tests.support.sandbox_events import RECIPIENT, SENDER, line
from watch.state import State
from web.sandbox.messages import retention
from web.sandbox.messages.lists import PAGE_ROWS, MessageLists
from web.sandbox.messages.recent import EVENTS_MAX
from web.sandbox.messages.retention import KEPT_SECONDS
from web.sandbox.messages.rows import MessageRow, Software, StoredBody, id_of_digest
from web.sandbox.messages.store import MessageStore

STRANGER = "fr.health.samu330"


@pytest.fixture
def message_store(tmp_path: Path) -> Iterator[MessageStore]:
    made = MessageStore(tmp_path / "history")
    yield made
    made.close()


def written(identifier: str, at: float, publisher: str = SENDER) -> MessageRow:
    return MessageRow("v", identifier, 0, at, publisher, RECIPIENT, publisher)


def actions(message_store: MessageStore, message: MessageRow, client: str = "") -> list[str]:
    status = message_store.status(message, client or message.publisher)
    return [event.action for event in status.events] if status else []


@pytest.mark.parametrize("at_once", [7, PAGE_ROWS + 3])
def test_history_pagination_skips_no_message_with_an_equal_timestamp(
    message_store: MessageStore, at_once: int
) -> None:
    wanted = {f"{SENDER}_{number}" for number in range(PAGE_ROWS * 3)}
    for number, identifier in enumerate(sorted(wanted)):
        message_store.keep_body(written(identifier, float(number // at_once)), SENDER, b"{}")
    listed: list[str] = []
    before = float("inf")
    while found := message_store.lists.messages("v", SENDER, before=before):
        listed += [message.id for message in found]
        before = min(message.at for message in found)
    assert len(listed) == len(wanted) and set(listed) == wanted


def test_reusing_the_message_id_of_another_client_reveals_nothing_in_the_history(
    message_store: MessageStore,
) -> None:
    """The client that reuses the id sees only its own attempt; the id's owner sees no change."""
    stolen, answer = f"{SENDER}_1", f"{RECIPIENT}_ack"
    message_store.keep_body(written(stolen, 1.0), SENDER, b"the owner's")
    back = {"sender": RECIPIENT, "recipient": SENDER, "kind": "Ack", "references": stolen}
    message_store.take([line(stolen, "forwarded"), line(answer, "forwarded", RECIPIENT, **back)])
    message_store.keep_body(written(stolen, 2.0, STRANGER), STRANGER, b"the stranger's")
    message_store.take([line(stolen, "refused", STRANGER, at=3.0)])
    assert [message.publisher for message in message_store.lists.messages("v", RECIPIENT)] == [
        SENDER
    ], "he too sees the first one"

    own, attempt = (
        message_store.lists.message("v", client, stolen) for client in (SENDER, STRANGER)
    )
    assert own is not None and (own.recipient, own.state) == (RECIPIENT, State.ACKNOWLEDGED)
    assert actions(message_store, own) == ["forwarded"]
    assert message_store.copies.body(own, SENDER) == b"the owner's"
    assert [message.id for message in message_store.lists.answers(own, SENDER)] == [answer]
    assert attempt is not None and attempt.state == State.REFUSED
    assert actions(message_store, attempt) == ["refused"]
    assert message_store.copies.body(attempt, STRANGER) == b"the stranger's"
    assert message_store.lists.answers(attempt, STRANGER) == []
    assert [message.id for message in message_store.lists.messages("v", STRANGER)] == [stolen]


def test_the_history_keeps_the_message_type_of_a_sent_message_that_the_hub_could_not_parse(
    message_store: MessageStore,
) -> None:
    identifier = f"{SENDER}_1"
    message_store.keep_body(
        replace(written(identifier, 1.0), use_case="createCase", kind="Report"), SENDER, b"{}"
    )
    message_store.take([line(identifier, "refused", status_code=300)])
    found = message_store.lists.message("v", SENDER, identifier)
    assert found is not None and (found.state, found.use_case, found.kind) == (
        State.REFUSED,
        "createCase",
        "Report",
    )


@pytest.mark.parametrize("last", ("received", "retried", "parked", "refused"))
def test_the_history_hides_an_undelivered_message_from_its_recipient(
    message_store: MessageStore, last: str
) -> None:
    message_store.keep_body(replace(written("sent", 1.0), title="Malaise, Nantes"), SENDER, b"{}")
    assert message_store.lists.changed_since(0, "v", RECIPIENT) == []
    message_store.take([line("sent", "received"), line("sent", last)])
    assert (
        message_store.lists.messages("v", RECIPIENT)
        == message_store.lists.changed_since(0, "v", RECIPIENT)
        == []
    )
    assert message_store.lists.message("v", RECIPIENT, "sent") is None
    assert [message.title for message in message_store.lists.messages("v", SENDER, "nantes")] == [
        "Malaise, Nantes"
    ]


def test_the_history_hides_from_the_recipient_a_refused_body_that_reuses_a_delivered_id(
    message_store: MessageStore,
) -> None:
    message_store.take([line("sent", "forwarded")])
    message_store.keep_body(replace(written("sent", 1.0), title="delivered"), RECIPIENT, b"{}")
    message_store.keep_body(replace(written("sent", 2.0), title="secret"), SENDER, b"{}")
    assert [message.title for message in message_store.lists.messages("v", RECIPIENT)] == [
        "delivered"
    ]
    assert message_store.lists.messages("v", RECIPIENT, "secret") == []


@pytest.mark.parametrize("refused_at", (1.0, 3.0))
@pytest.mark.parametrize("addressed_to", (RECIPIENT, ""))
def test_the_history_hides_from_the_recipient_refusal_events_that_reuse_a_delivered_id(
    message_store: MessageStore, refused_at: float, addressed_to: str
) -> None:
    secret: dict[str, Any] = {
        "at": refused_at,
        "recipient": addressed_to,
        "use_case": "RS-EDA",
        "case_id": "secret",
    }
    shared: dict[str, Any] = {"at": 2.0, "use_case": "RC-EDA", "case_id": "shared"}
    message_store.take([line("sent", "received", **shared), line("sent", "forwarded", **shared)])
    message_store.take(
        [
            line("sent", "received", **secret),
            line("sent", "refused", status_code=501, reason="X", **secret),
        ]
    )
    (row,) = message_store.lists.messages("v", RECIPIENT)
    assert (row.state, row.code, row.reason, row.use_case, row.case_id) == (
        State.DELIVERED,
        0,
        "",
        "RC-EDA",
        "shared",
    )
    assert actions(message_store, row, RECIPIENT) == ["received", "forwarded"]
    assert message_store.lists.messages("v", RECIPIENT, "secret") == []
    assert "refused" in actions(message_store, row, SENDER)


def test_the_history_lists_a_refused_message_without_an_id_for_its_publisher(
    message_store: MessageStore,
) -> None:
    unread: dict[str, Any] = {"sender": "", "recipient": "", "body_sha256": "ab" * 32}
    message_store.take([line("", "received", **unread), line("", "refused", **unread)])
    (found,) = message_store.lists.messages("v", SENDER)
    assert (found.id, found.sender, found.state) == (
        id_of_digest(SENDER, "ab" * 32),
        SENDER,
        State.REFUSED,
    )


@pytest.mark.parametrize("by_page", (True, False))
def test_messages_sent_through_the_web_ui_do_not_count_as_client_software_activity(
    message_store: MessageStore, by_page: bool
) -> None:
    back = {"sender": RECIPIENT, "recipient": SENDER, "kind": "Ack", "references": "sent"}
    message_store.take(
        [
            line("sent", "forwarded"),
            line("ack", "forwarded", RECIPIENT, 2.0, **back),
            line("no", "refused"),
        ]
    )
    for client in (SENDER, RECIPIENT) if by_page else ():
        message_store.keep_body(written("sent", 1.0), client, b"{}")
        message_store.keep_body(
            replace(written("ack", 2.0, RECIPIENT), recipient=SENDER), client, b"{}"
        )
    assert message_store.lists.by_software("v", SENDER) == Software(not by_page, False, not by_page)
    assert message_store.lists.by_software("v", RECIPIENT) == Software(False, not by_page, False)


def test_history_polling_misses_no_change_after_another_process_has_written(
    message_store: MessageStore, tmp_path: Path
) -> None:
    with closing(MessageStore(tmp_path / "history")) as other:
        for identifier in ("first", "second"):
            other.keep_body(written(identifier, 1.0), SENDER, b"{}")
    seen = message_store.lists.changed_since(0, "v", SENDER)[-1].changed
    message_store.keep_body(written("third", 1.0), SENDER, b"{}")
    assert [message.id for message in message_store.lists.changed_since(seen, "v", SENDER)] == [
        "third"
    ]


def test_the_history_keeps_messages_for_seven_days(message_store: MessageStore) -> None:
    now = KEPT_SECONDS * 2.0
    for identifier, age_seconds in (("old", KEPT_SECONDS + 1), ("young", KEPT_SECONDS - 1)):
        message_store.keep_body(written(identifier, now - age_seconds), SENDER, b"{}")
    message_store.trim(now)
    assert [message.id for message in message_store.lists.messages("v", SENDER)] == ["young"]


@pytest.mark.parametrize("with_bodies", [True, False])
def test_the_history_deletes_its_oldest_messages_above_its_size_limit(
    message_store: MessageStore, monkeypatch: pytest.MonkeyPatch, with_bodies: bool
) -> None:
    """The rule also applies to clients with their own software, of which only states are stored."""
    monkeypatch.setattr(retention, "MAX_BYTES", 600_000)
    ids = [f"{SENDER}_{number}" for number in range(1000)]
    message_store.take(
        [line(identifier, "forwarded", at=float(number)) for number, identifier in enumerate(ids)]
    )
    for number, identifier in enumerate(ids if with_bodies else ()):
        message_store.keep_body(written(identifier, float(number)), SENDER, b"{}")
    message_store.trim(0.0)
    kept = [
        identifier for identifier in ids if message_store.lists.message("v", SENDER, identifier)
    ]
    assert 100 < len(kept) < 1000 and kept == ids[-len(kept) :]


@pytest.mark.parametrize("state", (State.ACKNOWLEDGED, State.REFUSED))
def test_the_history_shows_the_state_of_a_cross_vhost_message_to_sender_and_recipient(
    message_store: MessageStore, state: State
) -> None:
    sent = f"{SENDER}_1"
    message_store.take([line(sent, "received"), line(sent, "forwarded", inbox_vhost="w")])
    back = {
        "sender": RECIPIENT,
        "recipient": SENDER,
        "kind": "Ack",
        "references": sent,
        "inbox_vhost": "v",
    }
    answer = line(f"{RECIPIENT}_ack", "forwarded", RECIPIENT, 2.0, vhost="w", **back)
    dead = line(sent, "refused", at=2.0, vhost="w", dead_in=f"{RECIPIENT}.in.message")
    message_store.take([answer if state is State.ACKNOWLEDGED else dead])
    for vhost, client in (("v", SENDER), ("w", RECIPIENT)):
        assert [
            (message.id, message.state) for message in message_store.lists.messages(vhost, client)
        ] == [(sent, state)]


def test_the_history_matches_a_cross_vhost_acknowledgement_that_arrives_before_its_message(
    message_store: MessageStore,
) -> None:
    back = {
        "sender": RECIPIENT,
        "recipient": SENDER,
        "kind": "Ack",
        "references": "sent",
        "inbox_vhost": "v",
    }
    message_store.take([line("answer", "forwarded", RECIPIENT, 2.0, vhost="w", **back)])
    message_store.take([line("sent", "forwarded", inbox_vhost="w")])
    assert [message.state for message in message_store.lists.messages("v", SENDER)] == [
        State.ACKNOWLEDGED
    ]


def test_reusing_a_message_id_for_another_vhost_does_not_overwrite_its_history_row(
    message_store: MessageStore,
) -> None:
    message_store.take([line("sent", "forwarded", case_id="first")])
    message_store.take(
        [line("sent", "forwarded", at=2.0, case_id="second", recipient=STRANGER, inbox_vhost="w")]
    )
    assert [message.case_id for message in message_store.lists.messages("v", RECIPIENT)] == [
        "first"
    ]


def test_a_flood_of_replies_is_capped_in_the_history_and_evicts_no_reply_of_another_client(
    message_store: MessageStore, tmp_path: Path
) -> None:
    def answer(client: str, at: float) -> MessageEvent:
        ids: dict[str, Any] = {
            "sender": client,
            "recipient": SENDER,
            "references": f"{SENDER}_1",
            "kind": "Ack",
        }
        return line(f"{client}_1", "forwarded", client, at, **ids)

    flood = [answer(STRANGER, 3.0 + number) for number in range(3 * EVENTS_MAX)]
    message_store.take(
        [line(f"{SENDER}_1", "forwarded", kind="Report"), answer(RECIPIENT, 2.0), *flood]
    )
    status = message_store.status(written(f"{SENDER}_1", 1.0), SENDER)
    assert status and status.state is State.ACKNOWLEDGED
    with closing(sqlite3.connect(tmp_path / "history")) as database:
        count = "SELECT count(*) FROM recent WHERE id = ?", (f"{SENDER}_1",)
        assert database.execute(*count).fetchone() == (2 + EVENTS_MAX,)
        message_store.trim(1000.0 + KEPT_SECONDS)
        assert database.execute(*count).fetchone() == (0,)


def test_the_copy_of_a_message_to_the_robot_partner_is_private_to_its_client_and_expires(
    message_store: MessageStore,
) -> None:
    message = written("sent", 1.0)
    message_store.keep_robot_copy(message, SENDER, b"{}")
    assert message_store.lists.messages("v", SENDER) == []
    message_store.take([line("sent", "received"), line("sent", "forwarded")])
    assert message_store.lists.by_software("v", SENDER).has_sent
    assert [message_store.copies.copy(message, client) for client in (SENDER, RECIPIENT)] == [
        StoredBody("v", b"{}", True),
        None,
    ]
    message_store.trim(KEPT_SECONDS + 2.0)
    assert message_store.copies.copy(message, SENDER) is None


@pytest.mark.parametrize(("gone", "stays"), [(SENDER, RECIPIENT), (RECIPIENT, SENDER)])
def test_purging_the_history_deletes_only_the_older_contents_of_the_given_client(
    message_store: MessageStore, gone: str, stays: str
) -> None:
    for client in (gone, stays):
        for name, at in (("old", 1.0), ("new", 3.0)):
            message_store.keep_body(replace(written(name, at), title=name), client, b"{}")
    message_store.forget_contents({gone: 2.0})
    for client, old in ((gone, ("", None)), (stays, ("old", b"{}"))):
        found = [
            (each.title, message_store.copies.body(each, client))
            for each in message_store.lists.messages("v", client)
        ]
        assert found == [("new", b"{}"), old]


def test_the_history_does_not_show_the_sender_a_title_taken_from_the_recipients_copy(
    message_store: MessageStore,
) -> None:
    for _ in range(2):  # a new row, then a known one
        message_store.keep_body(
            replace(written("sent", 1.0), title="Malaise, Nantes"), RECIPIENT, b"{}"
        )
        assert [message.title for message in message_store.lists.messages("v", SENDER)] == [""]


@pytest.mark.parametrize("notice", ["noticed", "unreported"])
def test_the_history_marks_a_message_as_overdue_from_the_overdue_notice_until_its_answer(
    message_store: MessageStore, notice: str
) -> None:
    message_store.take([line("late", "forwarded")])
    assert [message.reason for message in message_store.lists.messages("v", SENDER)] == [""]
    message_store.take([line("late", notice, at=2.0)])
    for client in (SENDER, RECIPIENT):
        assert [message.reason for message in message_store.lists.messages("v", client)] == [
            "overdue"
        ]
    back = {"sender": RECIPIENT, "recipient": SENDER, "kind": "Ack", "references": "late"}
    message_store.take([line("ack", "forwarded", RECIPIENT, at=3.0, **back)])
    assert [message.reason for message in message_store.lists.messages("v", SENDER)] == [""]


def test_the_history_finds_the_parts_of_a_converted_message_and_no_similar_id(
    message_store: MessageStore,
) -> None:
    for identifier in ("a:hub-10", "a", "a:hub-2", "a1", "a:x", "a:hub-x"):
        message_store.keep_body(written(identifier, 1.0), RECIPIENT, identifier.encode())
    copies = message_store.copies.copies_at(written("a:hub-2", 1.0), RECIPIENT)
    assert [copy.body for copy in copies] == [b"a", b"a:hub-2", b"a:hub-10"]
    assert message_store.copies.copies_at(written("a", 1.0), STRANGER) == []


@pytest.mark.parametrize("client", (SENDER, RECIPIENT))
def test_the_history_lists_a_message_that_a_conversion_has_split_only_once(
    message_store: MessageStore, client: str
) -> None:
    message_store.take([line("a", "forwarded", case_id="case")])
    for identifier in ("a", "a:hub-2"):
        message_store.keep_body(replace(written(identifier, 1.0), case_id="case"), RECIPIENT, b"{}")
    for found in (
        message_store.lists.messages("v", client),
        message_store.lists.changed_since(0, "v", client),
        message_store.lists.case_messages("v", client, "case"),
    ):
        assert [message.id for message in found] == ["a"]


def test_a_message_that_a_page_wrote_is_listed_even_with_the_id_of_a_part(
    message_store: MessageStore,
) -> None:
    message_store.keep_body(written("a:hub-2", 1.0), SENDER, b"{}")
    assert [message.id for message in message_store.lists.messages("v", SENDER)] == ["a:hub-2"]


@pytest.mark.parametrize(
    ("recipient", "copied", "shown"),
    [
        (RECIPIENT, b"second", StoredBody("v", b"second")),
        (RECIPIENT, b"first", None),  # the second body was not copied
        (STRANGER, b"second", None),  # the row stays that of the first recipient
    ],
)
def test_the_history_shows_the_sent_body_of_a_reused_id_only_if_its_digest_matches(
    message_store: MessageStore, recipient: str, copied: bytes, shown: StoredBody | None
) -> None:
    message = written(f"{SENDER}_1", 1.0)
    first = line(message.id, "forwarded", body_sha256=sha256(b"first").hexdigest())
    second = line(message.id, "forwarded", at=2.0, body_sha256=sha256(b"second").hexdigest())
    message_store.take([first, replace(second, recipient=recipient)])
    message_store.keep_sent_copy(message, copied)
    assert message_store.copies.copy(message, SENDER) == shown


@pytest.mark.parametrize("words", ("évreux", "Évreux", "EVREUX", "e\u0301vreux", "coeur d'e"))
def test_a_search_of_the_history_ignores_letter_case_and_accents(
    message_store: MessageStore, words: str
) -> None:
    for identifier, title in (("1", "Arrêt du cœur d’Évreux"), ("2", "Chute à Vernon")):
        message_store.keep_body(replace(written(identifier, 1.0), title=title), SENDER, b"{}")
    assert [each.id for each in message_store.lists.messages("v", SENDER, words)] == ["1"]


def test_a_search_of_the_history_finds_a_party_by_the_name_that_the_rows_show(
    message_store: MessageStore,
) -> None:
    for identifier, recipient in (("1", "fr.fire.sdis-14"), ("2", "fr.fire.sdis-50")):
        message_store.keep_body(
            replace(written(identifier, 1.0), recipient=recipient), SENDER, b"{}"
        )
    assert [each.id for each in message_store.lists.messages("v", SENDER, "SDIS 14")] == ["1"]


@pytest.mark.parametrize("vhost", ("v", "w"))
def test_a_case_on_two_vhosts_of_a_client_has_each_of_its_messages_once(
    message_store: MessageStore, vhost: str
) -> None:
    back: dict[str, Any] = {"sender": RECIPIENT, "recipient": SENDER, "vhost": "w"}
    message_store.keep_body(replace(written("call", 1.0), title="Chute"), SENDER, b"{}")
    message_store.take(
        [
            line("call", "forwarded", inbox_vhost="w", case_id="case"),
            line("ack", "forwarded", RECIPIENT, 2.0, kind="Ack", references="call", **back),
            line("vehicles", "forwarded", RECIPIENT, 3.0, case_id="case", **back),
            line("undelivered", "refused", RECIPIENT, 4.0, case_id="case", **back),
            line("other's", "forwarded", STRANGER, 5.0, case_id="case", vhost="w"),
        ]
    )
    rows = message_store.lists.case_messages(vhost, SENDER, "case")
    assert [(each.id, each.vhost, each.title) for each in rows] == [
        ("call", "v", "Chute"),
        ("vehicles", "w", ""),
    ]
    assert message_store.lists.messages(vhost, SENDER) == rows[::-1]
    assert [each.id for each in message_store.lists.answers(rows[0], SENDER)] == ["ack"]
    changed = message_store.lists.changed_since(0, vhost, SENDER)
    assert sorted(each.id for each in changed) == ["ack", "call", "vehicles"]
    assert not message_store.lists.by_software(vhost, SENDER).has_sent


def test_only_its_publisher_learns_that_an_id_was_refused_for_a_second_recipient(
    message_store: MessageStore,
) -> None:
    first = replace(written("sent", 1.0), title="first")
    message_store.keep_body(first, SENDER, b"first")
    message_store.take([line("sent", "forwarded")])
    message_store.keep_body(replace(first, recipient=STRANGER, title="second"), SENDER, b"second")
    message_store.take([line("sent", "refused", at=2.0, recipient=STRANGER)])

    (own,), (got,) = (message_store.lists.messages("v", client) for client in (SENDER, RECIPIENT))
    assert (own.state, own.title) == (State.DELIVERED, "first")
    assert message_store.copies.body(own, SENDER) == b"first"
    (other,) = message_store.namesakes(own, SENDER)
    assert (other.subject.recipient, other.state) == (STRANGER, State.REFUSED)
    assert (got.reason, message_store.namesakes(got, RECIPIENT)) == ("", [])


def test_only_its_publisher_lists_and_finds_an_overdue_namesake(
    message_store: MessageStore,
) -> None:
    message_store.take([line("sent", "forwarded", case_id="case")])
    message_store.take(
        line("sent", action, at=at, recipient=STRANGER, case_id="case")
        for at, action in ((2.0, "forwarded"), (3.0, "noticed"))
    )
    for words in ("", "SAMU 33"):
        rows = message_store.with_namesakes(
            message_store.lists.messages("v", SENDER, words), SENDER
        )
        assert [(row.recipient, row.reason) for row in rows] == [
            (RECIPIENT, ""),
            (STRANGER, "overdue"),
        ]
        assert rows == message_store.case_messages("v", SENDER, "case")
    assert message_store.lists.messages("v", RECIPIENT, "SAMU 33") == []
    assert (
        len(message_store.with_namesakes(message_store.lists.messages("v", RECIPIENT), RECIPIENT))
        == 1
    )


def test_a_refusal_that_was_corrected_or_is_another_clients_is_no_namesake(
    message_store: MessageStore,
) -> None:
    message_store.take([line("sent", "refused", recipient=STRANGER)])
    message_store.keep_body(written("sent", 2.0), SENDER, b"corrected")
    message_store.take([line("sent", "forwarded", at=2.0)])
    message_store.take([line("sent", "refused", STRANGER, 3.0, recipient=SENDER)])
    (own,) = message_store.lists.messages("v", SENDER)
    assert (own.reason, message_store.namesakes(own, SENDER)) == ("", [])
    assert message_store.copies.body(own, SENDER) == b"corrected"


def test_a_clients_lists_skip_the_messages_of_other_clients(tmp_path: Path) -> None:
    file = tmp_path / "history"
    with closing(MessageStore(file)) as message_store:
        message_store.take(line(f"{SENDER}_{number}", "forwarded") for number in range(1000))
        message_store.keep_body(
            replace(written("own", 1.0, STRANGER), case_id="c"), STRANGER, b"{}"
        )
    with closing(sqlite3.connect(file)) as database:
        lists = MessageLists(database)
        with lookups_of(database) as lookups:
            assert [each.id for each in lists.case_messages("v", STRANGER, "c")] == ["own"]
            assert not lists.by_software("v", STRANGER).has_sent
        keys = {"rowid", "id", "publisher", "client"}
        assert lookups and all(lookup.columns & keys for lookup in lookups), lookups

        with lookups_of(database) as lookups:
            assert [each.id for each in lists.messages("v", STRANGER, before=1e12)] == ["own"]
        # It walks the index of times, and reads only the rows that it has found for the client.
        assert [each.index for each in lookups if not each.columns & keys] == ["message_at"]
        assert {"message_publisher", "arrival_client"} <= {each.index for each in lookups}


def test_each_message_of_one_id_has_its_own_name_and_its_own_copies(
    message_store: MessageStore,
) -> None:
    for at, recipient in ((1.0, RECIPIENT), (2.0, STRANGER)):
        sent = replace(written("sent", at), recipient=recipient)
        message_store.keep_body(sent, SENDER, f"for {recipient}".encode())
        message_store.keep_robot_copy(sent, SENDER, f"read by {recipient}".encode())
    message_store.take(
        line("sent", "forwarded", at=at, recipient=recipient, case_id="case")
        for at, recipient in ((1.0, RECIPIENT), (2.0, STRANGER))
    )
    rows = message_store.case_messages("v", SENDER, "case")
    assert [row.name for row in rows] == ["sent", f"sent@{STRANGER}"]
    for row, recipient in zip(rows, (RECIPIENT, STRANGER), strict=True):
        assert message_store.message("v", SENDER, row.name) == row
        assert message_store.copies.body(row, SENDER) == f"for {recipient}".encode()
        (read,) = message_store.copies.copies_at(row, SENDER, by_robot=True)
        assert read.body == f"read by {recipient}".encode()
    assert message_store.message("v", RECIPIENT, f"sent@{STRANGER}") is None


def test_a_received_message_can_be_opened_after_its_recipient_has_published_its_id(
    message_store: MessageStore,
) -> None:
    message_store.take([line("sent", "forwarded"), line("sent", "refused", RECIPIENT, 2.0)])
    rows = message_store.lists.messages("v", RECIPIENT)
    assert [(row.name, row.publisher) for row in rows] == [
        ("sent", RECIPIENT),
        (f"sent@{RECIPIENT}", SENDER),
    ]
    assert [message_store.message("v", RECIPIENT, row.name) for row in rows] == rows


def test_a_message_that_is_delivered_twice_is_marked_for_both_parties(
    message_store: MessageStore,
) -> None:
    message_store.take([line("sent", "forwarded"), line("sent", "forwarded", at=2.0)])
    for client in (SENDER, RECIPIENT):
        assert [each.reason for each in message_store.lists.messages("v", client)] == ["duplicate"]


def test_two_bodies_under_one_id_are_no_duplicate(message_store: MessageStore) -> None:
    message_store.take(
        [line("sent", "forwarded", at=at, body_sha256=f"digest {at}") for at in (1.0, 2.0)]
    )
    assert [each.reason for each in message_store.lists.messages("v", RECIPIENT)] == [""]
