"""The recorder's counters, as /metrics shows them."""

from pathlib import Path

import msgspec
import pytest
from prometheus_client import generate_latest

from router.conversions.convert import Side
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert
from router.core.routing.relay import convert_for_reader
from router.observe.events import MessageEvent, decode_event
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.support.counting import added_up
from tests.unit.router.conversions.making import whole
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    SAMU2,
    EasyPack,
    body,
    delivery,
    reference,
    rules,
    rules_between,
)


def test_counters_used_by_alerts_are_exported_as_zero_from_the_start(tmp_path: Path) -> None:
    log = EventLog(str(tmp_path / "log"))
    counts = Counts()
    Recorder(log, counts, 0, "v")
    log.close()
    text = generate_latest(added_up(counts)).decode()
    for series in (
        'hubex_messages_refused_total{code="500",vhost="v"}',
        'hubex_messages_retried_total{rung="hub.retry.60s",vhost="v"}',
        'hubex_messages_parked_total{reason="poison",vhost="v"}',
        'hubex_messages_parked_total{reason="unknown_key",vhost="v"}',
        'hubex_unreported_total{party="",recipient="",sender="other",vhost="v"}',
        'hubex_publishes_total{kind="forward",outcome="silent",vhost="v"}',
    ):
        assert f"\n{series} 0.0\n" in text, series


def test_the_refused_flag_and_progress_of_an_acknowledgement_are_in_its_log_line_and_event(
    tmp_path: Path,
) -> None:
    told: list[MessageEvent] = []
    log = EventLog(str(tmp_path / "log"), tee=lambda events: told.extend(map(decode_event, events)))
    recorder = Recorder(log, Counts(), 0, "v")
    for says in ({"refused": True, "step": "ERREUR"}, {}):
        taken = delivery(
            body(distributionKind="Ack", content=[reference(**says)]), SAMU.publish_keys[1]
        )
        taken.decision = decide(taken, rules(EasyPack()), NOW)
        recorder.settled(taken, 0.001)
    recorder.notice("info", "x", "not for the watch")
    assert log.close()
    refused, plain, _ = map(msgspec.json.decode, (tmp_path / "log").read_bytes().splitlines())
    assert (refused["hubex.ack_refused"], refused["hubex.ack_step"]) == (True, "ERREUR")
    assert not {"hubex.ack_refused", "hubex.ack_step"} & plain.keys()
    assert [(event.ack_refused, event.ack_step) for event in told] == [
        (True, "ERREUR"),
        (False, ""),
    ]


@pytest.mark.parametrize("target", (Side("v2"), Side("v3", "15-18")))
def test_a_negative_acknowledgement_is_still_logged_as_refused_after_conversion(
    tmp_path: Path, target: Side
) -> None:
    """Otherwise `hubex trace` and the watch would show a refused case as accepted."""
    in_force = rules_between(Side("v3"), target, (SAMU,), (SAMU2,))
    refusal = {"reference": {"distributionID": f"{SAMU2.id}_1", "refused": True, "step": "ERREUR"}}
    text = whole(refusal, SAMU.id, SAMU2.id, f"{SAMU.id}_2").replace(b'"Report"', b'"Ack"')
    taken = delivery(text, SAMU.publish_keys[1])
    decision = decide(taken, in_force, NOW)
    assert isinstance(decision, Convert)
    taken.decision = convert_for_reader(decision, None, in_force)
    log = EventLog(str(tmp_path / "log"))
    Recorder(log, Counts(), 0, "v").settled(taken, 0.001)
    assert log.close()
    line = msgspec.json.decode((tmp_path / "log").read_bytes())
    assert line["hubex.converted"] == f"v3 15-15 > {target}"
    assert (line["hubex.ack_refused"], line["hubex.ack_step"]) == (True, "ERREUR")
