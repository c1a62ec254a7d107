"""Messages that carry a canary in every field that only health clients may see."""

from random import Random
from typing import Any

from tests.unit.validators.generate import text_value
from validators.model import Array, Boolean, Node, Number, Object, Text

CANARY = "canari-7731"


def full(node: Node, rnd: Random) -> Any:
    """A valid value with every field, the canary in each text that may hold one."""
    match node:
        case Object():
            return {name: full(inner, rnd) for name, inner in node.fields.items()}
        case Array():
            return [full(node.items, rnd) for _ in range(max(1, node.min_items))]
        case Number():
            return 7
        case Boolean():
            return True
        case Text(codes=None, pattern=None, date_time=False):
            return CANARY
        case Text():
            return text_value(node, rnd)
