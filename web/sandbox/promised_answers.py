"""The fields of the test API's answers that are promised (docs/reference/test-api.md).

The handlers serve the pages too, and answer with more. The docstrings go into the OpenAPI document.
"""

from msgspec import Struct

from watch.state import State


class Sentences(Struct):
    """One sentence in French and in English."""

    fr: str
    en: str


class Failure(Struct):
    """Why a request has failed."""

    error: Sentences


class Finding(Struct):
    """An error or a warning about the field at `path`."""

    path: str
    rule: str
    message: str


class Validation(Struct):
    """Whether a message is valid. Warnings do not make it invalid."""

    valid: bool
    model: str | None
    errors: list[Finding]
    warnings: list[Finding]


class ListedMessage(Struct):
    """A message that the client has sent or received.

    `at` is in epoch seconds, and `use_case` is the model. `about` is the id that an answer refers
    to, and `code` that of the hub's error report, or 0.
    """

    id: str
    at: float
    sender: str
    recipient: str
    kind: str
    use_case: str
    case_id: str
    about: str
    state: State
    code: int


class MessagePage(Struct):
    """Some of a client's messages, newest first."""

    messages: list[ListedMessage]


class MessageDetail(Struct):
    """A message with its answers. Only its sender gets the `cause` of a refusal."""

    message: ListedMessage
    cause: str
    answers: list[ListedMessage]


class Robot(Struct):
    """A robot, and the stories that it can send to the client."""

    id: str
    stories: list[str]


class RobotMessage(Struct, rename={"robot": "from"}):
    """The ids of a message that a robot has sent, of that robot, and of the case, if any."""

    id: str
    robot: str
    case: str
