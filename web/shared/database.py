"""The tables of the web server's two SQLite files, and their migrations.

These files are not caches, so an upgrade must keep their data (see `storage.migrations`).
"""

import sqlite3
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from router.settings.strict import SettingsError, SettingsFault
from storage.migrations import LaterFile, Migrations

IHM_STEPS: Final = (
    """
CREATE TABLE IF NOT EXISTS invitation (
    token TEXT NOT NULL UNIQUE, name TEXT NOT NULL, clients TEXT NOT NULL,
    is_operator INTEGER NOT NULL,
    ends_at REAL NOT NULL
);
CREATE TABLE IF NOT EXISTS session (
    cookie TEXT PRIMARY KEY, token TEXT NOT NULL REFERENCES invitation (token) ON DELETE CASCADE
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS login (
    cookie TEXT PRIMARY KEY, name TEXT NOT NULL, ends_at REAL NOT NULL
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS player (client TEXT PRIMARY KEY, player TEXT NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS message (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, changed INTEGER NOT NULL,
    at REAL NOT NULL,
    sender TEXT NOT NULL, recipient TEXT NOT NULL, kind TEXT NOT NULL, use_case TEXT NOT NULL,
    case_id TEXT NOT NULL,
    about TEXT NOT NULL, title TEXT NOT NULL, state TEXT NOT NULL, code INTEGER NOT NULL,
    reason TEXT NOT NULL,
    PRIMARY KEY (vhost, id, publisher)
);
CREATE UNIQUE INDEX IF NOT EXISTS message_changed ON message (changed);
CREATE INDEX IF NOT EXISTS message_id ON message (id);
CREATE INDEX IF NOT EXISTS message_at ON message (at);
CREATE INDEX IF NOT EXISTS message_about ON message (about) WHERE about != '';
CREATE TABLE IF NOT EXISTS body (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL,
    content BLOB NOT NULL, PRIMARY KEY (vhost, id, publisher, client)
);
CREATE INDEX IF NOT EXISTS body_at ON body (at);
CREATE TABLE IF NOT EXISTS arrival (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    sender TEXT NOT NULL, recipient TEXT NOT NULL, kind TEXT NOT NULL, use_case TEXT NOT NULL,
    case_id TEXT NOT NULL,
    about TEXT NOT NULL, title TEXT NOT NULL, state TEXT NOT NULL, code INTEGER NOT NULL,
    reason TEXT NOT NULL,
    PRIMARY KEY (vhost, id, publisher, client)
) WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS message_dropped AFTER DELETE ON message BEGIN
    DELETE FROM arrival WHERE vhost = old.vhost AND id = old.id AND publisher = old.publisher;
END;
CREATE TABLE IF NOT EXISTS heard (source TEXT PRIMARY KEY, number INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS recent (
    id TEXT NOT NULL, client TEXT NOT NULL, at REAL NOT NULL, checksum INTEGER NOT NULL,
    line BLOB NOT NULL
);
CREATE UNIQUE INDEX IF NOT EXISTS recent_id ON recent (id, client, at, checksum);
""",
    """
CREATE TABLE robot_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL,
    title TEXT NOT NULL, content BLOB NOT NULL, PRIMARY KEY (id, publisher, client)
);
CREATE INDEX robot_copy_at ON robot_copy (at);
""",
    "ALTER TABLE invitation ADD COLUMN made_at REAL NOT NULL DEFAULT 0",
    """
CREATE TABLE revocation (name TEXT PRIMARY KEY, at REAL NOT NULL) WITHOUT ROWID;
CREATE TABLE revocations_known (since REAL NOT NULL);
INSERT INTO revocations_known VALUES ((julianday('now') - julianday('1970-01-01')) * 86400);
""",
    """
CREATE TABLE sent_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL,
    title TEXT NOT NULL, content BLOB NOT NULL, PRIMARY KEY (id, publisher, client)
);
CREATE INDEX sent_copy_at ON sent_copy (at);
""",
    """
ALTER TABLE sent_copy RENAME TO last_sent_copy;
CREATE TABLE sent_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL, title TEXT NOT NULL, content BLOB NOT NULL, sha256 TEXT NOT NULL,
    PRIMARY KEY (id, publisher, client, sha256)
);
INSERT INTO sent_copy SELECT *, '' FROM last_sent_copy;
DROP TABLE last_sent_copy;
CREATE INDEX sent_copy_at ON sent_copy (at);
""",
    """
ALTER TABLE message ADD COLUMN is_exercise INTEGER;
ALTER TABLE arrival ADD COLUMN is_exercise INTEGER;
UPDATE message SET is_exercise = 1 WHERE (id, publisher) IN (
    SELECT id, publisher FROM (
        SELECT id, publisher, content FROM body
        UNION ALL SELECT id, publisher, content FROM sent_copy
        UNION ALL SELECT id, publisher, content FROM robot_copy
    )
    WHERE instr(replace(CAST(content AS TEXT), ' ', ''), '"distributionStatus":"Exercise"')
    OR instr(CAST(content AS TEXT), 'distributionStatus>Exercise<')
);
UPDATE arrival SET is_exercise = 1
    WHERE (id, publisher) IN (SELECT id, publisher FROM message WHERE is_exercise);
""",
    """
CREATE INDEX message_publisher ON message (publisher, case_id);
CREATE INDEX arrival_client ON arrival (client, case_id);
""",
    """
ALTER TABLE body RENAME TO last_body;
CREATE TABLE body (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL, content BLOB NOT NULL, recipient TEXT NOT NULL,
    PRIMARY KEY (vhost, id, publisher, client, recipient)
);
INSERT INTO body SELECT *, iif(client != publisher, coalesce((
    SELECT recipient FROM arrival
    WHERE (vhost, id, publisher, client) = (old.vhost, old.id, old.publisher, old.client)
), client), coalesce((
    SELECT recipient FROM message
    WHERE (vhost, id, publisher) = (old.vhost, old.id, old.publisher)
), '')) FROM last_body AS old ORDER BY rowid;
DROP TABLE last_body;
CREATE INDEX body_at ON body (at);

ALTER TABLE robot_copy RENAME TO last_robot_copy;
CREATE TABLE robot_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL, title TEXT NOT NULL, content BLOB NOT NULL, recipient TEXT NOT NULL,
    PRIMARY KEY (id, publisher, client, recipient)
);
-- A robot's copy may have replaced that of another robot, so only its content tells its recipient.
WITH texts AS (SELECT rowid AS number, *, CAST(content AS TEXT) AS text FROM last_robot_copy),
    tags AS (SELECT *, substr(text, instr(text, 'explicitAddressValue'), 2000) AS tag FROM texts),
    addresses AS (SELECT *, substr(tag, instr(tag, '>') + 1) AS address FROM tags)
INSERT INTO robot_copy SELECT vhost, id, publisher, client, at, title, content, CASE
    WHEN client != publisher THEN client
    WHEN json_valid(text)
        THEN coalesce(json_extract(text, '$.descriptor.explicitAddress.explicitAddressValue'), '')
    ELSE trim(substr(address, 1, instr(address, '<') - 1), char(32, 9, 10, 13))
END FROM addresses ORDER BY number;
DROP TABLE last_robot_copy;
CREATE INDEX robot_copy_at ON robot_copy (at);
""",
)
"""The migration steps of the main database, which the setting `ihm.file` names.

- `invitation.is_operator` is 2 for an operator's invitation that is signed.
- `body` has a message's body as one client's page wrote or read it.
- `arrival` has a row for each message that reached a client's inbox, as that recipient sees it.
  `message` cannot serve, because the sender may reuse the id for bodies that never arrive.
- `recent` has the hub's events. `recent.id` is the message that an event is about: the event's own
  id, or the id that it answers.
- `robot_copy` has a body as a robot, in its own vhost, read it from a client or wrote it to one.
- `recipient`, in `body` and `robot_copy`, tells apart the messages that a client has sent under one
  id. It is "" if the body names no recipient that can be read.
- `sent_copy` has a body as the router received it from a client. A client may send several bodies
  under one id. `sha256` tells them apart, and is "" in rows that are older than that column.
- `is_exercise` is NULL until a body or an event has told it.
- `revocation` and `revocations_known` are no longer used.
"""

