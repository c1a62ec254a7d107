"""What waits for its functional acknowledgement: whatever the order, the number and the end of what is heard."""

import os
import signal
import sqlite3
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec
import pytest

from router.observe.events import MessageEvent, message_event
from router.settings.strict import SettingsError
from watch.recent import EVENTS_MAX
from watch.store import AGES_SECONDS, ENDED_SECONDS, LATE_SECONDS, WAITING_SECONDS, Pair, Store

T0 = 1_800_000_000.0
A, B, C = "fr.health.a", "fr.fire.b", "fr.fire.c"
ROOT = Path(__file__).parents[4]


def at(seconds: float) -> datetime:
    return datetime.fromtimestamp(T0 + seconds, UTC)


def event(action: str, seconds: float, sender: str, **more: Any) -> MessageEvent:
    return message_event(action, at=at(seconds), **{"vhost": "v", "sender": sender, "client": sender, **more})


def sent(number: int, seconds: float = 0.0, kind: str = "Report", **more: str) -> MessageEvent:
    return event("forwarded", seconds, A, distribution_id=f"{A}_{number}", recipient=B, kind=kind, **more)


def about(number: int, seconds: float = 0.0, kind: str = "Ack") -> MessageEvent:
    ids = {"distribution_id": f"{B}_{number}", "references": f"{A}_{number}"}
    return event("forwarded", seconds, B, recipient=A, kind=kind, **ids)


def dead(number: int, seconds: float = 1.0) -> MessageEvent:
    return event("refused", seconds, A, distribution_id=f"{A}_{number}", kind="Report", status_code=500, dead_in="q")


@pytest.fixture
def store(tmp_path: Path) -> Store:
    return Store(tmp_path / "watch.sqlite")


def waiting(store: Store, seconds: float = 0.0) -> int:
    return store.waiting("v", T0 + seconds).messages


@pytest.mark.parametrize("kind", ["Report", "Update", "Cancel"])
def test_a_message_waits_until_its_acknowledgement(store: Store, kind: str) -> None:
    assert store.take([sent(1, 0.0, kind)]) == []
    assert waiting(store) == 1
    assert store.take([about(1, 2.5)]) == [("v", 2.5)]
    assert waiting(store) == 0
    assert store.pairs(T0 + 3) == [Pair("v", A, B, 0, 0, 0.0, 1)]


@pytest.mark.parametrize("end", [about(1, 1.0, "Error"), dead(1, 1.0)])
def test_an_error_of_its_recipient_or_its_death_ends_it_without_acknowledgement(
    store: Store, end: MessageEvent
) -> None:
    assert store.take([sent(1), end]) == []
    assert store.pairs(T0 + 3) == [Pair("v", A, B, 0, 0, 0.0, 0, refused=int(end.kind == "Error"))]


@pytest.mark.parametrize("says", [{"ack_refused": True}, {"ack_step": "ERREUR"}])
def test_an_acknowledgement_that_refuses_is_none(store: Store, says: dict[str, Any]) -> None:
    """It may follow one that says "received", and another of those may follow it."""
    received, refusal = about(1, 1.0), msgspec.structs.replace(about(1, 2.0), **says)
    for events in ([refusal], [received, refusal], [received, refusal, received]):
        store.take([sent(1), *events])
        assert waiting(store) == 0
        assert store.pairs(T0 + 3) == [Pair("v", A, B, 0, 0, 0.0, 0, refused=1)]


@pytest.mark.parametrize("kind", ["Ack", "Error"])
def test_the_answer_of_a_third_party_ends_nothing(store: Store, kind: str) -> None:
    """Nor does it when it comes first; the recipient's own ends it afterwards."""
    third = msgspec.structs.replace(about(1, 1.0, kind), sender=C, client=C)
    assert store.take([third, sent(1), third]) == []
    assert waiting(store) == 1
    assert store.pairs(T0) == [Pair("v", A, B, 1, 0, 0.0, 0)]
    assert store.take([about(1, 2.0)]) == [("v", 2.0)]
    assert waiting(store) == 0


def test_one_id_to_two_recipients_waits_for_each(store: Store) -> None:
    store.take([sent(1), msgspec.structs.replace(sent(1), recipient=C)])
    assert waiting(store) == 2
    store.take([about(1)])
    assert [(pair.recipient, pair.in_inbox) for pair in store.pairs(T0)] == [(C, 1), (B, 0)]
    store.take([dead(1)])
    assert waiting(store) == 0


def test_a_partner_hub_may_answer_in_the_name_of_somebody_behind_it(store: Store) -> None:
    behind = msgspec.structs.replace(about(1, 1.0), sender="fr.fire.sdis", client=B)
    assert store.take([sent(1), behind]) == [("v", 1.0)]
    assert waiting(store) == 0


def test_what_is_no_end_ends_nothing(store: Store) -> None:
    other = about(1)
    other.recipient = "fr.health.other"  # to somebody else than the sender
    nothing = about(1)
    nothing.references = ""
    store.take([sent(1), other, nothing])
    assert waiting(store) == 1


def test_a_recipient_may_answer_on_another_vhost_than_it_receives_on(store: Store) -> None:
    store.take([sent(1), msgspec.structs.replace(about(1), vhost="w")])
    assert waiting(store) == 0


def test_acknowledgements_and_reports_wait_for_nothing(store: Store) -> None:
    store.take([sent(1, kind="Ack"), sent(2, kind="Error")])
    assert waiting(store) == 0


