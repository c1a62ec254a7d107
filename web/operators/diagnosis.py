"""Decides the overview's headline and whom to call, from all facts at once. No I/O.

Invariant: while the hub is at fault, no control room is blamed and none is said to be well. The
watch hears only the routers, so its findings are then old, or are effects of the hub's fault
(docs/how-to/open-the-pages.md).
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from router.core.directory.version import Content
from router.core.protocol.overdue import Reason
from router.phrases import NOTHING, Phrase
from router.status.health import Health, HealthReport, Part, PartKind
from router.status.reasons import Why
from watch.api import ClientStatus, WatchSummary
from watch.asking import Unanswered
from web.shared.causes import (
    ALARM,
    BROKER,
    OVER_QUOTA,
    BrokerView,
    Passing,
    RootCause,
    SenderCall,
    find_causes,
    find_sender_calls,
    is_router_down,
)

_STILL_REACHED: Final = (Reason.SERVED, Reason.NOT_ACKNOWLEDGING, Reason.BUSY, Reason.UNKNOWN)
"""The statuses of a client that do not prove that it is cut off."""


class Rooms(StrEnum):
    """What "Whom to call" says about the control rooms as a whole."""

    BROKER_DOWN = "broker_down"
    BROKER_ALARM = "broker_alarm"
    NO_ROUTER = "no_router"
    UNPROVEN = "unproven"
    """This machine's router does not work, and no other router is seen to forward."""
    HELD_UP = "held_up"
    """A fault of the hub holds up some messages or connections."""
    UNWATCHED = "unwatched"
    UNASKED = "unasked"
    """The watch cannot ask the broker. Rooms for which something is late are listed."""
    LISTED = "listed"
    NONE_KNOWN = "none_known"
    """No room is listed, but some messages do not pass, as when a link fails."""
    NONE_CUT_OFF = "none_cut_off"


class HubFacts(Struct, frozen=True):
    """All that is known of the hub at the epoch time `at`.

    `summary` is None if the watch does not answer, and `watch_error` then says why.
    `others_forward` says that a message was forwarded while this machine's router was down.
    """

    at: float
    content: Content
    report: HealthReport
    broker: BrokerView
    summary: WatchSummary | None
    watch_error: Phrase = NOTHING
    others_forward: bool = False

    @property
    def has_router(self) -> bool:
        """Whether some router is known to work."""
        return self.others_forward or not is_router_down(self.report)


class Call(Struct, frozen=True):
    """A recipient that the operators should telephone."""

    status: ClientStatus
    is_cut_off: bool


class Diagnosis(Struct, frozen=True):
    """The headline and "Whom to call".

    The headline is `passing`, and its reservations: the real clients that are `cut_off`, the real
    senders that are `over_quota` towards others, and the number of real clients' `overdue`
    messages. `statuses` are those of the watch's findings that hold. `idle` names the test clients
    that are away, with nothing waiting. `overdue` is None if it is not known.
    """

    passing: Passing
    causes: list[RootCause]
    rooms: Rooms
    statuses: list[ClientStatus] = []
    calls: list[Call] = []
    sender_calls: list[SenderCall] = []
    idle: list[str] = []
    cut_off: list[str] = []
    over_quota: list[SenderCall] = []
    overdue: int | None = None


def diagnose(facts: HubFacts) -> Diagnosis:
    """Return the headline and whom to call."""
    summary = facts.summary
    statuses = summary.verdicts if summary and summary.hears else []
    passing, causes = _find_causes(facts, statuses)
    if hub_fault := _hub_fault(passing, causes, facts):
        # No partner is listed now, so a broken link needs its own row.
        return Diagnosis(*_find_causes(facts, []), hub_fault)
    if summary is None:
        return Diagnosis(passing, causes, Rooms.UNWATCHED)

    days = {day.client: day for day in summary.clients}
    senders = find_sender_calls(facts.content, facts.broker, days, facts.at)
    unserved = [each for each in statuses if each.reason is not Reason.SERVED]
    calls = [Call(each, _is_cut_off(each)) for each in unserved if not _is_idle(each)]
    called_senders = {call.client for call in senders}
    idle = [each.client for each in unserved if _is_idle(each) and _is_cut_off(each)]
    cut_off = [call.status.client for call in calls if call.is_cut_off and not call.status.is_test]
    overdue = sum(each.overdue for each in statuses if not each.is_test)
    over_quota = [call for call in senders if call.reason == OVER_QUOTA and not call.is_test]
    return Diagnosis(
        passing,
        causes,
        _rooms(passing, statuses, calls) if summary.hears else Rooms.UNWATCHED,
        statuses=statuses,
        calls=calls,
        sender_calls=senders,
        idle=[client for client in idle if client not in called_senders],
        cut_off=list(dict.fromkeys(cut_off)),
        over_quota=[call for call in over_quota if call.recipient not in cut_off],
        overdue=overdue if summary.hears else None,
    )


def _find_causes(
    facts: HubFacts, listed: Sequence[ClientStatus]
) -> tuple[Passing, list[RootCause]]:
    """Find the causes, without the broken links of the partners that are `listed` anyway."""
    broken = [each for each in listed if each.reason is Reason.LINK_DOWN]
    down = {(vhost, each.client) for each in broken for vhost in each.vhosts}
    called_links = {
        link.name
        for link in facts.content.links
        if link.sends and (link.vhost, link.client) in down
    }
    # A watch that has no router to hear is not at fault.
    is_behind = facts.summary is not None and not facts.summary.hears and facts.has_router
    return find_causes(
        facts.report,
        facts.broker,
        Unanswered.NOT_HEARING() if is_behind else facts.watch_error,
        called_links,
        others_forward=facts.others_forward,
    )


def _hub_fault(passing: Passing, causes: Sequence[RootCause], facts: HubFacts) -> Rooms | None:
    """Return how the hub itself keeps messages from passing, or None if it does not."""
    kinds = {cause.kind for cause in causes}
    if BROKER in kinds:
        return Rooms.BROKER_DOWN
    if ALARM in kinds:
        return Rooms.BROKER_ALARM
    if passing is Passing.NONE and PartKind.HUB in kinds:
        return Rooms.NO_ROUTER
    if passing is Passing.NONE or any(map(_makes_rooms_look_bad, facts.report.parts)):
        return Rooms.HELD_UP
    return None if facts.has_router else Rooms.UNPROVEN


def _makes_rooms_look_bad(part: Part) -> bool:
    """Return whether a health check has found what keeps clients out, or holds up their answers.

    A mere warning may last for days, and must not hide a room that is really cut off.
    """
    if part.kind is PartKind.QUEUES:
        is_harmless = part.is_unknown or part.has(Why.UNREADABLE_MESSAGES)
        return part.health is not Health.UP and not is_harmless
    return part.kind in (PartKind.BALANCER, PartKind.REVOCATION_LIST) and part.health is Health.DOWN


def _rooms(passing: Passing, statuses: Sequence[ClientStatus], calls: Sequence[Call]) -> Rooms:
    if any(each.reason is Reason.UNKNOWN for each in statuses):
        return Rooms.UNASKED
    if calls:
        return Rooms.LISTED
    return Rooms.NONE_CUT_OFF if passing is Passing.ALL else Rooms.NONE_KNOWN


def _is_cut_off(status: ClientStatus) -> bool:
    return status.reason not in _STILL_REACHED


def _is_idle(status: ClientStatus) -> bool:
    """Return whether nothing waits for a client that is for tests, or of which nothing is known."""
    is_awaited = status.messages or status.overdue or status.rejected
    return (status.is_test or status.reason is Reason.UNKNOWN) and not is_awaited
