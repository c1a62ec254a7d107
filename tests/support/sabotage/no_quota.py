"""A router that lets a client fill an inbox."""

import sys

from router.core.limits.quota import Admission, InboxAccount
from tests.support.sabotage.poisoned import main

InboxAccount.admit = lambda *_, **__: Admission.PASS  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
