"""A client of the hub, its names on the broker, and the rules for a list of clients."""

import re
from collections.abc import Iterable, Sequence
from enum import StrEnum
from functools import cached_property
from typing import Annotated, Final

from msgspec import Meta, Struct

from router import names


class Naming(StrEnum):
    """How a client's queues and keys are called."""

    IN_OUT = "in-out"  # key <id>.out.<kind>, inbox <id>.in.<kind>
    FLAT = "flat"  # key <id>, inbox <id>.<kind>


class Format(StrEnum):
    """What a client reads and writes."""

    JSON = "json"
    XML = "xml"


class Ordering(StrEnum):
    """What happens to a client's order when one of its messages cannot be delivered
    (docs/delivery.md#order)."""

    RELAXED = "relaxed"  # it waits in a retry queue, and others of the client pass it
    STRICT = "strict"  # its followers wait behind it; one message at a time


class Client(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, dict=True):
    """One client of the hub. `id` is its address and names its inboxes. It is also the default of
    `logins`, `key` and `force` (docs/protocol.md#names).
    """

    id: str
    editor: str = ""
    naming: Naming = Naming.IN_OUT
    format: Format | None = None
    """None means JSON for health clients and XML for all others (see `wire_format`)."""
    test: bool = False
    """True: it exchanges messages with test clients only, and `hubex recv` and the pages may read
    its inboxes."""
    ordering: Ordering = Ordering.RELAXED
    vhosts: tuple[str, ...] = ()
    """Where it may connect and send. A file may leave them out (`routes.with_routes_kept`)."""
    receives: tuple[str, ...] = ()
    """Those of `vhosts` on which it receives. Empty: all of them. Of several in one perimeter, each
    gets what is sent on it, and the last one gets the rest.
    """
    groups: tuple[str, ...] = ()
    """The groups by which the sharing policy may refer to it (`group:<name>`)."""
    blocked: bool = False
    """True: it has no rights on the broker. Its inboxes stay, and what it sent before is
    delivered."""
    max_message_bytes: Annotated[int, Meta(ge=0)] = 0
    """The largest body that it can receive; 0: the hub's own limit. A larger one goes back to its
    sender."""
    speaks_for: tuple[str, ...] = ()
    """For a partner hub, the parties behind it: ids or prefixes (`fr.fire` covers every
    `fr.fire.…`). It publishes and receives for them, unless they are clients themselves. Empty: it
    speaks only for itself.
    """
    phone: Annotated[str, Meta(pattern=r"^[0-9A-Za-z +().,/-]{0,64}$")] = ""
    """The telephone number of its control room, for overdue notices and the operator's pages."""
    notices: bool = True
    """False: it gets no overdue notices about its messages."""
    acknowledges: bool = True
    """False: it never sends functional acknowledgements, so a missing one causes no notice."""
    real_peers: tuple[str, ...] = ()
    """For a test client, the real clients with which it may exchange messages. A partner hub stands
    for all the parties behind it.
    """
    logins: tuple[str, ...] = ()
    """The common names of the certificates that may publish and read for it. Several clients may
    share one."""
    key: str = ""
    """The name in its routing keys."""
    force: Annotated[str, Meta(pattern=r"^([a-z0-9-]+\.[a-z0-9-]+)?$")] = ""
    """Its force, as the first two words of that force's ids: `fr.fire`."""
    reports: bool = True
    """False: it does not read its `info` inbox. Error reports to it are only recorded, and alert
    the operator."""
    declines: tuple[str, ...] = ()
    """The use cases that it must not get, as they are sent or as they would arrive."""

    @property
    def users(self) -> tuple[str, ...]:
        """Its users on the broker: its logins, or else its id."""
        return self.logins or (self.id,)

    @property
    def key_name(self) -> str:
        return self.key or self.id

    @property
    def wire_format(self) -> Format:
        if self.format is not None:
            return self.format
        return Format.JSON if self.is_health else Format.XML

    @cached_property
    def is_health(self) -> bool:
        return self.is_of(names.HEALTH_PREFIX)

    def is_of(self, force: str) -> bool:
        """Return whether it belongs to a force, given as `force_of` writes it."""
        return f"{self.force}." == force if self.force else self.id.startswith(force)

    @property
    def publish_keys(self) -> tuple[str, ...]:
        """The routing keys that it may publish with, which bind its dispatch queue."""
        if self.naming is Naming.FLAT:
            return (self.key_name,)
        return tuple(names.in_out_key(self.key_name, kind) for kind in names.KINDS)

    @cached_property
    def dispatch_queue(self) -> str:
        """The queue in which its messages wait for the hub, in each of its vhosts."""
        return names.dispatch_queue(self.id)

    @property
    def inboxes(self) -> tuple[str, ...]:
        """Its three queues, in the order of `names.KINDS`."""
        return tuple(self.inbox(kind) for kind in names.KINDS)

    def inbox(self, kind: str) -> str:
        if self.naming is Naming.FLAT:
            return names.flat_inbox(self.id, kind)
        return names.in_out_inbox(self.id, kind)

    def is_on(self, vhost: str) -> bool:
        return not self.vhosts or vhost in self.vhosts

    def receives_on(self, vhost: str) -> bool:
        return vhost in self.receives if self.receives else self.is_on(vhost)

    def may_exchange_with(self, other: "Client") -> bool:
        """Return whether the sandbox lets messages pass between the two
        (docs/protocol.md#test-clients)."""
        if self.test == other.test:
            return True
        return other.id in self.real_peers if self.test else self.id in other.real_peers


