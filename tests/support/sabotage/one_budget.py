"""A router that refuses every client once one of them has spent its budget."""

import math
import sys

from router.core.budget import Budgets
from router.core.decisions import Refuse
from router.core.delivery import Delivery
from router.core.directory import Directory
from tests.support.sabotage.poisoned import main

_spent: set[Budgets] = set()


def refuse(self: Budgets, delivery: Delivery, directory: Directory) -> Refuse | None:
    refused = real_refuse(self, delivery, directory)
    if refused is not None:
        _spent.add(self)
    elif self in _spent:
        for account in self._accounts.values():
            account.spent_bytes = math.inf
        refused = real_refuse(self, delivery, directory)
    return refused


real_refuse = Budgets.refuse
Budgets.refuse = refuse  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
