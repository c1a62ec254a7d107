"""A router that does not remember which message its workers died on."""

import sys

from router.core.routing.crash_markers import CrashMarkers
from tests.support.sabotage.poisoned import main

CrashMarkers.mark = lambda self, seed, body: 0  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