RECETTE_STEPS: Final = (
    """
CREATE TABLE IF NOT EXISTS recette_book (
    key TEXT NOT NULL, client TEXT NOT NULL, at REAL NOT NULL, book BLOB NOT NULL,
    PRIMARY KEY (client, key)
);
CREATE TABLE IF NOT EXISTS recette_run (
    id TEXT PRIMARY KEY, client TEXT NOT NULL, book TEXT NOT NULL, number INTEGER NOT NULL,
    pack TEXT NOT NULL,
    verdict TEXT NOT NULL, is_attended INTEGER NOT NULL, is_closed INTEGER NOT NULL,
    started_at REAL NOT NULL,
    changed_at REAL NOT NULL, run BLOB NOT NULL
);
CREATE INDEX IF NOT EXISTS recette_run_client ON recette_run (client, started_at);
CREATE INDEX IF NOT EXISTS recette_run_open ON recette_run (changed_at) WHERE NOT is_closed;
""",
    """
CREATE TABLE recette_report (
    id TEXT PRIMARY KEY, client TEXT NOT NULL, at REAL NOT NULL, report BLOB NOT NULL
);
CREATE INDEX recette_report_client ON recette_report (client, at);
UPDATE recette_run SET verdict = 'sans contrôle visuel'
    WHERE verdict = 'conforme' AND NOT is_attended;
""",
    """
ALTER TABLE recette_run ADD COLUMN play_order REAL NOT NULL DEFAULT 0;
UPDATE recette_run SET play_order = changed_at;
""",
)
"""The migration steps of the database of acceptance runs, which lies beside `ihm.file`.

Of a client's runs, the one that was started, resumed or moved last has the highest `play_order`.
"""


def open_database(file: Path, steps: Sequence[str]) -> sqlite3.Connection:
    """Open a database for use by one thread, and apply its missing steps in one transaction.

    Raises SettingsError, and leaves the file unchanged, if the file is not a database, cannot be
    written, or comes from a newer release.
    """
    try:
        database = Migrations(steps).open(file)
    except LaterFile as error:
        allowed = "that release, or a copy of the file from before it"
        raise SettingsError(SettingsFault("ihm.file", f"{file.name} {error}", allowed)) from None
    except (OSError, sqlite3.Error) as error:
        problem = f"cannot be used ({file.name}: {getattr(error, 'strerror', None) or error})"
        allowed = "a file of this command that can be written, or none yet"
        raise SettingsError(SettingsFault("ihm.file", problem, allowed)) from None
    # Enable foreign keys only after the migration: a step that rebuilds a table would otherwise
    # cascade its deletions.
    database.execute("PRAGMA foreign_keys = ON")
    return database
