"""A certificate expires with the earliest of its chain; a replaced authority raises no alert."""

import time

import pytest

from deploy.pki.making import Signer
from router.tls.chains import authority_ends, chain_ends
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
def test_a_ca_that_was_issued_again_with_its_key_ends_with_its_renewal_if_that_is_trusted(
    others: tuple[Signer, ...], hours_later: int
) -> None:
    now = time.time() + hours_later * 3600
    later = [each.certificate for each in (RENEWED, *others)]
    assert authority_ends([OLD.certificate, *later], now)["issuing"] == ends_of(RENEWED)
    assert authority_ends(later, now, [OLD.certificate])["issuing"] == ends_of(RENEWED)
    assert authority_ends([OLD.certificate], now, later)["issuing"] == ends_of(OLD)


def test_an_expired_ca_that_is_listed_twice_still_counts_as_replaced() -> None:
    trusted = [each.certificate for each in (OLD, OLD, REKEYED)]
    assert authority_ends(trusted, time.time() + 13 * 3600) == {"issuing": ends_of(REKEYED)}


@pytest.mark.parametrize("hours_later", [0, 6, 99])
def test_a_root_that_was_issued_again_with_its_key_ends_with_its_renewal(hours_later: int) -> None:
    now = time.time() + hours_later * 3600
    both = [OLD_ROOT.certificate, ROOT.certificate]
    assert authority_ends(both, now) == authority_ends(both[::-1], now) == {"root": ends_of(ROOT)}
    assert authority_ends(both[:1], now) == {"root": ends_of(OLD_ROOT)}


def test_a_root_is_reported_if_its_renewal_begins_too_late_or_is_no_root() -> None:
    late = signed(None, "CN=root", hours=365 * 24 + 9, key=ROOT.key)
    cross = signed(signed(None, "CN=other"), "CN=root", is_authority=True, key=ROOT.key)
    for beside in (late, cross):
        ends = authority_ends([OLD_ROOT.certificate, beside.certificate], time.time())
        assert ends == {"root": ends_of(OLD_ROOT)}


def test_only_a_server_ends_with_the_old_root_whose_serial_number_it_names() -> None:
    shown = [signed(OLD_ROOT, "CN=leaf", names_issuers_serial=True).certificate]
    trusted = [ROOT.certificate, OLD_ROOT.certificate]
    assert chain_ends(shown, trusted, is_server=True) == ends_of(OLD_ROOT)
    assert chain_ends(shown, trusted) == ends_of(ROOT)
