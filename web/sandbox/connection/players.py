"""Stores the "player" of each test client: its web page, or its vendor's software.

The player is the one that consumes the client's inboxes. The choice is always explicit, and is
never guessed from the broker's connections.
"""

from enum import StrEnum
from pathlib import Path

from web.shared.database import IHM_STEPS, open_database


class Player(StrEnum):
    """Who reads a client's inboxes, on all its vhosts."""

    PAGE = "page"
    SOFTWARE = "software"


class Players:
    """Reads and writes the player of each client in the SQLite file of `hubex ihm`.

    Use an instance from one thread only. A command in another process may open the same file.
    """

    def __init__(self, file: Path) -> None:
        """Open the file. Raises SettingsError if it cannot be used."""
        self._database = open_database(file, IHM_STEPS)

    def close(self) -> None:
        self._database.close()

    def get(self, client_id: str) -> Player:
        """Return who reads a test client's inboxes: the web page, until somebody changes that."""
        row = self._database.execute(
            "SELECT player FROM player WHERE client = ?", (client_id,)
        ).fetchone()
        return Player.PAGE if row is None else Player(row[0])

    def set(self, client_id: str, player: Player) -> None:
        """Store who reads a test client's inboxes. Raises sqlite3.Error."""
        self._database.execute("INSERT OR REPLACE INTO player VALUES (?, ?)", (client_id, player))
