"""Reads how long a delivery has waited, from the stamp that the broker puts on it.

deploy/rabbitmq/hubex/hubex_waits.erl writes the stamp (docs/concepts/broker.md#waits).

Invariant: no clock of a sender is used, and no wall clock of a router. A stamp counts only if it
ends with the subscription's token, which no sender knows.
"""

from math import inf
from struct import Struct as Packer
from typing import Final

TOKEN_BYTES: Final = 16
TIMES: Final = Packer(">QQ")
"""The start of a stamp: the message's wait in the broker, and the subscription's age, in ms."""
_STAMP_BYTES: Final = TIMES.size + TOKEN_BYTES
_TIMES_AT: Final = -_STAMP_BYTES
_LENGTH_AT: Final = -_STAMP_BYTES - 1
_read_times: Final = TIMES.unpack_from

_SECONDS_PER_BROKER_MS: Final = 0.001 * 1.0001
"""The broker's clock is taken for a little slow, so that a drift never looks like a delay."""
_PROMPT_SECONDS: Final = 0.005
"""A delivery that is read within this time of the fastest one has not waited in the socket."""
_LATE_MAX_SECONDS: Final = 60.0
"""If all deliveries seem late for this long, the broker's clock has stood still meanwhile."""


class StampReader:
    """Reads the stamps of one subscription. All times are monotonic seconds of this machine.

    A delivery also waits in the socket, for as long as the worker is frozen or too busy to read.
    That time shows when the subscription's age in a stamp is compared with its age here.
    """

    __slots__ = ("_late_since", "_subscribed_at", "token")

    def __init__(self, token: bytes) -> None:
        self.token = token
        self._subscribed_at = inf
        """When the broker took the subscription, judging by its fastest answer so far."""
        self._late_since = inf

    def note_subscribed(self, now: float) -> None:
        """Note that the broker has confirmed the subscription. Deliveries may have come before."""
        self._subscribed_at = min(self._subscribed_at, now)

    def read(self, raw_properties: bytes, now: float) -> tuple[bytes, int]:
        """Return the properties without their stamp, and the milliseconds waited until `now`.

        The wait is 0 if there is no stamp.
        """
        if not raw_properties.endswith(self.token):
            return raw_properties, 0
        waited_ms, age_ms = _read_times(raw_properties, _TIMES_AT)
        subscribed_at = now - age_ms * _SECONDS_PER_BROKER_MS
        unread_seconds = subscribed_at - self._subscribed_at
        if unread_seconds <= 0.0 or now - self._late_since > _LATE_MAX_SECONDS:
            self._subscribed_at = subscribed_at
            self._late_since = inf
        elif unread_seconds < _PROMPT_SECONDS:
            self._late_since = inf
        else:
            if now < self._late_since:
                self._late_since = now
            waited_ms += int(1000 * unread_seconds)
        # An empty `cluster_id` remains.
        return raw_properties[:_LENGTH_AT] + b"\0", waited_ms
