"""What a worker makes of what the directory's stream brings. (The stream itself is for the tests on a broker.)"""

from datetime import UTC, datetime

import msgspec
import pytest
from yarl import URL

from router.broker.directory_reader import UNREADABLE, DirectoryLink
from router.core.clients import Client
from router.core.version import Content, Version

NOW = datetime(2025, 6, 15, tzinfo=UTC)
VERSION = Version(number=7, by="me", at=NOW, content=Content((Client("a"),), shards=4))


@pytest.mark.parametrize(
    "newer",
    (
        b"",
        b"{}",
        msgspec.json.encode(VERSION).replace(b'"id":"a"', b'"id":"a","of_a_later_release":1'),
        msgspec.json.encode(VERSION).replace(b'"shards":4', b'"shards":"4"'),
    ),
    ids=("empty", "another thing", "a client with a key that is not known here", "another type"),
)
def test_an_unreadable_directory_version_is_reported_and_the_previous_one_stays_in_use(newer: bytes) -> None:
    taken: list[Version] = []
    failures: list[str] = []
    link = DirectoryLink(URL("amqp://nowhere"), lambda: None, taken.append, failures.append)
    for body in (msgspec.json.encode(VERSION), newer):
        link._received(body)
    assert taken == [VERSION] and failures == [UNREADABLE]
