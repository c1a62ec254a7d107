"""Decides who may use the pages, from invitations and browser sessions.

A session begins when a browser accepts an invitation, or when an operator logs in through the
identity provider (`web.shared.login`).

An invitation is a link with a token after `#`, so no server log and no proxy sees the token. The
page asks for one click before it sends the token, so a mail scanner that opens links starts no
session. Only digests of tokens and cookies are stored.

A session refers to its invitation by the token and not by the row number, because SQLite may reuse
a row number for a later invitation.

An invitation is valid only on the machine that has made it, so that one revocation ends it. An
operator's invitation that names no client is signed if the hub has a key. It counts only while the
key that signed it is the hub's key, whatever is stored
(docs/how-to/open-the-pages.md#on-three-machines).
"""

import secrets
import time
from collections.abc import Callable, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Final

from msgspec import Struct, json
from msgspec.structs import replace

from router.observe.person import NameOrigin, Person
from storage.database import transaction
from web.shared.database import IHM_STEPS, open_database
from web.shared.signed_invitations import SignedInvitation, sign, verify

VALID_SECONDS: Final = 7 * 86_400
TOKEN_BYTES: Final = 24
_UNSIGNED_CHARACTERS: Final = TOKEN_BYTES * 4 // 3
"""The length of a random token. A signed token is longer."""
_SIGNED: Final = 2
"""The value of the column `is_operator` for an operator's invitation that is signed."""

_GUEST: Final = "SELECT name, clients, is_operator, ends_at, made_at FROM invitation"
_LOGIN: Final = "SELECT name, ends_at FROM login WHERE ends_at > ?"


class Guest(Struct, frozen=True):
    """A person who may view `clients`, and act as those that are test clients.

    The access ends at `ends_at`, in epoch seconds. An operator sees the state of every message, but
    no body.
    """

    name: str
    clients: tuple[str, ...]
    is_operator: bool
    ends_at: float
    source: NameOrigin = NameOrigin.INVITATION
    invited_at: float = 0.0

    @property
    def person(self) -> Person:
        """The guest's name and the origin of that name, for the audit log."""
        return Person(self.name, self.source)


