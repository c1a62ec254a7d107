"""`hubex watch` beside a real hub: what waits for its acknowledgement, through kills and restarts of the watch."""

import json
import signal
from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.core.clients import Client, Format
from router.settings.config import load_config
from tests.support.collector import Collector
from tests.support.hub import FENCE, A, Hub, S, started, wait_until
from tests.support.waiting import PATIENCE_SECONDS
from tests.support.watch import Watch

CLIENTS = (Client(A), Client(S, format=Format.JSON), Client(FENCE))


@pytest.fixture(scope="module")
def collector() -> Iterator[Collector]:
    with Collector() as running:
        yield running


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory, collector: Collector) -> Iterator[Hub]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost="watched", otlp={"url": collector.url}) as running:
        running.apply()
        running.start()
        yield running
        running.remove()


@pytest.fixture(scope="module")
def watch(hub: Hub) -> Iterator[Watch]:
    watch = Watch(hub)
    watch.start()
    yield watch
    watch.kill()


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


def test_it_knows_what_waits_whatever_happens_to_it(hub: Hub, watch: Watch) -> None:
    first = deliver(hub)
    a, third = hub.party(A), hub.party(FENCE)
    a.receives(third.send(third.message(a, kind="Ack", about=first)), "ack")  # whose message it was not
    watch.wait_pair(1, 0)  # taken and settled by its recipient: in no inbox, and not acknowledged for all that
    acknowledge(hub, first)
    watch.wait_pair(0, 1)
    second = deliver(hub)
    watch.wait_pair(1, 1)
    watch.kill()
    third = deliver(hub)
    acknowledge(hub, second)
    watch.start()
    watch.wait_pair(1, 2)
    acknowledge(hub, third)
    watch.wait_pair(0, 3)
    assert hub.metric("hubex_events_dropped_total") == 0


def test_its_metrics_name_nobody(watch: Watch) -> None:
    text = watch.get("/metrics")
    assert "hubex_watch_connected 1.0" in text and "hubex_watch_waiting{" in text
    assert A not in text and S not in text


def test_a_message_that_was_rejected_and_is_sent_again_waits(hub: Hub, watch: Watch) -> None:
    a, fence = hub.party(A), hub.party(FENCE)
    body = fence.message(a)
    fence.send(body)
    a.take("message", settle="reject")
    fence.reported(500, body["distributionID"])
    a.receives(fence.send(body), marked=True)

    def stages() -> int:
        done = hub.hubex("trace", body["distributionID"], "--json", "--config", str(hub.config))
        return len(json.loads(done.stdout)["stages"]) if done.stdout and not done.stderr else 0

    wait_until("the watch has all its events", lambda: stages() == 6)
    assert [pair["in_inbox"] for pair in watch.page()["pairs"] if pair["sender"] == FENCE] == [1]


def test_trace_follows_through_the_watch_even_with_elasticsearch_set(hub: Hub, watch: Watch) -> None:
    identifier = deliver(hub)
    wait_until("the watch has it", lambda: '"forwarded"' in watch.get(f"/events?id={identifier}"))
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
            assert (taken["what"], forwarded["queue"]) == ("received and checked", hub.party(A).inbox("ack"))
            assert forwarded["duration_ms"] > 0 and "/worker-" in forwarded["replica"]
            command.send_signal(signal.SIGINT)
            assert command.wait(PATIENCE_SECONDS) == 130
            assert command.stdout.read() == "" and "Traceback" not in command.stderr.read()


def test_a_trace_context_is_passed_on_and_its_message_is_a_span(hub: Hub, watch: Watch, collector: Collector) -> None:
    a, s = hub.party(A), hub.party(S)
    trace_id, parent_id = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
    context = {"traceparent": f"00-{trace_id}-{parent_id}-01", "tracestate": "editor=00f067aa0ba902b7"}
    assert context.items() <= a.receives(s.send(s.message(a), headers=context)).headers.items()
    (span,) = wait_until("its span", lambda: [span for span in collector.spans() if span.trace_id.hex() == trace_id])
    assert (span.name, span.parent_span_id.hex()) == ("hub forwarded", parent_id)
    assert "\nhubex_watch_spans_lost_total 0.0\n" in watch.get("/metrics")


# A gap makes the watch forget what waits, so the tests that may cause one come last.


def published(hub: Hub) -> None:
    """Wait until the broker has every event of the log."""

    def is_done() -> bool:
        logged = [line for line in hub.events() if line["event"] != "notice"]
        return hub.metric("hubex_events_published_total") == len(logged)

    wait_until("all events are confirmed", is_done)


def test_events_wait_in_the_workers_while_their_queue_is_missing(hub: Hub, watch: Watch) -> None:
    hub.management.delete("queues", load_config(hub.config, {}).hub.vhost, "hub.events")
    identifier = deliver(hub)
    hub.wait_event("forwarded", distribution_id=identifier)
    assert "hub.events" in hub.apply()
    wait_until("the watch has it", lambda: '"forwarded"' in watch.get(f"/events?id={identifier}"))
    assert hub.metric("hubex_events_dropped_total") == 0


def test_after_a_gap_nothing_is_called_late(hub: Hub, watch: Watch) -> None:
    """Whatever waited may have been acknowledged in the gap."""
    watch.kill()
    hub.wait_event("forwarded", distribution_id=deliver(hub))
    published(hub)
    queue = ("queues", load_config(hub.config, {}).hub.vhost, "hub.events")
    hub.management.delete(*queue)  # as if it had overflowed
    hub.apply()
    watch.start()
    acknowledge(hub, deliver(hub))
    wait_until("it has noticed", lambda: "hubex_watch_forgotten_total 0.0" not in watch.get("/metrics"))
    wait_until("nothing waits", lambda: all(not pair["in_inbox"] for pair in watch.page()["pairs"]))


def test_it_ends_when_told(watch: Watch) -> None:
    assert watch.process is not None
    watch.process.send_signal(signal.SIGTERM)
    assert watch.process.wait(PATIENCE_SECONDS) == 0
