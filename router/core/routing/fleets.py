"""Remembers for a day the vehicles that health senders have announced to a fire service.

See docs/delivery/routes.md#vehicles. Each change writes the vehicle state of the case to the stream
`hub.cases`, which all workers of the vhost read.

Invariant: of two states of one case, the newer one wins. A worker may therefore read a state twice,
late, or from a new stream.

No client can evict the cases of another. In memory, each client has its own limit. In the stream,
each new state is written together with about as many bytes of the oldest live states, so that these
are renewed before the stream's retention drops them.
"""

from collections import OrderedDict
from typing import Final

import msgspec
from msgspec import Raw, Struct, structs

from router.conversions.vehicles import Fleet

KEPT_SECONDS: Final = 24 * 3600.0
CLIENT_MAX_BYTES: Final = 512 * 1024
"""The memory limit for one client's vehicle states: about 500 cases of two vehicles.

Beyond the limit, the client's oldest case is forgotten.
"""
_OVERHEAD_BYTES: Final = 450
"""The memory that Python's objects add to one state. It also covers the JSON around a state."""
_TICK_SECONDS: Final = 0.001


class VehicleState(Struct, frozen=True, array_like=True, gc=False):
    """The vehicle state of one case, as it is stored in memory and in the stream.

    `at` is in epoch seconds. `fleet` stays encoded until a message needs it.
    """

    client_id: str
    key: str
    at: float
    fleet: Raw

    @property
    def size_bytes(self) -> int:
        return len(self.fleet) + len(self.key) + _OVERHEAD_BYTES


def fits(fleet: Fleet, max_bytes: int) -> bool:
    """Return whether the state of these vehicles fits into one message of `max_bytes`.

    The broker closes a channel that publishes a larger message.
    """
    return len(msgspec.json.encode(fleet)) + _OVERHEAD_BYTES <= max_bytes


_decode_states: Final = msgspec.json.Decoder(list[VehicleState]).decode
_decode_fleet: Final = msgspec.json.Decoder(Fleet).decode


class Fleets:
    """The newest vehicle state of each case in one vhost, grouped by publishing client."""

    def __init__(self) -> None:
        self._states: dict[str, dict[str, VehicleState]] = {}
        self._bytes: dict[str, int] = {}
        self._stream_order: OrderedDict[tuple[str, str], VehicleState] = OrderedDict()
        """All states by client and key, in the order in which the stream would drop them."""

    def get(self, client_id: str, key: str, now: float) -> Fleet | None:
        """Return the vehicles of a case, or None if no state is known or it is over a day old."""
        state = self._states.get(client_id, {}).get(key)
        if state is None or state.at < now - KEPT_SECONDS:
            return None
        return _decode_fleet(state.fleet)

    def put(self, client_id: str, key: str, fleet: Fleet, now: float, max_bytes: int) -> bytes:
        """Remember the vehicles of a case, and return the body to publish to the stream.

        The body has at most `max_bytes`.
        """
        before = self._states.get(client_id, {}).get(key)
        # The new state must count as newer, even if the last writer's clock is ahead.
        at = now if before is None else max(now, before.at + _TICK_SECONDS)
        state = VehicleState(client_id, key, at, Raw(msgspec.json.encode(fleet)))
        renewed = self._renew_oldest(state, now, max_bytes)
        self._keep(state)
        return msgspec.json.encode([*renewed, state])

    def take(self, body: bytes) -> None:
        """Remember the vehicle states in a message from the stream, unless newer ones are known.

        Raises msgspec.DecodeError if the body is malformed.
        """
        for state in _decode_states(body):
            # Copy the bytes, or each state would keep the whole message body in memory.
            self._keep(structs.replace(state, fleet=state.fleet.copy()))

    def _renew_oldest(self, new: VehicleState, now: float, max_bytes: int) -> list[VehicleState]:
        """Return the oldest states, to be written again with a new one. Forget expired states."""
        renewed = []
        size_bytes = new.size_bytes
        for _ in range(len(self._stream_order)):
            if size_bytes >= 2 * new.size_bytes:
                break
            name, oldest = next(iter(self._stream_order.items()))
            self._stream_order.move_to_end(name)
            if oldest.at < now - KEPT_SECONDS:
                self._forget(oldest)
            elif name != (new.client_id, new.key) and size_bytes + oldest.size_bytes <= max_bytes:
                renewed.append(oldest)
                size_bytes += oldest.size_bytes
        return renewed

    def _keep(self, state: VehicleState) -> None:
        client_id = state.client_id
        states = self._states.setdefault(state.client_id, {})
        before = states.get(state.key)
        if before is not None:
            if before.at > state.at:
                return
            self._forget(before)
        states[state.key] = state
        self._stream_order[client_id, state.key] = state
        self._bytes[client_id] = self._bytes.get(client_id, 0) + state.size_bytes
        while self._bytes[client_id] > CLIENT_MAX_BYTES:
            self._forget(min(states.values(), key=lambda each: each.at))

    def _forget(self, state: VehicleState) -> None:
        del self._states[state.client_id][state.key]
        del self._stream_order[state.client_id, state.key]
        self._bytes[state.client_id] -= state.size_bytes
