"""Tests the ledger's rules, and that the ledger detects three simulated router defects."""

import ast
from collections.abc import Callable
from pathlib import Path

import pytest

from bench.accounting import ledger as module
from bench.accounting.ledger import EXAMPLES_MAX, FAULTS, REFUSED, Ledger, LedgerResult
from tests.support.bench_load import is_in_order

A, B = "fr.health.a", "fr.health.b"
INBOX, OTHER = "fr.health.z.in.message", "fr.health.y.in.message"


def run(count: int = 10, client: str = A, inbox: str = INBOX) -> Ledger:
    """Return a ledger with `count` confirmed publishes, none of which has arrived."""
    ledger = Ledger()
    for number in range(1, count + 1):
        ledger.published(client, number, inbox, digest=number)
        ledger.confirmed(client, number)
    return ledger


def arrive(
    ledger: Ledger, *numbers: int, marked: bool = False, client: str = A, inbox: str = INBOX
) -> None:
    for number in numbers:
        ledger.received(client, number, marked, inbox, digest=number)


def test_the_loss_check_passes_when_every_message_arrives_once_and_in_order() -> None:
    ledger = run(10)
    arrive(ledger, *range(1, 11))
    verdict = ledger.verdict()
    assert (verdict.published, verdict.confirmed, verdict.delivered) == (10, 10, 10)
    assert verdict.ok and is_in_order(verdict) and verdict.faults == () and verdict.examples == {}
    assert verdict.lost == verdict.reported == verdict.resent == verdict.unconfirmed == 0


def test_the_loss_check_passes_an_empty_run() -> None:
    verdict = Ledger().verdict()
    assert verdict.ok and verdict.published == 0


# ---- the three controls --------------------------------------------------------------------------


def healthy(ledger: Ledger, numbers: list[int]) -> None:
    arrive(ledger, *numbers)


def acknowledges_before_the_confirm(ledger: Ledger, numbers: list[int]) -> None:
    """Simulate a worker killed at message 5, which loses what it acknowledged too early."""
    arrive(ledger, *(number for number in numbers if number not in (5, 6)))


def omits_the_mark(ledger: Ledger, numbers: list[int]) -> None:
    """Simulate a worker killed at message 6, which republishes 5 and 6 without a duplicate flag."""
    arrive(ledger, *numbers[:6])
    arrive(ledger, *numbers[4:])


def swaps_two_messages(ledger: Ledger, numbers: list[int]) -> None:
    numbers[3], numbers[4] = numbers[4], numbers[3]
    arrive(ledger, *numbers)


@pytest.mark.parametrize(
    ("router", "faults"),
    [
        (healthy, ()),
        (acknowledges_before_the_confirm, ("lost=2",)),
        (omits_the_mark, ("unmarked_duplicates=2",)),
        (swaps_two_messages, ("disorder=1",)),
    ],
)
def test_the_loss_check_detects_each_simulated_router_defect(
    router: Callable[[Ledger, list[int]], None], faults: tuple[str, ...]
) -> None:
    ledger = run(10)
    router(ledger, list(range(1, 11)))
    assert ledger.verdict().faults == faults


# ---- lost ----------------------------------------------------------------------------------------


def test_the_loss_check_names_a_confirmed_message_that_never_arrives() -> None:
    ledger = run(3)
    arrive(ledger, 1, 3)
    assert ledger.missing() == 1
    verdict = ledger.verdict()
    assert verdict.lost == 1 and not verdict.ok
    assert verdict.examples == {"lost": (f"{A}_2",)}


def test_the_loss_check_does_not_count_an_unconfirmed_publish_as_lost() -> None:
    ledger = Ledger()
    ledger.published(A, 1, INBOX)
    ledger.published(A, 2, INBOX)
    arrive(ledger, 2)
    verdict = ledger.verdict()
    assert verdict.ok and verdict.lost == 0
    assert (verdict.unconfirmed, verdict.delivered, verdict.delivered_unconfirmed) == (2, 1, 1)


