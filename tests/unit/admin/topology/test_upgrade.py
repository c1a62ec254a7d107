"""The upgrade from the shared dispatch queues of release 2.0, on a model of a broker, interrupted
at every step."""

from collections.abc import Iterator
from datetime import timedelta
from itertools import islice

import pytest
from msgspec.structs import replace

from admin.topology import operations
from admin.topology.broker_state import Actual, ActualExchange, ActualQueue, ActualVhost
from admin.topology.diff import Plan, plan
from admin.topology.upgrade import undrained_queues
from router import names
from router.broker.objects import Binding
from router.broker.queues import entrance_policy
from router.core.directory.clients import Client
from router.core.directory.release_2_0 import COUNT_DELAY_SECONDS
from router.core.directory.version import Version
from tests.support.applied import applied
from tests.unit.admin.topology.support import AT, VHOST, A, B, config_in, version

CONFIG = config_in()
C = Client("fr.health.c.info")
SHARED_QUEUE_OF = {A: "dispatch.00", B: "dispatch.01", C: "dispatch.01"}
CLIENTS = tuple(SHARED_QUEUE_OF)
SHARED_QUEUES = ("dispatch.00", "dispatch.01", "dispatch.02")


def vhost_of_2_0(vhost: ActualVhost, messages: int | None) -> ActualVhost:
    """Return an applied vhost with shared dispatch queues in place of the clients' own."""
    own = {client.dispatch_queue for client in CLIENTS}
    bindings = {binding for binding in vhost.bindings if binding.queue not in own}
    bindings |= {Binding(names.SHARD_EXCHANGE, queue, queue) for queue in SHARED_QUEUES}
    for client, queue in SHARED_QUEUE_OF.items():
        bindings |= {Binding(names.ENTRANCE, queue, key) for key in client.publish_keys}
    queues = [queue for queue in vhost.queues if queue.name not in own]
    queues += [ActualQueue(name, messages=messages, consumers=2) for name in SHARED_QUEUES]
    return replace(vhost, queues=tuple(queues), bindings=frozenset(bindings))


def after(vhost: ActualVhost, operation: operations.Operation) -> ActualVhost:
    """Return a vhost as it is after an operation."""
    match operation:
        case operations.CreateQueue(queue=queue):
            made = ActualQueue(queue.name, arguments=queue.arguments, messages=0)
            return replace(vhost, queues=(*vhost.queues, made))
        case operations.CreateUpgradeExchange():
            made_exchange = ActualExchange(names.UPGRADE_EXCHANGE, "direct")
            others = [exchange for exchange in vhost.exchanges if exchange != made_exchange]
            return replace(vhost, exchanges=(*others, made_exchange))
        case operations.PutPolicy(policy=policy):
            return replace(
                vhost,
                policies=tuple(
                    policy if old.name == policy.name else old for old in vhost.policies
                ),
            )
        case operations.Bind(binding=binding):
            assert binding.queue in {queue.name for queue in vhost.queues}, operation
            assert binding.source in {exchange.name for exchange in vhost.exchanges}, operation
            return replace(vhost, bindings=vhost.bindings | {binding})
        case operations.Unbind(binding=binding):
            return replace(vhost, bindings=vhost.bindings - {binding})
        case operations.DeleteExchange(name=name):
            exchanges = tuple(exchange for exchange in vhost.exchanges if exchange.name != name)
            bindings = frozenset(binding for binding in vhost.bindings if binding.source != name)
            return replace(vhost, exchanges=exchanges, bindings=bindings)
        case operations.DeleteSharedQueue(name=name):
            assert [queue.messages for queue in vhost.queues if queue.name == name] == [0], (
                operation
            )
            queues = tuple(queue for queue in vhost.queues if queue.name != name)
            bindings = frozenset(binding for binding in vhost.bindings if binding.queue != name)
            return replace(vhost, queues=queues, bindings=bindings)
    raise AssertionError(f"the upgrade has no need of: {operation}")