def clients_of_login(login: str, clients: Iterable[Client]) -> list[str]:
    """Return the ids of the clients that name a login, blocked ones too."""
    return [client.id for client in clients if login in client.users]


def force_of(party: str) -> str:
    """Return the id prefix of a party's force: its first two words and a dot."""
    return ".".join((*party.split(".")[:2], ""))


class KeyOwner(Struct, frozen=True):
    """The client that a routing key belongs to.

    `kind` is the kind in the key, "" for a `flat` key. `is_own` means that the client is of the
    hub's own force. `known` is false if the client is not in the directory and was inferred from
    the key.
    """

    client: Client
    kind: str
    is_own: bool
    known: bool = True


def owner_by_key(key: str) -> KeyOwner | None:
    """Infer a client and its naming from a key that the directory lacks; return None if the id
    would be invalid."""
    client_id, kind = names.sender_of(key)
    if any(_faults_of_id(client_id, IdRules("", (client_id,)))):
        return None
    client = Client(client_id, naming=Naming.IN_OUT if kind else Naming.FLAT)
    return KeyOwner(client, kind, is_own=False, known=False)


class Rule(StrEnum):
    """What a directory can get wrong."""

    CHARACTERS = "characters"
    LENGTH = "length"
    WILDCARD = "wildcard"
    RESERVED = "reserved"
    DUPLICATE = "duplicate"
    COLLISION = "collision"
    KEY = "key"
    SPEAKS_FOR = "speaks_for"
    REAL_PEERS = "real_peers"
    LOGIN = "login"


class DirectoryFault(Struct, frozen=True):
    client_id: str
    rule: Rule
    detail: str
    """What is wrong and what would be right, as a clause that reads on after `client <id>: `."""

    def __str__(self) -> str:
        return f"client {self.client_id!r}: {self.detail}"


class DirectoryError(ValueError):
    """The directory cannot be used. `faults` has every reason, never just the first."""

    def __init__(self, faults: Sequence[DirectoryFault]) -> None:
        super().__init__("; ".join(str(fault) for fault in faults))
        self.faults = tuple(faults)


ID_PATTERN: Final = re.compile(r"[A-Za-z0-9]+([.-][A-Za-z0-9]+)*")
_CONTROL = re.compile("[\x00-\x20\x7f\ud800-\udfff\ufffe\uffff]")
"""Control characters, spaces, and characters that UTF-8 or XML cannot encode. A routing key may be
any bytes."""
_LONGEST_SUFFIX_BYTES = len(".out.message")


class IdRules(Struct, frozen=True):
    """The rules for client ids.

    `extra_ids` need not match `ID_PATTERN`, but may still not contain control characters, spaces or
    topic wildcards.
    """

    hub_id: str = names.DEFAULT_HUB_ID
    extra_ids: tuple[str, ...] = ()


USUAL_IDS: Final = IdRules()


def faults_of(clients: Iterable[Client], ids: IdRules = USUAL_IDS) -> tuple[DirectoryFault, ...]:
    """Return all faults of a list of clients, in their order.

    Names must be unique across all vhosts.
    """
    clients = tuple(clients)
    faults = [
        fault
        for client in clients
        for fault in (
            *_faults_of_id(client.id, ids),
            *_faults_of_key(client, ids),
            *_faults_of_prefixes(client, force_of(ids.hub_id)),
        )
    ]
    return (
        *faults,
        *collisions(clients),
        *_shared_prefixes(clients),
        *_faults_of_real_peers(clients),
        *_faults_of_logins(clients),
    )


def _faults_of_id(client_id: str, ids: IdRules) -> Iterable[DirectoryFault]:
    if not client_id or _CONTROL.search(client_id):
        yield DirectoryFault(
            client_id, Rule.CHARACTERS, "an id is not empty and has no blank or control character"
        )
    elif not ID_PATTERN.fullmatch(client_id) and client_id not in ids.extra_ids:
        yield DirectoryFault(
            client_id,
            Rule.CHARACTERS,
            f"an id matches {ID_PATTERN.pattern}; to allow this one as it is, "
            "add it to directory.extra_ids",
        )
    if any(word in ("*", "#") for word in client_id.split(".")):
        yield DirectoryFault(
            client_id, Rule.WILDCARD, "the words * and # would bind other clients' keys"
        )
    if len(client_id.encode(errors="surrogatepass")) + _LONGEST_SUFFIX_BYTES > names.NAME_MAX_BYTES:
        limit = names.NAME_MAX_BYTES - _LONGEST_SUFFIX_BYTES
        yield DirectoryFault(client_id, Rule.LENGTH, f"an id has at most {limit} bytes")
    if names.sender_of(client_id)[1]:
        yield DirectoryFault(
            client_id, Rule.RESERVED, "an id does not end as a publish key does (.out.<kind>)"
        )
    if names.client_of_dispatch_queue(names.dispatch_queue(client_id)) is None:
        yield DirectoryFault(
            client_id, Rule.RESERVED, "an id is not a number, nor the word `unknown`"
        )
    if client_id == ids.hub_id or client_id.startswith(names.HUB_PREFIXES):
        reserved = ", ".join((ids.hub_id, *(f"{prefix}*" for prefix in names.HUB_PREFIXES)))
        yield DirectoryFault(client_id, Rule.RESERVED, f"the names {reserved} are the hub's own")


