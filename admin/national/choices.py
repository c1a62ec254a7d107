"""What the operator decides for an import, because the national files cannot say it."""

from msgspec import Struct


class Choices(Struct, frozen=True):
    """The options of `hubex clients import`."""

    vhosts: tuple[str, ...] = ()
    """The vhosts for new clients of a file that names no versions."""
    nexsis_pack: str = ""
    """The model pack of the vhost on which NexSIS receives; "" leaves it as it is."""
    adds_vehicles: bool = False
    """Whether the vhosts of 15-nexsis carry RC-RI, even if `supported.messages.csv` lacks it."""
    turns_on_notices: bool = False
    """Whether the clients of the files get overdue notices, which the national hub does not
    send."""
