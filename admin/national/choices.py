"""The decisions that the operator makes for an import, which the national files leave open."""

from msgspec import Struct


class Choices(Struct, frozen=True):
    """The options of `hubex clients import`."""

    vhosts: tuple[str, ...] = ()
    """The vhosts on which to put new clients whose file does not list their versions."""
    nexsis_pack: str = ""
    """The model pack to give the vhost in which NexSIS receives; "" keeps its current pack."""
    adds_vehicles: bool = False
    """Whether the vhosts for exchanges with fire services allow lists of vehicles (RC-RI).

    This applies even if `supported.messages.csv` omits that message type.
    """
    turns_on_notices: bool = False
    """Whether the imported clients are told when a message is not acknowledged in time.

    The national hub sends no such reports.
    """
