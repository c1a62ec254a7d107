"""Tests between which model versions and perimeters a conversion exists."""

import pytest

from router.conversions.convert import Side
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import conversion, whole


@pytest.mark.parametrize(
    ("source", "target"), [("15-15", "15-GPS"), ("15-GPS", "15-18"), ("15-SMUR", "15-SAS")]
)
def test_conversion_between_kinds_of_vhost_other_than_ambulance_and_fire_is_refused(
    source: str, target: str
) -> None:
    between = conversion(Side("v3", source), Side("v3", target))
    with pytest.raises(NotConvertible):
        between.convert(whole({"reference": {"distributionID": "fr.health.samuB_1"}}))
