"""Errors by blame. What is wrong with a message is a decision
(`router/core/protocol/error_codes.py`), never one of these.

`BrokerError`: the broker, the network or the configuration. The session connects again, after a
pause. `HubError`: a bug of the hub. The input is parked with the reason `internal_error`, and the
log has the class, no value.
"""


class BrokerError(Exception):
    """The broker, the network or the configuration failed. `what` is a short text without
    payload."""

    def __init__(self, what: str) -> None:
        super().__init__(what)
        self.what = what


class FrameError(BrokerError):
    """The broker sent bytes that are no AMQP 0-9-1 frame, or a frame that does not fit the
    channel's state."""


class HubError(Exception):
    """An invariant of the hub does not hold."""


class MalformedProperties(Exception):
    """The message's AMQP properties cannot be read; the message is refused 300."""
