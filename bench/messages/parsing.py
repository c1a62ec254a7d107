"""Extracts from one JSON or XML delivery the facts that the ledger needs, without any I/O.

Only the names of headers come from the router's code, so that a bug in how the router writes
messages cannot be hidden by the same bug in how they are read.
"""

import re
from struct import Struct as Packer
from typing import Final, NamedTuple
from zlib import crc32

from router.names import HEADER_FIRST_SEEN, HEADER_POSSIBLE_DUPLICATE, HEADER_PUBLISH

_ID: Final = re.compile(rb'["<]distributionID(?:": ?"|>)([^"<]{1,300})_(\d{1,18})["<]')
_HUB: Final = re.compile(rb'["<]senderID(?:": ?"|>)[a-z0-9-]+\.[a-z0-9-]+\.hub["<]')
_REFERENCE: Final = re.compile(
    rb'["<]referencedDistributionID(?:": ?"|>)([^"<]{1,300})_(\d{1,18})["<]'
)
_STATUS: Final = re.compile(rb'["<]statusCode(?:": ?|>)(\d{1,9})')
_CAUSE: Final = re.compile(rb'"errorCause": ?"((?:[^"\\]|\\.)*)|<errorCause>([^<]*)')
_POSITION: Final = re.compile(rb'["<]geo(?:PositionsUpdate|ResourcesDetails)[" >]')
_I64: Final = Packer(">q").unpack_from

MARKED: Final = (
    bytes((len(HEADER_POSSIBLE_DUPLICATE),)) + HEADER_POSSIBLE_DUPLICATE.encode() + b"t\x01"
)
"""The duplicate flag as encoded in an AMQP header table: name, type `t` (boolean), true."""


class Arrival(NamedTuple):
    """One delivery: a message from `client`, or (if `status_code` is not 0) a report about it."""

    client: str
    number: int
    status_code: int
    marked: bool
    digest: int
    publish: int
    """The router's sequence number of this publish, or 0 if the header is missing."""
    first_seen: int
    """The time at which the hub first saw the message, in epoch milliseconds, or 0 if unknown."""
    delivery_count: int
    """How often the quorum queue had requeued the message."""
    is_position: bool = False
    """Whether the body is a GEO-POS or a GEO-RES, whatever priority the hub gave it."""

    @property
    def entry(self) -> tuple[int, int, int, bool]:
        """A key for the queue entry: the same for a redelivery, but different for a duplicate."""
        return self.publish, self.first_seen, self.digest, self.marked


def read(raw_properties: bytes, body: bytes) -> Arrival | None:
    """Identify a delivery from its AMQP properties and body.

    Return None if the message, or the one that an error report refers to, has no id of the form
    `<client>_<number>`. Also return None for a report without a status code.
    """
    found = _ID.search(body)
    status_code = 0
    # The id of a report is a UUID, whose last digits could look like a number; its sender is the
    # hub.
    if _HUB.search(body, 0, 400) is not None:
        found = _REFERENCE.search(body)
        status = _STATUS.search(body)
        if status is None:
            return None
        status_code = int(status[1])
    if found is None:
        return None
    return Arrival(
        client=found[1].decode("utf-8", "replace"),
        number=int(found[2]),
        status_code=status_code,
        marked=MARKED in raw_properties,
        digest=crc32(body),
        publish=_integer(raw_properties, HEADER_PUBLISH),
        first_seen=_integer(raw_properties, HEADER_FIRST_SEEN),
        delivery_count=_integer(raw_properties, "x-delivery-count"),
        is_position=_POSITION.search(body) is not None,
    )


def cause_of(report: bytes) -> str:
    """Return the cause that an error report gives, on one line, or ""."""
    found = _CAUSE.search(report)
    cause = b"".join(found.groups(b"")) if found else b""
    return " ".join(cause.decode(errors="replace").replace("\\n", " ").split())


def _integer(raw_properties: bytes, name: str) -> int:
    """Return the value of an integer header (type `l`), or 0 if it is missing."""
    written = bytes((len(name),)) + name.encode() + b"l"
    at = raw_properties.find(written) + len(written)
    if at < len(written) or len(raw_properties) < at + 8:
        return 0
    value: int = _I64(raw_properties, at)[0]
    return value
