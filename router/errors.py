"""The router's exceptions, grouped by who is to blame.

- `BrokerError`: the broker, the network or the configuration failed. The session pauses, then
  connects again.
- `HubError`: the hub has a bug. The message is parked with the reason `internal_error`, and the log
  shows the exception's class but no values.

A message that breaks a rule is not an exception. It leads to a decision to refuse it, with a code
from `router/core/protocol/error_codes.py`.
"""


class BrokerError(Exception):
    """The broker, the network or the configuration failed.

    `what` is a short description, which never contains the payload of a message.
    """

    def __init__(self, what: str) -> None:
        super().__init__(what)
        self.what = what


class FrameError(BrokerError):
    """The broker sent an invalid AMQP 0-9-1 frame, or a frame that its channel did not expect."""


class HubError(Exception):
    """An invariant of the hub does not hold, which means that the hub has a bug."""


class MalformedProperties(Exception):
    """A message's AMQP properties cannot be read. The hub refuses it as invalid (code 300)."""
