import socket
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path

import msgspec
import pytest

from router.core.protocol.error_codes import cut
from router.names import MAX_ID_CHARACTERS
from router.observe.events import ACTIONS, Event, MessageEvent, Notice, message_event, read_line
from router.observe.logs import EventLog

AT = datetime(2026, 1, 2, 3, 4, 5, 678, tzinfo=UTC)
HOST = socket.gethostname()
ENDS = {
    "ecs.version": "8.11.0",
    "service.name": "hubex",
    "service.version": version("hubex"),
    "service.node.name": f"{HOST}/worker-1",
    "host.name": HOST,
}
"""What every line of a process ends with."""


def written(folder: Path, event: Event) -> bytes:
    log = EventLog(str(folder / "log"), worker=1)
    log.event(event)
    assert log.close() and log.lost_lines == 0
    return (folder / "log").read_bytes()


def test_a_message_log_line_contains_only_the_fields_that_are_set(tmp_path: Path) -> None:
    event = message_event(
        "forwarded",
        at=AT,
        worker=1,
        vhost="v",
        distribution_id="a_1",
        body_bytes=3300,
        duration_ns=2_500_000,
    )
    line = written(tmp_path, event)
    assert line.endswith(b"}\n") and line.count(b"\n") == 1
    assert (
        msgspec.json.decode(line)
        == {
            "@timestamp": "2026-01-02T03:04:05.000678Z",
            "log.level": "info",
            "message": "message confirmed in its inbox",
            "event.action": "forwarded",
            "event.dataset": "hubex.message",
            "event.outcome": "success",
            "event.duration": 2_500_000,
            "hubex.worker": 1,
            "hubex.vhost": "v",
            "hubex.distribution_id": "a_1",
            "hubex.body_bytes": 3300,
        }
        | ENDS
    )
    assert read_line(line) == msgspec.structs.replace(event, host=HOST)


@pytest.mark.parametrize("action", ACTIONS)
def test_each_log_line_starts_with_the_required_elastic_common_schema_fields_in_order(
    action: str, tmp_path: Path
) -> None:
    line = msgspec.json.decode(written(tmp_path, message_event(action, at=AT)))
    assert list(line)[:3] == ["@timestamp", "log.level", "message"] and line["message"]
    assert line["event.action"] == action and line["ecs.version"] == "8.11.0"


def test_an_operational_log_line_has_its_details_as_elastic_common_schema_labels(
    tmp_path: Path,
) -> None:
    notice = Notice(
        at=AT, level="error", action="worker_ended", text="died", facts={"exit_code": 3}
    )
    line = msgspec.json.decode(written(tmp_path, notice))
    assert line == {
        "@timestamp": "2026-01-02T03:04:05.000678Z", "log.level": "error", "message": "died",
        "event.action": "worker_ended", "event.dataset": "hubex.notice", "labels": {"exit_code": 3},
    } | ENDS  # fmt: skip


def test_log_events_have_no_field_for_a_message_body_or_headers() -> None:
    for kind in (MessageEvent, Notice):
        names = {field.name for field in msgspec.structs.fields(kind)}
        assert not names & {"body", "payload", "content", "headers"}
        assert issubclass(kind, Event)


def test_logged_texts_are_truncated_to_256_characters() -> None:
    assert cut("é" * 300) == "é" * 256 == cut("é" * 256)
    assert cut("") == ""
    assert MAX_ID_CHARACTERS == 256
