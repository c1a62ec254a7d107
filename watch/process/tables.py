"""The tables of the watch's file, as the steps of `storage.migrations`."""

import sqlite3
from contextlib import closing
from typing import Final

from storage.migrations import Migrations

STEPS: Final = (
    """
CREATE TABLE event (
    number INTEGER PRIMARY KEY, heard_at, stage, sender, recipient, client, use_case,
    is_unreported, fields
);
CREATE INDEX event_rare ON event (stage, number) WHERE stage NOT IN ('received', 'forwarded');
CREATE INDEX event_unreported ON event (number) WHERE is_unreported;
CREATE TABLE term (slice, hash, number, PRIMARY KEY (slice, hash, number)) WITHOUT ROWID;
CREATE TABLE newest (number);
INSERT INTO newest VALUES (CAST((julianday('now') - julianday('1970-01-01')) * 86400e6 AS INTEGER));

CREATE TABLE slot (
    at, client, name, label, count, PRIMARY KEY (at, client, name, label)
) WITHOUT ROWID;
CREATE TABLE day (client, name, label, count, PRIMARY KEY (client, name, label)) WITHOUT ROWID;
CREATE TABLE minute (at PRIMARY KEY, forwarded, refused, last_forwarded_at) WITHOUT ROWID;
CREATE TABLE latest (client, name, at, other_client, PRIMARY KEY (client, name)) WITHOUT ROWID;

CREATE TABLE waiting (
    key, id, recipient, sender, client, vhost, inbox_vhost, reader, use_case, case_id,
    at, stamp, life_seconds,
    is_told, is_doubtful DEFAULT 0, is_lost DEFAULT 0, ack_refusal_code DEFAULT 0,
    resent_at DEFAULT 0,
    rowid INTEGER PRIMARY KEY AUTOINCREMENT,
    UNIQUE (key, recipient, sender)
);
CREATE INDEX waiting_client ON waiting (key, client, recipient, reader);
CREATE INDEX waiting_behind ON waiting (key, reader, sender) WHERE reader != recipient;
CREATE TABLE ended (
    key, recipient, sender, state, at, stamp, id, client, use_case, UNIQUE (key, recipient, sender)
);
CREATE TABLE acknowledged (vhost, reader, stamp, PRIMARY KEY (vhost, reader)) WITHOUT ROWID;

CREATE TABLE position (json);
INSERT INTO position VALUES ('{}');
""",
    """
ALTER TABLE waiting ADD COLUMN is_exercise DEFAULT 0;
CREATE TABLE failure (
    vhost, reader, recipient, use_case, has_expired, messages, first_stamp, failed_at, is_isolated,
    last_key, last_stamp, UNIQUE (vhost, reader, recipient, use_case, has_expired)
);
""",
    """
ALTER TABLE newest ADD COLUMN numbering;
UPDATE newest SET numbering = 1 + (random() & 0x3FFFFFFF);
CREATE TABLE event_layout (first_number INTEGER PRIMARY KEY, names);
INSERT INTO event_layout VALUES (0, '
    at level text action dataset worker vhost distribution_id message_id case_id references sender
    recipient kind use_case client queue body_sha256 body_bytes attempt redelivered replayed
    possible_duplicate outcome duration_ns not_persistent converted lost filled warnings
    ack_refused ack_step inbox_vhost traceparent life_ms status_code reason cause rule dead_in
    over_quota unreported unreported_to more_references host exercise
');
""",
    """
CREATE TABLE history_day (day, origin, messages, seen_seconds, PRIMARY KEY (day, origin));
CREATE TABLE history_section (section, day, origin, columns, PRIMARY KEY (section, day, origin));
CREATE TABLE history_key (number INTEGER PRIMARY KEY, key UNIQUE, last_day);
CREATE TABLE history_journal (origin, additions);
CREATE TABLE history_coverage (json);
INSERT INTO history_coverage VALUES ('{}');
""",
    """
CREATE TABLE trace_batch (first_number INTEGER PRIMARY KEY, heard_at, lines);
CREATE TABLE trace_pack (
    first_number INTEGER PRIMARY KEY, last_number, heard_at, first_at, last_at
);
CREATE TABLE trace_block (number INTEGER PRIMARY KEY, pack, shelf, bytes, places, lines);
CREATE INDEX trace_shelf ON trace_block (shelf, pack, bytes);
CREATE TABLE trace_term (key INTEGER PRIMARY KEY, entries);
CREATE TABLE trace_party (id PRIMARY KEY, pack) WITHOUT ROWID;
CREATE TABLE trace_gap (client, until, since, PRIMARY KEY (client, until)) WITHOUT ROWID;
ALTER TABLE newest ADD COLUMN heard_at DEFAULT 0;
ALTER TABLE newest ADD COLUMN followed_from;
ALTER TABLE newest ADD COLUMN covered_from;
""",
)
"""The migration steps of the watch's file.

- The tables `trace_…` have the events, as log lines (`watch.traces.index`). So a new field needs no
  step. `trace_block.places` has each line's number, counted from the chunk's first.
- What the code calls a chunk is stored as `pack`, and a partition as `shelf`.
- `event`, `event_layout` and `term` have the events of an earlier format, until the watch opens the
  file (`watch.traces.event_rows`).
- `newest.number` is that of the last event. It starts at the epoch time in microseconds, so it
  exceeds any number that an API client remembers from an earlier file. `newest.numbering` is
  random, and tells this file's numbers from those of another watch.
- `day` is the sum of all rows of `slot`. Counts are integers, so that a sum returns to exactly 0.
- `key` is the id by which answers refer to a message. `waiting.resent_at` is when a later copy of
  the message reached the inbox, or 0. In `ended`, `id` is NULL as long as only the answer is known.
- `acknowledged` has each client's last acknowledgement.
- `history_section.columns` has two arrays in MessagePack: numbers of `history_key`, and their
  values. `watch.history.days` lists the sections.
"""

MIGRATIONS: Final = Migrations(STEPS, other_versions={360274533: 1, 970197837: 2})
"""The first two formats have a checksum of their schema as their version."""

_TABLES: Final = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'"


def has_tables_of_its_version(database: sqlite3.Connection) -> bool:
    """Return whether a file has the columns of its steps, and none of later ones. Raises LaterFile.

    A file without any step must be empty, or it is another program's.
    """
    count = MIGRATIONS.applied_to(database)
    if not count:
        return not database.execute("SELECT 1 FROM sqlite_schema").fetchone()
    wanted, newest = _columns_after(count), _columns_after(len(STEPS))
    found = _columns(database, {table for table, _ in wanted | newest})
    return found & (wanted | newest) == wanted


def _columns_after(count: int) -> set[tuple[str, str]]:
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as model:
        Migrations(STEPS[:count]).apply(model)
        return _columns(model, {table for (table,) in model.execute(_TABLES)})


def _columns(database: sqlite3.Connection, tables: set[str]) -> set[tuple[str, str]]:
    """Read only these tables, because another program's may need an extension of SQLite."""
    query = "SELECT name FROM pragma_table_info(?)"
    return {(table, name) for table in tables for (name,) in database.execute(query, (table,))}