def test_the_loss_check_accepts_an_error_report_in_place_of_a_delivery() -> None:
    ledger = run(2, inbox="")
    arrive(ledger, 1)
    ledger.reported(A, 2, 300, marked=False)
    verdict = ledger.verdict()
    assert verdict.ok and (verdict.delivered, verdict.reported) == (1, 1)
    assert verdict.reports_by_code == {300: 1}


def test_the_loss_check_counts_a_parked_message_as_lost_unless_it_was_reported() -> None:
    ledger = run(2)
    ledger.parked(A, 1)
    ledger.reported(A, 1, 500, marked=True)
    ledger.parked(A, 2)
    verdict = ledger.verdict()
    assert (verdict.parked, verdict.reported, verdict.lost) == (2, 1, 1)
    assert verdict.examples["lost"] == (f"{A}_2",)


def test_a_report_to_one_client_does_not_account_for_another_clients_message_of_that_number() -> (
    None
):
    ledger = run(1, A)
    ledger.published(B, 1, INBOX)
    ledger.confirmed(B, 1)
    ledger.reported(B, 1, 501, marked=False)
    verdict = ledger.verdict()
    assert verdict.lost == 1 and verdict.examples["lost"] == (f"{A}_1",)


# ---- duplicates ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("marks", "unmarked", "marked"),
    [
        ((False,), 0, 0),
        ((True,), 0, 0),
        ((False, True), 0, 1),
        ((True, False), 0, 1),
        ((True, True), 0, 1),
        ((False, False), 1, 0),
        ((False, True, True), 0, 2),
        ((False, True, False), 1, 1),
        ((False, False, False), 2, 0),
    ],
)
def test_the_loss_check_allows_only_one_copy_without_the_possible_duplicate_header(
    marks: tuple[bool, ...], unmarked: int, marked: int
) -> None:
    ledger = run(1)
    for mark in marks:
        arrive(ledger, 1, marked=mark)
    verdict = ledger.verdict()
    assert (verdict.unmarked_duplicates, verdict.marked_duplicates) == (unmarked, marked)
    assert verdict.ok is (unmarked == 0) and verdict.delivered == 1


def test_the_loss_check_counts_a_repeated_error_report_as_a_duplicate() -> None:
    ledger = run(2)
    for marked in (False, False):
        ledger.reported(A, 1, 300, marked)
    for marked in (False, True):
        ledger.reported(A, 2, 300, marked)
    verdict = ledger.verdict()
    assert (verdict.unmarked_duplicates, verdict.marked_duplicates, verdict.reported) == (1, 1, 2)


def test_the_loss_check_counts_a_message_both_delivered_and_refused_as_a_duplicate() -> None:
    ledger = run(2, inbox="")
    arrive(ledger, 1, 2)
    ledger.reported(A, 1, 400, marked=False)
    ledger.reported(A, 2, 400, marked=True)
    verdict = ledger.verdict()
    assert (verdict.unmarked_duplicates, verdict.marked_duplicates) == (1, 1)


def test_the_loss_check_does_not_count_a_delivery_after_a_dead_letter_report_as_duplicate() -> None:
    """A parked message is reported and later replayed, so report and delivery are both expected."""
    ledger = run(1)
    ledger.reported(A, 1, 500, marked=False)
    arrive(ledger, 1)
    verdict = ledger.verdict()
    assert verdict.ok and verdict.marked_duplicates == 0


# ---- order ---------------------------------------------------------------------------------------


def test_the_order_check_considers_only_the_first_arrival_of_each_message() -> None:
    ledger = run(4)
    arrive(ledger, 1, 2)
    arrive(ledger, 1, 2, marked=True)
    arrive(ledger, 3, 4)
    arrive(ledger, 1, marked=True)
    verdict = ledger.verdict()
    assert verdict.disorder == verdict.marked_disorder == 0 and is_in_order(verdict)


def test_the_order_check_counts_each_overtaken_message_once() -> None:
    ledger = run(5)
    arrive(ledger, 5, 1, 2, 3, 4)
    assert ledger.verdict().disorder == 4
    assert ledger.verdict().examples["disorder"] == tuple(
        f"{A}_{number}" for number in (1, 2, 3, 4)
    )


