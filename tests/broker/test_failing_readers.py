"""An inbox keeps the cases of a reader that fails
(docs/delivery/failures.md#a-reader-that-fails)."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest

from router.broker.monitor import Monitor
from router.broker.queues import DELIVERY_LIMIT, NACK_DELAY
from router.core.directory.clients import Client
from router.settings.sections import MIB
from tests.support.amqp import Closed
from tests.support.hub import Hub
from tests.support.messages import inner, position
from tests.support.needs import RABBITMQ_4_3
from tests.support.party import Party
from tests.support.policies import Policies
from tests.support.waiting import wait_until

FLEET, SAMU, ROOM = (f"fr.health.{name}" for name in ("fleet", "samu010", "room"))
INBOX = Client(ROOM).inbox("message")
LONG_DELAY = {"delayed-retry-min": 600_000, "delayed-retry-max": 600_000}
needs_4_3 = pytest.mark.needs(RABBITMQ_4_3)


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    clients = [Client(each) for each in (FLEET, SAMU, ROOM)]
    hub = make_hub(clients, workers={"count": 1}, topology={"inbox_max_bytes": 8 * MIB})
    hub.start()
    return hub


def wait_for_ready(hub: Hub, messages: int) -> None:
    wait_until(f"{messages} messages are ready", lambda: hub.admin.depth(INBOX) == messages)


def wait_for_delayed(hub: Hub, queue: str) -> None:
    monitor = Monitor(hub.management)
    wait_until("messages are delayed", lambda: monitor.ready_messages(hub.vhost, queue).delayed)


def send_cases(hub: Hub, count: int) -> list[bytes]:
    samu = hub.party(SAMU)
    cases = [samu.send(samu.message(ROOM)) for _ in range(count)]
    wait_for_ready(hub, count)
    return cases


def send_positions(hub: Hub, count: int) -> None:
    fleet = hub.party(FLEET)
    for _ in range(count):
        fleet.publish(position(FLEET, ROOM))
    assert fleet.amqp.confirm()
    wait_for_ready(hub, count)


@contextmanager
def giving_back(reader: Party, queue: str, by_nack: bool) -> Iterator[list[bytes]]:
    """Requeue every message in the background. Yield the bodies of the deliveries so far."""
    bodies: list[bytes] = []
    done = Event()

    def read() -> None:
        with reader.another_connection() as amqp:
            amqp.consume(queue, prefetch=250)
            while not done.is_set():
                if arrived := amqp.next(0.1):
                    bodies.append(arrived.body)
                    if by_nack:
                        amqp.nack(arrived)
                    else:
                        amqp.reject(arrived, requeue=True)

    with ThreadPoolExecutor() as pool:
        reading = pool.submit(read)
        try:
            yield bodies
        finally:
            done.set()
            reading.result()


def test_a_reader_that_restarts_many_times_gets_all_its_cases_in_order(hub: Hub) -> None:
    """The inbox begins with a delivery limit, which `apply` takes away while its cases wait."""
    old = hub.management.get("policies", hub.vhost, "hub-inbox")
    kept = {key: value for key, value in old["definition"].items() if key not in NACK_DELAY}
    old["definition"] = kept | {"delivery-limit": DELIVERY_LIMIT}
    hub.management.put("policies", hub.vhost, "hub-inbox", body=old)
    hub.management.put("policies", hub.vhost, "hub-partner", body=old | {"priority": 101})
    cases = send_cases(hub, 10)
    assert "hub-partner" in hub.apply()

    room = hub.party(ROOM)
    for _ in range(2 * DELIVERY_LIMIT):
        with room.another_connection() as crashing:
            crashing.consume(INBOX, prefetch=100)
            assert crashing.next()
        wait_for_ready(hub, len(cases))
    assert [each.body for each in room.take_many("message", len(cases))] == cases


@needs_4_3
def test_a_case_passes_the_positions_that_a_listener_keeps_nacking(hub: Hub) -> None:
    samu = hub.party(SAMU)
    send_positions(hub, 300)
    with giving_back(hub.party(ROOM), INBOX, by_nack=True) as bodies:
        wait_until("the listener has failed on each position", lambda: len(set(bodies)) == 300)
        case = samu.send(samu.message(ROOM))
        wait_until("the case arrives", lambda: case in bodies)
    assert bodies.index(case) <= 2 * 300


def nack_first(hub: Hub, count: int) -> None:
    """Stop as a library does: cancel, and nack what was prefetched."""
    with hub.party(ROOM).another_connection() as stopping:
        consumer = stopping.consume(INBOX, prefetch=count)
        prefetched = [stopping.next() for _ in range(count)]
        stopping.cancel(consumer)
        for each in prefetched:
            stopping.nack(each)
        stopping.depth(INBOX)


def delay_for_long(hub: Hub) -> None:
    policy = hub.management.get("policies", hub.vhost, "hub-inbox")
    policy["definition"] |= LONG_DELAY
    hub.management.put("policies", hub.vhost, "hub-inbox", body=policy)


def test_no_later_case_passes_those_that_a_reader_has_nacked_as_it_stopped(hub: Hub) -> None:
    cases = send_cases(hub, 30)
    nack_first(hub, 20)
    with hub.party(ROOM).another_connection() as amqp:
        assert [each.body for each in amqp.take_many(INBOX, len(cases))] == cases


@needs_4_3
def test_returned_messages_come_again_by_age_and_cases_before_positions(hub: Hub) -> None:
    """A library that cancels gives back the deliveries in flight before the older ones."""
    send_positions(hub, 5)
    samu = hub.party(SAMU)
    cases = [samu.send(samu.message(ROOM)) for _ in range(10)]
    wait_for_ready(hub, 15)
    with hub.party(ROOM).another_connection() as stopping:
        consumer = stopping.consume(INBOX, prefetch=15)
        prefetched = [stopping.next() for _ in range(15)]
        stopping.cancel(consumer)
        for number, each in enumerate(reversed(prefetched)):
            stopping.nack(each) if number % 2 else stopping.reject(each, requeue=True)
        stopping.depth(INBOX)
    positions = [each.body for each in prefetched if each.body not in cases]
    later_case = samu.send(samu.message(ROOM))

    with hub.party(ROOM).another_connection() as amqp:
        again = amqp.take_many(INBOX, 16)
    assert [each.body for each in again] == [*cases, *positions, later_case]


@needs_4_3
def test_a_reader_that_comes_back_with_a_smaller_prefetch_keeps_the_order(hub: Hub) -> None:
    samu = hub.party(SAMU)
    cases = [samu.send(samu.message(ROOM)) for _ in range(10)]
    for prefetch in (10, 3):
        wait_for_ready(hub, 10)
        with hub.party(ROOM).another_connection() as amqp:
            amqp.consume(INBOX, prefetch=prefetch)
            assert [amqp.next().body for _ in range(prefetch)] == cases[:prefetch]
    wait_for_ready(hub, 10)
    with hub.party(ROOM).another_connection() as amqp:
        assert [each.body for each in amqp.take_many(INBOX, 10)] == cases


@needs_4_3
def test_only_a_login_that_may_read_an_inbox_ends_its_delays(hub: Hub) -> None:
    delay_for_long(hub)
    cases = send_cases(hub, 2)
    with hub.party(ROOM).another_connection() as staying:
        staying.consume(INBOX)
        staying.nack(staying.next())
        assert staying.next().body == cases[1]
        with pytest.raises(Closed, match="403"):
            hub.party(SAMU).amqp.consume(INBOX)
        assert hub.admin.depth(INBOX) == 0
        hub.party(ROOM).receives(cases[0])


@needs_4_3
def test_a_subscription_does_not_wait_for_the_delays_of_a_queue_that_is_silent(hub: Hub) -> None:
    """The queue stays silent until the module has returned, or has waited as long as RabbitMQ."""
    program = f"""
        Name = {{resource, <<"{hub.vhost}">>, queue, <<"{INBOX}">>}},
        {{ok, Queue}} = rabbit_amqqueue:lookup(Name),
        {{ok, Login}} = rabbit_access_control:check_user_login(<<"{ROOM}">>, []),
        sys:suspend(amqqueue:get_pid(Queue)),
        Result = hubex_order:before_subscription(Name, Login, []),
        sys:resume(amqqueue:get_pid(Queue)),
        Result."""
    assert hub.cluster.ctl("eval", program).strip() == "timeout"
    (case,) = send_cases(hub, 1)
    hub.party(ROOM).receives(case)


def test_a_reader_that_sets_no_prefetch_is_given_only_100_positions(hub: Hub) -> None:
    send_positions(hub, 300)
    hub.party(ROOM).amqp.call("basic_consume", queue=INBOX, on_message_callback=lambda *_: None)
    wait_for_ready(hub, 200)


@pytest.mark.parametrize("by_nack", (False, True))
def test_a_message_requeued_in_a_loop_delays_no_other_client_and_is_reported_at_its_expiry(
    hub: Hub, by_nack: bool
) -> None:
    fleet, samu, room = map(hub.party, (FLEET, SAMU, ROOM))
    case = samu.message(room)
    with Policies(hub) as policies, giving_back(room, INBOX, by_nack) as bodies:
        policies.change(INBOX, "hub-inbox", **{"message-ttl": 8000})
        samu.send(case)
        wait_until("the loop runs", lambda: bodies)
        for _ in range(10):
            began = time.monotonic()
            fleet.receives(samu.send(samu.message(fleet)))
            assert time.monotonic() - began < 2
        assert case["distributionID"].encode() in samu.take("info").body
    assert by_nack or len(bodies) > 2 * DELIVERY_LIMIT


@needs_4_3
def test_delayed_messages_use_up_the_quota_of_their_sender_and_of_no_other(hub: Hub) -> None:
    fleet, samu, room = map(hub.party, (FLEET, SAMU, ROOM))

    def send_and_count_reports() -> int:
        body = fleet.message(room)
        inner(body)["createCase"]["freetext"] += ["x" * 400] * 30
        fleet.send(body)
        time.sleep(0.1)
        return hub.admin.depth(fleet.inbox("info"))

    with giving_back(room, INBOX, by_nack=True) as bodies:
        wait_until("the sender is refused", send_and_count_reports, 60)
        fleet.report(501)
        case = samu.send(samu.message(room))
        wait_until("another sender's case arrives", lambda: case in bodies)


@needs_4_3
def test_a_report_for_an_inbox_that_is_full_of_delayed_messages_is_logged_as_undeliverable(
    hub: Hub,
) -> None:
    samu = hub.party(SAMU)
    info = samu.inbox("info")

    def send_and_find_unreported() -> bool:
        samu.send(samu.message("fr.health.nobody"))
        time.sleep(0.5)
        return bool(hub.events("refused", unreported="inbox_full", unreported_to=SAMU))

    with Policies(hub) as policies, giving_back(samu, info, by_nack=True):
        policies.change(info, "hub-inbox", **LONG_DELAY, **{"max-length-bytes": 1})
        samu.send(samu.message("fr.health.nobody"))
        wait_for_delayed(hub, info)
        wait_until("a report is given up", send_and_find_unreported)
        assert hub.admin.depth(info) == 0


def nack_and_disconnect(hub: Hub) -> None:
    with hub.party(ROOM).another_connection() as polling:
        polling.nack(wait_until("the case is ready", lambda: polling.get(INBOX)))


@needs_4_3
def test_a_removal_keeps_a_client_that_has_just_nacked_a_case_unless_it_is_forced(hub: Hub) -> None:
    send_cases(hub, 1)
    nack_and_disconnect(hub)
    refused = hub.hubex("clients", "remove", ROOM, "--config", str(hub.config))
    assert f"{INBOX} holds 1 messages" in refused.stderr, refused

    nack_and_disconnect(hub)
    removed = hub.hubex("clients", "remove", ROOM, "--force", "--config", str(hub.config))
    assert f"1 messages of {INBOX} go back" in removed.stdout, removed
    assert b"rejected" in hub.party(SAMU).take("info").body


@needs_4_3
def test_a_move_counts_the_delayed_case_in_the_old_inbox(make_hub: Callable[..., Hub]) -> None:
    new_vhost = "failing-readers-new"
    others = [{"name": new_vhost, "pack": "v3"}]
    hub = make_hub([Client(SAMU), Client(ROOM)], workers={"count": 1}, other_vhosts=others)
    hub.start()
    send_cases(hub, 1)
    with giving_back(hub.party(ROOM), INBOX, by_nack=True):
        wait_for_delayed(hub, INBOX)
        options = ("--to", new_vhost, "--force", "--config", str(hub.config))
        moved = hub.hubex("clients", "move", ROOM, *options)
    assert "its old inboxes still hold 1 messages" in moved.stdout, moved


@needs_4_3
def test_the_runbook_takes_one_message_out_of_an_inbox_and_keeps_the_others_in_order(
    hub: Hub,
) -> None:
    def reject(distribution_id: str) -> str:
        done = hub.hubex("clients", "reject", ROOM, distribution_id, "--config", str(hub.config))
        return done.stdout + done.stderr

    samu, room = hub.party(SAMU), hub.party(ROOM)
    send_positions(hub, 20)
    fatal_id = f"{SAMU}_a12"
    # The first four ids resemble the fatal one: longer, shorter, in upper case, and ending with it.
    endings = ("a123", "a1", "A12", fatal_id, "a12", "b", "c", "d")
    cases = [samu.send(samu.message(ROOM, identifier=f"{SAMU}_{each}")) for each in endings]
    wait_for_ready(hub, 28)
    with room.another_connection() as crashing:
        crashing.consume(INBOX, prefetch=5)
        wait_for_ready(hub, 23)
    wait_for_ready(hub, 28)

    del cases[endings.index("a12")]
    assert f"is taken out of {INBOX}" in reject(fatal_id)
    assert f'"{fatal_id}"'.encode() in samu.take("info").body
    assert "was not found" in reject(fatal_id)

    later_case = samu.send(samu.message(ROOM))
    wait_for_ready(hub, 28)
    bodies = [each.body for each in room.take_many("message", 28)]
    assert bodies[:7] == cases
    assert later_case in bodies[7:9], "the search puts at most one position before later cases"