class Hub:
    """A model of a release 2.0 hub, with a given number of messages in each shared queue."""

    def __init__(self, messages: int | None = 0) -> None:
        self.now = AT
        self.version = replace(
            version(*CLIENTS), has_client_queues=False, shared_queues={VHOST: SHARED_QUEUES}
        )
        self._applied = applied(CONFIG, self.version)
        self.vhost = vhost_of_2_0(self._applied.vhosts[VHOST], messages)

    @property
    def actual(self) -> Actual:
        return replace(self._applied, vhosts={**self._applied.vhosts, VHOST: self.vhost})

    def planned(self) -> tuple[Version, Plan]:
        shared_queues = undrained_queues(self.version, self.actual, self.now)
        wanted = self.version
        if not wanted.has_client_queues or wanted.shared_queues != shared_queues:
            wanted = replace(
                wanted, at=self.now, has_client_queues=True, shared_queues=shared_queues
            )
        return wanted, plan(CONFIG, wanted, self.version, self.actual)

    def steps(self) -> Iterator[None]:
        """Carry out one plan in the order of `hubex topology apply`, and yield after each step."""
        wanted, todo = self.planned()
        assert not todo.faults and not todo.lock_out
        steps: list[operations.Operation | Version] = [
            *todo.make,
            wanted,
            *todo.let_in,
            *todo.take_away,
        ]
        for step in steps:
            if isinstance(step, Version):
                self.version = step
            else:
                self.vhost = after(self.vhost, step)
            self._check_routes()
            yield

    def apply(self) -> int:
        """Carry out a plan, wait until the counts are fresh, and return the number of steps."""
        steps = len(list(self.steps()))
        self.now += timedelta(seconds=COUNT_DELAY_SECONDS)
        return steps

    def bound_to(self, exchange: str, key: str) -> list[str]:
        return [
            each.queue for each in self.vhost.bindings if (each.source, each.key) == (exchange, key)
        ]

    def queues_of(self, key: str) -> list[str]:
        """Return the dispatch queues that a publish on `hubsante` reaches."""
        queues = self.bound_to(names.ENTRANCE, key)
        if not queues and entrance_policy(names.UPGRADE_EXCHANGE) in self.vhost.policies:
            return self.bound_to(names.UPGRADE_EXCHANGE, key)
        return queues

    def _check_routes(self) -> None:
        for client, shared_queue in SHARED_QUEUE_OF.items():
            for key in client.publish_keys:
                (queue,) = self.queues_of(key)
                # Routers stop reading the shared queues once the version says that nothing enters
                # them.
                assert queue == client.dispatch_queue or (
                    queue == shared_queue and not self.version.has_client_queues
                )
        if entrance_policy(names.UPGRADE_EXCHANGE) in self.vhost.policies:
            assert names.UPGRADE_EXCHANGE in {exchange.name for exchange in self.vhost.exchanges}
        for queue in SHARED_QUEUES:
            assert self.bound_to(names.SHARD_EXCHANGE, queue), (
                "a retry of release 2.0 could not return"
            )

    def is_upgraded(self) -> bool:
        """Return whether the vhost equals a new hub's, except for the bindings for old retries."""
        new = self._applied.vhosts[VHOST]
        retries = {
            Binding(names.SHARD_EXCHANGE, names.UNKNOWN_QUEUE, queue) for queue in SHARED_QUEUES
        }
        return (
            self.planned() == (self.version, Plan())
            and not self.version.shared_queues
            and self.vhost.bindings == new.bindings | retries
            and {queue.name for queue in self.vhost.queues} == {queue.name for queue in new.queues}
            and (self.vhost.exchanges, self.vhost.policies) == (new.exchanges, new.policies)
        )


@pytest.mark.parametrize("interrupted_run", (0, 1))
def test_an_interrupted_upgrade_routes_each_key_to_one_queue_and_is_finished_by_the_next_run(
    interrupted_run: int,
) -> None:
    whole = Hub()
    steps = [whole.apply(), whole.apply()]
    assert whole.is_upgraded()
    for done in range(steps[interrupted_run]):
        hub = Hub()
        for _ in range(interrupted_run):
            hub.apply()
        list(islice(hub.steps(), done))
        hub.apply()
        hub.apply()
        assert hub.is_upgraded(), f"after {done} steps"


def test_an_upgrade_never_routes_a_moved_routing_key_back_to_a_shared_queue() -> None:
    hub, keys = Hub(), [key for client in CLIENTS for key in client.publish_keys]
    moved: set[str] = set()
    for _ in hub.steps():
        now_moved = {key for key in keys if hub.queues_of(key)[0] not in SHARED_QUEUES}
        assert now_moved >= moved
        moved = now_moved
    assert moved == set(keys)


@pytest.mark.parametrize("messages", (1, None), ids=("not empty", "not counted"))
def test_shared_queues_stay_in_the_directory_and_on_the_broker_until_they_are_empty(
    messages: int | None,
) -> None:
    hub = Hub(messages)
    for _ in range(3):
        hub.apply()
    assert hub.version.shared_queues == {VHOST: SHARED_QUEUES}
    assert hub.planned()[1] == Plan()
    hub.vhost = replace(
        hub.vhost, queues=tuple(replace(queue, messages=0) for queue in hub.vhost.queues)
    )
    hub.apply()
    assert hub.is_upgraded()


def test_an_upgrade_does_not_trust_a_queue_depth_measured_before_clients_were_rebound() -> None:
    hub = Hub()
    list(hub.steps())
    hub.now += timedelta(seconds=COUNT_DELAY_SECONDS - 1)
    assert hub.planned()[0].shared_queues == {VHOST: SHARED_QUEUES}


def test_empty_shared_queues_are_drained_beside_full_inboxes_unless_the_directory_is_lost() -> None:
    queues = (ActualQueue("dispatch.00", messages=0), ActualQueue(A.inboxes[0], messages=1))
    actual = Actual({VHOST: ActualVhost(VHOST, queues=queues)}, {})
    undrained = {VHOST: ("dispatch.00",)}
    later = AT + timedelta(seconds=COUNT_DELAY_SECONDS)
    assert undrained_queues(replace(version(A), shared_queues=undrained), actual, later) == {}
    assert undrained_queues(None, actual, later) == undrained


@pytest.mark.parametrize(
    ("has_client_queues", "source"),
    [(False, "tap"), (True, names.ENTRANCE), (True, names.SHARD_EXCHANGE)],
)
def test_an_empty_shared_queue_is_not_drained_while_messages_can_still_reach_it(
    has_client_queues: bool, source: str
) -> None:
    queues = (ActualQueue("dispatch.00", messages=0),)
    bindings = frozenset([Binding(source, "dispatch.00", "key")])
    actual = Actual({VHOST: ActualVhost(VHOST, queues=queues, bindings=bindings)}, {})
    before = replace(version(A), has_client_queues=has_client_queues)
    assert undrained_queues(before, actual, AT + timedelta(days=1)) == {VHOST: ("dispatch.00",)}


def test_an_upgrade_moves_the_clients_of_every_vhost() -> None:
    now = version(*CLIENTS, vhosts="vw")
    actual = applied(CONFIG, now)
    old = {name: vhost_of_2_0(actual.vhosts[name], 0) for name in "vw"}
    todo = plan(CONFIG, now, now, replace(actual, vhosts={**actual.vhosts, **old}))
    assert {each.vhost for each in todo.make if isinstance(each, operations.Unbind)} == {"v", "w"}
