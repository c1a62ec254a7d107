"""The state that all request handlers share."""

from msgspec import Struct

from ihm.access import Access
from ihm.following import Following
from ihm.history import History
from ihm.mailboxes import Mailboxes
from ihm.overview import Overview
from ihm.parties import Parties
from ihm.robot.partner import Robots
from validators import Pack


class Hub(Struct):
    """The hub as the test interface sees it. `packs` are all model packs by name, for checking."""

    parties: Parties
    history: History
    access: Access
    mailboxes: Mailboxes
    robots: Robots
    following: Following
    overview: Overview
    packs: dict[str, Pack]
