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
        (RENEWED, 0, False),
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
