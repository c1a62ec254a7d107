"""The values that the message store stores and returns."""

import time
from typing import Final

from msgspec import Struct

from router.core.protocol.message_ids import redact
from watch.state import State

Key = tuple[str, str, str]
"""The primary key of a message: its vhost, its id and its publisher."""
ONE_MESSAGE: Final = "vhost = ? AND id = ? AND publisher = ?"
"""SQL condition for the row with a `Key`."""


class MessageRow(Struct, frozen=True):
    """One message as the pages list it.

    - `at` is the time of the first event about the message, in epoch seconds.
    - `publisher` is the sender, or the partner hub that publishes for the sender.
    - `about` is the id that an acknowledgement or an error report refers to.
    - `title` is the case's reason and town, or "" if the body is unknown or has neither.
    - `reason` is "overdue" while a delivered message is overdue. Otherwise it is "duplicate" if the
      message was delivered more than once.
    - `is_namesake` says that the id alone stands for another of the client's messages.
    """

    vhost: str
    id: str
    changed: int
    at: float
    sender: str
    recipient: str
    publisher: str
    kind: str = ""
    use_case: str = ""
    case_id: str = ""
    about: str = ""
    title: str = ""
    state: State = State.UNKNOWN
    code: int = 0
    reason: str = ""
    is_exercise: bool = False
    is_namesake: bool = False

    @property
    def name(self) -> str:
        """What the pages ask for this message by: its id, or `ID@RECIPIENT` for a namesake."""
        return f"{self.id}@{self.recipient}" if self.is_namesake else self.id

    @property
    def key(self) -> Key:
        return self.vhost, redact(self.id), self.publisher


class StoredBody(Struct, frozen=True):
    """A stored body, written in the message models of `vhost`.

    `is_robots` says that a robot wrote or read this copy, and not the client's page.
    """

    vhost: str
    body: bytes
    is_robots: bool = False


class Software(Struct, frozen=True):
    """What a client's own software has done so far, for the checklist of first steps.

    What the web page did in the client's name does not count.
    """

    has_sent: bool
    has_acknowledged: bool
    was_acknowledged: bool


def new_message(
    vhost: str, identifier: str, sender: str, recipient: str, publisher: str, **more: object
) -> MessageRow:
    """Return the row of a message that is first seen now."""
    return MessageRow(vhost, identifier, 0, time.time(), sender, recipient, publisher, **more)  # type: ignore[arg-type]


def id_of_digest(publisher: str, body_sha256: str) -> str:
    """Return the id under which a body without a distributionID is listed."""
    return f"{publisher}_sans-id-{body_sha256[:12]}"
