"""A client of the hub, its names on the broker, and the rules for a list of clients."""

import re
from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from functools import cached_property, lru_cache
from typing import Annotated, Final

from msgspec import Meta, Struct

from router import names

PHONE_PATTERN: Final = r"^[0-9A-Za-z +().,/-]{0,64}$"
EMAIL_MAX_CHARACTERS: Final = 254
EMAIL_PATTERN: Final = r"^(\w[\w.'+-]*@[\w-]+(\.[\w-]+)+)?$"


class Naming(StrEnum):
    """The naming scheme of a client's inboxes and routing keys."""

    IN_OUT = "in-out"  # key <id>.out.<kind>, inbox <id>.in.<kind>
    FLAT = "flat"  # key <id>, inbox <id>.<kind>


class Format(StrEnum):
    """The format of the message bodies that a client receives."""

    JSON = "json"
    XML = "xml"


class Ordering(StrEnum):
    """Whether a client's messages may overtake one that has failed
    (docs/delivery/order.md#order)."""

    RELAXED = "relaxed"  # the failed message waits in a retry queue, and later ones pass it
    STRICT = "strict"  # later messages wait behind it; the hub handles one at a time


class Client(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, dict=True):
    """One client of the hub, as the directory describes it.

    `id` is the client's address, and part of the names of its inboxes. `logins`, `key` and `force`
    are derived from the id unless they are set (docs/protocol.md#names).
    """

    id: str
    editor: str = ""
    naming: Naming = Naming.IN_OUT
    format: Format | None = None
    """None means JSON for the health service's clients and XML for others (see `wire_format`)."""
    test: bool = False
    """Whether this is a test client, which exchanges messages only with other test clients.

    `hubex recv` and the web pages may read a test client's inboxes.
    """
    ordering: Ordering = Ordering.RELAXED
    vhosts: tuple[str, ...] = ()
    """The vhosts in which the client may connect and send.

    The directory's file may omit them (see `routes.with_routes_kept`).
    """
    receives: tuple[str, ...] = ()
    """The vhosts, among `vhosts`, in which the client receives. Empty means all of them.

    If several serve the same perimeter, a message sent in one of them is delivered there. A message
    that is routed to that perimeter from any other vhost is delivered in the last of them.
    """
    groups: tuple[str, ...] = ()
    """The groups by which the sharing policy may refer to the client (`group:<name>`)."""
    blocked: bool = False
    """Whether the client has lost its permissions on the broker.

    Its inboxes stay, and the messages that it sent before are still delivered.
    """
    max_message_bytes: Annotated[int, Meta(ge=0)] = 0
    """The largest body that the client can receive; 0 means the hub's own limit.

    A larger message is refused, with an error report to its sender.
    """
    speaks_for: tuple[str, ...] = ()
    """For a partner hub, the ids or id prefixes of the parties behind it; otherwise empty.

    `fr.fire` covers every `fr.fire.…`. The partner hub publishes and receives for these parties,
    unless they are clients themselves.
    """
    phone: Annotated[str, Meta(pattern=PHONE_PATTERN)] = ""
    """The telephone number of the client's control room, for overdue notices and the web pages."""
    notices: bool = True
    """Whether the client gets overdue notices about the messages that it sends."""
    acknowledges: bool = True
    """Whether the client sends acknowledgements (RC-REF). If not, a missing one causes no notice.
    """
    real_peers: tuple[str, ...] = ()
    """For a test client, the real clients with which it may exchange messages.

    Listing a partner hub includes all the parties behind that hub.
    """
    logins: tuple[str, ...] = ()
    """The common names of the certificates that may publish and consume as this client.

    Several clients may share a login.
    """
    key: str = ""
    """The name in the client's routing keys, if that is not its id."""
    force: Annotated[str, Meta(pattern=r"^([a-z0-9-]+\.[a-z0-9-]+)?$")] = ""
    """The client's force (health, fire …), as the first two words of that force's ids: `fr.fire`.
    """
    reports: bool = True
    """Whether the client reads its `info` inbox.

    If not, error reports for it are logged as undeliverable, and raise an alert for the operator.
    """
    declines: tuple[str, ...] = ()
    """The message types that the client does not want, checked before and after any conversion."""
    email: Annotated[str, Meta(pattern=EMAIL_PATTERN, max_length=EMAIL_MAX_CHARACTERS)] = ""
    """The address at which the hub's team writes to those who look after the client's software."""

    @property
    def users(self) -> tuple[str, ...]:
        """The client's user names on the broker: its logins, or else its id."""
        return self.logins or (self.id,)

    @property
    def key_name(self) -> str:
        """The name in the client's routing keys: its `key`, or else its id."""
        return self.key or self.id

    @property
    def wire_format(self) -> Format:
        """The format in which the client receives messages."""
        if self.format is not None:
            return self.format
        return Format.JSON if self.is_health else Format.XML

    @cached_property
    def is_health(self) -> bool:
        return self.is_of(names.HEALTH_PREFIX)

    @cached_property
    def _is_of_known_other_force(self) -> bool:
        return force_of(self.force or self.id) in names.OTHER_FORCE_PREFIXES

    def may_be_health(self, hub_force: str) -> bool:
        """Return whether to filter the client like a health service (docs/protocol.md#names).

        `hub_force` is the id prefix of the hub's own force. Any other `force` that hubex does not
        know may be a mistyped `fr.health`, so it lifts no filter.
        """
        if self.is_health:
            return True
        return not (self._is_of_known_other_force or f"{self.force}." == hub_force)

    @cached_property
    def is_bench(self) -> bool:
        """Whether this is a client of `hubex bench run --hub`."""
        return self.id.startswith(names.BENCH_PREFIX)

    def is_of(self, force: str) -> bool:
        """Return whether the client belongs to the force with this id prefix (`fr.health.`)."""
        return f"{self.force}." == force if self.force else self.id.startswith(force)

    @property
    def publish_keys(self) -> tuple[str, ...]:
        """The routing keys that the client may publish with; they bind its dispatch queue."""
        if self.naming is Naming.FLAT:
            return (self.key_name,)
        return tuple(names.in_out_key(self.key_name, kind) for kind in names.KINDS)

    @cached_property
    def dispatch_queue(self) -> str:
        """The queue in which the client's messages wait for the hub; one in each of its vhosts."""
        return names.dispatch_queue(self.id)

    @property
    def inboxes(self) -> tuple[str, ...]:
        """The names of the client's three inboxes, in the order of `names.KINDS`."""
        return tuple(self.inbox(kind) for kind in names.KINDS)

    def inbox(self, kind: str) -> str:
        """Return the name of the client's inbox of this kind: `message`, `ack` or `info`."""
        if self.naming is Naming.FLAT:
            return names.flat_inbox(self.id, kind)
        return names.in_out_inbox(self.id, kind)

    def is_on(self, vhost: str) -> bool:
        """Return whether the client may connect to a vhost."""
        return not self.vhosts or vhost in self.vhosts

    def receives_on(self, vhost: str) -> bool:
        return vhost in self.receives if self.receives else self.is_on(vhost)

    def may_exchange_with(self, other: Client) -> bool:
        """Return whether messages may pass between the two clients (docs/protocol.md#test-clients).

        A test client and a real client may exchange messages only if `real_peers` allows it. The
        bench's clients exchange messages only with each other.
        """
        if self.is_bench != other.is_bench:
            return False
        if self.test == other.test:
            return True
        return other.id in self.real_peers if self.test else self.id in other.real_peers


