"""The order of the stages of a vehicle's mission, in the spellings of all model packs.

Statuses are often dated in whole minutes, and a history may list its newest status first. So of two
statuses with the same date, only the stage says which is newer
(docs/concepts/conversions.md#vehicles).
"""

from typing import Final

WAY_OUT: Final = ("DECISION", "DECLENCHE", "DEPART", "ARRIVE", "ARRIVEE")
"""The statuses up to the arrival at the scene. The order of the later ones is only customary."""
_WITH_PATIENT: Final = (
    "PEC",
    "BILAN",
    "ORIENTAT",
    "TRANSPOR",
    "TRANSP",
    "ETAPE1",
    "TRANSP2",
    "ETAPE2",
    "TRANSP3",
    "DESTIN",
)
_WAY_BACK: Final = ("FINMED", "FINPEC", "ANNULE", "RETOUR", "RET-BASE", "REN-BASE")
_STAGES: Final = (*WAY_OUT, *_WITH_PATIENT, *_WAY_BACK)


def stage_of(status: str) -> int:
    """Return a number that is higher for a later stage, or -1 for an unknown status."""
    return _STAGES.index(status) if status in _STAGES else -1
