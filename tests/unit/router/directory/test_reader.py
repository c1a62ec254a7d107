"""Tests of how versions of the directory are decoded. The broker tests cover the stream itself."""

from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from yarl import URL

from router.core.directory.clients import Client
from router.core.directory.version import Content, Version
from router.directory.reader import UNREADABLE, DirectoryLink, decode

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


def of_release_2_0(**content: Any) -> bytes:
    """Return a version as release 2.0 wrote it, with a current and a former client that have
    budgets."""
    vhosts = [{"name": name, "pack": "v3", "perimeter": "15-15"} for name in "vw"]
    return msgspec.json.encode(
        {
            "number": 7,
            "by": "me",
            "at": NOW,
            "content": {"client": [{"id": "a", "budget_bytes": 1}], "vhost": vhosts, **content},
            "former": [{"client": {"id": "b", "budget_bytes": 1}, "until": NOW}],
        }
    )


@pytest.mark.parametrize(("content", "queues"), [({}, 8), ({"shards": 12}, 12)])
def test_a_directory_stored_by_release_2_0_is_read_with_the_shared_queues_of_each_vhost(
    content: dict[str, int], queues: int
) -> None:
    version = decode(of_release_2_0(**content))
    shared = tuple(f"dispatch.{number:02d}" for number in range(queues))
    assert not version.has_client_queues
    assert version.shared_queues == {"v": shared, "w": shared}
    assert (version.content.clients, version.former[0].client) == ((Client("a"),), Client("b"))
    assert decode(msgspec.json.encode(version)) == version


def test_a_directory_stored_by_this_release_is_not_mistaken_for_one_of_release_2_0() -> None:
    assert decode(msgspec.json.encode(VERSION)).has_client_queues


@pytest.mark.parametrize(
    "content", [{"shards": "4"}, {"vhost": [1]}, {"client": 1}, {"client": [1]}, {"other": 1}]
)
def test_a_malformed_directory_stored_by_release_2_0_is_reported_as_unreadable(
    content: dict[str, Any],
) -> None:
    failures: list[str] = []
    link = DirectoryLink(URL("amqp://nowhere"), lambda: None, pytest.fail, failures.append)  # type: ignore[arg-type]
    link._received(of_release_2_0(**content))
    assert failures == [UNREADABLE]
