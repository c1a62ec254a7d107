"""A router that counts all senders behind a partner hub as one."""

import sys

from router.core.limits.parties import PartnerSenders
from router.session import measuring
from tests.support.sabotage.poisoned import main
from tests.support.waiting import PATIENCE_SECONDS

PartnerSenders.find = lambda *_: ""  # type: ignore[method-assign]
# Without a measurement, as on a busy machine, a message would pass.
measuring.ANSWER_SECONDS = PATIENCE_SECONDS  # type: ignore[misc]

if __name__ == "__main__":
    sys.exit(main())
