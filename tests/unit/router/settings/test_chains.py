"""A certificate expires with the earliest of its chain; a replaced authority raises no alert."""

import time

import pytest

from deploy.pki.making import Signer
from router.settings.chains import authority_ends, chain_ends
from tests.support.revocation import ends_of, signed

ROOT = signed(None, "CN=root", hours=500)
OLD_ROOT = signed(None, "CN=root", hours=5, key=ROOT.key)
OLD = signed(ROOT, "CN=issuing", is_authority=True, hours=12)
RENEWED = signed(ROOT, "CN=issuing", is_authority=True, key=OLD.key)
REKEYED = signed(ROOT, "CN=issuing", is_authority=True)
RENAMED = signed(ROOT, "CN=issuing 2", is_authority=True)
LEAF = signed(OLD, "CN=leaf")


@pytest.mark.parametrize(
    ("shown", "trusted", "first"),
    [
        ([], [], LEAF),
        ([OLD], [ROOT], OLD),
        ([OLD], [ROOT, RENEWED], OLD),
        ([], [ROOT, OLD, REKEYED], OLD),
        ([], [OLD_ROOT, ROOT, OLD, RENEWED], ROOT),
        ([RENEWED, OLD_ROOT], [ROOT], ROOT),
        ([RENEWED, OLD_ROOT], [], OLD_ROOT),
    ],
)
def test_the_expiry_of_a_certificate_is_the_earliest_expiry_in_its_chain(
    shown: list[Signer], trusted: list[Signer], first: Signer
) -> None:
    assert chain_ends(
        [each.certificate for each in (LEAF, *shown)], [each.certificate for each in trusted]
    ) == ends_of(first)


@pytest.mark.parametrize(
    ("beside", "hours_later", "is_told"),
    [
        (REKEYED, 0, True),
        (REKEYED, 13, False),
        (RENAMED, 13, True),
        (RENAMED, 37, False),
        (OLD, 99, True),
    ],
)
def test_the_expiry_of_a_ca_is_reported_until_the_ca_is_replaced(
    beside: Signer, hours_later: int, is_told: bool
) -> None:
    ends = authority_ends([OLD.certificate, beside.certificate], time.time() + hours_later * 3600)
    assert (ends_of(OLD) in ends.values()) is is_told


@pytest.mark.parametrize("hours_later", [0, 13, 37])
@pytest.mark.parametrize("others", [(), (REKEYED,), (RENAMED,)])
def test_a_ca_that_was_issued_again_with_its_key_is_reported_until_it_is_removed(
    others: tuple[Signer, ...], hours_later: int
) -> None:
    now = time.time() + hours_later * 3600
    later = [each.certificate for each in (RENEWED, *others)]
    assert authority_ends([OLD.certificate, *later], now)["issuing"] == ends_of(OLD)
    assert authority_ends([*later, OLD.certificate], now)["issuing"] == ends_of(OLD)
    assert authority_ends(later, now)["issuing"] == ends_of(RENEWED)


def test_an_expired_ca_that_is_listed_twice_still_counts_as_replaced() -> None:
    trusted = [each.certificate for each in (OLD, OLD, REKEYED)]
    assert authority_ends(trusted, time.time() + 13 * 3600) == {"issuing": ends_of(REKEYED)}