class Access:
    """Stores the invitations and sessions of one `hubex ihm` in its SQLite file.

    Use an instance from one thread only. A command in another process may open the same file.
    """

    def __init__(self, file: Path, key: bytes | Callable[[], bytes] = b"") -> None:
        """Open the database file. Raises SettingsError if the file cannot be used.

        `key` signs operators' invitations. Without a key, no invitation is signed. A function is
        asked at each use, so that a replaced key needs no restart.
        """
        self._key = key if callable(key) else lambda: key
        self._database = open_database(file, IHM_STEPS)
        self._mark_signed()

    def _mark_signed(self) -> None:
        """Mark the invitations that the key has signed, in a file that lacks the mark `_SIGNED`."""
        for digest, is_of_key in self._signatures(is_operator=1).items():
            if is_of_key:
                self._database.execute(
                    "UPDATE invitation SET is_operator = ? WHERE token = ?", (_SIGNED, digest)
                )

    def _signatures(self, is_operator: int) -> dict[str, bool]:
        """Return, by its token's digest, whether the present key has signed a stored invitation.

        Only rows with this value of `is_operator` are read. Without a key, the result is empty.
        """
        key = self._key()
        if not key:
            return {}
        rows = self._database.execute(
            "SELECT token, name, made_at, ends_at FROM invitation WHERE is_operator = ?",
            (is_operator,),
        )
        return {
            digest: digest == _digest(sign(SignedInvitation(*content), key))
            for digest, *content in rows
        }

    def close(self) -> None:
        self._database.close()

    def invite(
        self,
        name: str,
        clients: tuple[str, ...],
        is_operator: bool,
        valid_seconds: float = VALID_SECONDS,
    ) -> str:
        """Create an invitation and return its token, of which only a digest is stored."""
        now = time.time()
        ends_at = now + valid_seconds
        key = self._key()
        if key and is_operator and not clients:
            token = sign(SignedInvitation(name, now, ends_at), key)
        else:
            token = secrets.token_urlsafe(TOKEN_BYTES)
        self._database.execute(
            "INSERT OR IGNORE INTO invitation (token, name, clients, is_operator, ends_at, made_at)"
            " VALUES (?, ?, ?, ?, ?, ?)",
            (
                _digest(token),
                name,
                json.encode(clients).decode(),
                _SIGNED if _is_signed(token) else is_operator,
                ends_at,
                now,
            ),
        )
        return token

    def revoke(self, name: str) -> int:
        """End all invitations, sessions and logins of the person with this name.

        Return the number of invitations and logins that were deleted from this machine's file.
        """
        logins = self._database.execute("DELETE FROM login WHERE name = ?", (name,)).rowcount
        invitations = self._database.execute("DELETE FROM invitation WHERE name = ?", (name,))
        return logins + invitations.rowcount

    def withdraw(self, before: Mapping[str, float]) -> None:
        """Remove each client from the invitations made before `before[client]`, in epoch seconds.

        Delete an invitation that has no client left, unless it is an operator's.
        """
        with transaction(self._database) as database:
            for token, clients, made_at in database.execute(
                "SELECT token, clients, made_at FROM invitation"
            ).fetchall():
                kept = json.encode(
                    [each for each in json.decode(clients) if made_at >= before.get(each, 0)]
                ).decode()
                database.execute("UPDATE invitation SET clients = ? WHERE token = ?", (kept, token))
            database.execute("DELETE FROM invitation WHERE clients = '[]' AND NOT is_operator")

    def guests(self) -> list[Guest]:
        """Delete expired invitations, and return everybody who has access now.

        Logged-in operators come first, then invited guests. In each group, the access that ends
        last comes first.
        """
        self._database.execute("DELETE FROM invitation WHERE ends_at < ?", (time.time(),))
        logins = self._database.execute(
            f"{_LOGIN} ORDER BY ends_at DESC", (time.time(),)
        ).fetchall()
        ended = [digest for digest, is_of_key in self._signatures(_SIGNED).items() if not is_of_key]
        invitations = self._database.execute(
            f"{_GUEST} WHERE token NOT IN (SELECT value FROM json_each(?)) ORDER BY ends_at DESC",  # noqa: S608
            (json.encode(ended).decode(),),
        )
        return [*map(_operator, logins), *map(_guest, invitations)]

    def log_in(self, name: str, seconds: float) -> str:
        """Start a session for an operator whom the identity provider knows; return its cookie."""
        cookie = secrets.token_urlsafe(TOKEN_BYTES)
        now = time.time()
        self._database.execute("DELETE FROM login WHERE ends_at <= ?", (now,))
        self._database.execute(
            "INSERT INTO login VALUES (?, ?, ?)", (_digest(cookie), name, now + seconds)
        )
        return cookie

    def enter(self, token: str) -> str | None:
        """Exchange an invitation's token for a session cookie.

        Return None if the token is unknown, revoked or expired.
        """
        if self.bearer(token) is None:
            return None
        cookie = secrets.token_urlsafe(TOKEN_BYTES)
        added = self._database.execute(
            "INSERT INTO session SELECT ?, token FROM invitation WHERE token = ? AND ends_at > ?",
            (_digest(cookie), _digest(token), time.time()),
        )
        return cookie if added.rowcount else None

    def guest(self, cookie: str) -> Guest | None:
        """Return the guest that a cookie belongs to, or None if it is unknown or has expired."""
        if login := self._database.execute(
            f"{_LOGIN} AND cookie = ?", (time.time(), _digest(cookie))
        ).fetchone():
            return _operator(login)
        row = self._database.execute(
            "SELECT token, name, clients, is_operator, ends_at, made_at"
            " FROM invitation JOIN session USING (token) WHERE cookie = ? AND ends_at > ?",
            (_digest(cookie), time.time()),
        ).fetchone()
        if row is None:
            return None
        digest, name, _, is_operator, ends_at, made_at = row
        if is_operator == _SIGNED:
            key = self._key()
            if not key or digest != _digest(sign(SignedInvitation(name, made_at, ends_at), key)):
                return None
        return _guest(row[1:])

    def bearer(self, token: str) -> Guest | None:
        """Return the guest for an invitation's token, or None if it is unknown, revoked or expired.

        One that a former key has signed is refused.
        """
        if _is_signed(token) and verify(token, self._key()) is None:
            return None
        row = self._database.execute(
            f"{_GUEST} WHERE token = ? AND ends_at > ?", (_digest(token), time.time())
        ).fetchone()
        return None if row is None else _guest(row)

    def leave(self, cookie: str) -> None:
        """End a session. The invitation's link still works."""
        self._database.execute("DELETE FROM session WHERE cookie = ?", (_digest(cookie),))
        self._database.execute("DELETE FROM login WHERE cookie = ?", (_digest(cookie),))


def in_force(guest: Guest | None, has_provider: bool) -> Guest | None:
    """Return the guest with only the rights that the present configuration allows.

    If an identity provider is configured, only its logins make an operator. Otherwise only
    invitations do. Return None if the guest has no right left.
    """
    if guest is None or not guest.is_operator:
        return guest
    is_from_provider = guest.source is NameOrigin.PROVIDER
    if is_from_provider == has_provider:
        return guest
    return replace(guest, is_operator=False) if guest.clients else None


def _is_signed(token: str) -> bool:
    """Return whether a token has the form of a signed one, by whichever key."""
    return len(token) > _UNSIGNED_CHARACTERS


def _operator(row: tuple[str, float]) -> Guest:
    return Guest(row[0], (), True, row[1], NameOrigin.PROVIDER)


def _guest(row: tuple[str, str, int, float, float]) -> Guest:
    name, clients, is_operator, ends_at, made_at = row
    ids = json.decode(clients, type=tuple[str, ...])
    return Guest(name, ids, bool(is_operator), ends_at, invited_at=made_at)


def _digest(secret: str) -> str:
    return sha256(secret.encode("utf-8", "replace")).hexdigest()
