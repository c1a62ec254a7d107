"""A watch that is wrong on purpose: `python -m tests.support.sabotage.watch FAULT watch --config
FILE`."""

import sys
from unittest import mock

from cli.app import main
from router.core.protocol.overdue import Reason
from tests.support.sabotage import cut_connections, failing_tasks
from watch.process import run
from watch.status import client_status as verdict
from watch.status import waiting
from watch.stream import listening

_find_cause = verdict._Inbox._cause


def _find_absent(inbox: verdict._Inbox) -> tuple[Reason, float]:
    reason, seconds = _find_cause(inbox)
    return Reason.NOT_CONNECTED if reason is Reason.NOT_READING else reason, seconds


def _cut_connections() -> None:
    # Each cut of the connection for notices takes a round, so the watch must not rest in between.
    run.REST_FACTOR = 0
    run.ROUND_SECONDS = listening.ANNOUNCE_SECONDS = 0.1
    cut_connections.install(cut_connections.kind_in_watch)


FAULTS = {
    "cut_connections": _cut_connections,
    "failing_tasks": lambda: failing_tasks.install(run.Watch, "watch"),
    "hung_is_absent": mock.patch.object(verdict._Inbox, "_cause", _find_absent).start,
    "deaf": mock.patch.object(waiting.WaitingTable, "_answer", return_value=False).start,
    "silent_about_loss": mock.patch.object(waiting.WaitingTable, "set_lost", return_value=0).start,
}

if __name__ == "__main__":
    FAULTS[sys.argv.pop(1)]()
    main()
