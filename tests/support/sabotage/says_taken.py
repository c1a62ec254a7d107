"""A router whose notices say that a message without an acknowledgement was taken."""

import sys

from router.core.protocol import overdue
from tests.support.sabotage.poisoned import main

overdue._WHY[overdue.Reason.NOT_ACKNOWLEDGING] = (
    "Le message a été pris pour {recipient}.",
    "The message was taken for {recipient}.",
)

if __name__ == "__main__":
    sys.exit(main())
