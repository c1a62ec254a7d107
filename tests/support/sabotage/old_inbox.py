"""A router that reports in the vhost where the message was sent, also to a client that has
moved."""

import sys

from router.core.directory.routes import Route
from router.core.directory.vhost_view import Directory
from tests.support.sabotage.poisoned import main

Directory.report_route = lambda self, client: Route.to(client, self.vhost)  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