def test_the_order_check_tolerates_and_counts_a_late_message_with_the_duplicate_flag() -> None:
    ledger = run(3)
    arrive(ledger, 1, 3)
    arrive(ledger, 2, marked=True)
    verdict = ledger.verdict()
    assert verdict.ok and (verdict.disorder, verdict.marked_disorder) == (0, 1)
    assert not is_in_order(verdict)


def test_the_redelivered_flag_excuses_a_late_arrival_but_not_a_duplicate_in_the_loss_check() -> (
    None
):
    ledger = run(3)
    arrive(ledger, 1, 3)
    ledger.received(A, 2, False, INBOX, redelivered=True)
    verdict = ledger.verdict()
    assert verdict.ok and (verdict.disorder, verdict.marked_disorder) == (0, 1)
    ledger.received(A, 3, False, INBOX, redelivered=True)
    assert ledger.verdict().unmarked_duplicates == 1, (
        "only the hub's own mark says that it may be a duplicate"
    )


def test_the_order_check_fails_if_a_flagged_duplicate_overtakes_an_unflagged_message() -> None:
    ledger = run(2)
    arrive(ledger, 2, marked=True)
    arrive(ledger, 1)
    assert ledger.verdict().disorder == 1


def test_the_order_check_is_separate_for_each_client_and_inbox() -> None:
    ledger = Ledger()
    for client in (A, B):
        for number, inbox in ((1, INBOX), (2, OTHER), (3, INBOX)):
            ledger.published(client, number, inbox)
            ledger.confirmed(client, number)
    for client, number, inbox in (
        (A, 1, INBOX), (B, 1, INBOX), (A, 3, INBOX), (B, 3, INBOX), (B, 2, OTHER), (A, 2, OTHER),
    ):  # fmt: skip
        ledger.received(client, number, False, inbox)
    assert ledger.verdict().ok and is_in_order(ledger.verdict())


def test_the_order_check_counts_reordered_refusals_separately_without_failing() -> None:
    ledger = run(4, inbox="")
    arrive(ledger, 1, 4)
    ledger.reported(A, 3, 300, marked=False)
    ledger.reported(A, 2, 501, marked=False)
    verdict = ledger.verdict()
    assert verdict.ok and is_in_order(verdict) and verdict.refused_disorder == 1


def test_the_order_check_ignores_dead_letter_reports() -> None:
    ledger = run(2)
    ledger.reported(A, 2, 500, marked=False)
    ledger.reported(A, 1, 500, marked=False)
    assert ledger.verdict().refused_disorder == 0


# ---- resends, strangers, wrong inboxes, altered bodies -------------------------------------------


def test_the_loss_check_treats_a_resend_as_a_separate_publish() -> None:
    """The broker stores message 2 but dies before the confirm, and the client resends it as 3."""
    ledger = run(1)
    ledger.published(A, 2, INBOX)
    ledger.resent(A, 3, INBOX)
    ledger.confirmed(A, 3)
    arrive(ledger, 1, 2, 3)
    verdict = ledger.verdict()
    assert verdict.ok
    assert (verdict.published, verdict.resent, verdict.confirmed, verdict.unconfirmed) == (
        2,
        1,
        2,
        1,
    )
    assert verdict.unmarked_duplicates == verdict.marked_duplicates == 0


def test_the_loss_check_counts_a_confirmed_resend_that_never_arrives_as_lost() -> None:
    ledger = run(1)
    arrive(ledger, 1)
    ledger.resent(A, 2, INBOX)
    ledger.confirmed(A, 2)
    assert ledger.verdict().faults == ("lost=1",)


def test_the_loss_check_rejects_a_reused_message_number() -> None:
    ledger = run(1)
    with pytest.raises(ValueError, match="number 1 twice"):
        ledger.published(A, 1)
    with pytest.raises(ValueError, match="number 1 twice"):
        ledger.resent(A, 1)


