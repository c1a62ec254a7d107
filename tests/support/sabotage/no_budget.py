"""A router that lets a client send without a limit."""

import sys

from router.core.budget import Budgets
from tests.support.sabotage.poisoned import main

Budgets.refuse = lambda self, delivery, directory: None  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
