"""Every question that a running router asks the management API. It asks as the monitoring user, and
changes nothing.

Each request names the columns that it uses: with 300 clients the whole list of queues has 1.5 MB.
Every method blocks, and raises ManagementError.
"""

import time
from collections.abc import Collection
from typing import Any, Final, TypeVar

import msgspec
from msgspec import Struct

from router.broker.management import (
    SHORT_TIMEOUT_SECONDS,
    Management,
    NotFound,
    Unreachable,
    monitor_api,
)
from router.names import exactly
from router.settings.sections import Config

GUARD: Final = "hubex_guard"
"""The application in whose description a node publishes its facts
(deploy/rabbitmq/hubex/hubex_node.erl)."""
ADMINISTRATOR_ENDS: Final = "the certificate of the hub's administrator ends at @"
"""Begins the description of the hub's own vhost: only an administrator writes that, and a
monitoring user reads it."""
HUB_QUEUES: Final = r"^(dispatch\.|hub\.)"
MESSAGE_INBOXES: Final = r"\.message$"
PAGE_SIZE: Final = 500
"""The API's largest page."""
LIST_ATTEMPTS: Final = 3
CLOCK_TOLERANCE_SECONDS: Final = 5
"""Clocks that differ by less agree."""

Row = TypeVar("Row", bound=Struct)


class Lack(Struct, frozen=True):
    """How many queues and streams of a vhost lack their member on a node, and the name of the
    first."""

    count: int
    first: str


class RevocationList(Struct, frozen=True):
    """A list of a node. `ends` is in seconds since 1970. One that cannot be read has 0, and no
    `authority`."""

    file: str
    authority: str
    ends: int
    refusal: str = ""
    """Why it is not in force; "" if it is."""
    is_tried: bool = True
    """False if the node knows no valid authority of this name."""
    part: tuple[str, ...] = ()
    """The distribution point to whose certificates it confines itself."""
    has_deltas: bool = False


class Revocations(Struct, frozen=True):
    """A node's verdict on its revocation lists. `failed` is why the last `hubex pki fetch` failed,
    or ""."""

    lists: tuple[RevocationList, ...]
    failed: str
    locked_out: tuple[str, ...] = ()
    """The authorities for whose certificates a trial handshake fails."""
    turned_away: tuple[str, ...] = ()
    """Those of which a real certificate has lately found no list."""
    revoked: tuple[str, ...] = ()
    """Those that a higher authority has revoked."""
    by_another_key: tuple[str, ...] = ()
    """Those whose certificates may be looked up in the list of another key of the same name."""
    authorities: tuple[bytes, ...] = ()
    """Those that the sources hold and ca.pem does not, in DER."""
    is_judge: bool = True
    """Whether the listeners go by this verdict."""


class NodeCertificates(Struct, frozen=True):
    """The certificates of a node's server.pem, ca.pem and cluster.pem, in DER."""

    server: tuple[bytes, ...] = ()
    trusted: tuple[bytes, ...] = ()
    cluster: tuple[bytes, ...] = ()


class PinnedLog(Struct, frozen=True):
    """A queue that keeps `bytes` on disk, far more than it holds, because its oldest message does
    not leave."""

    vhost: str
    queue: str
    bytes: int
    is_dead_letter: bool


class Guard(Struct, frozen=True):
    """What the hub's modules in a node report. `peers` are the nodes that it is connected to,
    `closed` the users that it has disconnected in the last five minutes, and when (seconds since
    1970).
    """

    accepts_amqp10: bool
    peers: frozenset[str]
    has_cluster_tls: bool
    broken: dict[str, str]
    """The modules that do not work, and why."""
    closed: dict[str, int] = {}
    administrators: dict[str, frozenset[str]] = {}
    """Those of the whole broker, with their tags."""
    lacks: dict[str, Lack] | None = None
    """By vhost. None from a single node, and from one that has not looked."""
    revocations: Revocations | None = None
    """None from a node that checks no certificate against a folder of lists."""
    certificates: NodeCertificates = NodeCertificates()
    pinned: tuple[PinnedLog, ...] = ()
    """Among the queues that the node leads."""


class Application(Struct, frozen=True):
    name: str
    description: str = ""


