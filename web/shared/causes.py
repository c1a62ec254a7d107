"""Turns a health report into a short diagnosis for operators. No I/O.

The diagnosis says whether messages pass, what is wrong with the hub, and which senders the
operators should telephone. Each root cause becomes one row of the overview page. A part of the
health report that fails only because another part fails gets no row of its own.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from router.broker.listings import QueueDepth
from router.core.directory.version import Content
from router.names import DISPATCH_PREFIX, INFO
from router.phrases import NOTHING, Phrase, Translated, translated
from router.status.health import STREAMS, Health, HealthReport, Part, PartKind
from router.status.reasons import Why
from watch.api import ClientDay
from watch.history.daily import BY_QUOTA, UNREAD_ANSWERS

ASK_THE_BROKER: Final = frozenset(
    {
        PartKind.REPLICA,
        PartKind.NODE,
        PartKind.QUEUES,
        PartKind.POLICIES,
        PartKind.LINK,
        PartKind.WATCH,
    }
    | {PartKind.CLOCK}
)
"""The kinds of health checks whose result is "not known" while the management API fails."""
NEED_THE_BROKER: Final = ASK_THE_BROKER | {
    PartKind.HUB,
    PartKind.DIRECTORY,
    PartKind.MEMBERS,
    PartKind.BALANCER,
}
HOLD_UP: Final = frozenset(
    {PartKind.QUEUES, PartKind.BALANCER, PartKind.REVOCATION_LIST, PartKind.LINK}
)
"""The kinds of health checks whose failure means that some messages are not delivered."""
_ALARMS: Final = Why.MEMORY_ALARM, Why.DISK_ALARM
BROKER = "broker"
ALARM = "alarm"
MANAGEMENT = "management"
"""`BROKER`, `ALARM` and `MANAGEMENT` are causes that match no single health check.

They mean that the broker is down, that it blocks publishers, or that its management API fails.
"""
OVER_QUOTA = "over_quota"
NOT_LISTENING = "not_listening"
"""`OVER_QUOTA`, `NOT_LISTENING` and `UNREAD_ANSWERS` are the reasons to telephone a sender."""
OVER_QUOTA_SECONDS: Final = 60.0
NOT_LISTENING_SECONDS: Final = 900.0
"""How long `OVER_QUOTA` and `NOT_LISTENING` stay listed after their last event.

The alerts for these two problems last equally long. `UNREAD_ANSWERS` stays listed for as long as
`OVER_QUOTA`.
"""


class Passing(StrEnum):
    """Whether the hub delivers all messages, some, or none."""

    ALL = "all"
    SOME = "some"
    NONE = "none"
    UNPROVEN = "unproven"
    """This machine's router does not work, and no other router is seen to forward."""


class BrokerView(Struct, frozen=True):
    """What the broker's management API reports about connections and queues.

    `connected` holds (vhost, user) pairs. If the API cannot be queried, `error` gives the reason.
    """

    connected: frozenset[tuple[str, str]] = frozenset()
    queues: tuple[QueueDepth, ...] = ()
    error: Phrase = NOTHING
    is_unreachable: bool = False


class RootCause(Struct, frozen=True):
    """One root cause of trouble, shown as one row of the overview page.

    `kind` is the kind of the failing health checks, `names` are their names, and `details` are
    their reasons.
    """

    kind: str
    health: Health
    names: tuple[str, ...] = ()
    details: tuple[Translated, ...] = ()


class SenderCall(Struct, frozen=True):
    """A sender that the operators should telephone.

    `reason` is one of these:

    - `OVER_QUOTA`: the hub refuses the sender's messages, because the sender has used up its quota
      of unread bytes at a recipient. `recipient` is the addressee of the last refused message.
    - `UNREAD_ANSWERS`: the hub refuses other clients' acknowledgements or error reports for the
      sender, because the sender has not read the earlier ones.
    - `NOT_LISTENING`: the sender's `info` inbox is full, so it misses the hub's error reports.

    `count` is the number of such refusals or missed reports in the last day. The last one was at
    `last_at`, in epoch seconds.
    """

    client: str
    phone: str
    is_test: bool
    reason: str
    count: int
    last_at: float
    recipient: str = ""
    recipient_phone: str = ""


