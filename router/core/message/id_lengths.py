"""Finds ids that are too long (docs/protocol.md#publishing).

The national models set no limit on ids, and an answer repeats the ids of the message that it
answers. Without a limit, a sender could make its recipient's answers as large as it likes.
"""

import json
from typing import Any, Final, NamedTuple

from router.core.message.envelope import ValidMessage
from router.names import MAX_ID_CHARACTERS

ENVELOPE_ID_MAX_CHARACTERS: Final = MAX_ID_CHARACTERS
"""The longest distributionID that the hub accepts.

Reports and events truncate ids at this length, so two accepted ids never look alike there. The ids
in the national samples have fewer than 100 characters.
"""
PARTY_ID_MAX_CHARACTERS: Final = 512
"""The longest sender or recipient that the hub accepts in an envelope.

It is twice the longest possible client id, so that a mistyped recipient is refused as unknown, not
as too long.
"""
CONTENT_ID_MAX_CHARACTERS: Final = 4 * ENVELOPE_ID_MAX_CHARACTERS
"""The longest id that the hub accepts inside the content.

It is larger than the envelope's limit, so that an answer can quote any distributionID, even one
that a conversion has lengthened.
"""

_REACH_BYTES: Final = CONTENT_ID_MAX_CHARACTERS + 1
_QUOTE: Final = ord('"')
_BACKSLASH: Final = ord("\\")
_ID_ENDINGS: Final = ("Id", "ID", "Ids")
_PARTIES: Final = ("sender", "recipient")
"""The header fields whose `name` and `URI` count as ids. Other URIs may hold an attachment."""
_FREE_FIELDS: Final = ("customContent", "sourceMessage")
"""Fields with arbitrary content, which no answer repeats."""


class LongId(NamedTuple):
    """The name of a field that holds too long an id, and the limit for that field."""

    field: str
    max_characters: int
    is_in_content: bool = False


def find_long_id(reading: ValidMessage) -> LongId | None:
    """Return an id of a valid message that is too long, or None if there is none."""
    envelope = reading.envelope
    if len(envelope.distributionID) > ENVELOPE_ID_MAX_CHARACTERS:
        return LongId("distributionID", ENVELOPE_ID_MAX_CHARACTERS)
    if len(envelope.senderID) > PARTY_ID_MAX_CHARACTERS:
        return LongId("senderID", PARTY_ID_MAX_CHARACTERS)
    if len(envelope.descriptor.explicitAddress.explicitAddressValue) > PARTY_ID_MAX_CHARACTERS:
        return LongId("explicitAddressValue", PARTY_ID_MAX_CHARACTERS)
    if not _may_have_long_string(reading.text):
        return None
    # An object becomes a tuple of pairs, because a dictionary would hide the first value of a
    # repeated key.
    field = _find_long_field(json.loads(reading.text, object_pairs_hook=tuple, parse_int=float))
    return None if field is None else LongId(field, CONTENT_ID_MAX_CHARACTERS, is_in_content=True)


def _may_have_long_string(text: bytes) -> bool:
    """Return False if no string in a JSON text can exceed the limit for ids.

    This cheap test saves most messages a second parse. It leaps from an unescaped quote to the
    last one within the limit's reach. A string above the limit cannot be leapt over.
    """
    start = 0
    last_start = len(text) - _REACH_BYTES
    while start < last_start:
        quote = text.rfind(_QUOTE, start, start + _REACH_BYTES)
        if quote < 0:
            return True
        if text[quote - 1] == _BACKSLASH:
            text = text.replace(b'\\"', b"__")  # then leap again, without any escaped quote
        else:
            start = quote + 1
    return False


def _find_long_field(document: Any) -> str | None:
    """Return the name of a field of a parsed message that holds too long an id."""
    to_visit: list[tuple[str, str, Any]] = [("", "", document)]
    while to_visit:
        parent, name, value = to_visit.pop()
        if isinstance(value, str):
            if len(value) > CONTENT_ID_MAX_CHARACTERS and _is_id_field(parent, name):
                return name
        elif isinstance(value, list):
            to_visit += [(parent, name, item) for item in value]
        elif isinstance(value, tuple) and name not in _FREE_FIELDS:
            to_visit += [(name, key, item) for key, item in value]
    return None


def _is_id_field(parent: str, name: str) -> bool:
    if name in ("name", "URI"):
        return parent in _PARTIES
    return name in ("id", "explicitAddressScheme") or name.endswith(_ID_ENDINGS)
