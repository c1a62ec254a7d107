"""`hubex watch` beside a real hub: what waits for its acknowledgement, through kills and restarts
of the watch."""

import json
import signal
from collections.abc import Iterable, Iterator
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.broker.objects import SEGMENT_BYTES
from router.core.directory.clients import Client, Format
from router.core.protocol.overdue import Deadline, Reason
from router.names import EVENTS
from router.settings.config import load_config
from tests.support.amqp import Amqp, Properties
from tests.support.collector import Collector
from tests.support.hub import FENCE, A, Hub, S, started, wait_until
from tests.support.pages import page
from tests.support.waiting import PATIENCE_SECONDS
from tests.support.watch import Watch
from watch.stream.listening import BARRIER_PREFIX

CLIENTS = (Client(A), Client(S, format=Format.JSON), Client(FENCE))


@pytest.fixture(scope="module")
def collector() -> Iterator[Collector]:
    with Collector() as running:
        yield running


@pytest.fixture(scope="module")
def hub(
    cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory, collector: Collector
) -> Iterator[Hub]:
    options: dict[str, Any] = {
        "vhost": "watched",
        "deadlines": [Deadline("RC-EDA", 3600)],
        "otlp": {"url": collector.url},
    }
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, **options) as running:
        running.apply()
        running.start()
        yield running
        running.remove()


@pytest.fixture(scope="module")
def watch(hub: Hub) -> Iterator[Watch]:
    with Watch(hub) as watch:
        watch.start()
        yield watch


def deliver(hub: Hub) -> str:
    """A message of A in the hands of S; its id."""
    a, s = hub.party(A), hub.party(S)
    payload = a.send(a.message(s))
    s.receives(payload)
    identifier: str = json.loads(payload)["distributionID"]
    return identifier


def acknowledge(hub: Hub, identifier: str) -> None:
    a, s = hub.party(A), hub.party(S)
    a.receives(s.send(s.message(a, kind="Ack", about=identifier)), "ack")


def test_the_delivery_watch_keeps_track_of_unacknowledged_cases_across_kills_and_restarts(
    hub: Hub, watch: Watch
) -> None:
    first = deliver(hub)
    a, third = hub.party(A), hub.party(FENCE)
    # Whose message it was not.
    a.receives(third.send(third.message(a, kind="Ack", about=first)), "ack")
    watch.wait_verdict(
        S, cases=1, messages=0
    )  # taken and settled by its recipient: in no inbox, and not acknowledged for all that
    acknowledge(hub, first)
    watch.wait_verdict(S, cases=0)
    second = deliver(hub)
    watch.wait_verdict(S, cases=1)
    watch.kill()
    third = deliver(hub)
    acknowledge(hub, second)
    watch.start()
    watch.wait_stored(third)
    watch.wait_verdict(S, cases=1)
    acknowledge(hub, third)
    watch.wait_verdict(S, cases=0)
    assert [day.acknowledged for day in watch.api.summary().clients if day.client == S] == [3]
    assert hub.metric("hubex_events_dropped_total") == 0


def test_the_public_metrics_of_the_delivery_watch_name_only_clients_with_a_problem(
    hub: Hub, watch: Watch
) -> None:
    hub.party(FENCE).close()
    watch.wait_verdict(FENCE, Reason.NOT_CONNECTED)
    text = page(watch.port, "/metrics")[1]
    (series,) = (line for line in text.splitlines() if line.startswith("hubex_client_waiting{"))
    assert (
        f'client="{FENCE}"' in series
        and 'reason="not_connected"' in series
        and series.endswith(" 0.0")
    )
    assert A not in text and S not in text and watch.is_active


def test_the_delivery_watch_tracks_a_message_that_was_rejected_and_then_sent_again(
    hub: Hub, watch: Watch
) -> None:
    a, fence = hub.party(A), hub.party(FENCE)
    body = fence.message(a)
    fence.send(body)
    a.take("message", settle="reject")
    fence.reported(500, body["distributionID"], marked=True)
    a.receives(fence.send(body), marked=True)

    def stages() -> int:
        done = hub.hubex("trace", body["distributionID"], "--json", "--config", str(hub.config))
        is_from_watch = done.stdout and len(done.stderr.splitlines()) == 1  # only the period
        return len(json.loads(done.stdout)["stages"]) if is_from_watch else 0

    wait_until("the watch has all its events", lambda: stages() == 6)
    watch.wait_verdict(A, cases=1)


