"""Tests of the health report on certificate revocation lists, also when the nodes differ.

The nodes' own checks are tested in tests/broker/security/test_revocation_lists.py.
"""

from router.broker.node_report import RevocationList, Revocations
from router.status.health import Health
from router.status.reasons import Why
from router.status.revocation import list_ends, revocation_parts

VALID = RevocationList("1.r0", "CA", 1200)
WELL, UNTIL = Revocations((VALID,), ""), "until 1970-01-01 00:20 UTC"


def said(**by_node: Revocations) -> list[tuple[str, Health, str]]:
    return [(part.name, part.health, part.why) for part in revocation_parts(by_node, "Own")]


def test_health_shows_the_expiry_of_a_valid_revocation_list_and_the_last_fetch_error() -> None:
    assert said(a=WELL, b=WELL) == [("CA (1.r0)", Health.UP, UNTIL)]
    assert said(a=Revocations((VALID,), "404"))[0][1:] == (
        Health.UP,
        f"{UNTIL}; the last fetch failed: 404",
    )


def test_health_names_the_node_that_locks_clients_out_for_lack_of_a_valid_revocation_list() -> None:
    assert said(a=WELL, b=Revocations((), "", locked_out=("CA",), turned_away=("ca",))) == [
        ("CA (1.r0)", Health.UP, f"on a: {UNTIL}"),
        ("CA", Health.DOWN, f"on b: {Why.LOCKED_OUT()}"),
    ]


def test_the_reported_expiry_of_revocation_lists_is_the_earliest_among_the_valid_ones() -> None:
    lists = (
        RevocationList("1.r0", "CA", 900),
        RevocationList("1.r0", "CA", 5, refusal="it has ended"),
    )
    assert list_ends({"a": WELL, "b": Revocations(lists, "")}) == {"CA (1.r0)": 900}


def test_a_missing_revocation_list_is_down_for_the_routers_ca_and_degraded_for_another_ca() -> None:
    found = said(a=Revocations((), "", turned_away=("own", "other")))
    assert [health for _, health, _ in found] == [Health.DOWN, Health.DEGRADED]


def test_a_node_whose_listeners_bypass_the_revocation_check_is_degraded() -> None:
    assert said(a=Revocations((), "", is_judge=False)) == [
        ("all", Health.DEGRADED, f"on a: {Why.NO_JUDGE()}")
    ]


def test_a_list_that_was_not_tried_is_up_only_if_it_is_a_partners_and_is_not_refused() -> None:
    def said_of(is_of_partner: bool, refusal: str = "") -> tuple[Health, str]:
        each = RevocationList("1.r1", "CA", 1200, refusal, False, is_of_partner=is_of_partner)
        return said(a=Revocations((each,), ""))[0][1:]

    assert said_of(True) == (Health.UP, f"{UNTIL}; for links only")
    assert said_of(False) == (Health.DEGRADED, f"on a: {Why.NOT_TRIED()}")
    assert said_of(True, "it has ended")[0] is Health.DEGRADED


def test_the_end_of_a_partners_list_raises_no_alert() -> None:
    ours = RevocationList("1.r0", "CA", 1200)
    partners = RevocationList("1.r1", "CA", 600, is_of_partner=True)
    assert list_ends({"a": Revocations((ours, partners), "")}) == {"CA (1.r0)": 1200}
