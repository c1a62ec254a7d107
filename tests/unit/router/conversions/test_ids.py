"""Tests that folded ids match the target's pattern, and unfold to the original id."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.conversions.ids import JOINT, WRAPPED, fold, unfold
from validators.patterns import matcher

V2_PATTERNS = {
    "caseId": r"^fr(\.[a-zA-Z0-9_-]+){3,4}$",
    "owner": r"^fr(\.[a-zA-Z0-9_-]+){2,3}$",
    "resourceId": r"^([a-zA-Z0-9_-]+\.){3,4}resource(\.[a-zA-Z0-9_-]+){1,2}$",
}
words = st.sampled_from(
    ("fr", "a", "b-", "-", "_", "-_", "_-", JOINT, f"a{JOINT}b", "resource", "é ", "_2e_", "")
)
identifiers = (
    st.lists(words, max_size=11)
    .map(".".join)
    .flatmap(lambda text: st.sampled_from((text, f"fr.a.{text}")))
)


@pytest.mark.parametrize("field", V2_PATTERNS)
@given(identifier=identifiers)
def test_an_id_rewritten_for_schema_version_2_matches_its_pattern_and_can_be_restored(
    field: str, identifier: str
) -> None:
    fits = matcher(V2_PATTERNS[field])
    folded = fold(identifier, field, fits, narrow=True)
    assert fits(folded) and unfold(folded, field, narrow=True) == identifier
    assert folded == identifier or not fits(identifier) or JOINT in identifier


@pytest.mark.parametrize("rest", ("x_d800_", "x_110000_", "x_41_", "y", "a.b"))
def test_an_id_that_only_resembles_a_rewritten_id_is_not_changed_when_converted_back(
    rest: str,
) -> None:
    assert unfold(f"{WRAPPED}{rest}", "caseId", narrow=True) == f"{WRAPPED}{rest}"
