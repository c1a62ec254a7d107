"""One model of a case: what a partner believes after reading its messages, and where those messages
contradict.

The package is pure, and it only warns: routing never depends on it. The rules are in
docs/reference/validation.md#contradictions.
"""

from web.sandbox.case.fold import fold_case
from web.sandbox.case.state import (
    Answer,
    Case,
    Coded,
    Contradiction,
    Note,
    Place,
    Position,
    Request,
    Vehicle,
    Victim,
)

__all__ = [
    "Answer",
    "Case",
    "Coded",
    "Contradiction",
    "Note",
    "Place",
    "Position",
    "Request",
    "Vehicle",
    "Victim",
    "fold_case",
]
