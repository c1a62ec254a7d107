import asyncio
from datetime import UTC, datetime

import pytest

from clientlib import inboxes as module
from clientlib.compose import sample_case
from clientlib.connect import BrokerRefusal
from clientlib.display import printable, printable_body
from clientlib.inboxes import Inboxes, Received
from clientlib.messages import summary
from clientlib.receive import format_received
from router.core.directory.clients import Client

NOW = datetime(2026, 2, 3, 4, 5, 6, tzinfo=UTC)


def received(body: bytes, marked: bool = False, redelivered: bool = False) -> Received:
    return Received("q.in.message", "message", body, summary(body), marked, redelivered, 1)


def test_a_recv_output_line_has_the_message_ids_and_no_payload() -> None:
    line = format_received(received(sample_case()), NOW, body=False)
    assert line == (
        "04:05:06+00:00  q.in.message  RC-EDA  Report"
        "  fr.fire.nexsis.sdis-50_5d1c7c0e-6a1f-4a57-9c55-1f1d3b6f4b10  from fr.fire.nexsis.sdis-50"
    )


def test_a_recv_output_line_shows_the_duplicate_and_redelivered_flags() -> None:
    line = format_received(received(b"{}", marked=True, redelivered=True), NOW, body=False)
    assert line.endswith(
        "?  ?  distributionId_could_not_be_extracted  POSSIBLE DUPLICATE  redelivered"
    )


def test_the_recv_command_prints_the_body_when_asked() -> None:
    assert format_received(received(b'{"a":"b"}'), NOW, body=True).endswith('\n{"a":"b"}')


def test_control_characters_in_a_message_cannot_forge_recv_output() -> None:
    line = format_received(
        received(b'{"senderID":"a\\n04:05:07  forged\\u001b[2J\\u202e"}'), NOW, body=False
    )
    assert "\n" not in line and "\x1b" not in line and "\u202e" not in line
    assert printable_body(b"a\r\nb\tc\x1b[0m\xff") == "a\nb\tc\ufffd[0m\ufffd"
    assert printable("a\ud800\tb") == "a? b"


def test_waiting_too_long_on_silent_inboxes_raises_a_transient_error_so_the_client_reconnects(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "QUIET_SECONDS", 0.01)
    inboxes = Inboxes(None, None, Client("fr.health.a"))  # type: ignore[arg-type]  # it is asked before it is open
    with pytest.raises(BrokerRefusal) as refusal:
        asyncio.run(inboxes.next())
    assert not refusal.value.is_final, "so that whoever reads connects anew"
