"""What an acknowledgement or an error report says about another message.

This is separate from `message_ids` because the supervisor's events need it, and the supervisor must
not import the validators.
"""

from msgspec import Struct


class Reference(Struct, frozen=True, gc=False, array_like=True, order=True):
    """A reference from an acknowledgement or an error report to the message that it answers.

    `about` is that message's distributionID, redacted for logs. `refused` and `step` come from an
    acknowledgement, and `code` from an error report.
    """

    about: str = ""
    refused: bool = False
    step: str = ""
    code: int = 0
