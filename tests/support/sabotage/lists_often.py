"""A router that lists its consumers every few seconds, so that a test need not wait for minutes."""

import sys

from router.core import assignment
from router.process.worker import main

assignment.CALM_INTERVAL_SECONDS = assignment.RESTLESS_INTERVAL_SECONDS  # type: ignore[misc]

if __name__ == "__main__":
    sys.exit(main())
