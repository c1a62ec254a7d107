"""Tests of how versions of the directory are decoded. The broker tests cover the stream itself."""

from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from yarl import URL

from router.core.directory.clients import Client
from router.core.directory.version import Content, Version
from router.directory.reader import TOO_OLD, UNREADABLE, DirectoryLink, decode

NOW = datetime(2025, 6, 15, tzinfo=UTC)
VERSION = Version(number=7, by="me", at=NOW, content=Content((Client("a"),)))


@pytest.mark.parametrize(
    "newer",
    (
        b"",
        b"{}",
        msgspec.json.encode(VERSION).replace(b'"id":"a"', b'"id":"a","of_a_later_release":1'),
        msgspec.json.encode(VERSION).replace(b'"number":7', b'"number":"7"'),
    ),
    ids=("empty", "another thing", "a client with a key that is not known here", "another type"),
)
def test_an_unreadable_directory_version_is_reported_and_the_previous_one_stays_in_use(
    newer: bytes,
) -> None:
    taken: list[Version] = []
    failures: list[str] = []
    link = DirectoryLink(URL("amqp://nowhere"), lambda: None, taken.append, failures.append)
    for body in (msgspec.json.encode(VERSION), newer):
        link._received(body)
    assert taken == [VERSION] and failures == [UNREADABLE]


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"content": {"shards": 4, "client": [{"id": "a", "budget_bytes": 1}]}},
        {"has_client_queues": False},
        {"has_client_queues": True, "shared_queues": {"v": ["dispatch.00"]}},
    ],
)
def test_a_directory_with_shared_dispatch_queues_is_refused_with_the_way_to_upgrade(
    fields: dict[str, Any],
) -> None:
    failures: list[str] = []
    link = DirectoryLink(URL("amqp://nowhere"), lambda: None, pytest.fail, failures.append)  # type: ignore[arg-type]
    link._received(
        msgspec.json.encode({"number": 7, "by": "me", "at": NOW, "content": {}} | fields)
    )
    assert failures == [TOO_OLD]


def test_an_encoded_directory_sets_has_client_queues_and_decodes_unchanged() -> None:
    body = msgspec.json.encode(VERSION)
    assert b'"has_client_queues":true' in body and decode(body) == VERSION
