"""Every name that the hub uses on the broker, and every header of its own.

A running hub has queues with these names, so they must not change. Hub headers are believed only on
deliveries through exchanges that clients cannot publish to (docs/delivery.md#hub-headers).
"""

import re
from typing import Final

from msgspec import Struct

# ---- the hub itself ------------------------------------------------------------------------------
# `hub.id`: the sender of error reports; no client may be called so.
DEFAULT_HUB_ID: Final = "fr.health.hub"
# `hub.vhost`: it holds the directory and the events; no client may enter it.
HUB_VHOST: Final = "hubex"
HEALTH_PREFIX: Final = "fr.health."  # with the dot, or `fr.healthy` would be one

# ---- exchanges -----------------------------------------------------------------------------------
ENTRANCE: Final = "hubsante"  # topic; the only exchange that clients write to
UNKNOWN_EXCHANGE: Final = "hub.unknown"  # fanout; alternate exchange of `hubsante`
# direct; routing key = the queue that a retry or a replay returns to.
SHARD_EXCHANGE: Final = "hub.shard"
INBOX_EXCHANGE: Final = "hub.inbox"  # direct; routing key = inbox queue name
DEAD_INBOX: Final = "hub.dead.inbox"  # fanout -> queue of the same name
DEAD_SHARD: Final = "hub.dead.shard"  # fanout -> queue of the same name
DEAD_PARKED: Final = "hub.dead.parked"  # fanout -> queue of the same name
PARKED: Final = "hub.parked"  # fanout -> queue of the same name
UNREADABLE: Final = "hub.unreadable"  # fanout -> queue of the same name, which nobody consumes
# direct; exists only while clients are moved to their own dispatch queues.
UPGRADE_EXCHANGE: Final = "hub.upgrade"
OVERDUE: Final = "hub.overdue"  # fanout -> queue of the same name; the watch's requests for notices
# Fanout -> queue of the same name; every worker subscribes, to be counted.
PROBE: Final = "hub.probe"
# Fanout -> stream of the same name, in the hub's own vhost; `hubex watch` reads it.
EVENTS: Final = "hub.events"
# Fanout -> queue of the same name, in the hub's own vhost; `hubex ihm` reads it.
SANDBOX: Final = "hub.sandbox"
EVENTS_LOCK: Final = "hub.events.lock"  # exclusive queue of the one watch that sends the notices

# ---- queues that are not named as their exchange -------------------------------------------------
UNKNOWN_QUEUE: Final = "dispatch.unknown"
DISPATCH_PREFIX: Final = "dispatch."  # followed by the id of a client
HUB_PREFIXES: Final = ("hub.", DISPATCH_PREFIX)  # no client's queue or key may begin so

# stream; each message is a complete version, the last is in force.
DIRECTORY: Final = "hub.directory"
# Quorum queue with the last version, which a stream may lose.
DIRECTORY_COPY: Final = "hub.directory.copy"
# exclusive; held by the connection that writes a version.
DIRECTORY_LOCK: Final = "hub.directory.lock"

# Fanout -> stream of the same name; the vehicles that health senders announced.
CASES: Final = "hub.cases"
# Quorum queue on the same exchange, with the records that a stream may lose.
CASES_COPY: Final = "hub.cases.copy"

DEAD_QUEUES: Final = (DEAD_INBOX, DEAD_SHARD, DEAD_PARKED)


class RetryQueue(Struct, frozen=True):
    """A fanout exchange and a queue, both with this name, where a message waits for `ttl_ms` before
    another try."""

    name: str
    ttl_ms: int


KEPT_MAX_MS: Final = 24 * 3600 * 1000
"""The hub keeps no message for longer than this after it first saw it."""
RETRY_QUEUES: Final = (
    RetryQueue("hub.retry.1s", 1_000),
    RetryQueue("hub.retry.10s", 10_000),
    RetryQueue("hub.retry.60s", 60_000),
)
"""The retry delays. Each name says its time: another delay needs another name."""

