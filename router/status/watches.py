"""What each `hubex watch` says of itself, and what health says of the watches and of clocks. Pure.

A watch writes its state into the tag of a consumer of `hub.directory`, so the broker shows it to
every machine. When the state changes, it subscribes again and keeps the consumer before, because
the API lists a new one seconds later.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Struct

from router.broker.monitor import Consumer
from router.names import EVENTS
from router.status.health import Health, Part, PartKind

TAG_PREFIX: Final = "hubex-watch "
TAG_MAX_BYTES: Final = 255
BEHIND_SECONDS: Final = 15
"""From here on the notices come noticeably late."""
NAME: Final = "hubex watch"
NONE_RUNS: Final = "none runs, so no sender is told of an overdue message: start it"
NONE_IS_ACTIVE: Final = "none is active, so no sender is told of an overdue message"
SAYS_NOTHING: Final = "one runs and does not say its state: it is starting, or of another release"


class WatchState(Struct, frozen=True, array_like=True):
    """One watch. Of several states with one `name` (host/pid), the one with the highest `number`
    counts."""

    name: str
    is_active: bool = False
    """It sends the notices. The others stand by, or have not read up to the present yet."""
    behind_seconds: int = 0
    """It is at least so far behind the events; 0 below two seconds."""
    clock_ahead_seconds: int = 0
    """How far its clock is ahead of the broker's; 0 if they agree."""
    trouble: str = ""
    """Why it cannot do its work, in English; "" if it can."""
    number: int = 0
    certificate_ends: int = 0
    """With its authorities, in seconds since 1970; 0 if it has none."""

    def tag(self) -> str:
        """Return the consumer tag. `trouble` is cut to fit."""
        trouble = self.trouble[:TAG_MAX_BYTES]
        while True:
            tag = TAG_PREFIX.encode() + msgspec.json.encode(
                msgspec.structs.replace(self, trouble=trouble)
            )
            if len(tag) <= TAG_MAX_BYTES or not trouble:
                return tag.decode()
            trouble = trouble[:-1]


def watch_parts(consumers: Iterable[Consumer], *, is_needed: bool) -> list[Part]:
    """Return one part for all watches, and one for each of their clocks that is wrong. `consumers`
    are those of the hub's own vhost. A hub without deadlines needs no watch, and has no part while
    none runs.
    """
    # See `Consumer.channel_details`.
    living = [each for each in consumers if each.channel_details.user]
    if states := newest_states(living):
        wrong = {
            each.name.rpartition("/")[0]: each.clock_ahead_seconds
            for each in states
            if each.clock_ahead_seconds
        }
        return [
            _watch_part(states),
            *(clock_part(host, "watch", ahead) for host, ahead in wrong.items()),
        ]
    why = SAYS_NOTHING if any(each.queue.name == EVENTS for each in living) else NONE_RUNS
    return [Part(PartKind.WATCH, NAME, Health.DEGRADED, why)] if is_needed else []


def clock_part(host: str, process: str, ahead_seconds: int) -> Part:
    """Return the part for the clock of a process on `host`. 0 means that it agrees with the
    broker's."""
    if not ahead_seconds:
        return Part(PartKind.CLOCK, host, Health.UP)
    why = (
        f"the {process}'s clock is {abs(ahead_seconds)} s "
        f"{'ahead of' if ahead_seconds > 0 else 'behind'} the broker's"
    )
    return Part(PartKind.CLOCK, host, Health.DEGRADED, why)


def newest_states(consumers: Iterable[Consumer]) -> list[WatchState]:
    """Return the state of each watch, the active one first."""
    states = []
    for tag in (
        each.consumer_tag for each in consumers if each.consumer_tag.startswith(TAG_PREFIX)
    ):
        with suppress(msgspec.MsgspecError):
            states.append(msgspec.json.decode(tag.removeprefix(TAG_PREFIX), type=WatchState))
    newest = {state.name: state for state in sorted(states, key=lambda state: state.number)}
    return sorted(newest.values(), key=lambda state: (not state.is_active, state.name))


def _watch_part(states: Sequence[WatchState]) -> Part:
    """Judge the watches together. One that stands by may be far behind, because it builds its file
    again."""
    active = [state for state in states if state.is_active]
    is_well = any(state.behind_seconds < BEHIND_SECONDS for state in active) and not any(
        s.trouble for s in states
    )
    facts = [*([] if active else [NONE_IS_ACTIVE]), *map(_described, states)]
    return Part(PartKind.WATCH, NAME, Health.UP if is_well else Health.DEGRADED, "; ".join(facts))


def _described(state: WatchState) -> str:
    """Say a watch's role, and its trouble or else how far it is behind: one that cannot read does
    not know that."""
    said = f"{state.name} {'is active' if state.is_active else 'stands by'}"
    return (
        f"{said}: {state.trouble}" if state.trouble else f"{said}, {state.behind_seconds} s behind"
    )