def _faults_of_key(client: Client, ids: IdRules) -> Iterable[DirectoryFault]:
    for fault in _faults_of_id(client.key, ids) if client.key else ():
        yield DirectoryFault(
            client.id, Rule.KEY, f"its key {client.key!r} is written like an id, and {fault.detail}"
        )


def _faults_of_prefixes(client: Client, own: str) -> Iterable[DirectoryFault]:
    """Yield the faults of a client's `speaks_for`. `own` is the id prefix of the hub's own force.

    Parties behind a partner hub have no queues, so they may use characters that client ids may not.
    """
    if client.speaks_for and client.is_of(own):
        detail = (
            f"speaks_for is for partner hubs, and this client is of the hub's own force ({own}*): "
            "set its `force`"
        )
        yield DirectoryFault(client.id, Rule.SPEAKS_FOR, detail)
    for party in client.speaks_for:
        if not party or _CONTROL.search(party) or "*" in party or party.endswith("."):
            detail = (
                f"speaks_for has {party!r}: it takes ids and prefixes of whole words, "
                "such as 'fr.fire'"
            )
            yield DirectoryFault(client.id, Rule.SPEAKS_FOR, detail)
        elif f"{party}.".startswith(own) or own.startswith(f"{party}."):
            detail = (
                f"speaks_for has {party!r}: "
                f"actors of the hub's own force ({own}*) are clients themselves"
            )
            yield DirectoryFault(client.id, Rule.SPEAKS_FOR, detail)


def _faults_of_logins(clients: tuple[Client, ...]) -> Iterable[DirectoryFault]:
    """Yield a fault for each login that no certificate has as its CN, or that no URL or file can be
    named by."""
    for client in clients:
        for login in client.logins:
            if not login.isprintable() or login != login.strip() or login[:1] in ("", "."):
                detail = (
                    f"logins has {login!r}: a login is printable, has no blank at either end, "
                    "and no dot first"
                )
                yield DirectoryFault(client.id, Rule.LOGIN, detail)
            elif len(login.encode()) > names.NAME_MAX_BYTES:
                yield DirectoryFault(
                    client.id, Rule.LOGIN, f"a login has at most {names.NAME_MAX_BYTES} bytes"
                )


def _faults_of_real_peers(clients: tuple[Client, ...]) -> Iterable[DirectoryFault]:
    """Yield a fault for each entry that names no pair. Left there, it would open the sandbox to a
    later client."""
    ids = {client.id for client in clients}
    for client in clients:
        if client.real_peers and not client.test:
            yield DirectoryFault(
                client.id, Rule.REAL_PEERS, "real_peers is for test clients, and this one is real"
            )
        for peer in client.real_peers:
            if peer not in ids:
                yield DirectoryFault(
                    client.id, Rule.REAL_PEERS, f"real_peers has {peer!r}, which is no client"
                )


def _shared_prefixes(clients: tuple[Client, ...]) -> Iterable[DirectoryFault]:
    """Yield a fault for each party that two partner hubs claim, which would give it two routes."""
    speakers: dict[str, str] = {}
    for client in clients:
        for party in dict.fromkeys(client.speaks_for):
            speaker = speakers.setdefault(party, client.id)
            if speaker != client.id:
                detail = f"speaks_for has {party!r}, and so has that of client {speaker!r}"
                yield DirectoryFault(client.id, Rule.SPEAKS_FOR, detail)


def collisions(clients: Iterable[Client]) -> Iterable[DirectoryFault]:
    """Yield a fault for each id, key or inbox that two clients share, under either naming.

    No key may be another client's id either: the hub's own copies of a message name their publisher
    by its id.
    """
    seen: set[str] = set()
    keys: dict[str, str] = {}
    inboxes: dict[str, str] = {}
    for client in clients:
        if client.id in seen:
            yield DirectoryFault(client.id, Rule.DUPLICATE, "is listed more than once")
            continue
        seen.add(client.id)
        for name in dict.fromkeys((client.id, client.key_name)):
            if (owner := keys.setdefault(name, client.id)) != client.id:
                yield DirectoryFault(
                    client.id, Rule.COLLISION, f"{name!r} is also the id or key of client {owner!r}"
                )
        for name in names.all_inboxes(client.id):
            owner = inboxes.setdefault(name, client.id)
            if owner != client.id:
                detail = f"its inbox {name!r} is also that of client {owner!r}"
                yield DirectoryFault(client.id, Rule.COLLISION, detail)