# ---- links and local brokers ---------------------------------------------------------------------
LINK_PREFIX: Final = "hub-link-"  # of the shovels of a link
LOCAL_CLUSTER_NAME: Final = "hubex-local"
"""The broker's cluster name under `hubex local`, the demo, the bench and the tests. They may run
any version, because some machines can get no other than their distribution's. An address would not
tell: production may be on loopback.
"""

# ---- kinds ---------------------------------------------------------------------------------------
MESSAGE: Final = "message"
ACK: Final = "ack"
INFO: Final = "info"
KINDS: Final = (MESSAGE, ACK, INFO)
KIND_OF_DISTRIBUTION: Final[dict[str, str]] = {
    "Report": MESSAGE,
    "Update": MESSAGE,
    "Cancel": MESSAGE,
    "Ack": ACK,
    "Error": INFO,
}
"""distributionKind -> inbox kind. The envelope check refuses any other distributionKind."""

# ---- headers of the hub's own --------------------------------------------------------------------
RESERVED_HEADERS: Final = (
    r"x-hub-|x-(first-|last-)?death|(B?CC|x-(delivery|acquired)-count|x-stream-offset)$"
)
"""Matches the start of the hub's and the broker's header names. A client's header with such a name
is never forwarded.
"""
TRACE_HEADERS: Final = (
    "traceparent",
    "tracestate",
)  # W3C Trace Context: the client's headers that are always forwarded
HEADER_CLIENT: Final = "x-hub-client"  # str: the id of the client that published it
HEADER_ATTEMPT: Final = "x-hub-attempt"  # int: retries so far; absent means 0
HEADER_FIRST_SEEN: Final = "x-hub-first-seen"  # int: ms since the epoch
HEADER_ORIGIN: Final = "x-hub-origin"  # str: ORIGIN_CLIENT or ORIGIN_REPLAY
# str: PUBLISHED_… words, and the kind in its routing key.
HEADER_PUBLISHED: Final = "x-hub-published"
HEADER_POSSIBLE_DUPLICATE: Final = "x-hub-possible-duplicate"  # bool, always true
HEADER_PUBLISH: Final = "x-hub-publish"  # int: the number of the publish on its channel
# str: converted to what, fields lost and filled; absent: as it came.
HEADER_CONVERSION: Final = "x-hub-conversion"
# str: the vhost that its sender published it in; absent: this one.
HEADER_VHOST: Final = "x-hub-vhost"
HEADER_REASON: Final = "x-hub-reason"  # str: why it is parked
HEADER_DEATH: Final = "x-hub-death"  # str: why and in which queue it was dead-lettered
# Str, only read: "overdue", or why a message was parked.
HEADER_NOTICE_1_0: Final = "x-hub-unreported"
# bool, always true: a report about a message that may still arrive.
HEADER_NOT_FINAL: Final = "x-hub-not-final"
HEADER_HISTORY: Final = "x-hub-history"  # str: short, without payload
HEADER_REFERENCE: Final = "x-hub-reference"  # str: distributionID, or its placeholder
HEADER_PARKED_AT: Final = "x-hub-parked-at"  # int: ms since the epoch
ORIGIN_CLIENT: Final = "client"
ORIGIN_REPLAY: Final = "replay"
PUBLISHED_COPIES: Final = "copies"  # with a CC header
PUBLISHED_TRANSIENT: Final = "transient"  # not persistent
NO_REFERENCE: Final = "distributionId_could_not_be_extracted"

# ---- reasons of parking that more than one room uses ---------------------------------------------
REASON_UNKNOWN_KEY: Final = "unknown_key"
REASON_POISON: Final = "poison"
REASON_BUG: Final = "internal_error"
REASONS_UNDECODED: Final = (REASON_POISON, REASON_BUG)
"""Messages parked for these reasons are never decoded, because that may be what failed."""
REASON_PACK_MISSING: Final = "pack_missing"
"""This worker lacks the model pack of the recipient's vhost."""
REASON_REPORT_REFUSED: Final = "report_refused"
"""It is an error report that the hub refused. Nobody gets a report about a report."""
REASON_STRICT_ORDER: Final = "strict_order"
"""It waited too long in strict order, or behind such a message."""