def test_an_acknowledgement_may_come_first(store: Store) -> None:
    """Two workers, two batches: nobody promises an order between them."""
    assert store.take([about(1, 0.2)]) == []
    assert store.take([sent(1, 0.0)]) == [("v", pytest.approx(0.2, abs=1e-3))]
    assert waiting(store) == 0
    assert store.pairs(T0 + 1) == [Pair("v", A, B, 0, 0, 0.0, 1)]


def test_taking_the_same_events_again_changes_nothing(store: Store) -> None:
    events = [sent(1), sent(2), about(1, 1.0)]
    assert store.take(events) == [("v", 1.0)]
    before = store.pairs(T0 + 5)
    assert store.take(events) == [] and store.take([sent(1, 99.0)]) == []
    assert store.pairs(T0 + 5) == before == [Pair("v", A, B, 1, 0, 5.0, 1)]


def test_late_ones_are_told_by_pair_and_counted_without_names(store: Store) -> None:
    for event, to in ((sent(1, 0.0), B), (sent(2, 100.0), B), (sent(3, 400.0), B), (sent(4, 390.0), "fr.fire.c")):
        event.recipient = to
        store.take([event])
    now = T0 + LATE_SECONDS + 101
    assert store.pairs(now) == [Pair("v", A, B, 3, 2, 401.0, 0), Pair("v", A, "fr.fire.c", 1, 0, 11.0, 0)]
    figures = store.waiting("v", now)
    assert (figures.messages, figures.late_pairs, figures.oldest_seconds) == (4, 1, 401.0)
    assert dict(zip(AGES_SECONDS, figures.older, strict=True)) == {60.0: 2, 300.0: 2, 900.0: 0, 3600.0: 0}
    assert store.waiting("w", now).messages == 0


def test_what_is_old_goes_by_itself(store: Store) -> None:
    store.take([sent(1), sent(2), about(2)])
    assert not store.trim(T0 + ENDED_SECONDS - 1) and len(store.pairs(T0)) == 1
    assert not store.trim(T0 + ENDED_SECONDS + 1)
    assert store.pairs(T0)[0].acknowledged == 0 and waiting(store) == 1
    assert not store.trim(T0 + WAITING_SECONDS + 1), "no inbox has it any more: nothing is forgotten"
    assert store.pairs(T0) == []


def test_rows_are_bounded_and_who_goes_unended_is_counted(tmp_path: Path) -> None:
    store = Store(tmp_path / "watch.sqlite", messages_max=10)
    store.take([sent(number, number) for number in range(12)])
    store.take([about(0, 0.0)])
    assert store.trim(T0) == 1
    assert waiting(store) == 10
    store.take([sent(number, number) for number in range(20, 25)])
    store.take([about(number, 99.0) for number in range(20, 25)])
    assert not store.trim(T0), "what has ended goes before what waits, however old that is"
    assert waiting(store) == 10
    assert store.forget() == 10
    assert waiting(store) == 0


def test_a_batch_that_fails_leaves_nothing_of_itself(store: Store) -> None:
    broken = sent(2)
    broken.client = [A]  # type: ignore[assignment]
    with pytest.raises(sqlite3.Error):
        store.take([sent(1), broken])
    assert waiting(store) == 0
    store.take([sent(1)])
    assert waiting(store) == 1


KILLED = """
import os, signal, sys
from tests.unit.watch.test_store import *
store = Store(Path(sys.argv[1]))
store.take([sent(number) for number in range(50)])
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_what_was_taken_survives_a_kill(tmp_path: Path) -> None:
    file = tmp_path / "watch.sqlite"
    done = subprocess.run([sys.executable, "-c", KILLED, str(file)], cwd=ROOT, env=os.environ, check=False)
    assert done.returncode == -signal.SIGKILL
    assert waiting(Store(file)) == 50


def test_a_file_that_is_something_else_is_refused(tmp_path: Path) -> None:
    (tmp_path / "watch.sqlite").write_text("x" * 2000)
    with pytest.raises(SettingsError, match="watch.file: cannot be used"):
        Store(tmp_path / "watch.sqlite")
    with pytest.raises(SettingsError, match="watch.file: cannot be used"):
        Store(tmp_path / "missing" / "watch.sqlite")


def test_its_files_are_its_owners_only(tmp_path: Path) -> None:
    store = Store(tmp_path / "watch.sqlite")
    store.take([sent(1)])
    modes = {file.name: file.stat().st_mode & 0o777 for file in tmp_path.iterdir()}
    assert len(modes) == 3 and set(modes.values()) == {0o600}, modes


@pytest.mark.parametrize("end", [about(1, 1.0), dead(1, 1.0)])
def test_a_converted_message_waits_in_its_recipients_vhost(store: Store, end: MessageEvent) -> None:
    store.take([sent(1, vhost="w", inbox_vhost="v")])
    assert (waiting(store), store.waiting("w", T0).messages) == (1, 0)
    store.take([end])
    assert waiting(store) == 0


def test_a_flood_of_answers_is_bounded_and_takes_nobody_elses_answer_away(store: Store) -> None:
    flood = [msgspec.structs.replace(about(1, 2.0 + number), sender=C, client=C) for number in range(3 * EVENTS_MAX)]
    store.take([sent(1), about(1, 1.0), *flood])
    assert waiting(store) == 0
    assert store.database.execute("SELECT count(*) FROM recent").fetchone() == (2 + EVENTS_MAX,)
    store.trim(T0 + WAITING_SECONDS)
    assert store.database.execute("SELECT count(*) FROM recent").fetchone() == (0,)
