"""Tests the patterns that list more names than fit into the broker's limit when spelled out."""

import re

from hypothesis import given
from hypothesis import strategies as st

from router.names import escape
from router.patterns import MAX_BYTES, alternatives_of, any_of

TEXTS = st.text("ab.|()é", min_size=1, max_size=6)


@given(st.sets(TEXTS, max_size=30), TEXTS)
def test_a_compacted_permission_pattern_matches_only_its_names_and_is_parsed_back_into_them(
    texts: set[str], other: str
) -> None:
    texts |= {"x" * MAX_BYTES}
    pattern = any_of([escape(text) for text in texts])
    assert sorted(alternatives_of(pattern)) == sorted(map(escape, texts))
    assert all(re.search(pattern, text) for text in texts)
    assert bool(re.search(pattern, other)) == (other in texts)


def test_parsing_a_permission_pattern_with_billions_of_alternatives_returns_no_names() -> None:
    assert alternatives_of(f"^{'(a|b)' * 100}$") == []
