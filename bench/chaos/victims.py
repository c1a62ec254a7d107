"""Finds the victim of a fault, and the actions that inject and undo it.

The victim is found first and struck later, so that the time of the fault is exact. A signal to a
single victim goes through psutil, which checks that no other process has got its pid meanwhile.
"""

import contextlib
import signal
from collections import Counter
from collections.abc import Callable, Iterator
from typing import NamedTuple

import psutil

from bench.chaos.faults import FaultAction, FaultTarget, ScheduledFault, victims_among
from bench.chaos.power import PowerCuts
from bench.chaos.router import RouterUnderTest
from bench.private_hub.hub import BenchHub
from deploy.local import LocalCluster
from deploy.local.balancer import Balancer
from deploy.local.node import Node
from router.names import HUB_PREFIXES


class PreparedFault(NamedTuple):
    """A prepared fault: `strike` injects it, `mend` undoes it, and `check` runs after recovery."""

    who: str
    strike: Callable[[], None]
    mend: Callable[[], None]
    check: Callable[[], None] = lambda: None


def victims_of(cluster: LocalCluster) -> frozenset[FaultTarget]:
    """Return the possible victims in a hub on this cluster."""
    missing = {
        FaultTarget.BALANCER: cluster.balancer,
        FaultTarget.NODES: cluster.network,
        FaultTarget.NODE_LINK: cluster.network,
    }
    return victims_among(len(cluster.nodes)) - {
        victim for victim, part in missing.items() if part is None
    }


class Victims:
    """Finds victims among the processes of a router and its broker."""

    def __init__(
        self, cluster: LocalCluster, hub: BenchHub, router: RouterUnderTest, power: PowerCuts
    ) -> None:
        self._cluster = cluster
        self._hub = hub
        self._router = router
        self._power = power

    def whole(self) -> bool:
        """Return whether every node runs and sees the others, and the balancer uses all of them."""
        return self._cluster.status().serving and len(self._seen_least()[1]) == len(
            self._cluster.nodes
        )

    def make_whole(self) -> None:
        """Restart, one by one, the nodes that do not see the others. Raises LocalClusterError."""
        for _ in self._cluster.nodes:
            if self.whole():
                return
            self._seen_least()[0].kill9()
            self._cluster.up()

    def _seen_least(self) -> tuple[Node, set[str]]:
        """Return the node that sees the fewest running nodes, and the names of those it sees.

        A node that does not answer sees none.
        """
        found = [(node, node.running_peers()) for node in self._cluster.nodes]
        return min(found, key=lambda each: len(each[1]))

    def aim(self, fault: ScheduledFault) -> PreparedFault:
        """Find a fault's victim and prepare the fault.

        Preparing a power cut already changes the directory. Raises ManagementError if that fails,
        LocalClusterError, or ProcessLookupError if the victim is not running.
        """
        act = fault.kind.act
        router = self._router
        match fault.kind.victim:
            case FaultTarget.WORKER:
                workers = router.workers()
                if not workers:
                    raise ProcessLookupError("the router has no worker")
                # Its supervisor starts it again.
                return _signalled(act, workers[fault.choose(len(workers))])
            case FaultTarget.SUPERVISOR:
                return _signalled(act, router.running.pid, router.start)
            case FaultTarget.LINK:
                return _signalled(FaultAction.FREEZE, router.relay_pid)
            case FaultTarget.EVERYTHING:
                self._power.prepare()
                return PreparedFault(
                    "the site", self._power.cut, self._power.restore, self._power.check_directory
                )
            case FaultTarget.NODES | FaultTarget.NODE_LINK:
                return self._cut(fault)
            case FaultTarget.BALANCER:
                assert self._cluster.balancer is not None  # victims_of
                return _struck(act, self._cluster.balancer)
            case FaultTarget.LEADER | FaultTarget.FOLLOWER as which:
                return _struck(act, self._ranked()[-1 if which is FaultTarget.LEADER else 0])

    def _cut(self, fault: ScheduledFault) -> PreparedFault:
        nodes = self._cluster.nodes
        network = self._cluster.network
        assert network is not None  # victims_of
        index = fault.choose(len(nodes))
        one = nodes[index]
        others = [*nodes[index + 1 :], *nodes[:index]]
        single = fault.kind.victim is FaultTarget.NODE_LINK

        def cut() -> None:
            for other in others[:1] if single else others:
                network.partition(one.address, other.address)

        return PreparedFault(
            f"{one.short_name} from {others[0].short_name}" if single else one.name,
            cut,
            network.heal,
        )

    def _ranked(self) -> list[Node]:
        """Return the nodes in ascending order of how many of the hub's queues they lead."""
        leaders = self._cluster.leaders(self._hub.vhost)
        leads = Counter(node for queue, node in leaders.items() if queue.startswith(HUB_PREFIXES))
        return sorted(self._cluster.nodes, key=lambda node: leads[node.name])


def _signalled(
    act: FaultAction, pid: int, start_again: Callable[[], None] = lambda: None, who: str = ""
) -> PreparedFault:
    """Prepare to kill or freeze a process. Raises ProcessLookupError if it does not exist."""
    with _gone_as_lookup_error():
        victim = psutil.Process(pid)

    def send(number: signal.Signals) -> None:
        with _gone_as_lookup_error():
            victim.send_signal(number)

    def mend() -> None:
        if act is FaultAction.KILL:
            start_again()
        else:
            # The supervisor may have killed a frozen worker meanwhile.
            with contextlib.suppress(ProcessLookupError):
                send(signal.SIGCONT)

    number = signal.SIGKILL if act is FaultAction.KILL else signal.SIGSTOP
    return PreparedFault(who or f"pid {pid}", lambda: send(number), mend)


@contextlib.contextmanager
def _gone_as_lookup_error() -> Iterator[None]:
    try:
        yield
    except psutil.NoSuchProcess as error:
        raise ProcessLookupError(f"pid {error.pid} does not run") from None


def _struck(act: FaultAction, part: Node | Balancer) -> PreparedFault:
    found = part.processes()
    if not found:
        raise ProcessLookupError(f"{part.name} does not run")
    return _signalled(act, found[0].pid, part.start, part.name)