def find_causes(
    report: HealthReport,
    broker: BrokerView,
    watch_error: Phrase,
    called_links: Collection[str] = (),
    *,
    others_forward: bool = False,
) -> tuple[Passing, list[RootCause]]:
    """Return whether messages pass, and the root causes of trouble, the worst first.

    `watch_error` is "" if the watch is up to date. `called_links` names the links whose partner
    hubs are already listed as clients to telephone; these links get no row. `others_forward` says
    that a message was forwarded recently, although this machine's router was already down.
    """
    bad = [part for part in report.parts if part.health is not Health.UP]
    unknown = [part for part in bad if part.kind in ASK_THE_BROKER and part.is_unknown]
    # A node that has just started, or lacks the hub's files, cannot report its queue members
    # either. Show only the node's own problem.
    nodes = {part.name for part in _of(bad, PartKind.NODE)}
    bad = [
        part
        for part in bad
        if part not in unknown and not (part.has(Why.NOT_REPORTED) and part.name in nodes)
    ]
    # A broker without a valid revocation list runs, and refuses the probe of its port and any
    # worker that connects.
    is_refusing = _is_down(bad, PartKind.REVOCATION_LIST) and not broker.is_unreachable
    if _is_broker_down(report, broker) and not is_refusing:
        first = _cause(BROKER, Health.DOWN, _of(bad, PartKind.BALANCER) or _of(bad, PartKind.NODE))
        return Passing.NONE, [
            first,
            *_by_kind(part for part in bad if part.kind not in NEED_THE_BROKER),
        ]
    causes = []
    explained = {PartKind.BALANCER} if is_refusing else set[PartKind]()
    # An alarm on one node blocks publishers on all nodes.
    if alarms := [part for part in _of(bad, PartKind.NODE) if part.has(*_ALARMS)]:
        causes.append(_cause(ALARM, Health.DOWN, alarms))
        bad = [part for part in bad if part not in alarms]
        explained |= {PartKind.QUEUES, PartKind.WATCH}
    has_other_router = others_forward if broker.error else _is_dispatched(broker)
    is_stopped = _is_down(bad, PartKind.HUB) and not has_other_router
    if _is_down(bad, PartKind.HUB):
        reasons = _of(bad, PartKind.REPLICA) or _of(bad, PartKind.HUB)
        health = Health.DOWN if is_stopped else Health.DEGRADED
        if not (is_refusing and _of(bad, PartKind.REPLICA)):
            causes.append(RootCause(PartKind.HUB, health, (), _cause("", health, reasons).details))
        explained |= {PartKind.REPLICA, PartKind.QUEUES} if is_stopped else {PartKind.REPLICA}
    if any(part.name == STREAMS for part in _of(bad, PartKind.QUEUES)):
        explained.add(PartKind.WATCH)  # it reads a stream
    elif watch_error and not (alarms or is_stopped):
        causes.append(RootCause(PartKind.WATCH, Health.DEGRADED, (), (translated(watch_error),)))
        explained.add(PartKind.WATCH)
    if broker.error or unknown:
        why = translated(broker.error) if broker.error else unknown[0].translated
        causes.append(RootCause(MANAGEMENT, Health.DEGRADED, (), (why,)))
    # The hub's own check only counts its workers. A link that does not send is already listed with
    # the clients to telephone.
    explained.add(PartKind.HUB)
    bad = [part for part in bad if part.kind is not PartKind.LINK or part.name not in called_links]
    causes += _by_kind(part for part in bad if part.kind not in explained)
    if alarms or is_stopped:
        return Passing.NONE, causes
    if any(cause.kind in HOLD_UP for cause in causes):
        return Passing.SOME, causes
    # A consumer does not prove that a router works: the broker keeps a frozen router's consumers
    # until its heartbeats time out.
    if is_router_down(report) and not others_forward:
        return Passing.UNPROVEN, causes
    return Passing.ALL, causes


def is_router_down(report: HealthReport) -> bool:
    """Return whether this machine's router does not answer, or has no worker that is ready."""
    return _is_down(report.parts, PartKind.HUB)


def _is_broker_down(report: HealthReport, broker: BrokerView) -> bool:
    """Return whether the broker as a whole is down.

    That is so if all nodes are down, or if two of three signs agree: the broker's port fails, no
    worker is ready, the management API is unreachable.
    """
    nodes = _of(report.parts, PartKind.NODE)
    workers = _of(report.parts, PartKind.REPLICA)
    if nodes and all(node.health is Health.DOWN for node in nodes):
        return True
    has_no_worker = bool(workers) and _is_down(report.parts, PartKind.HUB)
    return _is_down(report.parts, PartKind.BALANCER) + has_no_worker + broker.is_unreachable >= 2


def _is_dispatched(broker: BrokerView) -> bool:
    """Return whether every dispatch queue has a consumer, which shows that some router runs."""
    consumers = [
        queue.consumers for queue in broker.queues if queue.name.startswith(DISPATCH_PREFIX)
    ]
    return bool(consumers) and all(consumers)


def _of(parts: Iterable[Part], kind: PartKind) -> list[Part]:
    return [part for part in parts if part.kind is kind]


def _is_down(parts: Iterable[Part], kind: PartKind) -> bool:
    return any(part.health is Health.DOWN for part in _of(parts, kind))


def _by_kind(parts: Iterable[Part]) -> list[RootCause]:
    bad = list(parts)
    return [
        _cause(kind, Health.DEGRADED, _of(bad, kind))
        for kind in dict.fromkeys(part.kind for part in bad)
    ]


def _cause(kind: str, health: Health, parts: Sequence[Part]) -> RootCause:
    names = dict.fromkeys(part.name for part in parts)
    details = dict.fromkeys(part.translated for part in parts)
    return RootCause(kind, health, tuple(names), tuple(details))


def find_sender_calls(
    content: Content, broker: BrokerView, days: Mapping[str, ClientDay], now: float
) -> list[SenderCall]:
    """Return the senders that operators should telephone, the highest count first.

    These senders are over a quota now, or do not read their answers or their error reports.
    """
    # Error reports go to the vhost of the client's route, so look at the queues of all vhosts.
    emptied = {queue.name for queue in broker.queues} - {
        queue.name for queue in broker.queues if queue.messages
    }
    phones = {client.id: client.phone for client in content.clients}
    calls = []
    for client in content.clients:
        if (day := days.get(client.id)) is None:
            continue
        who = client.id, client.phone, client.test

        at = day.over_quota_at
        if at and now - at < OVER_QUOTA_SECONDS:
            recipient = day.over_quota_recipient, phones.get(day.over_quota_recipient, "")
            calls.append(SenderCall(*who, OVER_QUOTA, day.refused.get(BY_QUOTA, 0), at, *recipient))

        at = day.unread_answers_at
        if at and now - at < OVER_QUOTA_SECONDS:
            calls.append(SenderCall(*who, UNREAD_ANSWERS, day.refused.get(UNREAD_ANSWERS, 0), at))

        at = day.not_listening_at
        if at and now - at < NOT_LISTENING_SECONDS and client.inbox(INFO) not in emptied:
            calls.append(SenderCall(*who, NOT_LISTENING, day.unreported, at))
    return sorted(calls, key=lambda call: -call.count)
