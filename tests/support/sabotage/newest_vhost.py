"""A router that guesses where a client reads: on each of its vhosts, as soon as it has the
right."""

import sys
from collections.abc import Iterable

from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.routes import Routes
from router.core.directory.vhosts import Vhost
from tests.support.sabotage.poisoned import main

_init = Routes.__init__


def guess(routes: Routes, clients: Iterable[Client], vhosts: Iterable[Vhost], force: str) -> None:
    _init(routes, (replace(client, receives=()) for client in clients), vhosts, force)


Routes.__init__ = guess  # type: ignore[method-assign, assignment]

if __name__ == "__main__":
    sys.exit(main())
