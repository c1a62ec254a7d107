"""Defines what a broker node reports about itself: its state, and that of the hub's Erlang modules.

`Monitor.nodes` (`monitor.py`) fetches these reports.
"""

from typing import Final

import msgspec
from msgspec import Struct

GUARD: Final = "hubex_guard"
"""The name of the hub's Erlang application on each broker node.

A node publishes its report (see `Guard`) as JSON in the description of this application
(deploy/rabbitmq/hubex/hubex_node.erl).
"""


class Lack(Struct, frozen=True):
    """The queues and streams of a vhost that have no replica on a node.

    `count` is their number, and `first` is the name of the first.
    """

    count: int
    first: str


class RevocationList(Struct, frozen=True):
    """A certificate revocation list on a broker node.

    `ends` is its expiry, in seconds since 1970. If the file cannot be read, `ends` is 0 and
    `authority` is empty.
    """

    file: str
    authority: str
    ends: int
    refusal: str = ""
    """The reason why the node does not use this list; "" if the list is in force."""
    is_tried: bool = True
    """False if the node could not test the list, as it knows no valid authority of this name."""
    part: tuple[str, ...] = ()
    """The distribution point, if the list covers only the certificates that name it."""
    has_deltas: bool = False
    is_of_partner: bool = False
    """Whether a link trusts the list's signer, and ca.pem does not. Such a list needs no test."""


class Revocations(Struct, frozen=True):
    """The result of a node's check of its certificate revocation lists.

    `failed` is the reason why the last `hubex pki fetch` failed, or "".
    """

    lists: tuple[RevocationList, ...]
    failed: str
    locked_out: tuple[str, ...] = ()
    """The authorities whose certificates fail a trial TLS handshake."""
    turned_away: tuple[str, ...] = ()
    """The authorities for which no list was found when a real certificate was recently checked."""
    revoked: tuple[str, ...] = ()
    """The authorities that a higher authority has revoked."""
    by_another_key: tuple[str, ...] = ()
    """The authorities whose certificates may be checked against the wrong revocation list.

    That list belongs to an authority with the same name but another key.
    """
    authorities: tuple[bytes, ...] = ()
    """The authorities' certificates that the sources have but ca.pem lacks, in DER."""
    is_judge: bool = True
    """Whether the node's TLS listeners and its links act on the result of this check."""


class NodeCertificates(Struct, frozen=True):
    """The certificates of a node's server.pem, ca.pem and cluster.pem, in DER."""

    server: tuple[bytes, ...] = ()
    trusted: tuple[bytes, ...] = ()
    cluster: tuple[bytes, ...] = ()
    links: dict[str, tuple[bytes, ...]] = {}
    """Those with which the hub's links log in at their partners, by the path of their file."""


class Guard(Struct, frozen=True):
    """The report of the hub's Erlang modules on one broker node.

    `peers` are the nodes that this node is connected to. `closed` maps each user that the node has
    disconnected in the last five minutes to the time of that, in seconds since 1970.
    """

    accepts_amqp10: bool
    peers: frozenset[str]
    has_cluster_tls: bool
    broken: dict[str, str]
    """The reason for each module that does not work, by the name of the module."""
    modules: str = ""
    """The digest of the modules' sources at the node's start; "" if the node gives none."""
    closed: dict[str, int] = {}
    administrators: dict[str, frozenset[str]] = {}
    """The tags of each user who administers the whole broker, by user name."""
    lacks: dict[str, Lack] | None = None
    """The queues without a replica on this node, by vhost.

    It is None if the broker has a single node, or if the node has not checked yet.
    """
    revocations: Revocations | None = None
    """The state of the node's revocation lists; None if it does not use a folder of lists."""
    certificates: NodeCertificates = NodeCertificates()
    partners: tuple[bytes, ...] | None = None
    """The certificates of the chains of the links' partners, in DER; None until it has told."""


class Application(Struct, frozen=True):
    """An Erlang application that runs on a node."""

    name: str
    description: str = ""


class ListedNode(Struct, frozen=True):
    """A node of the cluster. `running` is also False if the answering node cannot reach it."""

    name: str
    running: bool = False
    being_drained: bool = False
    mem_alarm: bool = False
    disk_free_alarm: bool = False
    partitions: tuple[str, ...] = ()
    applications: tuple[Application, ...] = ()
    """The node's Erlang applications; empty until the node has reported its statistics."""

    def guard(self) -> Guard | None:
        """Return the report of the hub's Erlang modules, or None if it is absent or unreadable."""
        facts = next((each.description for each in self.applications if each.name == GUARD), "")
        try:
            return msgspec.json.decode(facts, type=Guard)
        except msgspec.MsgspecError:
            return None