def clients_of_login(login: str, clients: Iterable[Client]) -> list[str]:
    """Return the ids of the clients that use a login, including blocked clients."""
    return [client.id for client in clients if login in client.users]


def force_of(party: str) -> str:
    """Return the prefix of an id that names its force, such as `fr.health.`.

    The prefix is the id's first two words and a dot.
    """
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
    """Infer a client and its naming scheme from a routing key that is not in the directory.

    Return None if the key does not contain a valid client id.
    """
    client_id, kind = names.sender_of(key)
    if any(_faults_of_id(client_id, IdRules("", (client_id,)))):
        return None
    client = Client(client_id, naming=Naming.IN_OUT if kind else Naming.FLAT)
    return KeyOwner(client, kind, is_own=False, known=False)


class Rule(StrEnum):
    """The kinds of validation error in a list of clients."""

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
    """One validation error in a client's entry."""

    client_id: str
    rule: Rule
    detail: str
    """What is wrong and what would be right, worded to follow `client <id>: `."""

    def __str__(self) -> str:
        return f"client {self.client_id!r}: {self.detail}"


class DirectoryError(ValueError):
    """The directory is invalid. `faults` lists all the errors, not just the first."""

    def __init__(self, faults: Sequence[DirectoryFault]) -> None:
        super().__init__("; ".join(str(fault) for fault in faults))
        self.faults = tuple(faults)


