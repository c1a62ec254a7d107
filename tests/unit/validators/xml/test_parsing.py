"""A body that meets libxml2's full dictionary of names is parsed again, in a new thread.

A real dictionary takes 380 MB to fill, which tests/broker/security/test_xml_names.py does.
"""

import threading
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import pytest
from lxml import etree

from validators import ContentFaults
from validators.xml.parsing import parse

PLAIN: Final = b"<a><b>text</b></a>"
TORN: Final = b"<a><b>te<!-- -->xt</b></a>"
MALFORMED: Final = b"<a>\n<b></a>"


class Attempt(NamedTuple):
    thread: threading.Thread
    parser: etree.XMLParser


Watch = Callable[[Callable[[Attempt], bool]], list[Attempt]]


@pytest.fixture
def lack_memory(monkeypatch: pytest.MonkeyPatch) -> Watch:
    """Return a function that makes the chosen attempts fail as libxml2 would, and lists all."""
    usual = etree.fromstring

    def watch(fails: Callable[[Attempt], bool]) -> list[Attempt]:
        attempts: list[Attempt] = []

        def fromstring(body: bytes, parser: etree.XMLParser) -> Any:
            attempts.append(Attempt(threading.current_thread(), parser))
            if fails(attempts[-1]):
                raise etree.XMLSyntaxError("", etree.ErrorTypes.ERR_NO_MEMORY, 0, 0)
            return usual(body, parser)

        monkeypatch.setattr(etree, "fromstring", fromstring)
        return attempts

    return watch


def in_this_thread(attempt: Attempt) -> bool:
    return attempt.thread is threading.main_thread()


def outcome(body: bytes) -> object:
    try:
        parsed = parse(body)
    except ContentFaults as refused:
        return refused.faults
    return etree.tostring(parsed.root), [element.tag for element in parsed.torn]


@pytest.mark.parametrize("body", (PLAIN, TORN, MALFORMED))
def test_a_body_that_meets_a_full_dictionary_has_its_usual_outcome(
    body: bytes, lack_memory: Watch
) -> None:
    usual = outcome(body)
    attempts = lack_memory(in_this_thread)
    assert [outcome(body), outcome(body)] == [usual, usual]

    repeats = [attempt for attempt in attempts if not in_this_thread(attempt)]
    threads = {attempt.thread for attempt in repeats}
    assert len(threads) == 2 and not any(thread.is_alive() for thread in threads)
    parsers = [attempt.parser for attempt in attempts]
    assert all(parsers.count(attempt.parser) == 1 for attempt in repeats), "each parser is new"


@pytest.mark.parametrize("body", (PLAIN, TORN))
def test_a_second_lack_of_memory_is_an_error_of_the_hub_and_no_fault_of_the_message(
    body: bytes, lack_memory: Watch
) -> None:
    attempts = lack_memory(lambda _: True)
    with pytest.raises(MemoryError):
        parse(body)
    assert len(attempts) == 2


@pytest.mark.parametrize("body", (PLAIN, TORN, MALFORMED, b"<x:a/>", b"", b"<a>" * 300))
def test_a_body_that_meets_no_lack_of_memory_starts_no_thread(
    body: bytes, lack_memory: Watch
) -> None:
    attempts = lack_memory(lambda _: False)
    outcome(body)
    assert attempts and all(map(in_this_thread, attempts))


def test_a_lack_of_memory_outside_libxml2_is_not_tried_again(lack_memory: Watch) -> None:
    def exhaust(_: Attempt) -> bool:
        raise MemoryError

    attempts = lack_memory(exhaust)
    with pytest.raises(MemoryError):
        parse(PLAIN)
    assert len(attempts) == 1
