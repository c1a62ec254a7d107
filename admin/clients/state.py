"""Reports each client's connections, and the number of messages waiting in its inboxes.

The figures are as old as the broker's statistics, 10 s at most. If statistics are disabled, only
the connections and their addresses are known. `states_of` does no I/O.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final, NotRequired, TypedDict

from msgspec import Struct
from msgspec.structs import replace

from clientlib.display import printable
from router.broker.listings import BY_THE_BROKER, client_properties
from router.broker.management import Management, UnusableAnswer
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.http_client import reused_connections
from router.settings.sections import host_and_port
from router.status.links import LinkState, link_states
from watch.history.api import HistoryClient, HistoryQuery
from watch.history.calendar import day_of

UNKNOWN: Final = "-"
HEADING: Final = (
    "CLIENT",
    "VHOST",
    "SINCE (UTC)",
    "FROM",
    "LIBRARY",
    "TLS",
    "WAITING",
    "CERTIFICATE",
)
_CONNECTION_COLUMNS: Final = "name,user,vhost,type,connected_at,ssl,ssl_protocol,peer_cert_validity"
_MOST_CHARACTERS: Final = 40
"""The length at which the name of a client's AMQP library is cut, since the client chooses it."""


class ConnectionState(Struct, frozen=True):
    """One connection of a client, or a client that is not connected (then `address` is "").

    `waiting` counts the messages in the client's inboxes in this vhost, and is None if unknown.
    `days_left` is the time until the client's certificate expires, and is None without a
    certificate.
    """

    client_id: str
    vhost: str
    connected_at: datetime | None = None
    address: str = ""
    library: str = ""
    tls: str = ""
    waiting: int | None = None
    days_left: int | None = None
    blocked: bool = False
    certificate_ends_at: datetime | None = None

    def as_json(self, client: Client) -> dict[str, object]:
        """Return this state together with the vendor and the contacts of its client."""
        return {
            "client": client.id,
            "vhost": self.vhost,
            "vendor": client.editor,
            "phone": client.phone,
            "email": client.email,
            "is_test": client.test,
            "is_blocked": client.blocked,
            "is_connected": bool(self.address),
            "connected_at": self.connected_at,
            "address": self.address,
            "library": self.library,
            "tls": self.tls,
            "waiting": self.waiting,
            "certificate_ends_at": self.certificate_ends_at,
        }

    def row(self) -> tuple[str, ...]:
        """Return the cells of a row under `HEADING`."""
        if self.connected_at:
            since = f"{self.connected_at:%Y-%m-%d %H:%M:%S}"
        elif self.address:
            since = "connected"
        else:
            since = "blocked" if self.blocked else "not connected"
        days = UNKNOWN if self.days_left is None else f"{self.days_left} days"
        waiting = UNKNOWN if self.waiting is None else str(self.waiting)
        details = (self.address, self.library, self.tls)
        return (
            self.client_id,
            self.vhost,
            since,
            *(detail or UNKNOWN for detail in details),
            waiting,
            days,
        )


class _Depth(TypedDict):
    name: str
    messages: NotRequired[Any]


@reused_connections()
def read_states(api: Management, content: Content, now: datetime) -> list[ConnectionState]:
    """Read the state of every client on each of its vhosts. Raises ManagementError."""
    links = tuple(link_states(content.shovels, Monitor(api)))
    connections = _read_connections(api)
    states = []
    for vhost in content.vhosts:
        queues = api.read_long_list(list[_Depth], "queues", vhost.name, columns="name,messages")
        states += states_of(vhost.name, content.clients, connections, queues, now, links)
    return states


def with_last_certificates(
    states: Sequence[ConnectionState], watch: HistoryClient, now: datetime
) -> list[ConnectionState]:
    """Give each absent client the end of its last shown certificate. Raises EventsError."""
    today = day_of(now.timestamp())
    ends = {
        each.client: datetime.fromtimestamp(each.certificate_ends, UTC)
        for each in watch.history(HistoryQuery(today, today, ("clients",))).clients
        if each.certificate_ends is not None
    }
    return [
        each if each.address else replace(each, certificate_ends_at=ends.get(each.client_id))
        for each in states
    ]


