"""Describes where clients connect to a single local node, if not at the node's usual place."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Entrance:
    """An AMQP listener on `address` and `port`, which clients reach under the name `host`.

    This is the only listener of a local cluster that may be beyond loopback
    (docs/reference/ports.md). The cluster does not store it, so a later `hubex local up` never
    opens it again.
    """

    address: str
    port: int
    host: str
