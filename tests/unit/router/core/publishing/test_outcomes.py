"""Tests that the outcome table is complete and keeps its invariant.

session/test_flow runs the pipeline through each cell of the table.
"""

from itertools import product

import pytest

from router.core.publishing.outcomes import (
    SCOPES,
    TABLE,
    BrokerFailure,
    CircuitBreaker,
    Outcome,
    OutputKind,
    Scope,
    Step,
)

OF_THE_INPUT = (OutputKind.RETRY, OutputKind.PARK)
REPORTS = (OutputKind.REPORT, OutputKind.NOTICE)


def test_the_outcome_table_covers_every_kind_of_publish_and_every_outcome() -> None:
    assert set(TABLE) == set(product(OutputKind, Outcome))
    assert all(isinstance(step, Step) for step in TABLE.values())


@pytest.mark.parametrize("kind", OutputKind)
def test_only_a_confirm_completes_a_publish_and_only_a_nacked_or_returned_report_is_logged(
    kind: OutputKind,
) -> None:
    more_follows = kind in (OutputKind.PARK, OutputKind.RELAY, OutputKind.RECORD)
    assert TABLE[kind, Outcome.CONFIRMED] is (Step.PUBLISH_NEXT if more_follows else Step.DONE)
    for outcome in set(Outcome) - {Outcome.CONFIRMED}:
        step = TABLE[kind, outcome]
        assert step is not Step.DONE
        is_for_nobody = kind in REPORTS and outcome in (Outcome.NACKED, Outcome.RETURNED)
        assert (step in (Step.LOG_FULL, Step.LOG_MISSING)) is is_for_nobody


def test_an_error_report_whose_publish_fails_is_retried_or_held() -> None:
    assert [TABLE[kind, Outcome.FAILED] for kind in REPORTS] == [Step.RETRY, Step.HOLD]


def test_a_returned_message_is_refused_as_unroutable_and_a_nacked_one_is_retried() -> None:
    for kind in (OutputKind.FORWARD, OutputKind.RELAY):
        assert TABLE[kind, Outcome.RETURNED] is Step.REFUSE
        assert TABLE[kind, Outcome.NACKED] is Step.RETRY


@pytest.mark.parametrize("kind", (OutputKind.FORWARD, *REPORTS))
def test_a_confirm_timeout_on_an_inbox_opens_its_circuit_breaker(kind: OutputKind) -> None:
    assert TABLE[kind, Outcome.SILENT] is Step.OPEN_BREAKER


@pytest.mark.parametrize("kind", OF_THE_INPUT)
@pytest.mark.parametrize("outcome", (Outcome.SILENT, Outcome.RETURNED))
def test_an_unresponsive_or_missing_retry_queue_makes_the_session_reconnect(
    kind: OutputKind, outcome: Outcome
) -> None:
    assert TABLE[kind, outcome] is Step.RECONNECT


def test_a_full_retry_queue_leads_to_parking_and_a_full_parking_queue_to_an_error_report() -> None:
    assert TABLE[OutputKind.RETRY, Outcome.NACKED] is Step.PARK
    assert TABLE[OutputKind.PARK, Outcome.NACKED] is Step.RETURN_TO_SENDER


def test_every_kind_of_broker_failure_defines_what_must_be_restarted() -> None:
    assert set(SCOPES) == set(BrokerFailure)


def test_a_broker_alarm_restarts_nothing_and_a_channel_failure_restarts_only_one_consumer() -> None:
    assert SCOPES[BrokerFailure.BLOCKED] is Scope.NOTHING
    for failure in (
        BrokerFailure.CONSUMER_CANCELLED,
        BrokerFailure.CHANNEL_CLOSED,
        BrokerFailure.UNDELIVERABLE,
    ):
        assert SCOPES[failure] is Scope.PIPELINE


@pytest.mark.parametrize(
    "failure",
    (
        BrokerFailure.CONNECTION_LOST,
        BrokerFailure.HEARTBEAT_MISSED,
        BrokerFailure.SILENT,
        BrokerFailure.NOT_STORED,
    ),
)
def test_a_broker_timeout_or_lost_connection_restarts_the_session(failure: BrokerFailure) -> None:
    assert SCOPES[failure] is Scope.SESSION


# ---- circuit breakers ----------------------------------------------------------------------------


@pytest.mark.parametrize("failure", [Outcome.NACKED, Outcome.SILENT, Outcome.FAILED])
@pytest.mark.parametrize("success", [Outcome.CONFIRMED, Outcome.RETURNED])
def test_only_a_confirmed_or_returned_probe_closes_the_breaker_of_its_inbox(
    failure: Outcome, success: Outcome
) -> None:
    breaker = CircuitBreaker()
    breaker.open |= {"a", "b"}
    assert breaker.may_probe()
    breaker.probed("a", failure, 0.0)
    assert breaker.open == {"a", "b"} and breaker.may_probe()
    breaker.probed("a", success, 0.0)
    assert breaker.open == {"b"}


def test_the_circuit_breaker_allows_one_half_open_probe_at_a_time_across_all_inboxes() -> None:
    breaker = CircuitBreaker()
    breaker.open |= {"a", "b"}
    assert breaker.may_probe() and not breaker.may_probe()
    breaker.probed("a", Outcome.CONFIRMED, 0.0)
    assert breaker.may_probe()


@pytest.mark.parametrize(
    "outcome, seconds, meaning",
    (
        (Outcome.NACKED, 0.1, Outcome.NACKED),
        (Outcome.NACKED, 15, Outcome.FAILED),
        (Outcome.SILENT, 30, Outcome.FAILED),
    ),
)
def test_only_a_fast_nack_of_a_half_open_probe_is_taken_as_a_full_inbox(
    outcome: Outcome, seconds: float, meaning: Outcome
) -> None:
    assert CircuitBreaker().probed("a", outcome, seconds) is meaning
