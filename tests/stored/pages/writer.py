"""Fill and read the file that `ihm.file` names."""

from contextlib import closing
from hashlib import sha256
from pathlib import Path
from typing import Any
from unittest import mock

from router.observe.events import MessageEvent
from tests.stored import sql
from tests.stored.databases import NOW, Database
from tests.stored.events import HUB, SAMU, SDIS, VHOST, answer, event, event_with_every_field
from tests.stored.values import with_known_fields
from watch.state import State
from web.sandbox.connection.players import Player, Players
from web.sandbox.messages.store import MessageRow, MessageStore
from web.shared.access import Access
from web.shared.database import IHM_STEPS
from web.shared.signed_invitations import SignedInvitation, sign

KEY = b"a test key, which is no secret"
DAY = 86_400.0
TOKENS = {
    name: f"test-token-of-{name}".ljust(32, "-")
    for name in ("guest", "guest-session", "operator", "login", "revoked", "revoked-session")
}
SIGNED = {
    "made here": sign(SignedInvitation("Signed", NOW, NOW + 3 * DAY), KEY),
    # The file has not seen the next three, which another machine has signed.
    "made elsewhere": sign(SignedInvitation("Elsewhere", NOW - 60, NOW + DAY), KEY),
    "revoked": sign(SignedInvitation("Revoked", NOW - 60, NOW + DAY), KEY),
    "older than the file": sign(SignedInvitation("Early", NOW - 2 * DAY, NOW + DAY), KEY),
}


def fill(file: Path) -> None:
    _fill_access(file)
    sql.query(file, f"INSERT OR REPLACE INTO revocation VALUES ('Revoked', {NOW})")
    # A new file takes this time from SQLite's own clock.
    sql.query(file, f"UPDATE revocations_known SET since = {NOW - DAY}")
    with closing(Players(file)) as players:
        players.set(SAMU, Player.SOFTWARE)
        players.set(HUB, Player.PAGE)
    with closing(MessageStore(file)) as message_store:
        _fill_messages(message_store)


def _fill_access(file: Path) -> None:
    tokens = mock.patch("secrets.token_urlsafe", side_effect=TOKENS.values())
    with closing(Access(file, KEY)) as access, tokens:
        access.enter(access.invite("Zoé d'Arc", (SAMU, HUB), False, DAY))
        access.invite("Operator", (SAMU,), True, 2 * DAY)
        access.log_in("Logged in", 3600.0)
        access.enter(access.invite("Revoked", (HUB,), False))
        access.revoke("Revoked")
        access.invite("Signed", (), True, 3 * DAY)


def _body(identifier: str, holder: str) -> bytes:
    status = "Exercise" if identifier == "exercise" else "Actual"
    return f'{{"distributionStatus": "{status}", "note": "{identifier} à {holder}"}}'.encode()


def _row(identifier: str, second: float, title: str) -> MessageRow:
    return with_known_fields(
        MessageRow,
        vhost=VHOST,
        id=identifier,
        changed=0,
        at=NOW - 3600 + second,
        sender=SDIS,
        recipient=SAMU,
        publisher=HUB,
        kind="Report",
        use_case="RC-EDA",
        case_id=f"case-of-{identifier}",
        title=title,
        state=State.SENT,
        is_exercise=identifier == "exercise",
    )


def _fill_messages(message_store: MessageStore) -> None:
    message_store.keep_body(
        _row("exercise", 1, "Malaise, Nantes"), HUB, _body("exercise", "sender")
    )
    message_store.keep_body(_row("exercise", 1, "Malaise"), SAMU, _body("exercise", "recipient"))
    sent = _body("by-software", "router")
    message_store.keep_sent_copy(_row("by-software", 2, "Chute, Saint-Lô"), sent)
    message_store.keep_robot_copy(
        _row("by-software", 2, "Chute"), SAMU, _body("by-software", "robot")
    )
    events = [
        event("exercise", 1, exercise=True),
        event("by-software", 2, body_sha256=sha256(sent).hexdigest()),
        answer("by-software", 3),
        event("expired", 4),
        event("expired", 5, action="refused", dead_in="inbox", reason="expired", status_code=400),
        # With two vhosts, the order of the message's two rows would be random.
        event_with_every_field(6.125, inbox_vhost=VHOST),
    ]
    message_store.take(events, "watch", 1_791_000_000_000_006)


def read(file: Path) -> dict[str, list[Any]]:
    with (
        closing(Access(file, KEY)) as access,
        closing(Players(file)) as players,
        closing(MessageStore(file)) as message_store,
    ):
        lists, copies = message_store.lists, message_store.copies
        rows = [(each, row) for each in (HUB, SAMU) for row in lists.changed_since(0, VHOST, each)]
        tokens = [*TOKENS.values(), *SIGNED.values()]
        statuses = [(each, row.id, message_store.status(row, each)) for each, row in rows]
        return {
            "guests": access.guests(),
            "by cookie": [(token, access.guest(token)) for token in tokens],
            "by token": [(token, access.bearer(token)) for token in tokens],
            "players": [players.get(SAMU), players.get(HUB)],
            "heard": [message_store.heard("watch")],
            "messages": rows,
            "states": [(each, about, status.state) for each, about, status in statuses],
            "events": [
                event for each, _, status in statuses if each == HUB for event in status.events
            ],
            "copies": [(each, row.id, copies.copy(row, each)) for each, row in rows],
        }


def without_ended_access(recorded: dict[str, list[Any]]) -> dict[str, list[Any]]:
    """A signed token is no longer a cookie, nor valid on a machine that has not stored it."""
    ended = {"by cookie": SIGNED.values(), "by token": [SIGNED["made elsewhere"]]}
    return recorded | {
        way: [[token, None if token in tokens else guest] for token, guest in recorded[way]]
        for way, tokens in ended.items()
    }


DATABASE = Database("ihm.sqlite", IHM_STEPS, (MessageEvent, State, Player), fill, read)
write = DATABASE.write