class Node(Struct, frozen=True):
    """A node of the cluster. `running` is False too when the node that answers cannot reach it."""

    name: str
    running: bool = False
    being_drained: bool = False
    mem_alarm: bool = False
    disk_free_alarm: bool = False
    partitions: tuple[str, ...] = ()
    applications: tuple[Application, ...] = ()
    """Empty until the node has reported its figures."""

    def guard(self) -> Guard | None:
        """Return the guard's facts; None when the node has no guard that this release
        understands."""
        facts = next((each.description for each in self.applications if each.name == GUARD), "")
        try:
            return msgspec.json.decode(facts, type=Guard)
        except msgspec.MsgspecError:
            return None


class Counters(Struct, frozen=True):
    ack: int = 0


class QueueFlow(Struct, frozen=True):
    """A queue and its traffic. The figures are some seconds old, and 0 while its leader reports
    none."""

    name: str
    messages_ready: int = 0
    messages_unacknowledged: int = 0
    message_stats: Counters = Counters()
    messages: int | None = None
    """Ready and unacknowledged together. None: they were not counted."""


class _QueueSize(Struct, frozen=True):
    message_bytes_ready: int = 0


class _Page(Struct, frozen=True):
    items: tuple[dict[str, Any], ...] = ()
    page_count: int = 1
    filtered_count: int = 0


class QueueDepth(Struct, frozen=True):
    """Any queue. `messages_dlx` are dead letters that it could not pass on yet."""

    name: str
    vhost: str
    messages: int = 0
    consumers: int = 0
    messages_dlx: int = 0


class Channel(Struct, frozen=True):
    user: str = ""
    connection_name: str = ""
    node: str = ""


class Named(Struct, frozen=True):
    name: str


class _Vhost(Named, frozen=True):
    description: str = ""


class Consumer(Struct, frozen=True):
    queue: Named
    consumer_tag: str
    active: bool
    channel_details: Channel = Channel()
    """Empty just after subscribing, and when the channel is closed. The API still lists a consumer
    of a deleted queue as active then, even beside that of a new queue of the same name (measured on
    4.2.5).
    """


BY_THE_BROKER: Final = "direct"
"""The type of a connection that the broker has to itself."""


class Connection(Struct, frozen=True):
    """A client connection. All fields are empty while it opens or closes."""

    user: str = ""
    vhost: str = ""
    peer_cert_validity: str = ""
    type: str = ""


class ShovelState(Struct, frozen=True):
    name: str
    state: str = ""


