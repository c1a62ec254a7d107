"""A router that publishes positions like any other message."""

import sys

from router.core.publishing import outputs
from tests.support.sabotage.poisoned import main

outputs._PRIORITY_OF.clear()

if __name__ == "__main__":
    sys.exit(main())
