"""Gives the pages' files the tables of 5.0.0 again (docs/how-to/upgrade.md#go-back).

Of the copies that share an id, the newest stays. The script needs nothing but Python, and changes
no file twice. Its arguments are the files, by default those of the playbook and of Kubernetes.
"""

import sqlite3
import sys
from contextlib import closing
from pathlib import Path

USUAL_FILES = "/var/lib/hubex/ihm.sqlite", "/var/lib/hubex/operators.sqlite"
VERSION = 9
UNDO = """
BEGIN IMMEDIATE;
ALTER TABLE body RENAME TO later_body;
CREATE TABLE body (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL,
    content BLOB NOT NULL, PRIMARY KEY (vhost, id, publisher, client)
);
INSERT OR REPLACE INTO body
    SELECT vhost, id, publisher, client, at, content FROM later_body ORDER BY rowid;
DROP TABLE later_body;
CREATE INDEX body_at ON body (at);

ALTER TABLE robot_copy RENAME TO later_robot_copy;
CREATE TABLE robot_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL,
    title TEXT NOT NULL, content BLOB NOT NULL, PRIMARY KEY (id, publisher, client)
);
INSERT OR REPLACE INTO robot_copy
    SELECT vhost, id, publisher, client, at, title, content FROM later_robot_copy ORDER BY rowid;
DROP TABLE later_robot_copy;
CREATE INDEX robot_copy_at ON robot_copy (at);
PRAGMA user_version = 8;
COMMIT;
"""


def go_back(file: Path) -> str:
    """Take the migration back if the file has it, and return a line. Raises sqlite3.Error."""
    with closing(sqlite3.connect(f"{file.absolute().as_uri()}?mode=rw", uri=True)) as database:
        (version,) = database.execute("PRAGMA user_version").fetchone()
        if version > VERSION:
            raise sqlite3.DatabaseError("it is of a later release")
        if version < VERSION:
            return f"{file}: nothing to do"
        database.executescript(UNDO)
        return f"{file}: has the tables of 5.0.0"


if __name__ == "__main__":
    files = [*map(Path, sys.argv[1:])] or [*filter(Path.exists, map(Path, USUAL_FILES))]
    if not files:
        print("the pages have no file here")
    for each in files:
        try:
            print(go_back(each))
        except sqlite3.Error as error:
            sys.exit(f"{each}: {error}")
