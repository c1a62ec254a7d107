"""A router that gives a client everything on its last vhost of a perimeter, also what is sent on
another of its own."""

import sys

from router.core.directory.routes import Route, Routes
from tests.support.sabotage.poisoned import main


def find_last(routes: Routes, vhost: str, party: str) -> Route | None:
    return routes._found(routes._by_perimeter[routes.perimeters[vhost]], party)


Routes.find = find_last  # type: ignore[method-assign, assignment]

if __name__ == "__main__":
    sys.exit(main())
