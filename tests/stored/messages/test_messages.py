"""Messages that a release has parked or delayed are handled as that release would have done."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from router import names
from tests.stored import fixtures
from tests.stored.messages.copies import Copy, expiry, listing, replay
from tests.stored.messages.writer import copies
from tests.stored.values import differences, load

NEW_FORMAT = (
    "parked or delayed messages have a new format: let tests/stored/messages/writer.py make a "
    "message with each new header, commit, and run `python -m tests.stored.write messages HEAD`"
)
IN_NO_COPY = {names.HEADER_POSSIBLE_DUPLICATE, names.HEADER_CONVERSION, names.HEADER_PARKED_MS}


def stored(fixture: Path) -> dict[str, Copy]:
    return msgspec.json.decode((fixture / "messages.json").read_bytes(), type=dict[str, Copy])


def each_message(kind: str) -> pytest.MarkDecorator:
    cases = [
        pytest.param(copy, load(fixture / "values.json")[name], id=f"{fixture.name} {name}")
        for fixture in fixtures("messages")
        for name, copy in stored(fixture).items()
        if name.startswith(kind)
    ]
    assert cases
    return pytest.mark.parametrize(("copy", "written"), cases)


@each_message("parked")
def test_a_parked_message_is_listed_with_every_value(copy: Copy, written: Any) -> None:
    assert copy.exchange == names.PARKED
    assert list(differences(written["listing"], listing(copy))) == []


@each_message("parked")
def test_a_parked_message_is_replayed_whole_and_then_routed(copy: Copy, written: Any) -> None:
    assert list(differences(written["replay"], replay(copy))) == []


@each_message("parked")
def test_the_sender_is_told_when_a_parked_message_expires(copy: Copy, written: Any) -> None:
    assert list(differences(written["expiry"], expiry(copy))) == []


@each_message("delayed")
def test_a_delayed_message_is_routed_after_its_delay(copy: Copy, written: Any) -> None:
    assert copy.exchange in [queue.name for queue in names.RETRY_QUEUES]
    assert list(differences(written["expiry"], expiry(copy))) == []


def format_of(messages: Iterable[Copy]) -> set[tuple[str, str, type]]:
    """Return the name and type of each property and header, for each exchange."""
    return {
        (copy.exchange, name, type(value))
        for copy in messages
        for name, value in (copy.decoded() | copy.decoded()["headers"]).items()
    }


def test_the_format_that_is_written_today_has_a_fixture() -> None:
    known = [format_of(stored(fixture).values()) for fixture in fixtures("messages")]
    assert format_of(copies().values()) in known, NEW_FORMAT


def test_a_fixture_has_each_header_of_the_hub_and_each_way_of_publishing() -> None:
    """This finds a header that only a case unknown to the writer would get."""
    found = set(IN_NO_COPY)
    for fixture in fixtures("messages"):
        for copy in stored(fixture).values():
            headers = copy.decoded()["headers"]
            found |= {*headers, *headers.get(names.HEADER_PUBLISHED, "").split()}
    defined = {
        value for name, value in vars(names).items() if name.startswith(("HEADER_", "PUBLISHED_"))
    }
    assert defined <= found, NEW_FORMAT
