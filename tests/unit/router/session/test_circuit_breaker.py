"""Tests of an inbox that does not confirm: one message at a time probes it, others are retried."""

import pytest

from router.core.directory.clients import Client
from router.core.publishing.outcomes import BrokerFailure, Outcome, OutputKind
from router.core.routing.delivery import UndeliverableReason
from tests.unit.router.core.making import SAMU, SAMU2, SDIS, EasyPack, rules, when
from tests.unit.router.session.stage import Stage, identifiers, message

INBOX = SDIS.inboxes[0]
INFO = SAMU.inbox("info")


def test_an_open_circuit_breaker_sends_one_message_as_a_probe_and_retries_the_others(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INBOX)
    stage.deliver(stage.pipelines[0], message("a"), message("b"), message("c", recipient=SAMU2))
    (probe,) = stage.probes
    assert probe.delivery.possible_duplicate and probe.queue == INBOX
    assert stage.kinds == ["retry", "forward"]
    assert stage.published[0].headers["x-hub-history"].endswith(" inbox_silent;")
    assert not stage.published[1].possible_duplicate
    stage.confirm(2, multiple=True)
    assert stage.acked == []
    stage.end_probe(probe, Outcome.CONFIRMED)
    assert stage.acked == [(1, 3, True)]
    stage.deliver(stage.pipelines[0], message("d"))
    assert stage.last.kind == "forward" and not stage.last.possible_duplicate


def test_the_confirm_latency_of_a_half_open_probe_is_measured_from_its_start(stage: Stage) -> None:
    stage.breaker.open.add(INBOX)
    stage.deliver(stage.pipelines[0], message("a"))
    stage.now += 3.0
    stage.end_probe(stage.probes[0], Outcome.CONFIRMED)
    assert stage.outcomes == [(OutputKind.FORWARD, Outcome.CONFIRMED, 3.0)]


def test_a_confirmed_probe_acknowledges_nothing_if_its_consumer_channel_was_replaced(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INBOX)
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"))
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    stage.end_probe(stage.probes[0], Outcome.CONFIRMED)
    assert stage.acked == []


def test_a_report_for_an_inbox_with_an_open_breaker_avoids_the_shared_publish_channel(
    stage: Stage,
) -> None:
    """The outputs of an inbox with an open breaker count as nacked until a probe is confirmed;
    reports are outputs. A silent info inbox would otherwise end the connection every 30 s for as
    long as its client sends bad messages.
    """
    stage.breaker.open.add(INFO)
    stage.deliver(
        stage.pipelines[0],
        message("a", dateTimeExpires=when(-1)),
        message("b", dateTimeExpires=when(-1)),
    )
    assert INFO not in [publish.key for publish in stage.published]


def test_a_parking_report_for_an_inbox_with_an_open_breaker_avoids_the_shared_publish_channel(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INFO)
    stage.deliver(
        stage.pipelines[0], message("a"), redelivered=True, headers={"x-delivery-count": 8}
    )
    assert "park" in stage.kinds
    assert INFO not in [publish.key for publish in stage.published]


def test_with_its_breaker_open_an_inbox_gets_one_report_as_a_probe_and_others_are_retried(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INFO)
    stage.deliver(stage.pipelines[0], *(message(name, dateTimeExpires=when(-1)) for name in "abc"))
    (probe,) = stage.probes
    assert probe.queue == INFO and probe.delivery.possible_duplicate
    assert stage.kinds == ["retry", "retry"] and identifiers(stage.published) == ["b", "c"]
    stage.confirm(2, multiple=True)
    assert stage.acked == []
    stage.end_probe(probe, Outcome.CONFIRMED)
    assert stage.acked == [(1, 3, True)]


@pytest.mark.parametrize("outcome", (Outcome.NACKED, Outcome.SILENT, Outcome.FAILED))
def test_a_refused_message_is_retried_when_the_probe_carrying_its_report_fails(
    stage: Stage, outcome: Outcome
) -> None:
    stage.breaker.open.add(INFO)
    stage.not_running.add(INFO)
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)))
    stage.end_probe(stage.probes[0], outcome)
    assert stage.kinds == ["retry"] and stage.acked == []
    stage.confirm(1)
    assert stage.acked == [(1, 1, True)]


def test_a_report_returned_during_a_half_open_probe_is_logged_as_undeliverable(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INFO)
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)))
    stage.end_probe(stage.probes[0], Outcome.RETURNED)
    assert stage.published == [] and stage.acked == [(1, 1, True)]
    assert stage.unreported == [(SAMU.id, UndeliverableReason.NO_INBOX)]


def test_the_report_about_a_returned_message_is_sent_as_a_probe_if_its_inboxs_breaker_is_open(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INFO)
    stage.deliver(stage.pipelines[0], message("a", recipient="fr.health.nowhere"))
    stage.give_back(stage.last)
    (probe,) = stage.probes
    assert probe.queue == INFO and stage.kinds == ["forward"] and stage.acked == []
    stage.end_probe(probe, Outcome.CONFIRMED)
    assert stage.acked == [(1, 1, True)]


def test_silent_inboxes_open_their_breakers_together_so_that_one_reconnect_is_enough(
    stage: Stage,
) -> None:
    """All unresponsive inboxes are detected at once, so delivery counts grow by two at most."""
    pipeline = stage.pipelines[0]
    clients = [f"fr.health.s{at}" for at in range(30)]
    stage.replace_rules(rules(EasyPack(), (SAMU, *map(Client, clients))))
    stage.deliver(
        pipeline, *(message(str(at), recipient=client) for at, client in enumerate(clients))
    )
    stage.now += 31
    for output in stage.late():
        stage.finish(output, Outcome.SILENT)
    assert stage.broken == [BrokerFailure.SILENT] * 30 and len(stage.breaker.open) == 30
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    before = len(stage.published)
    stage.deliver(
        pipeline,
        *(message(str(at), recipient=client) for at, client in enumerate(clients)),
        redelivered=True,
    )
    assert {publish.kind for publish in stage.published[before:]} == {"retry"} and len(
        stage.probes
    ) == 1
    for publish in stage.published[before:]:
        stage.confirm(publish.number)
    assert stage.late(-1000) == []


@pytest.mark.parametrize("waited_seconds, is_open", ((1.0, False), (15.0, True)))
def test_a_slow_nack_opens_the_circuit_breaker_without_a_reconnect(
    stage: Stage, waited_seconds: float, is_open: bool
) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    stage.now += waited_seconds
    stage.confirm(1, stored=False)
    assert (INBOX in stage.breaker.open) is is_open
    assert stage.kinds == ["forward", "retry"] and stage.broken == []