ID_PATTERN: Final = re.compile(r"[A-Za-z0-9]+([.-][A-Za-z0-9]+)*")
_CONTROL = re.compile("[\x00-\x20\x7f\ud800-\udfff\ufffe\uffff]")
"""Matches control characters, spaces, and characters that UTF-8 or XML cannot encode.

An id that is inferred from a routing key can contain any bytes.
"""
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
    """Validate a list of clients, and return all errors.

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
        *_faults_of_bench_clients(clients),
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
    """Yield the errors in a client's `speaks_for`. `own` is the id prefix of the hub's own force.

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
    """Yield an error for each login that is unusable as a CN, as a file name or in a URL."""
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
    """Yield an error for `real_peers` on a real client, and for each peer that is not a client.

    A stale entry would let test messages reach a real client that is added later under that id.
    """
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


def _faults_of_bench_clients(clients: tuple[Client, ...]) -> Iterable[DirectoryFault]:
    """Yield an error for each way in which a load test could touch another client.

    The broker limits and disconnects a login as a whole, so real clients may not share the bench's.
    """
    real_logins = {login for client in clients if not client.test for login in client.users}
    for client in clients:
        other_names = (client.key, *client.speaks_for, *client.real_peers)
        if client.is_bench:
            is_allowed = client.test and not any(other_names)
        else:
            is_allowed = not any(f"{name}.".startswith(names.BENCH_PREFIX) for name in other_names)
        if not is_allowed:
            detail = (
                f"the names {names.BENCH_PREFIX}* are only for the ids of the bench's test "
                "clients, which have no key, speaks_for or real_peers"
            )
            yield DirectoryFault(client.id, Rule.RESERVED, detail)
        elif client.is_bench and real_logins.intersection(client.users):
            detail = "its login is also a real client's: the bench needs a certificate of its own"
            yield DirectoryFault(client.id, Rule.LOGIN, detail)


def _shared_prefixes(clients: tuple[Client, ...]) -> Iterable[DirectoryFault]:
    """Yield an error for each id prefix that two partner hubs both list in `speaks_for`.

    A recipient with such an id would have two routes.
    """
    speakers: dict[str, str] = {}
    for client in clients:
        for party in dict.fromkeys(client.speaks_for):
            speaker = speakers.setdefault(party, client.id)
            if speaker != client.id:
                detail = f"speaks_for has {party!r}, and so has that of client {speaker!r}"
                yield DirectoryFault(client.id, Rule.SPEAKS_FOR, detail)


def collisions(clients: Iterable[Client]) -> Iterable[DirectoryFault]:
    """Yield an error for each id, routing key or inbox name that two clients would share.

    The names of both naming schemes, `in-out` and `flat`, are compared.

    A client's key may not be another client's id either, because the hub's own copies of a message
    name their publisher by its id.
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


ClientOf = Callable[[str], str]
"""A function that returns the id of the client which receives the messages for a party.

That client is the party itself or a partner hub. The result is "" if there is none.
"""


def client_finder(clients: Iterable[Client]) -> ClientOf:
    """Build the `ClientOf` function for these clients.

    A client's own id wins over a partner hub's prefix, and a long prefix over a short one.
    """
    clients = tuple(clients)
    ids = {client.id for client in clients}
    partners = {prefix: client.id for client in clients for prefix in client.speaks_for}

    @lru_cache(maxsize=4096)
    def client_of(party: str) -> str:
        if party in ids:
            return party
        while party and party not in partners:
            party = party.rpartition(".")[0]
        return partners.get(party, "")

    return client_of
