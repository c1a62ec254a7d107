"""Defines the clients with which the bench loads a running hub. Does no I/O.

Invariant: the bench names no other client. Their ids are made here from a number, never from an
option or a certificate, and a directory allows such ids only to test clients.
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from router.core.directory.clients import Client, Format, force_of
from router.core.directory.version import Content, NotPossible
from router.names import BENCH_PREFIX

BENCH_LOGIN: Final = "hubex-bench"
BENCH_GROUP: Final = "hubex-bench"
CLIENTS_MAX: Final = 100
"""With this many, the login's permissions and bytes in flight stay within the broker's limits."""
ONE_IN: Final = 10
"""One client in ten reads XML, and another reads the second vhost, as in `bench.realistic_mix`."""


def bench_client(index: int) -> Client:
    """Return the client with this index, from 0, without its vhosts and logins."""
    return Client(
        f"{BENCH_PREFIX}c{index:02d}",
        "hubex bench",
        format=Format.XML if index % ONE_IN == 2 else Format.JSON,
        test=True,
        groups=(BENCH_GROUP,),
    )


def reads_second_vhost(index: int) -> bool:
    return index % ONE_IN == 1


def bench_ids(content: Content) -> list[str]:
    return [client.id for client in content.clients if client.is_bench]


def with_bench_clients(
    content: Content, count: int, vhosts: Sequence[str], logins: Sequence[str], hub_id: str
) -> Content:
    """Return the content with `count` clients of the bench, in place of any that it had.

    All send on the first vhost. Raises NotPossible.
    """
    if count % 2 or not 2 <= count <= CLIENTS_MAX:
        raise NotPossible(f"--bench takes an even number of clients, from 2 to {CLIENTS_MAX}")
    # Between two perimeters, the load would push real cases out of the hub's vehicle state.
    perimeters = {vhost.perimeter for vhost in content.vhosts if vhost.name in vhosts}
    if len(perimeters) != 1 or len(vhosts) > 2:
        raise NotPossible("--bench needs one --vhost, or two of the same perimeter")
    clients = [client for client in content.clients if not client.is_bench]
    force = force_of(hub_id).removesuffix(".")
    for index in range(count):
        own = tuple(dict.fromkeys(vhosts if reads_second_vhost(index) else vhosts[:1]))
        client = replace(bench_client(index), logins=tuple(logins), force=force)
        clients.append(replace(client, vhosts=own, receives=own[1:]))
    return replace(content, clients=tuple(clients))


def in_pairs(clients: Sequence[Client]) -> list[tuple[Client, Client]]:
    """Return (sender, recipient) pairs in which each two neighbours write to each other."""
    pairs = []
    for first, second in zip(clients[::2], clients[1::2], strict=False):
        pairs += [(first, second), (second, first)]
    return pairs
