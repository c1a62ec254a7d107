"""The decisions that the operator makes for an import, which the national files leave open.

Terms:

- national hub: the existing French hub for health services, which hubex can replace.
"""

from msgspec import Struct


class Choices(Struct, frozen=True):
    """The options of `hubex clients import`."""

    vhosts: tuple[str, ...] = ()
    """The vhosts on which to put new clients whose file does not list their versions."""
    nexsis_pack: str = ""
    """The model pack to give the vhost in which NexSIS receives; "" keeps its current pack."""
    adds_vehicles: bool = False
    """Whether the 15-nexsis vhosts carry vehicles (RC-RI) even if the supported messages omit them.
    """
    turns_on_notices: bool = False
    """Whether the imported clients get overdue notices, which the national hub does not send."""