def test_the_loss_check_accepts_a_delivery_recorded_before_its_publish() -> None:
    ledger = Ledger()
    arrive(ledger, 1)
    assert ledger.verdict().faults == ("strangers=1",)
    ledger.published(A, 1, INBOX, digest=1)
    ledger.confirmed(A, 1)
    assert ledger.verdict().ok


def test_the_loss_check_fails_on_a_message_that_was_never_published() -> None:
    ledger = run(1)
    arrive(ledger, 1, 7, 7)
    ledger.reported(B, 1, 300, marked=False)
    assert ledger.verdict().faults == ("strangers=3",)


def test_the_loss_check_counts_a_message_in_the_wrong_inbox_as_misdelivered() -> None:
    ledger = run(1)
    arrive(ledger, 1, inbox=OTHER)
    assert ledger.verdict().faults == ("misdelivered=1",)


def test_the_loss_check_fails_when_an_invalid_message_is_delivered() -> None:
    ledger = run(2, inbox=REFUSED)
    arrive(ledger, 1)
    ledger.reported(A, 2, 300, marked=False)
    assert ledger.verdict().faults == ("misdelivered=1",)


def test_the_loss_check_fails_when_a_valid_message_is_refused_but_not_when_dead_lettered() -> None:
    ledger = run(2)
    ledger.reported(A, 1, 501, marked=False)
    ledger.reported(A, 2, 500, marked=False)
    assert ledger.verdict().faults == ("wrongly_refused=1",)


def test_the_loss_check_detects_an_altered_body() -> None:
    ledger = run(2)
    arrive(ledger, 1)
    ledger.received(A, 2, False, INBOX, digest=99)
    verdict = ledger.verdict()
    assert verdict.faults == ("altered=1",) and verdict.examples["altered"] == (f"{A}_2",)


def test_the_loss_check_skips_body_and_inbox_checks_when_none_was_recorded() -> None:
    ledger = Ledger()
    ledger.published(A, 1)
    ledger.confirmed(A, 1)
    ledger.received(A, 1, False, OTHER, digest=5)
    assert ledger.verdict().ok


# ---- the verdict itself --------------------------------------------------------------------------


def test_the_loss_check_gives_the_same_result_when_evaluated_twice() -> None:
    ledger = run(3)
    arrive(ledger, 2, 1)
    assert ledger.verdict() == ledger.verdict()


def test_the_loss_check_lists_a_limited_number_of_example_ids() -> None:
    verdict = run(1000).verdict()
    assert verdict.lost == 1000 and len(verdict.examples["lost"]) == EXAMPLES_MAX


def test_the_loss_check_result_has_a_counter_for_each_kind_of_fault() -> None:
    assert set(FAULTS) <= set(LedgerResult.__struct_fields__)


def test_the_loss_check_module_imports_no_io_and_no_router_code() -> None:
    """The ledger must be deterministic, and independent of the router that it checks."""
    imported: set[str] = set()
    for node in ast.walk(ast.parse(Path(module.__file__).read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            imported.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            imported.add(node.module or "")
    assert imported <= {"array", "collections", "collections.abc", "typing", "msgspec"}


def test_the_loss_check_accepts_a_report_about_an_unconfirmed_publish() -> None:
    ledger = Ledger()
    for number in (1, 2):
        ledger.published("a", number)
        ledger.reported("a", number, 501, False)
    ledger.confirmed("a", 1)
    verdict = ledger.verdict()
    assert (verdict.reported, verdict.reported_unconfirmed, verdict.ok) == (2, 1, True)


@pytest.mark.parametrize(
    "positions, disorder",
    [({1}, 0), ({1, 2}, 1), ({2}, 1)],
    ids=["a case passes a position", "a position passes a position", "a position passes a case"],
)
def test_the_order_check_lets_a_case_overtake_a_position_but_lets_no_position_overtake(
    positions: set[int], disorder: int
) -> None:
    ledger = run(2)
    for number in (2, 1):
        ledger.received(A, number, False, INBOX, is_position=number in positions)
    assert ledger.verdict().disorder == disorder
