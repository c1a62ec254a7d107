"""Every question that a running router asks the management API. It asks as the monitoring user, and changes nothing.

Each request names the columns that it uses: with 300 clients the whole list of queues has 1.5 MB. Every method blocks,
and raises ManagementError.
"""

from typing import Any, Final, TypeVar

import msgspec
from msgspec import Struct

from router.broker.management import SHORT_TIMEOUT_SECONDS, Management, NotFound, Unreachable, monitor_api
from router.settings.sections import Config

GUARD: Final = "hubex_guard"
"""The application in whose description a node's guard publishes its facts (deploy/rabbitmq/hubex_guard.escript)."""
HUB_QUEUES: Final = r"^(dispatch\.|hub\.(?!events\.))"
PAGE_SIZE: Final = 500
"""The API's largest page. A vhost has 100 dispatch queues at most, and a dozen others of the hub."""

Row = TypeVar("Row", bound=Struct)


class Lack(Struct, frozen=True):
    """How many queues and streams of a vhost lack their member on a node, and the name of the first."""

    count: int
    first: str


class RevocationList(Struct, frozen=True):
    """A list on a node's disk. `ends` is in seconds since 1970. One that cannot be read has 0, and no `authority`."""

    file: str
    authority: str
    ends: int


class Revocations(Struct, frozen=True):
    """A node's revocation lists. `failed` is why the last `hubex pki fetch` could not renew one, or ""."""

    lists: tuple[RevocationList, ...]
    failed: str
    needed: dict[str, str] = {}
    """The file in which the node looks for the list of each issuing authority that it trusts, and that one's CN."""


class PinnedLog(Struct, frozen=True):
    """A queue that keeps `bytes` on disk, far more than it holds, because its oldest message does not leave."""

    vhost: str
    queue: str
    bytes: int
    is_dead_letter: bool


class Guard(Struct, frozen=True):
    """What a node's guard reports. `peers` are the nodes that it is connected to, `closed` the users that it has
    disconnected in the last five minutes, and when (seconds since 1970)."""

    accepts_amqp10: bool
    peers: frozenset[str]
    closed: dict[str, int]
    has_check: bool = True
    """Whether the node has started the balancer's check."""
    limits_consumers: bool = True
    """Whether the node runs deploy/rabbitmq/hubex_consumers.erl."""
    paces_floods: bool = True
    """The same for hubex_pace.erl."""
    lacks: dict[str, Lack] | None = None
    """By vhost. None from a single node, and from one that has not looked (deploy/rabbitmq/hubex_members.erl)."""
    revocations: Revocations | None = None
    """None from a node that checks no certificate against a folder of lists."""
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
        """Return the guard's facts; None when the node has no guard that this release understands."""
        facts = next((each.description for each in self.applications if each.name == GUARD), "")
        try:
            return msgspec.json.decode(facts, type=Guard)
        except msgspec.MsgspecError:
            return None


class Counters(Struct, frozen=True):
    ack: int = 0


class QueueFlow(Struct, frozen=True):
    """One of the hub's own queues. The figures are some seconds old, and 0 while its leader reports none."""

    name: str
    messages_ready: int = 0
    messages_unacknowledged: int = 0
    message_stats: Counters = Counters()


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


class Consumer(Struct, frozen=True):
    queue: Named
    consumer_tag: str
    active: bool
    channel_details: Channel = Channel()
    """Empty just after subscribing, and when the channel is closed. The API still lists a consumer of a deleted queue
    as active then, even beside that of a new queue of the same name (measured on 4.2.5)."""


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
        """Return the nodes as the one that answers sees them. It waits for a silent peer until the net tick, 12 s."""
        return self._list(Node, "nodes")

    def hub_queues(self, vhost: str) -> list[QueueFlow]:
        """Return the hub's own queues. The broker gathers no figures of the others."""
        columns = "name,messages_ready,messages_unacknowledged,message_stats.ack"
        only = {"page": "1", "page_size": str(PAGE_SIZE), "name": HUB_QUEUES, "use_regex": "true"}
        page = self._api.get("queues", vhost, columns=columns, **only)
        return _rows(QueueFlow, page.get("items") if isinstance(page, dict) else None)

    def all_queues(self, vhost: str) -> list[QueueDepth]:
        """Return every queue with its depth. This is the expensive question: ask it rarely."""
        return self._list(QueueDepth, "queues", vhost)

    def depth(self, vhost: str, queue: str) -> int | None:
        """Return the ready and unacknowledged messages of a queue, as counted up to 5 s ago; None if it was not."""
        try:
            messages = self._api.get("queues", vhost, queue, columns="messages").get("messages")
        except NotFound:
            return None
        return messages if isinstance(messages, int) else None

    def queue_names(self, vhost: str) -> list[str]:
        return [queue.name for queue in self._list(Named, "queues", vhost, disable_stats="true")]

    def consumers(self, vhost: str) -> list[Consumer]:
        """Return all consumers of a vhost; of their channels, only the user. The API has no filter for them."""
        columns = "queue.name,consumer_tag,active,channel_details.user"
        return _rows(Consumer, self._api.get("consumers", vhost, columns=columns))

    def consumers_of(self, vhost: str, queue: str) -> list[Consumer]:
        """Return the consumers of one queue, with their channels."""
        answer = self._api.get("queues", vhost, queue, columns="consumer_details")
        return _rows(Consumer, answer.get("consumer_details", []) if isinstance(answer, dict) else None)

    def connections(self) -> list[Connection]:
        """Return the connections from outside. A link's shovels log in as its client, who may be away."""
        return [each for each in self._list(Connection, "connections") if each.type != BY_THE_BROKER]

    def policies(self, vhost: str, which: str) -> Any:
        """Return the vhost's "policies" or "operator-policies", for `objects.policies_in`."""
        return self._api.get(which, vhost)

    def shovels(self, vhost: str) -> list[ShovelState]:
        try:
            return self._list(ShovelState, "shovels", vhost)
        except NotFound:  # the broker lacks the plugins
            return []

    def _list(self, row: type[Row], *path: str, **query: str) -> list[Row]:
        return _rows(row, self._api.get(*path, columns=",".join(row.__struct_fields__), **query))


def monitor_of(config: Config, timeout_seconds: float = SHORT_TIMEOUT_SECONDS) -> Monitor | None:
    """Return the monitor, or None without a monitoring user. Raises ConfigError if the secret is unreadable."""
    api = monitor_api(config, timeout_seconds)
    return None if api is None else Monitor(api)


def _rows(row: type[Row], answer: Any) -> list[Row]:
    try:
        return [msgspec.convert(_known(each), row) for each in msgspec.convert(answer, list[dict[str, Any]])]
    except msgspec.ValidationError as error:
        raise Unreachable(f"the management API gave a list that the hub cannot read: {error}") from None


def _known(fields: dict[str, Any]) -> dict[str, Any]:
    """Drop the fields that have no value, which the broker writes as null, [] or {}."""
    return {
        name: _known(value) if isinstance(value, dict) else value
        for name, value in fields.items()
        if value not in (None, [], {})
    }
