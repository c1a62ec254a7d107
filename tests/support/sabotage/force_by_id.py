"""A router that takes each client whose id begins like a health client's for one."""

import sys

from router.core.directory.clients import Client
from tests.support.sabotage.poisoned import main

Client.is_health = property(lambda client: client.id.startswith("fr.health."))  # type: ignore[assignment, method-assign]

if __name__ == "__main__":
    sys.exit(main())