def _read_connections(api: Management) -> Any:
    """List all connections, with the clients' properties unless the API fails on some."""
    # List the connections of all vhosts: the list of a single vhost is empty if statistics are
    # disabled.
    try:
        return api.get_long_list("connections", columns=f"{_CONNECTION_COLUMNS},client_properties")
    except UnusableAnswer:
        return api.get_long_list("connections", columns=_CONNECTION_COLUMNS)


def states_of(
    vhost: str,
    clients: Sequence[Client],
    connections: Sequence[Mapping[str, Any]],
    queues: Sequence[Mapping[str, Any]],
    now: datetime,
    links: Iterable[LinkState] = (),
) -> list[ConnectionState]:
    """Build one state for each connection to a vhost, oldest first, from the API's lists.

    A connection of a shared login appears once for each of its clients. The connections of the
    shovels that link this hub with a partner hub appear as one state. If a link runs in one
    direction only, the partner also connects by itself, and is listed like any client.
    """
    depths = {queue["name"]: queue.get("messages") for queue in queues}
    linked = {state.link.client: state for state in links if state.link.vhost == vhost}
    states = []
    for client in clients:
        if not client.is_on(vhost):
            continue
        counts = [depths.get(inbox) for inbox in client.inboxes]
        waiting = None if None in counts else sum(count for count in counts if count is not None)
        # A shared login stays connected for its other clients.
        logins = () if client.blocked else client.users
        own = [
            each
            for each in connections
            if each.get("user") in logins and each.get("vhost") == vhost
        ]
        own.sort(key=lambda connection: int(connection.get("connected_at") or 0))
        if client.id in linked:
            states.append(_linked(client, linked[client.id], own, waiting))
            if linked[client.id].link.way == "both":
                continue
            own = [each for each in own if each.get("type") != BY_THE_BROKER]
        states += [_state(client, vhost, connection, waiting, now) for connection in own]
        if not own:
            states.append(
                ConnectionState(client.id, vhost, waiting=waiting, blocked=client.blocked)
            )
    return states


def _state(
    client: Client, vhost: str, connection: Mapping[str, Any], waiting: int | None, now: datetime
) -> ConnectionState:
    since = connection.get("connected_at")
    end = _end(str(connection.get("peer_cert_validity") or ""))
    library = " ".join(client_properties(connection, "product", "version"))
    return ConnectionState(
        client_id=client.id,
        vhost=vhost,
        connected_at=datetime.fromtimestamp(since / 1000, UTC) if isinstance(since, int) else None,
        # The connection's name begins with the address: "10.0.0.7:4711 -> 10.0.0.1:5671".
        address=str(connection.get("name") or UNKNOWN).partition(" -> ")[0]
        + ("" if connection["user"] == client.id else f" as {connection['user']}"),
        library=printable(library)[:_MOST_CHARACTERS],
        tls=str(connection.get("ssl_protocol") or "") if connection.get("ssl") else "",
        waiting=waiting,
        days_left=None if end is None else (end - now).days,
        certificate_ends_at=end,
    )


def _linked(
    client: Client, state: LinkState, own: Sequence[Mapping[str, Any]], waiting: int | None
) -> ConnectionState:
    """Return the state of a partner hub to which this hub's shovels connect."""
    link = state.link
    partner = ConnectionState(client.id, link.vhost, waiting=waiting)
    if state.why:
        return replace(partner, blocked=client.blocked, library="broken link")
    times = (each.get("connected_at") for each in own if each.get("type") == BY_THE_BROKER)
    since = next((each for each in times if isinstance(each, int)), None)
    at = datetime.fromtimestamp(since / 1000, UTC) if since else None
    return replace(
        partner,
        connected_at=at,
        address=host_and_port(link.host, link.port),
        library="link",
        tls="yes",
    )


def _end(validity: str) -> datetime | None:
    """Parse a certificate's expiry from the broker's `<from> - <until>`; None for other text."""
    try:
        return datetime.fromisoformat(validity.partition(" - ")[2])
    except ValueError:
        return None
