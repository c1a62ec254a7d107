"""The state that each `hubex watch` announces, and the health of watches and clocks. No I/O.

A watch writes its state into the tag of a consumer of `hub.directory`, so every router can read it
from the management API. When the state changes, the watch adds a new consumer. It keeps the
previous one for a while, because the API lists a new consumer only seconds later.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Struct

from router.broker.listings import Consumer
from router.names import EVENTS
from router.phrases import Phrase, Plain, joined, phrase_of
from router.status.health import Health, Part, PartKind
from router.status.reasons import Why

TAG_PREFIX: Final = "hubex-watch "
TAG_MAX_BYTES: Final = 255
BEHIND_SECONDS: Final = 15
"""An active watch that lags this far behind the events is DEGRADED: its notices come late."""
NAME: Final = "hubex watch"


class WatchState(Struct, frozen=True, array_like=True):
    """The state of one watch. Of states with one `name` (host/pid), the highest `number` wins."""

    name: str
    is_active: bool = False
    """Whether this watch sends the notices. Other watches stand by or are still catching up."""
    behind_seconds: int = 0
    """A lower bound of the watch's lag behind the events; 0 if it is under two seconds."""
    clock_ahead_seconds: int = 0
    """How far the watch's clock is ahead of the broker's; 0 if they agree."""
    trouble: str = ""
    """Why the watch cannot do its work, in English; "" if it can."""
    number: int = 0
    certificate_ends: int = 0
    """When the watch's certificate chain expires, in epoch seconds; 0 without a certificate."""

    def tag(self) -> str:
        """Encode the state as a consumer tag, shortening `trouble` to fit."""
        trouble = self.trouble[:TAG_MAX_BYTES]
        while True:
            tag = TAG_PREFIX.encode() + msgspec.json.encode(
                msgspec.structs.replace(self, trouble=trouble)
            )
            if len(tag) <= TAG_MAX_BYTES or not trouble:
                return tag.decode()
            trouble = trouble[:-1]


def watch_parts(consumers: Iterable[Consumer], *, is_needed: bool) -> list[Part]:
    """Return the health of all `hubex watch` processes together, and of each wrong clock.

    `consumers` are those of the hub's own vhost. A hub without deadlines needs no watch
    (`is_needed` is false), and gets no part while none runs.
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
            *(clock_part(host, Why.OF_WATCH(), ahead) for host, ahead in wrong.items()),
        ]
    reason = (
        Why.SAYS_NOTHING if any(each.queue.name == EVENTS for each in living) else Why.NONE_RUNS
    )
    return [Part.of(PartKind.WATCH, NAME, Health.DEGRADED, reason())] if is_needed else []


def clock_part(host: str, whose: Phrase, ahead_seconds: int) -> Part:
    """Return the health of a process's clock, given how far it is ahead of the broker's clock."""
    if not ahead_seconds:
        return Part.of(PartKind.CLOCK, host, Health.UP)
    code = Why.CLOCK_AHEAD if ahead_seconds > 0 else Why.CLOCK_BEHIND
    reason = code(whose=whose, seconds=abs(ahead_seconds))
    return Part.of(PartKind.CLOCK, host, Health.DEGRADED, reason)


def newest_states(consumers: Iterable[Consumer]) -> list[WatchState]:
    """Return the state of each `hubex watch` process, the active one first."""
    states = []
    for tag in (
        each.consumer_tag for each in consumers if each.consumer_tag.startswith(TAG_PREFIX)
    ):
        with suppress(msgspec.MsgspecError):
            states.append(msgspec.json.decode(tag.removeprefix(TAG_PREFIX), type=WatchState))
    newest = {state.name: state for state in sorted(states, key=lambda state: state.number)}
    return sorted(newest.values(), key=lambda state: (not state.is_active, state.name))


def _watch_part(states: Sequence[WatchState]) -> Part:
    """Return the combined health of the `hubex watch` processes. A standby may lag harmlessly."""
    active = [state for state in states if state.is_active]
    is_up_to_date = any(state.behind_seconds < BEHIND_SECONDS for state in active)
    is_well = is_up_to_date and not any(state.trouble for state in states)
    facts = [*([] if active else [Why.NONE_IS_ACTIVE()]), *map(_described, states)]
    return Part.of(
        PartKind.WATCH,
        NAME,
        Health.UP if is_well else Health.DEGRADED,
        joined(Plain.SEMICOLON, facts),
    )


def _described(state: WatchState) -> Phrase:
    """Describe a watch's role and its lag, or its error, in which case the lag is unknown."""
    role = (Why.IS_ACTIVE if state.is_active else Why.STANDS_BY)(name=state.name)
    if state.trouble:
        return joined(Plain.COLON, (role, phrase_of(state.trouble)))
    return joined(Plain.COMMA, (role, Why.BEHIND(seconds=state.behind_seconds)))
