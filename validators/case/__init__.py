"""Computes the state of an emergency case from its messages, and finds their contradictions.

The package does no I/O, and only produces warnings: routing never depends on it. The rules are in
docs/reference/validation.md#contradictions.
"""

from validators.case.fold import fold_case
from validators.case.state import (
    Answer,
    Case,
    CasePart,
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
    "CasePart",
    "Place",
    "Position",
    "Request",
    "Vehicle",
    "Victim",
    "fold_case",
]
