"""A router that guesses where a client reads: in the last of its vhosts, as soon as it has the right."""

import sys

from router.core.clients import Client
from router.process.worker import main

Client.receives_on = Client.is_on  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
