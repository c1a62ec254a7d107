"""A watch that is wrong on purpose: `python -m tests.support.sabotage.watch FAULT watch --config
FILE`."""

import sys
from unittest import mock

from cli.app import main
from router.core.protocol.overdue import Reason
from watch import client_status as verdict
from watch import waiting

_find_cause = verdict._Inbox._cause


def _find_absent(inbox: verdict._Inbox) -> tuple[Reason, float]:
    reason, seconds = _find_cause(inbox)
    return Reason.NOT_CONNECTED if reason is Reason.NOT_READING else reason, seconds


FAULTS = {
    "hung_is_absent": mock.patch.object(verdict._Inbox, "_cause", _find_absent),
    "deaf": mock.patch.object(waiting.WaitingTable, "_answer", return_value=False),
    "silent_about_loss": mock.patch.object(waiting.WaitingTable, "set_lost", return_value=0),
}

if __name__ == "__main__":
    FAULTS[sys.argv.pop(1)].start()
    main()
