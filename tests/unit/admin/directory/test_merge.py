"""Merging a file with the changes of other operators drops no edit and guesses nothing."""

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from admin.directory.merge import Merged, merge, merge_new
from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content
from tests.unit.admin.topology.support import VHOST, content, version

A, B, C = (Client(f"fr.health.{name}", vhosts=(VHOST,)) for name in "abc")
BASE = version(A, B)


def places(merged: Merged) -> list[tuple[str, str]]:
    return [(each.entry, each.key) for each in merged.conflicts]


def test_a_directory_merge_keeps_edits_to_different_fields_of_one_client() -> None:
    theirs = version(replace(A, editor="Y", reports=False), C, after=BASE)
    merged = merge(BASE, content(replace(A, blocked=True), B), theirs)
    assert merged == Merged(content(replace(A, editor="Y", reports=False, blocked=True), C), ())


def test_a_directory_merge_conflict_shows_the_field_both_values_the_author_and_the_time() -> None:
    theirs = version(replace(A, groups=("x", "y")), B, after=BASE, hours=1)
    (conflict,) = merge(BASE, content(replace(A, groups=("é",)), B), theirs).conflicts
    assert str(conflict) == (
        f'{A.id}, groups: the file has ["é"], the hub has ["x", "y"]'
        " (last changed by somebody@here at 2026-12-01 13:00:00 UTC)"
    )


@pytest.mark.parametrize("is_mine", (True, False), ids=["I remove it", "they remove it"])
def test_a_directory_merge_conflicts_when_one_side_removes_a_client_that_the_other_changed(
    is_mine: bool,
) -> None:
    removed, changed = (B,), (replace(A, blocked=True), B)
    mine, theirs = (removed, changed) if is_mine else (changed, removed)
    assert places(merge(BASE, content(*mine), version(*theirs, after=BASE))) == [(A.id, "")]


def test_a_directory_merge_conflicts_when_both_sides_add_a_client_differently() -> None:
    theirs = version(A, B, replace(C, test=True), after=BASE)
    assert places(merge(BASE, content(A, B, C), theirs)) == [(C.id, "test")]
    assert merge(BASE, theirs.content, theirs) == Merged(theirs.content, ())


def test_a_directory_merge_does_not_treat_omitted_vhosts_as_an_edit() -> None:
    theirs = version(
        replace(A, vhosts=(VHOST, "w"), receives=("w",)), B, after=BASE, vhosts=(VHOST, "w")
    )
    mine = replace(BASE.content, clients=(Client(A.id), Client(B.id)))
    assert merge(BASE, mine, theirs) == Merged(theirs.content, ())


def test_a_directory_merge_without_a_base_version_treats_each_difference_as_a_conflict() -> None:
    merged = merge(None, content(replace(A, editor="X"), C), BASE)
    assert places(merged) == [(A.id, "editor"), (C.id, ""), (B.id, "")]


def test_merging_a_never_applied_file_neither_removes_nor_restores_a_client() -> None:
    theirs = version(A, after=BASE, sharing=policy("a"))
    assert merge_new(Content(), theirs) == Merged(theirs.content, ())
    assert merge_new(content(C), theirs).content.clients == (C, A)
    merged = merge_new(content(B, sharing=policy("b")), theirs)
    assert places(merged) == [(B.id, ""), ("the sharing policy", "rule")]


# ---- rules ---------------------------------------------------------------------------------------


def policy(letters: str) -> SharingPolicy:
    """Return a policy with a rule for each letter: upper case allows, lower case refuses."""
    return SharingPolicy(
        rule=tuple(SharingRule(letter.lower(), letter.isupper()) for letter in letters)
    )


def merged_rules(base: str, mine: str, theirs: str) -> str | None:
    first = version(A, sharing=policy(base))
    merged = merge(
        first, content(A, sharing=policy(mine)), version(A, after=first, sharing=policy(theirs))
    )
    letters = (
        rule.name.upper() if rule.allow else rule.name for rule in merged.content.sharing.rule
    )
    return None if merged.conflicts else "".join(letters)


@pytest.mark.parametrize(
    ("base", "mine", "theirs", "expected"),
    [
        ("", "m", "t", "tm"),  # both refuse, so their order decides nothing
        ("", "m", "T", None),
        ("a", "Ma", "at", "Mat"),  # a common rule lies between them
        ("a", "aM", "at", None),
        ("aB", "Ba", "aB", "Ba"),
        ("aB", "aB", "Ba", "Ba"),
        ("aB", "Ba", "aBt", "Bat"),
        ("aB", "Ba", "atB", None),  # nothing is between them any more
        ("aBc", "Bac", "acB", None),
        ("ab", "b", "abT", "bT"),
        ("ab", "Ab", "aB", "AB"),
        ("ab", "b", "Ab", None),
        ("ab", "Ab", "b", None),
        ("", "x", "X", None),
        ("", "xY", "Yx", None),
    ],
)
def test_sharing_rules_are_merged_only_when_their_order_is_unambiguous(
    base: str, mine: str, theirs: str, expected: str | None
) -> None:
    assert merged_rules(base, mine, theirs) == expected


def test_a_directory_merge_conflicts_when_both_sides_edit_the_same_sharing_rule() -> None:
    rule = SharingRule("r", False, recipients=(A.id,))
    base = version(A, B, sharing=SharingPolicy(rule=(rule,)))
    theirs = version(A, B, after=base, sharing=SharingPolicy(rule=(replace(rule, allow=True),)))
    mine = content(A, B, sharing=SharingPolicy(rule=(replace(rule, recipients=(A.id, B.id)),)))
    assert places(merge(base, mine, theirs)) == [("the sharing policy", "rule r")]


letters = st.lists(st.sampled_from("aAbcDE"), unique_by=str.lower, max_size=4).map("".join)


@given(letters, letters, letters)
def test_merging_sharing_rules_keeps_every_edit_of_both_sides(
    base: str, mine: str, theirs: str
) -> None:
    assert merged_rules(base, base, theirs) == theirs and merged_rules(base, mine, base) == mine
    merged = merged_rules(base, mine, theirs)
    assert (merged is None) == (merged_rules(base, theirs, mine) is None)
    for side in (mine, theirs) if merged is not None else ():
        assert (
            merged is not None
            and {*side} - {*base} <= {*merged}
            and not ({*base} - {*side}) & {*merged}
        )
        moved = set(combinations(side.lower(), 2)) - set(combinations(base.lower(), 2))
        assert not {pair[::-1] for pair in moved} & set(combinations(merged.lower(), 2))
