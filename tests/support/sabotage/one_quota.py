"""A router in which all senders to an inbox share one quota."""

import sys

from router.core.limits import quota
from router.core.limits.quota import InboxAccount, QueueMeasurement, Totals
from router.core.protocol.traffic import Traffic
from router.session import measuring
from tests.support.sabotage.poisoned import main
from tests.support.waiting import PATIENCE_SECONDS

SHARED_QUOTA_MESSAGES = 12


def measured(self: InboxAccount, asked: Totals, depth: QueueMeasurement | None, now: float) -> None:
    real_measured(self, asked, depth, now)
    if depth is not None and depth.messages >= SHARED_QUOTA_MESSAGES:
        self._refused = {("", traffic) for traffic in Traffic}


real_measured = InboxAccount.measured
InboxAccount.measured = measured  # type: ignore[method-assign]
# Every message waits for a measurement. Without one, as on a busy machine, it would pass.
quota.BATCH_MESSAGES = 0  # type: ignore[misc]
measuring.ANSWER_SECONDS = PATIENCE_SECONDS  # type: ignore[misc]

if __name__ == "__main__":
    sys.exit(main())
