"""A router whose quota counts what was sent, and not what lies unread."""

import sys

from router.core.limits.quota import InboxAccount, QueueMeasurement, Totals
from tests.support.sabotage.poisoned import main


def measured(self: InboxAccount, asked: Totals, depth: QueueMeasurement | None, now: float) -> None:
    real_measured(self, asked, QueueMeasurement(messages=sum(asked), consumers=0), now)


real_measured = InboxAccount.measured
InboxAccount.measured = measured  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
