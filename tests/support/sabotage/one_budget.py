"""A router that refuses every client once one of them has spent its budget."""

import sys

from router.core.budget import Budgets

from router.core.clients import Client
from tests.support.sabotage.poisoned import main

_spent: set[Budgets] = set()


def allows(self: Budgets, client: Client, size_bytes: int, now: float) -> bool:
    if not real_allows(self, client, size_bytes, now):
        _spent.add(self)
    return self not in _spent


real_allows = Budgets.allows
Budgets.allows = allows  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
