"""A router that omits the mark."""

import sys

from router.core.publishing import outputs
from router.process.worker import main

outputs._POSSIBLE_DUPLICATE = b""  # type: ignore[misc]

if __name__ == "__main__":
    sys.exit(main())