# ---- reasons of a retry, or of holding a message, that decide what comes after it ----------------
REASON_NACKED: Final = "publish_nacked"
"""Its inbox is full."""
REASON_REPORT_FAILED: Final = "report_failed"
"""The broker did not store the report that was to take its place."""
REASON_NOTICE_FAILED: Final = "notice_failed"
"""The broker did not store a report about a message that is stored itself."""

# ---- reasons for discarding that the log and the metrics distinguish -----------------------------
REASON_PARKED_EXPIRED: Final = "parked_expired"
REASON_OVERDUE: Final = "overdue"
"""The request of hubex 1.0 for an overdue notice."""
REASON_DEAD_REPORT: Final = "dead_report"
"""An error report that is a dead letter."""
REASON_READS_NO_REPORTS: Final = "reads_no_reports"
"""A client's error report for a client that has stopped listening, or has `reports = false`."""

# ---- AMQP's bound on a name or a key (a short string), in bytes ----------------------------------
NAME_MAX_BYTES: Final = 255


def in_out_key(client_id: str, kind: str) -> str:
    """Return the routing key that an `in-out` client publishes with."""
    return f"{client_id}.out.{kind}"


def sender_of(key: str) -> tuple[str, str]:
    """Split a routing key into its name and kind ("" for the naming `flat`). No name ends in
    `.out.<kind>`."""
    client_id, _, kind = key.rpartition(".out.")
    return (client_id, kind) if client_id and kind in KINDS else (key, "")


def in_out_inbox(client_id: str, kind: str) -> str:
    """Return the queue that an `in-out` client reads."""
    return f"{client_id}.in.{kind}"


def flat_inbox(client_id: str, kind: str) -> str:
    """Return the queue that a `flat` client reads."""
    return f"{client_id}.{kind}"


def reader_of(inbox: str) -> str:
    """Return the id of the client that reads an inbox, under either naming."""
    return inbox.rpartition(".")[0].removesuffix(".in")


def is_inbox(queue: str) -> bool:
    """Return whether a queue of the hub is an inbox. A client's id, and so its dispatch queue, may
    end like one."""
    return queue.endswith(KINDS) and not queue.startswith(HUB_PREFIXES)


def all_inboxes(client_id: str) -> tuple[str, ...]:
    """Return a client's queues under both namings."""
    return tuple(inbox(client_id, kind) for inbox in (in_out_inbox, flat_inbox) for kind in KINDS)


def dispatch_queue(client_id: str) -> str:
    """Return the queue in which a client's messages wait for the hub. It is also a routing key on
    `SHARD_EXCHANGE`."""
    return f"{DISPATCH_PREFIX}{client_id}"


def is_shared_dispatch_queue(queue: str) -> bool:
    """Return whether a queue is one of the numbered dispatch queues that clients shared in hubex
    2.0."""
    number = queue.removeprefix(DISPATCH_PREFIX)
    return number != queue and number.isascii() and number.isdecimal()


def client_of_dispatch_queue(queue: str) -> str | None:
    """Return the id of the client that a dispatch queue belongs to, or None for any other queue."""
    if (
        not queue.startswith(DISPATCH_PREFIX)
        or queue == UNKNOWN_QUEUE
        or is_shared_dispatch_queue(queue)
    ):
        return None
    return queue.removeprefix(DISPATCH_PREFIX)


_SPECIAL = re.compile(r"[^A-Za-z0-9_\x80-\U0010ffff-]")


def escape(text: str) -> str:
    """Escape `text` for a broker pattern (PCRE).

    Every ASCII character except letters, digits, `_` and `-` gets a backslash. That also keeps
    topic permissions from expanding `{username}`.
    """
    return _SPECIAL.sub(r"\\\g<0>", text)


def exactly(*texts: str) -> str:
    """Return a pattern that matches exactly these texts, each written out in full so that people
    can read it."""
    if len(texts) == 1:
        return f"^{escape(texts[0])}$"
    return f"^({'|'.join(escape(text) for text in texts)})$" if texts else "^$"
