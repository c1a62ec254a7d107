"""What an acknowledgement or an error report says about another message.

It stands apart from `message_ids`, because the supervisor's events need it and the supervisor loads
no validator.
"""

from msgspec import Struct


class Reference(Struct, frozen=True, gc=False, array_like=True, order=True):
    """The distributionID that a message is `about`, as logs may show it. `refused` and `step` come
    from an acknowledgement, `code` from an error report.
    """

    about: str = ""
    refused: bool = False
    step: str = ""
    code: int = 0
