"""What health says of the nodes' revocation lists."""

from router.broker.monitor import RevocationList, Revocations
from router.status.health import Health
from router.status.revocation import REFUSED, list_ends, revocation_parts

NOW = 600
VALID, ENDED, DAMAGED = (
    RevocationList("1.r0", "CA", 1200),
    RevocationList("1.r0", "CA", NOW),
    RevocationList("2.r0", "", 0),
)


def said(failed: str = "", **lists: tuple[RevocationList, ...]) -> list[tuple[str, Health, str]]:
    by_node = {node: Revocations(each, failed) for node, each in lists.items()}
    return [(part.name, part.health, part.why.removesuffix(f": {REFUSED}")) for part in revocation_parts(by_node, NOW)]


def test_a_valid_list_says_until_when_and_why_it_was_not_renewed() -> None:
    assert said(a=(VALID,), b=(VALID,)) == [("CA (1.r0)", Health.UP, "until 1970-01-01 00:20 UTC")]
    assert said("404", a=(VALID,))[0][1:] == (Health.UP, "until 1970-01-01 00:20 UTC; the last fetch failed: 404")


def test_the_node_whose_list_ends_first_counts() -> None:
    assert said(a=(VALID,), b=(ENDED,)) == [("CA (1.r0)", Health.DOWN, "ended on 1970-01-01 00:10 UTC on b")]
    assert list_ends({"a": Revocations((ENDED,), ""), "b": Revocations((VALID,), "")}) == {"CA (1.r0)": NOW}


def test_a_list_that_is_damaged_or_missing_is_down() -> None:
    assert said(a=(DAMAGED,)) == [("2.r0", Health.DOWN, "cannot be read on a")]
    assert said(a=(VALID,), b=()) == [
        ("b", Health.DOWN, "this node has none"),
        ("CA (1.r0)", Health.DOWN, "is missing on b"),
    ]


def test_the_list_of_the_routers_authority_is_missed_although_no_node_has_it() -> None:
    def names(own: str, *lists: RevocationList) -> list[str]:
        parts = revocation_parts({"a": Revocations(lists, "")}, NOW, own)
        return [part.name for part in parts if part.why == f"is missing on a: {REFUSED}"]

    assert names("other CA", VALID) == ["other CA"]
    assert names("CA", VALID) == names("", VALID) == names("other CA", VALID, DAMAGED) == []


def test_the_list_of_a_trusted_authority_is_missed_once() -> None:
    def down(a: tuple[RevocationList, ...], own: str = "CA") -> list[tuple[str, str]]:
        needed = {"1.r0": "CA", "2.r0": "clients"}
        parts = revocation_parts({"a": Revocations(a, "", needed), "b": Revocations((VALID,), "", needed)}, NOW, own)
        return [(part.name, part.why.removesuffix(f": {REFUSED}")) for part in parts if part.health is Health.DOWN]

    assert down((VALID,)) == down((VALID,), own="clients") == [("clients", "is missing on a, b")]
    assert down((VALID, RevocationList("2.r0", "clients", 1200))) == [("clients (2.r0)", "is missing on b")]