class Monitor:
    """Read-only queries of the management API. Thread-safe."""

    def __init__(self, api: Management) -> None:
        self._api = api

    def nodes(self) -> list[Node]:
        """Return the nodes as the one that answers sees them. It waits for a silent peer until the
        net tick, 12 s."""
        return self._list(Node, "nodes")

    def administrator_ends(self, own_vhost: str) -> int:
        """Return when the certificate ends that `topology apply` last used, in seconds since 1970;
        0 if not known."""
        noted = next(
            (each.description for each in self._list(_Vhost, "vhosts") if each.name == own_vhost),
            "",
        )
        seconds = noted.partition(ADMINISTRATOR_ENDS)[2]
        return int(seconds) if seconds.isdecimal() else 0

    def hub_queues(self, vhost: str) -> list[QueueFlow]:
        """Return the hub's own queues. The broker gathers no figures of the others."""
        return self._flows(
            vhost, HUB_QUEUES, "name,messages_ready,messages_unacknowledged,message_stats.ack"
        )

    def ready_bytes(self, vhost: str, queue: str) -> int:
        """Return the size of the bodies of a queue's ready messages; 0 if they were not counted
        yet."""
        answer = self._api.get("queues", vhost, queue, columns="message_bytes_ready")
        return _rows(_QueueSize, [answer])[0].message_bytes_ready

    def are_drained(self, vhost: str, queues: Collection[str]) -> bool:
        """Return whether each of these queues is gone, or was counted and holds no ready or
        unacknowledged message."""
        found = self._flows(
            vhost, exactly(*queues), "name,messages,messages_ready,messages_unacknowledged"
        )
        return all(
            each.messages is not None and each.messages_ready == each.messages_unacknowledged == 0
            for each in found
        )

    def inboxes(self, vhost: str) -> list[QueueFlow]:
        """Return every `message` inbox, with `messages` and `message_stats` only."""
        return self._flows(vhost, MESSAGE_INBOXES, "name,messages,message_stats.ack")

    def all_queues(self, vhost: str) -> list[QueueDepth]:
        """Return every queue with its depth. This is the expensive question: ask it rarely."""
        return self._list(QueueDepth, "queues", vhost)

    def queue_names(self, vhost: str) -> list[str]:
        return [queue.name for queue in self._list(Named, "queues", vhost, disable_stats="true")]

    def consumers(self, vhost: str) -> list[Consumer]:
        """Return all consumers of a vhost; of their channels, only the user. The API has no filter
        for them."""
        columns = "queue.name,consumer_tag,active,channel_details.user"
        return _rows(Consumer, self._api.get("consumers", vhost, columns=columns))

    def consumers_of(self, vhost: str, queue: str) -> list[Consumer]:
        """Return the consumers of one queue, with their channels."""
        answer = self._api.get("queues", vhost, queue, columns="consumer_details")
        return _rows(
            Consumer, answer.get("consumer_details", []) if isinstance(answer, dict) else None
        )

    def connections(self) -> list[Connection]:
        """Return the connections from outside. A link's shovels log in as its client, who may be
        away."""
        return [
            each for each in self._list(Connection, "connections") if each.type != BY_THE_BROKER
        ]

    def policies(self, vhost: str, which: str) -> Any:
        """Return the vhost's "policies" or "operator-policies", for `objects.policies_in`."""
        return self._api.get(which, vhost)

    def shovels(self, vhost: str) -> list[ShovelState]:
        try:
            return self._list(ShovelState, "shovels", vhost)
        except NotFound:  # the broker lacks the plugins
            return []

    def clock_ahead_seconds(self) -> int:
        """Return how far this machine's clock is ahead of that of the node that answers; 0 if they
        agree."""
        started = time.monotonic()
        theirs = self._api.clock()
        ahead = time.time() - theirs
        return (
            round(ahead) if abs(ahead) > CLOCK_TOLERANCE_SECONDS + time.monotonic() - started else 0
        )

    def _flows(self, vhost: str, pattern: str, columns: str) -> list[QueueFlow]:
        """Return the queues whose names match. One that is deleted between two pages would hide
        another: begin anew."""
        query = {
            "columns": columns,
            "page_size": str(PAGE_SIZE),
            "name": pattern,
            "use_regex": "true",
        }
        for _ in range(LIST_ATTEMPTS):
            pages: list[_Page] = []
            while not pages or len(pages) < pages[-1].page_count:
                pages += _rows(
                    _Page, [self._api.get("queues", vhost, page=str(len(pages) + 1), **query)]
                )
            if len({page.filtered_count for page in pages}) == 1:
                return _rows(QueueFlow, [item for page in pages for item in page.items])
        raise Unreachable(f"the queues of {vhost} changed each time that they were listed")

    def _list(self, row: type[Row], *path: str, **query: str) -> list[Row]:
        return _rows(row, self._api.get(*path, columns=",".join(row.__struct_fields__), **query))


def monitor_of(config: Config, timeout_seconds: float = SHORT_TIMEOUT_SECONDS) -> Monitor | None:
    """Return the monitor, or None without a monitoring user. Raises ConfigError if the secret is
    unreadable."""
    api = monitor_api(config, timeout_seconds)
    return None if api is None else Monitor(api)


def _rows(row: type[Row], answer: Any) -> list[Row]:
    try:
        return [
            msgspec.convert(_known(each), row)
            for each in msgspec.convert(answer, list[dict[str, Any]])
        ]
    except msgspec.ValidationError as error:
        raise Unreachable(
            f"the management API gave a list that the hub cannot read: {error}"
        ) from None


def _known(fields: dict[str, Any]) -> dict[str, Any]:
    """Drop the fields that have no value, which the broker writes as null, [] or {}."""
    return {
        name: _known(value) if isinstance(value, dict) else value
        for name, value in fields.items()
        if value not in (None, [], {})
    }