def test_trace_follow_uses_the_delivery_watch_even_when_elasticsearch_is_configured(
    hub: Hub, watch: Watch
) -> None:
    identifier = deliver(hub)
    watch.wait_stored(identifier)
    arguments = ("trace", identifier, "--follow", "--json", "--config", str(hub.config))
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("HUBEX_ELASTICSEARCH__URL", "http://127.0.0.1:1")
        with started(*arguments) as command:
            assert command.stdout is not None and command.stderr is not None
            assert command.stderr.readline() == f"hubex: following {identifier}\n"
            assert json.loads(command.stdout.readline())["outcome"] == "delivered"
            deliver(hub)  # a stranger, which is not shown
            acknowledge(hub, identifier)
            taken, forwarded = (json.loads(command.stdout.readline()) for _ in range(2))
            assert (taken["what"], forwarded["queue"]) == (
                "received and checked",
                hub.party(A).inbox("ack"),
            )
            assert forwarded["duration_ms"] > 0 and "/worker-" in forwarded["replica"]
            command.send_signal(signal.SIGINT)
            assert command.wait(PATIENCE_SECONDS) == 130
            assert command.stdout.read() == "" and "Traceback" not in command.stderr.read()


def test_a_traceparent_header_is_forwarded_and_the_message_is_exported_as_a_span(
    hub: Hub, watch: Watch, collector: Collector
) -> None:
    a, s = hub.party(A), hub.party(S)
    trace_id, parent_id = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
    context = {
        "traceparent": f"00-{trace_id}-{parent_id}-01",
        "tracestate": "editor=00f067aa0ba902b7",
    }
    assert context.items() <= a.receives(s.send(s.message(a), headers=context)).headers.items()
    (span,) = wait_until(
        "its span", lambda: [span for span in collector.spans() if span.trace_id.hex() == trace_id]
    )
    assert (span.name, span.parent_span_id.hex()) == ("hub forwarded", parent_id)
    assert "\nhubex_watch_spans_lost_total 0.0\n" in watch.get("/metrics")


def write_entries(hub: Hub, keys: Iterable[str], body: bytes = b"") -> None:
    """Write to the stream of events."""
    cluster = hub.cluster
    login = hub.bench.config.hub.vhost, cluster.admin_user, cluster.admin_password
    with Amqp(cluster.address, cluster.amqp_port, *login) as amqp:
        for key in keys:
            amqp.publish(EVENTS, key, body, Properties())
            assert amqp.confirm()


def test_the_delivery_watch_reports_no_lost_events_when_the_stream_starts_a_new_segment(
    hub: Hub, watch: Watch
) -> None:
    write_entries(hub, [f"{BARRIER_PREFIX}ballast"] * 20, bytes(SEGMENT_BYTES // 8))
    watch.wait_stored(deliver(hub))
    assert "events were lost" not in hub.output.read_text()


def test_after_losing_events_the_delivery_watch_stops_awaiting_messages_gone_from_an_inbox(
    hub: Hub, watch: Watch
) -> None:
    """It may have been acknowledged in the gap."""
    watch.wait_stored(deliver(hub))
    wait_until("a case waits", lambda: watch.wait_verdict(S).cases)
    # A worker whose second batch is missing.
    write_entries(hub, ("elsewhere/0.a:1:0:0", "elsewhere/0.a:3:0:0"))
    watch.wait_verdict(S, cases=0)
    assert "events were lost" in hub.output.read_text()


def test_workers_buffer_events_until_their_deleted_stream_is_recreated(
    hub: Hub, watch: Watch
) -> None:
    hub.management.delete("queues", load_config(hub.config, {}).hub.vhost, EVENTS)
    identifier = deliver(hub)
    hub.wait_event("forwarded", distribution_id=identifier)
    assert "hub.events" in hub.apply()
    watch.wait_stored(identifier)
    assert hub.metric("hubex_events_dropped_total") == 0


def test_the_delivery_watch_exits_cleanly_on_sigterm(watch: Watch) -> None:
    assert watch.process is not None
    watch.process.send_signal(signal.SIGTERM)
    assert watch.process.wait(PATIENCE_SECONDS) == 0
