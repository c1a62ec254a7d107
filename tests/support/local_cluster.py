"""Injects faults into a local cluster, and finds the node to aim them at."""

import signal
import urllib.error
import urllib.parse
from collections.abc import Sequence

import psutil

from deploy.local import LocalCluster, LocalClusterError, processes
from deploy.local.balancer import Balancer
from deploy.local.node import Node
from deploy.local.processes import Process, Service


def sigstop(service: Service) -> None:
    """Freeze a service: the kernel still accepts its connections, but nothing answers."""
    service.signal(signal.SIGSTOP)


def kill9_epmd(cluster: LocalCluster) -> None:
    """Kill every epmd with SIGKILL; `up` restarts them."""
    for epmd in cluster.epmds:
        epmd.kill9()


def reload_balancer(balancer: Balancer, enter: Sequence[str] = ()) -> Process:
    """Start a new HAProxy that takes over from the running one, and return the old process.

    `enter` is the command prefix of the balancer's network namespace.
    """
    (old,) = balancer.processes()
    running = psutil.Process(old.pid)
    command = [*enter, *running.cmdline(), "-sf", str(old.pid)]
    log = balancer.folder / "haproxy.log"
    processes.spawn(command, running.environ(), folder=balancer.folder, log=log)
    return old


def leader_of(cluster: LocalCluster, vhost: str, queue: str) -> Node:
    """Return the leader of a quorum queue or stream, as the first node to answer names it."""
    path = "/".join(urllib.parse.quote(part, safe="") for part in (vhost, queue))
    for node in cluster.nodes:
        try:
            found = node.api(f"queues/{path}")
            # For a stream, the API names the leader "node".
            return cluster.node(found.get("leader") or found["node"])
        except OSError, ValueError, KeyError:
            continue
    raise LocalClusterError(
        f"no node of {cluster.name} names the leader of {queue}: run `hubex local status`"
    )
