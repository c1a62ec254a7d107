"""The kinds of traffic, which priorities, quotas, rate limits and alerts all tell apart."""

from enum import IntEnum
from typing import Final

from router.names import ABOUT_ANOTHER


class Traffic(IntEnum):
    """A kind of traffic. Each has limits of its own, so frequent updates never crowd out cases."""

    CASE = 0
    """Cases, requests, and everything else that is not listed below."""
    STATUS = 1
    """The statuses and lists of vehicles."""
    POSITION = 2
    """The positions and details of vehicles. Each one is soon replaced by the next."""
    ANSWER = 3
    """Acknowledgements and the error reports of clients."""


TRAFFIC_OF_USE_CASE: Final = {
    "RS-SR": Traffic.STATUS,
    "RS-RI": Traffic.STATUS,
    "RC-RI": Traffic.STATUS,
    "GEO-POS": Traffic.POSITION,
    "GEO-RES": Traffic.POSITION,
}
HARMLESS_USE_CASES: Final = frozenset(("GEO-POS", "GEO-RES", "GEO-REQ"))
"""Positions and requests for them. Like exercises, they page nobody if they do not arrive."""
POSITION_PRIORITY: Final = 0
"""The AMQP priority of positions in an inbox (docs/delivery/order.md#priority).

All other messages have no priority, which the broker counts as 4.
"""


def traffic_of(kind: str, use_case: str) -> Traffic:
    """Return the kind of traffic of a message with this `distributionKind` and this use case."""
    return (
        Traffic.ANSWER if kind in ABOUT_ANOTHER else TRAFFIC_OF_USE_CASE.get(use_case, Traffic.CASE)
    )
