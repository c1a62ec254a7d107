"""`hubex trace --late` prints the watch's verdicts."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from router.core.protocol.overdue import Reason
from tests.support.shell import Shell
from watch.api import ClientStatus, WatchClient, WatchSummary

HUNG = ClientStatus("fr.health.hung", Reason.NOT_READING, ("v",), 90.0, messages=3)
AWAY = ClientStatus("fr.health.away", Reason.NOT_CONNECTED, ("v",), 90.0)
BUSY = ClientStatus("fr.health.busy", Reason.SERVED, ("v",), messages=9)
BACK = ClientStatus("fr.health.back", Reason.SERVED, ("v",), overdue=1)
Late = Callable[..., tuple[int, list[str], str]]


@pytest.fixture
def late(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> Late:
    def run(
        verdicts: list[ClientStatus], *options: str, hears: bool = True
    ) -> tuple[int, list[str], str]:
        monkeypatch.setattr(
            WatchClient, "summary", lambda _: WatchSummary(hears, None, [], [], verdicts)
        )
        (config := tmp_path / "hubex.toml").touch()
        return Shell(tmp_path, capsys)("trace", "--late", "--config", str(config), *options)

    return run


def test_the_late_option_of_trace_lists_only_clients_with_waiting_or_overdue_messages(
    late: Late,
) -> None:
    code, out, _ = late([HUNG, AWAY, BUSY, BACK], "--json")
    assert (code, [json.loads(line)["client"] for line in out]) == (0, [HUNG.client, BACK.client])
    assert late([HUNG])[1][0] == "fr.health.hung: is connected and does not read"
    assert late([AWAY, BUSY]) == (1, [], "hubex: nothing is late\n")


def test_the_late_option_of_trace_fails_when_the_delivery_watch_is_not_up_to_date(
    late: Late,
) -> None:
    code, out, error = late([], hears=False)
    assert (code, out) == (2, []) and "is not up to date" in error


def test_the_late_option_of_trace_says_when_the_broker_cannot_be_queried(late: Late) -> None:
    code, _, error = late(
        [ClientStatus("fr.health.a", Reason.UNKNOWN, ("v",), 90.0, messages=None)]
    )
    assert code == 1 and "the broker cannot be asked" in error and "nothing is late" not in error
