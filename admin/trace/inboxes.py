"""Finds unanswered messages whose inbox is empty by now, which means that their recipient has read them.

That holds only when no dead letter is on its way to the hub, and when the message had been in the inbox for longer than
the broker's figures are old.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import cache
from typing import Final

import msgspec

from admin.trace.story import IN_INBOX, Message
from router.broker.management import Management, ManagementError
from router.names import DEAD_INBOX

FIGURES_OLD: Final = timedelta(seconds=15)
"""Queues report their depth every 5 s, and the management plugin may cache it for as long."""
DRAINED: Final = "delivered: its inbox has been emptied since"


def with_inboxes(messages: Iterable[Message], api: Management, now: datetime) -> list[Message]:
    """Return the messages, marking those whose inbox is empty. If the broker does not answer, mark none."""

    @cache
    def is_empty(vhost: str, queue: str) -> bool:
        try:
            return bool(api.get("queues", vhost, queue).get("messages") == 0)
        except ManagementError:
            return False

    def read(message: Message) -> bool:
        if message.state != IN_INBOX:
            return False
        last = next(stage for stage in reversed(message.stages) if stage.queue)  # a recorded notice has none
        vhost = message.inbox_vhost or message.vhost
        return now - last.at > FIGURES_OLD and is_empty(vhost, last.queue) and is_empty(vhost, DEAD_INBOX)

    return [msgspec.structs.replace(each, state=DRAINED) if read(each) else each for each in messages]
