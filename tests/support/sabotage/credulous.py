"""A router that lets a fire service speak for every other one."""

import sys

from router.core.routes import Routes
from router.process.worker import main

Routes.speaks_for = lambda self, client, party: party.startswith("fr.fire.")  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
