"""Summarizes a body for the message list. Pure; no content makes it fail."""

from collections import deque
from typing import Any, Final

import orjson

from client.messages import summary
from ihm.history import Message, new_message
from router.core.message_ids import CASE_ID, first_id
from validators import Pack
from validators.documents import judge

TITLE_CHARACTERS: Final = 80


def message_of(body: bytes, pack: Pack, vhost: str, publisher: str) -> Message:
    """Build the list entry for a body. `publisher` is "" for the hub's own reports."""
    read = summary(body)
    text = judge(pack, body).json or b""
    said, _, about = read.about.rpartition(" ")
    return new_message(
        vhost,
        read.distribution_id,
        read.sender,
        read.recipient,
        publisher or read.sender,
        kind=read.distribution_kind,
        use_case=read.use_case,
        case_id=first_id(text, CASE_ID),
        about=about,
        title=title(text) or said[:TITLE_CHARACTERS],
    )


def title(text: bytes) -> str:
    """Build a title from the content's first label and first town, like "Malaise, Nantes"; "" without either."""
    try:
        content = orjson.loads(text)["content"][0]
    except (ValueError, LookupError, TypeError):
        return ""
    label = town = ""
    waiting: deque[tuple[str, Any]] = deque([("", content)])
    while waiting and not (label and town):
        name, value = waiting.popleft()
        if isinstance(value, list):
            waiting.extend((name, item) for item in value)
        elif isinstance(value, dict):
            label = label or _text(value.get("label"))
            town = town or (_text(value.get("name")) if name == "city" else "")
            waiting.extend(value.items())
    return ", ".join(filter(None, (label, town)))[:TITLE_CHARACTERS]


def _text(value: object) -> str:
    return value if isinstance(value, str) else ""
